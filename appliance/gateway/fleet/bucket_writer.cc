#include "appliance/gateway/fleet/bucket_writer.h"

#include <array>
#include <utility>

#include "appliance/base/progress.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kBatchLimit = std::chrono::seconds(10);
constexpr Nanoseconds kWriterPoll = std::chrono::milliseconds(50);  // between checks for a lost connection

std::string write_failure(const NatsMessage& response) {
  if (response.status() != 0) return "it does not exist, or has no leader";
  const ApiReply<PubAck> reply = parse_pub_ack(as_text(response.payload()));
  const auto* error = std::get_if<ApiError>(&reply);
  return error == nullptr ? "" : "JetStream returned " + error_name(*error);
}

}  // namespace

Result<std::unique_ptr<BucketWriter>> BucketWriter::open(const NatsOptions& server, const std::string& bucket,
                                                         const std::stop_token& stop) {
  std::unique_ptr<BucketWriter> writer(new BucketWriter);
  BucketWriter* const self = writer.get();
  auto session = BucketSession::open(server, bucket, stop, [self, bucket](const std::string& subject) {
    if (subject.starts_with("$KV.")) self->note_response("the user may not publish to $KV." + bucket + ".>");
  });
  if (!session) return session.error();
  writer->session_ = std::move(*session);
  NatsConnection& connection = writer->session_->connection();
  writer->inbox_ = connection.new_inbox();
  const auto respond = [self](const NatsMessage& response) { self->note_response(write_failure(response)); };
  HOLDFAST_TRY(connection.subscribe(writer->inbox_, respond));
  return writer;
}

void BucketWriter::note_response(const std::string& failure) {
  const std::lock_guard lock(mutex_);
  if (failure_.empty()) failure_ = failure;
  if (unconfirmed_ > 0) --unconfirmed_;
  if (unconfirmed_ == 0 || !failure_.empty()) changed_.notify_all();
}

Result<void> BucketWriter::write(const std::vector<BucketWrite>& writes) {
  std::unique_lock lock(mutex_);
  unconfirmed_ = writes.size();
  lock.unlock();
  const std::array headers{Header{"Nats-Expected-Stream", session_->stream()}};
  for (const BucketWrite& one : writes) {
    const std::string value = one.value();
    HOLDFAST_TRY(session_->connection().publish(session_->key_prefix() + one.key, inbox_, headers, as_bytes(value)));
  }
  const Nanoseconds deadline = Progress::now() + kBatchLimit;
  for (;;) {
    const bool connected = alive();
    lock.lock();
    changed_.wait_for(lock, kWriterPoll, [this] { return unconfirmed_ == 0 || !failure_.empty(); });
    if (!failure_.empty()) return Error{ErrorKind::unavailable, failure_};
    if (unconfirmed_ == 0) return {};
    lock.unlock();
    if (!connected) return Error{ErrorKind::unavailable, "connection lost"};
    if (Progress::now() > deadline) return Error{ErrorKind::unavailable, "JetStream did not confirm a write"};
  }
}

}  // namespace holdfast

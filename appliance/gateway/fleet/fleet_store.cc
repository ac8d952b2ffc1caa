#include "appliance/gateway/fleet/fleet_store.h"

#include <fmt/format.h>

#include <array>
#include <atomic>
#include <condition_variable>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "appliance/base/progress.h"
#include "appliance/gateway/fleet/bucket_session.h"
#include "appliance/gateway/fleet/fleet_file.h"
#include "appliance/gateway/fleet/fleet_monitor.h"
#include "appliance/gateway/fleet/store_problem.h"
#include "forwarder/net/backoff.h"

namespace holdfast {
namespace {

constexpr std::size_t kWritesPerBatch = 512;
// After a batch that is not full. It bounds how often one device's key is written.
constexpr Nanoseconds kBatchPause = std::chrono::milliseconds(200);
constexpr Nanoseconds kIdleCheck = std::chrono::seconds(1);
constexpr Nanoseconds kFinalFlush = std::chrono::seconds(2);
constexpr BackoffOptions kWriteBackoff{.first = std::chrono::milliseconds(500), .cap = std::chrono::seconds(30)};

constexpr Nanoseconds kBatchLimit = std::chrono::seconds(10);
constexpr Nanoseconds kWriterPoll = std::chrono::milliseconds(50);  // between checks for a lost connection

// The first also bounds how often one device's key is written.
constexpr Nanoseconds kFileExchangeEvery = std::chrono::milliseconds(200), kFileRetryEvery = std::chrono::seconds(1);

// The FleetStore of a gateway without NATS: a thread that writes and follows the fleet file.
class FleetFileStore final : public FleetStore {
 public:
  FleetFileStore(const std::string& path, Log* log);

  void put(BucketWrite write) override;
  bool is_read() const override;
  bool is_loading() override { return !is_read(); }
  FleetEntry find(const std::string& fingerprint) const override;
  void wait_until_read(Nanoseconds limit) override;
  FleetView view(std::span<const FleetMember> members, Nanoseconds now) const override;
  std::optional<Alert> alert() const override { return problem_.alert(); }

 private:
  void run(const std::stop_token& stop);
  bool exchange(bool must_write);

  const std::string path_;
  FleetFile file_;
  StoreProblem problem_;

  mutable std::mutex mutex_;  // guards the next three members
  ContactQueue queue_;
  bool attempted_ = false;
  bool is_awaited_ = false;  // see BucketWrite::on_stored
  std::condition_variable_any changed_;
  std::jthread thread_;
};

FleetFileStore::FleetFileStore(const std::string& path, Log* log)
    : path_(path),
      file_(path),
      problem_("fleet_file", log),
      thread_([this](const std::stop_token& stop) { run(stop); }) {}

void FleetFileStore::run(const std::stop_token& stop) {
  // The first exchange writes, so that an unusable file is reported before any device has made contact.
  for (bool must_write = true;;) {
    const bool is_last = stop.stop_requested();
    must_write = !exchange(must_write);
    if (is_last) return;
    std::unique_lock lock(mutex_);
    attempted_ = true;
    changed_.notify_all();
    changed_.wait_for(lock, stop, must_write ? kFileRetryEvery : kFileExchangeEvery,
                      [&] { return is_awaited_ && !must_write; });
  }
}

bool FleetFileStore::exchange(bool must_write) {
  std::unique_lock lock(mutex_);
  std::vector<BucketWrite> writes = queue_.take(SIZE_MAX);
  is_awaited_ = false;
  lock.unlock();
  if (writes.empty() && !must_write && file_.read()) return true;
  const Result<void> appended = file_.append(writes);
  if (appended) {
    problem_.set("");
    for (const BucketWrite& write : writes) {
      if (write.on_stored) write.on_stored();
    }
    return true;
  }
  problem_.set(fmt::format("cannot write the fleet file {} ({}), so `holdfast fleet` is out of date", path_,
                           appended.error().text));
  lock.lock();
  for (BucketWrite& write : writes) {
    if (file_.has_written() && write.changes) write.changes->clear();
    queue_.put_back(std::move(write));
  }
  return false;
}

void FleetFileStore::put(BucketWrite write) {
  const std::lock_guard lock(mutex_);
  if (write.on_stored) {
    is_awaited_ = true;
    changed_.notify_all();
  }
  queue_.add(std::move(write));
}

bool FleetFileStore::is_read() const {
  const std::lock_guard lock(mutex_);
  return attempted_;
}

FleetEntry FleetFileStore::find(const std::string& fingerprint) const {
  return file_.find(fingerprint);
}

void FleetFileStore::wait_until_read(Nanoseconds limit) {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, limit, [this] { return attempted_; });
}

FleetView FleetFileStore::view(std::span<const FleetMember> members, Nanoseconds now) const {
  if (const std::lock_guard lock(mutex_); !attempted_) return unknown_fleet_view(members.size(), now);
  FleetView view = file_.view(members, now);
  view.current = !problem_.alert();
  return view;
}

std::string write_failure(const NatsMessage& response) {
  if (response.status() != 0) return "it does not exist, or has no leader";
  const ApiReply<PubAck> reply = parse_pub_ack(as_text(response.payload()));
  const auto* error = std::get_if<ApiError>(&reply);
  return error == nullptr ? "" : "JetStream returned " + error_name(*error);
}

// Writes batches of values to the fleet bucket over one connection. Threads: one at a time.
class BucketWriter {
 public:
  static Result<std::unique_ptr<BucketWriter>> open(const NatsOptions& server, const std::string& bucket,
                                                    const std::stop_token& stop);

  Result<void> ensure_bucket() { return session_->ensure_bucket(); }
  bool alive() const { return session_->connection().alive(); }
  // Returns when the server has stored all of them. After an error, open another writer.
  Result<void> write(const std::vector<BucketWrite>& writes);

 private:
  BucketWriter() = default;
  void note_response(const std::string& failure);

  std::mutex mutex_;  // guards the next two members
  std::size_t unconfirmed_ = 0;
  std::string failure_;
  std::condition_variable changed_;
  std::string inbox_;
  std::unique_ptr<BucketSession> session_;  // last, because its callbacks use the other members
};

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

// Writes contacts to the fleet bucket on a thread of its own, and keeps trying while the bucket is unavailable.
//
// Threads: any. Only the destructor waits for the network.
class FleetRecorder {
 public:
  FleetRecorder(NatsOptions server, std::string bucket, Log* log);
  // Waits up to two seconds for pending writes, unless writing fails.
  ~FleetRecorder();
  FleetRecorder(const FleetRecorder&) = delete;
  FleetRecorder& operator=(const FleetRecorder&) = delete;

  void add(BucketWrite write);
  std::optional<Alert> alert() const { return problem_.alert(); }

 private:
  void run(const std::stop_token& stop);
  Error write_until_failure(const std::stop_token& stop);

  const NatsOptions server_;
  const std::string bucket_;
  StoreProblem problem_;

  std::mutex mutex_;  // guards the next four members
  ContactQueue queue_;
  bool writing_ = false;
  bool is_awaited_ = false;  // see BucketWrite::on_stored
  unsigned failures_ = 0;    // in a row
  std::condition_variable_any changed_;
  std::jthread thread_;
};

FleetRecorder::FleetRecorder(NatsOptions server, std::string bucket, Log* log)
    : server_(std::move(server)),
      bucket_(std::move(bucket)),
      problem_(kFleetBucketAlert, log),
      thread_([this](const std::stop_token& stop) { run(stop); }) {}

FleetRecorder::~FleetRecorder() {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, kFinalFlush, [this] { return failures_ > 0 || (queue_.size() == 0 && !writing_); });
}

void FleetRecorder::add(BucketWrite write) {
  const std::lock_guard lock(mutex_);
  const bool was_empty = queue_.size() == 0;
  is_awaited_ = is_awaited_ || write.on_stored;
  queue_.add(std::move(write));
  if (is_awaited_ || (was_empty && queue_.size() > 0)) changed_.notify_all();
}

void FleetRecorder::run(const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    const Error error = write_until_failure(stop);
    if (stop.stop_requested()) return;
    problem_.set(
        fmt::format("cannot write the fleet bucket {} ({}), so the fleet view is out of date", bucket_, error.text));
    std::unique_lock lock(mutex_);
    ++failures_;
    changed_.notify_all();
    changed_.wait_for(lock, stop, Backoff::ceiling(kWriteBackoff, failures_), [] { return false; });
  }
}

Error FleetRecorder::write_until_failure(const std::stop_token& stop) {
  auto opened = BucketWriter::open(server_, bucket_, stop);
  if (!opened) return opened.error();
  BucketWriter& writer = **opened;
  // A user that may not look the bucket up may still write to it, so only a write shows whether this matters.
  Result<void> ensured = writer.ensure_bucket();
  while (writer.alive()) {
    std::unique_lock lock(mutex_);
    if (queue_.size() == 0 && !ensured && ensured.error().kind != ErrorKind::invalid) return ensured.error();
    std::vector<BucketWrite> batch = queue_.take(kWritesPerBatch);
    writing_ = !batch.empty();
    is_awaited_ = false;
    lock.unlock();
    const Result<void> written = batch.empty() ? Result<void>() : writer.write(batch);
    if (written) problem_.set("");
    for (const BucketWrite& write : batch) {
      if (written && write.on_stored) write.on_stored();
    }
    lock.lock();
    writing_ = false;
    if (!written) {
      for (BucketWrite& write : batch) queue_.put_back(std::move(write));
      return ensured ? written.error()
                     : Error{ErrorKind::unavailable, written.error().text + "; " + ensured.error().text,
                             written.error().code};
    }
    failures_ = 0;
    changed_.notify_all();
    if (batch.empty()) {
      changed_.wait_for(lock, stop, kIdleCheck, [this] { return queue_.size() > 0; });
      continue;
    }
    ensured = {};
    if (batch.size() < kWritesPerBatch) changed_.wait_for(lock, stop, kBatchPause, [this] { return is_awaited_; });
  }
  return {ErrorKind::unavailable, "connection lost"};
}

class FleetBucketStore final : public FleetStore {
 public:
  FleetBucketStore(const NatsOptions& server, const std::string& bucket, bool shown, Log* log)
      : recorder_(server, bucket, log), monitor_(server, bucket, shown, log) {}

  void put(BucketWrite write) override { recorder_.add(std::move(write)); }
  bool is_read() const override { return !monitor_.failures_before_first_read(); }
  // If reading keeps failing while writing works, the user may only write.
  bool is_loading() override {
    constexpr unsigned kFailuresOfAWriter = 4;
    const std::optional<unsigned> failures = monitor_.failures_before_first_read();
    if (failures && recorder_.alert()) failures_with_writes_ = *failures;
    return failures && *failures < failures_with_writes_ + kFailuresOfAWriter;
  }
  FleetEntry find(const std::string& fingerprint) const override { return monitor_.find(fingerprint); }
  void wait_until_read(Nanoseconds limit) override { monitor_.wait_for_attempt(limit); }
  FleetView view(std::span<const FleetMember> members, Nanoseconds now) const override {
    return monitor_.view(members, now);
  }
  std::optional<Alert> alert() const override {
    std::optional<Alert> writing = recorder_.alert();
    return writing ? writing : monitor_.alert();
  }

 private:
  FleetRecorder recorder_;
  FleetMonitor monitor_;
  std::atomic<unsigned> failures_with_writes_{0};
};

Result<FleetView> read_fleet_bucket(const NatsOptions& server, const std::string& bucket,
                                    std::span<const FleetMember> members) {
  const auto reader = FleetReader::open(server, bucket);
  if (reader) return (*reader)->view(members, system_clock().wall().since_1970);
  if (reader.error().kind == ErrorKind::not_found)
    return Error{ErrorKind::not_found,
                 fmt::format("the fleet bucket {} does not exist yet; `holdfast gateway` creates it", bucket)};
  return Error{ErrorKind::unavailable,
               fmt::format("cannot read the fleet bucket {} ({}); check gateway.url, and that the user has the "
                           "permissions in docs/reference/fleet-reference.md",
                           bucket, reader.error().text)};
}

Result<FleetView> read_fleet_file(const std::string& path, std::span<const FleetMember> members) {
  FleetFile file(path);
  const Result<void> read = file.read();
  if (read) return file.view(members, system_clock().wall().since_1970);
  if (read.error().kind == ErrorKind::not_found)
    return Error{ErrorKind::not_found,
                 fmt::format("the fleet file {} does not exist yet; `holdfast gateway` and `holdfast carry unload` "
                             "create it",
                             path)};
  return Error{ErrorKind::unavailable,
               fmt::format("cannot read the fleet file {} ({}); check gateway.fleet_file, and run this as the "
                           "gateway's user or with sudo",
                           path, read.error().text)};
}

}  // namespace

std::unique_ptr<FleetStore> open_fleet_store(const FleetPlace& place, bool shown, Log* log) {
  if (place.server) return std::make_unique<FleetBucketStore>(*place.server, place.bucket, shown, log);
  return std::make_unique<FleetFileStore>(place.file, log);
}

Result<FleetView> read_fleet_store(const FleetPlace& place, std::span<const FleetMember> members) {
  return place.server ? read_fleet_bucket(*place.server, place.bucket, members) : read_fleet_file(place.file, members);
}

}  // namespace holdfast

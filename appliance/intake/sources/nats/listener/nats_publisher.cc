#include "appliance/intake/sources/nats/listener/nats_publisher.h"

#include <utility>

#include "crypto/text.h"

namespace holdfast {

Result<void> NatsPublisher::listen(NatsConnection& connection, ReadReply read_reply) {
  inbox_ = connection.new_inbox() + ".sent.";
  return connection.subscribe(inbox_ + '*', [this, read = std::move(read_reply)](const NatsMessage& reply) {
    const std::string_view subject = reply.subject();
    const auto number = parse_decimal<std::uint64_t>(subject.substr(subject.rfind('.') + 1));
    const std::lock_guard lock(mutex_);
    if (!number || *number - first_ >= replies_.size()) return;
    std::optional<Result<SendReceipt>>& result = replies_[static_cast<std::size_t>(*number - first_)];
    if (result) return;
    result = read(reply);
    if (result && ++received_ == awaited_) replied_.notify_one();
  });
}

SendResults NatsPublisher::publish(NatsConnection& connection, std::span<const OutgoingMessage> messages,
                                   const MakeHeaders& make_headers, Nanoseconds limit, const Error& silence) {
  std::unique_lock lock(mutex_);
  const std::uint64_t first = first_ += replies_.size();
  replies_.assign(messages.size(), std::nullopt);
  received_ = awaited_ = 0;
  failure_.reset();
  lock.unlock();
  std::size_t sent = 0;
  for (const OutgoingMessage& message : messages) {
    const auto headers = make_headers(message);
    const Result<void> published =
        headers ? connection.publish(message.subject, inbox_ + std::to_string(first + sent), *headers, message.payload)
                : headers.error();
    if (!published && sent == 0) return {published.error()};
    if (!published) break;
    ++sent;
  }
  lock.lock();
  awaited_ = sent;
  const auto is_done = [this] { return received_ >= awaited_ || failure_.has_value(); };
  for (std::size_t before = received_; !replied_.wait_for(lock, limit, is_done) && received_ > before;)
    before = received_;
  SendResults results;
  for (const auto& reply : std::span(replies_).first(sent))
    results.push_back(reply ? *reply : Result<SendReceipt>(failure_.value_or(silence)));
  return results;
}

void NatsPublisher::fail(const Error& error) {
  const std::lock_guard lock(mutex_);
  if (!failure_) failure_ = error;
  replied_.notify_one();
}

}  // namespace holdfast

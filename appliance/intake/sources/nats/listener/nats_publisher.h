// Publishes several messages of `holdfast send` over NATS, and then collects their replies.
// Threads: one calls listen() and publish(); any may call fail(). It must outlive the connection.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/intake/sender.h"
#include "forwarder/clients/nats/nats_connection.h"

namespace holdfast {

class NatsPublisher {
 public:
  // Returns nothing for a reply that does not count. Called from the connection's thread.
  using ReadReply = std::function<std::optional<Result<SendReceipt>>(const NatsMessage&)>;
  // Returns a message's headers, or why it cannot be sent.
  using MakeHeaders = std::function<Result<std::vector<Header>>(const OutgoingMessage&)>;

  // Once for each connection.
  Result<void> listen(NatsConnection& connection, ReadReply read_reply);
  // As Sender::send_some. The messages that are left once no reply has come for `limit` get the result `silence`.
  SendResults publish(NatsConnection& connection, std::span<const OutgoingMessage> messages,
                      const MakeHeaders& make_headers, Nanoseconds limit, const Error& silence);
  // For the messages that have no reply yet.
  void fail(const Error& error);

 private:
  std::string inbox_;

  std::mutex mutex_;  // guards the rest
  std::condition_variable replied_;
  std::uint64_t first_ = 0;  // the number in the reply subject of replies_.front()
  std::vector<std::optional<Result<SendReceipt>>> replies_;
  std::size_t received_ = 0, awaited_ = 0;
  std::optional<Error> failure_;
};

}  // namespace holdfast

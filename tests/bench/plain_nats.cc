#include "tests/bench/plain_nats.h"

#include <fmt/format.h>
#include <nats/nats.h>

#include <condition_variable>
#include <memory>
#include <mutex>
#include <string_view>

#include "spool/base/check.h"
#include "tests/bench/meter.h"

namespace holdfast {
namespace {

constexpr int kNoLimit = -1;
constexpr std::int64_t kWait = 10'000;  // milliseconds

struct Destroy {
  void operator()(natsConnection* connection) const { natsConnection_Destroy(connection); }
  void operator()(natsSubscription* subscription) const { natsSubscription_Destroy(subscription); }
  void operator()(natsMsg* message) const { natsMsg_Destroy(message); }
};
using Connection = std::unique_ptr<natsConnection, Destroy>;
using Subscription = std::unique_ptr<natsSubscription, Destroy>;
using Message = std::unique_ptr<natsMsg, Destroy>;

Connection connect(const std::string& url) {
  natsConnection* made = nullptr;
  CHECK(natsConnection_ConnectTo(&made, url.c_str()) == NATS_OK);
  return Connection(made);
}

std::string new_inbox() {
  natsInbox* made = nullptr;
  CHECK(natsInbox_Create(&made) == NATS_OK);
  std::string inbox = made;
  natsInbox_Destroy(made);
  return inbox;
}

// What has been acknowledged. Its waiter is woken once for many.
class Acknowledged {
 public:
  void await(std::uint64_t count) {
    std::unique_lock lock(mutex_);
    wanted_ = count;
    reached_.wait(lock, [&] { return count_ >= wanted_; });
  }
  static void add(natsConnection*, natsSubscription*, natsMsg* raw, void* self) {
    const Message message(raw);
    const std::string_view text(natsMsg_GetData(raw), static_cast<std::size_t>(natsMsg_GetDataLength(raw)));
    CHECK(text.find("\"seq\"") != text.npos && text.find("\"error\"") == text.npos);
    static_cast<Acknowledged*>(self)->add();
  }

 private:
  void add() {
    const std::lock_guard lock(mutex_);
    if (++count_ == wanted_) reached_.notify_one();
  }
  std::mutex mutex_;
  std::condition_variable reached_;
  std::uint64_t count_ = 0, wanted_ = 0;
};

}  // namespace

double plain_pull_rate(const std::string& url, const std::string& stream, const std::string& consumer,
                       std::uint64_t count, std::size_t batch) {
  const Connection connection = connect(url);
  const std::string inbox = new_inbox();
  natsSubscription* made = nullptr;
  CHECK(natsConnection_SubscribeSync(&made, connection.get(), inbox.c_str()) == NATS_OK);
  const Subscription subscription(made);
  CHECK(natsSubscription_SetPendingLimits(made, kNoLimit, kNoLimit) == NATS_OK);
  const std::string next = fmt::format("$JS.API.CONSUMER.MSG.NEXT.{}.{}", stream, consumer);
  const std::string request = fmt::format(R"({{"batch":{},"expires":60000000000}})", batch);
  const auto ask = [&] {
    CHECK(natsConnection_PublishRequestString(connection.get(), next.c_str(), inbox.c_str(), request.c_str()) ==
          NATS_OK);
  };
  ask();
  ask();
  Meter meter(count);
  for (std::uint64_t taken = 0; !meter.see(taken);) {
    natsMsg* raw = nullptr;
    CHECK(natsSubscription_NextMsg(&raw, made, kWait) == NATS_OK);
    const Message message(raw);
    CHECK(natsMsg_GetDataLength(raw) > 0);  // no status
    CHECK(natsConnection_PublishString(connection.get(), natsMsg_GetReply(raw), "+ACK") == NATS_OK);
    if (++taken % batch == 0) ask();
  }
  return meter.rate();
}

double plain_publish_rate(const std::string& url, const std::string& subject, const std::vector<Header>& headers,
                          ByteView payload, std::uint64_t count, std::size_t window) {
  const Connection connection = connect(url);
  const std::string inbox = new_inbox();
  Acknowledged acknowledged;
  natsSubscription* subscription = nullptr;
  CHECK(natsConnection_Subscribe(&subscription, connection.get(), inbox.c_str(), &Acknowledged::add, &acknowledged) ==
        NATS_OK);
  const Subscription owner(subscription);
  natsMsg* raw = nullptr;
  CHECK(natsMsg_Create(&raw, subject.c_str(), inbox.c_str(), reinterpret_cast<const char*>(payload.data()),
                       static_cast<int>(payload.size())) == NATS_OK);
  const Message message(raw);
  for (const Header& header : headers)
    CHECK(natsMsgHeader_Set(raw, header.name.c_str(), header.value.c_str()) == NATS_OK);
  Meter meter(count);
  std::uint64_t room = window;  // up to this one may go
  for (std::uint64_t sent = 0; sent < count; ++sent) {
    if (sent == room) {
      const std::uint64_t seen = sent - window / 2;
      acknowledged.await(seen);
      meter.see(seen);
      room = seen + window;
    }
    CHECK(natsMsgHeader_Set(raw, "Nats-Msg-Id", fmt::format("plain:{}", sent).c_str()) == NATS_OK);
    CHECK(natsConnection_PublishMsg(connection.get(), raw) == NATS_OK);
  }
  acknowledged.await(count);
  meter.see(count);
  return meter.rate();
}

}  // namespace holdfast

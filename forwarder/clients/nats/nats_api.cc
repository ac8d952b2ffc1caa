#include "forwarder/clients/nats/nats_api.h"

#include <fmt/format.h>

#include "forwarder/clients/nats/nats_messages.h"

namespace holdfast {
namespace {

constexpr auto kResponseLimit = std::chrono::milliseconds(1500);  // before a ping, and again after the server's pong
constexpr auto kPoll = std::chrono::milliseconds(50);             // between checks for a lost connection
constexpr int kClusterUnavailable = 10008;

NatsApi::Response response_of(const NatsMessage& message) {
  if (message.status() != 0) return {"", "the JetStream API is not available through this server"};
  const std::string_view json = as_text(message.payload());
  const auto error = parse_api_error(json);
  if (!error) return {std::string(json), ""};
  return {"", "the JetStream API returned " + error_name(*error),
          error->err_code == kClusterUnavailable || error->is(ApiCode::stream_offline),
          error->is(ApiCode::stream_not_found)};
}

}  // namespace

Result<void> NatsApi::attach(NatsConnection& connection, std::function<Nanoseconds()> patience) {
  connection_ = &connection;
  patience_ = std::move(patience);
  inbox_ = connection.new_inbox();
  return connection.subscribe(inbox_ + ".*", [this](const NatsMessage& message) {
    const std::lock_guard lock(mutex_);
    if (message.subject() == reply_to_ && !response_) response_ = response_of(message);
    answered_.notify_all();
  });
}

void NatsApi::expect(const std::string& subject) {
  const std::lock_guard lock(mutex_);
  subject_ = subject;
  reply_to_ = fmt::format("{}.{}", inbox_, ++requests_);
  response_.reset();
}

Result<bool> NatsApi::hears(NatsConnection& other, const std::string& subject) {
  constexpr auto kGrace = std::chrono::milliseconds(250);  // the response travels about as far as a ping
  expect("");
  if (!other.publish(subject, reply_to_, {}, {}).ok() || !other.request(subject, "", kResponseLimit).ok()) return false;
  const auto pong = connection_->ping(patience_(), [this] { return wait(Nanoseconds(0)); });
  if (!pong.ok()) return pong.error();
  return wait(kGrace);
}

Result<NatsApi::Response> NatsApi::request(const std::string& subject, std::string_view payload) {
  expect(subject);
  HOLDFAST_TRY(connection_->publish(subject, reply_to_, {}, as_bytes(payload)));
  if (!wait(kResponseLimit)) {
    const auto pong = connection_->ping(patience_(), [this] { return wait(Nanoseconds(0)); });
    if (!pong.ok()) return pong.error();
    if (!wait(kResponseLimit))
      return Response{.json = "", .failure = "the JetStream API did not respond", .transient = true, .timed_out = true};
  }
  const std::lock_guard lock(mutex_);
  return *std::move(response_);
}

bool NatsApi::wait(Nanoseconds limit) {
  const auto deadline = std::chrono::steady_clock::now() + limit;
  std::unique_lock lock(mutex_);
  while (!response_ && connection_->alive() && std::chrono::steady_clock::now() < deadline)
    answered_.wait_for(lock, kPoll);
  return response_.has_value();
}

void NatsApi::refused(const std::string& subject) {
  const std::lock_guard lock(mutex_);
  // The server removes its own domain from "$JS.<domain>.API..." before it checks the permission.
  const bool same =
      subject == subject_ || (subject.starts_with("$JS.") && subject_.ends_with(subject.substr(subject.find('.'))));
  if (same && !response_)
    response_ = Response{.json = "", .failure = "the user may not publish to " + subject, .denied = true};
  answered_.notify_all();
}

Result<void> NatsApi::watch(const std::string& subject) {
  if (!watched_.insert(subject).second) return {};
  return connection_->subscribe(subject, [this](const NatsMessage&) { advisory_ = true; });
}

}  // namespace holdfast

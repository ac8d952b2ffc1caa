#include "appliance/gateway/transport/stand_in_watch.h"

#include <condition_variable>
#include <mutex>
#include <utility>

#include "appliance/base/progress.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kTargetsPoll = std::chrono::milliseconds(100);
constexpr Nanoseconds kStandInAskInterval = std::chrono::seconds(2), kStandInAnswerLimit = std::chrono::seconds(1);
constexpr Nanoseconds kStandInDeniedPause = std::chrono::minutes(10);  // the server logs each denial

}  // namespace

StandInWatch::StandInWatch(NatsOptions server, std::string subject, GatewayInstance own,
                           const GatewayReadiness& readiness, Log& log)
    : server_(std::move(server)),
      subject_(std::move(subject)),
      own_(own),
      readiness_(readiness),
      log_(log),
      thread_([this](const std::stop_token& stop) { run(stop); }) {}

void StandInWatch::run(const std::stop_token& stop) {
  std::mutex mutex;
  std::condition_variable_any stopped;
  std::unique_lock lock(mutex);
  Nanoseconds ask_at{0};
  while (!stopped.wait_for(lock, stop, kTargetsPoll, [&] { return stop.stop_requested(); })) {
    if (readiness_.has_targets()) {
      has_stand_in_ = false;
      connection_.reset();
    } else if (Progress::now() >= ask_at) {
      has_stand_in_ = ask(stop);
      ask_at = Progress::now() + kStandInAskInterval;
      if (!is_denied_.exchange(false)) continue;
      ask_at += kStandInDeniedPause;
      connection_.reset();
      log_.info(
          "cannot ask whether another gateway could serve older devices; if there is one, allow this user to publish "
          "to the gateway's subject");
    }
  }
}

bool StandInWatch::ask(const std::stop_token& stop) {
  if (!connection_ || !connection_->alive()) {
    NatsEvents events;
    events.publish_refused = [this](const std::string&) { is_denied_ = true; };
    events.subscription_refused = [this] { is_denied_ = true; };
    auto connected = NatsConnection::connect(server_, std::move(events), stop);
    if (!connected) return false;
    connection_ = *std::move(connected);
  }
  const std::stop_callback interrupt(stop, [this] { connection_->abort(); });
  const Bytes call = encode_roll_call({RollCall::Purpose::stand_in, own_});
  const auto reply = connection_->request(subject_, as_text(call), kStandInAnswerLimit);
  if (!reply) return false;
  // An old gateway refuses the call. It may be failing too, but then it tells the devices why.
  const ByteView answer = as_bytes(reply->payload);
  return read_roll_answer(answer).has_value() || read_clear_refusal(answer) == Refusal::not_a_bundle;
}

}  // namespace holdfast

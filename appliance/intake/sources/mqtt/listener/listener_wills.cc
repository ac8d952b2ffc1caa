#include "appliance/intake/sources/mqtt/listener/listener_wills.h"

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

constexpr Nanoseconds kWillRetryPause = std::chrono::seconds(1);

}  // namespace

bool ListenerWills::fits(const MqttWill& will, std::size_t max_payload_bytes) {
  const MqttProperties& properties = will.properties;
  std::size_t bytes = will.topic.size() + will.payload.size();
  for (const auto* text : {&properties.content_type, &properties.response_topic, &properties.correlation_data})
    bytes += text->value_or("").size();
  for (const Header& header : properties.user) bytes += sizeof(Header) + header.name.size() + header.value.size();
  return bytes <= kMaxBytes && will.payload.size() <= max_payload_bytes;
}

void ListenerWills::add(const std::string& session, Incoming message, Nanoseconds due_at) {
  const Envelope& envelope = message.envelope;
  const std::size_t bytes = sizeof(Waiting) + sizeof(Header) * envelope.headers.size() + encoded_size("", envelope);
  if (bytes_ + bytes > kMaxWaitingBytes) return note_dropped();
  bytes_ += bytes;
  message.receipt = listener_receipt(next_number_, ListenerWish::none);
  waiting_.push_back({session, next_number_++, std::move(message), bytes, due_at});
  next_due_ = std::min(next_due_, due_at);
}

void ListenerWills::cancel(const std::string& session) {
  const auto will = std::ranges::find(waiting_, session, &Waiting::session);
  if (will != waiting_.end()) remove(will);
}

void ListenerWills::append_due(Nanoseconds now, std::vector<Incoming>& arrivals) {
  if (now < next_due_) return;
  next_due_ = Nanoseconds::max();
  for (Waiting& will : waiting_) {
    if (will.due_at <= now) {
      arrivals.push_back(will.message);
      will.due_at = Nanoseconds::max();
    }
    next_due_ = std::min(next_due_, will.due_at);
  }
}

bool ListenerWills::settle(const ListenerOutcome& outcome, Nanoseconds now) {
  if (outcome.number < kFirstNumber) return false;
  const auto will = std::ranges::find(waiting_, outcome.number, &Waiting::number);
  if (will == waiting_.end()) return true;
  if (outcome.stored || outcome.is_own_output) {
    remove(will);
  } else {
    // On a whole second, so that all declined wills share one turn and keep their order.
    will->due_at = now - now % kWillRetryPause + kWillRetryPause;
    next_due_ = std::min(next_due_, will->due_at);
  }
  return true;
}

void ListenerWills::remove(std::list<Waiting>::iterator will) {
  bytes_ -= will->bytes;
  waiting_.erase(will);
}

}  // namespace holdfast

#include "appliance/intake/sources/mqtt/subscriber/subscriber_inbox.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <utility>

#include "crypto/text.h"

namespace holdfast {
namespace {

bool is_whole_qos0(const Incoming& message) {
  return message.receipt.empty() && message.unreadable == Reason::none;
}

}  // namespace

SubscriberInbox::Ticket SubscriberInbox::ticket_of(const MqttPublish& publish) {
  if (publish.qos == 0) return {};
  const std::hash<std::string_view> hash;
  return {publish.qos, publish.packet_id, 31 * hash(publish.topic) + hash(as_text(publish.payload))};
}

void SubscriberInbox::begin_connection() {
  first_owed_ += owed_.size();
  owed_.clear();
  passed_.clear();
  contents_.clear();
  adopted_.clear();
  for (Waiting& one : waiting_) one.is_from_earlier_connection = true;
}

bool SubscriberInbox::adopt_waiting(const Ticket& ticket, ByteView payload) {
  const auto same = std::ranges::find_if(waiting_, [&](const Waiting& one) {
    return one.is_from_earlier_connection && one.ticket.packet_id == ticket.packet_id &&
           one.ticket.content_hash == ticket.content_hash && std::ranges::equal(one.message.envelope.payload, payload);
  });
  if (ticket.qos == 0 || same == waiting_.end()) return false;
  same->is_from_earlier_connection = false;
  same->message.receipt = owe(ticket, false);
  return true;
}

bool SubscriberInbox::is_blocked() const {
  return !has_acks() && std::ranges::any_of(owed_, &Owed::stored);
}

// Mosquitto reuses a packet id that is still in flight, and would take this acknowledgement for the blocked message's.
bool SubscriberInbox::may_acknowledge(const Owed& owed) const {
  return owed.stored && std::ranges::none_of(passed_, [&](const auto& entry) {
           return !entry.second.stored && entry.second.packet_id == owed.packet_id;
         });
}

bool SubscriberInbox::has_acks() const {
  if (!owed_.empty() && (owed_.front().stored || owed_.front().blocked)) return true;
  return std::ranges::any_of(passed_, [this](const auto& entry) { return may_acknowledge(entry.second); });
}

bool SubscriberInbox::is_resend(const Ticket& ticket) const {
  const auto found = contents_.find(ticket.packet_id);
  return found != contents_.end() && found->second == ticket.content_hash;
}

std::string SubscriberInbox::owe(const Ticket& ticket, bool stored) {
  owed_.push_back({ticket.qos == 1 ? MqttAckType::puback : MqttAckType::pubrec, ticket.packet_id, stored});
  contents_[ticket.packet_id] = ticket.content_hash;
  return std::to_string(first_owed_ + owed_.size() - 1);
}

void SubscriberInbox::add(const Ticket& ticket, Incoming message) {
  if (ticket.qos > 0) message.receipt = owe(ticket, false);
  if (is_whole_qos0(message)) ++unstored_qos0_;
  const Envelope& envelope = message.envelope;
  const std::size_t bytes = sizeof(Waiting) + envelope.headers.size() * sizeof(Header) + encoded_size("", envelope);
  bytes_of(message) += bytes;
  waiting_.push_back({std::move(message), bytes, ticket});
}

void SubscriberInbox::skip(const Ticket& ticket) {
  if (ticket.qos > 0) owe(ticket, true);
}

std::vector<Incoming> SubscriberInbox::take(std::size_t max) {
  std::vector<Incoming> batch;
  batch.reserve(std::min(max, waiting_.size()));
  for (; batch.size() < max && !waiting_.empty(); waiting_.pop_front()) {
    Waiting& next = waiting_.front();
    bytes_of(next.message) -= next.bytes;
    batch.push_back(std::move(next.message));
  }
  return batch;
}

SubscriberInbox::Owed* SubscriberInbox::find_owed(const Incoming& message) {
  const auto adopted = adopted_.find(RecentMessages::serial_of(message.envelope.origin));
  const auto number = parse_decimal<std::uint64_t>(adopted == adopted_.end() ? message.receipt : adopted->second);
  if (!number) return nullptr;
  if (const auto passed = passed_.find(*number); passed != passed_.end()) return &passed->second;
  if (*number < first_owed_ || *number - first_owed_ >= owed_.size()) return nullptr;
  return &owed_[static_cast<std::size_t>(*number - first_owed_)];
}

void SubscriberInbox::mark_stored(const Incoming& message) {
  if (is_whole_qos0(message)) --unstored_qos0_;
  if (Owed* owed = find_owed(message)) owed->stored = true;
}

// Brokers do insist on the order at QoS 2.
void SubscriberInbox::mark_blocked(const Incoming& message) {
  Owed* owed = find_owed(message);
  if (owed != nullptr && owed->type == MqttAckType::puback && !keeps_order_) owed->blocked = true;
}

std::vector<MqttAck> SubscriberInbox::take_acks(bool closing) {
  std::vector<MqttAck> acks;
  const auto acknowledge = [&](const Owed& owed) {
    if (!may_acknowledge(owed)) return false;
    acks.push_back({.type = owed.type, .packet_id = owed.packet_id});
    contents_.erase(owed.packet_id);
    return true;
  };
  for (auto next = passed_.begin(); next != passed_.end();)
    next = acknowledge(next->second) ? passed_.erase(next) : std::next(next);
  for (; !owed_.empty(); ++first_owed_) {
    const Owed& next = owed_.front();
    const bool has_outcome = next.stored || next.blocked;
    if (!has_outcome && !closing) break;
    if (has_outcome && !acknowledge(next)) passed_.emplace(first_owed_, next);
    owed_.pop_front();
  }
  return acks;
}

}  // namespace holdfast

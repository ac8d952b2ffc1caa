// The messages that a subscriber has received and not handed out, and the acknowledgements that it owes. Pure.
//
// A packet id means something only on the connection that brought it. So a receipt is a number that is never used
// again, and a new connection forgets what the previous one owed: the broker sends those messages again.
//
// Acknowledgements keep the order of arrival, as MQTT requires, with one exception: they pass a message that a full
// quarantine blocks. Waiting for it would stop the broker's deliveries until its queue overflows.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "appliance/intake/source.h"
#include "appliance/intake/sources/mqtt/common/recent_messages.h"
#include "forwarder/clients/mqtt/mqtt_packet.h"

namespace holdfast {

class SubscriberInbox {
 public:
  // Of waiting messages, once for QoS 0 and once for the others. One more message of any size is admitted below it.
  static constexpr std::size_t kBufferBytes = std::size_t{16} << 20;

  // What is needed of a PUBLISH to acknowledge it.
  struct Ticket {
    std::uint8_t qos = 0;
    std::uint16_t packet_id = 0;
    std::size_t content_hash = 0;
  };
  static Ticket ticket_of(const MqttPublish& publish);

  // Waiting messages stay, because a broker that has crashed may not send them again.
  void begin_connection();
  // Whether this connection has brought the same message under the same packet id, and still owes its acknowledgement.
  // nats-server resends after a while. A second PUBACK could then acknowledge the next message with that id.
  bool is_resend(const Ticket& ticket) const;
  // If the same message still waits from an earlier connection, this one's acknowledgement is owed for that copy.
  bool adopt_waiting(const Ticket& ticket, ByteView payload);
  // Likewise for a copy that was taken, and has no outcome yet.
  void adopt_taken(const Ticket& ticket, RecentMessages::Serial serial) { adopted_[serial] = owe(ticket, false); }
  void add(const Ticket& ticket, Incoming message);
  // Acknowledges it in its turn, without storing it.
  void skip(const Ticket& ticket);

  std::vector<Incoming> take(std::size_t max);
  // Ignores a message of an earlier connection.
  void mark_stored(const Incoming& message);
  // Lets later acknowledgements pass this message. Its own follows mark_stored().
  void mark_blocked(const Incoming& message);
  // The broker has ended the connection for a protocol error. If a message was passed, none will be again.
  void note_protocol_error() { keeps_order_ = keeps_order_ || !passed_.empty(); }

  bool has_acks() const;
  // Whether a stored message waits for its acknowledgement behind one that is not stored.
  bool is_blocked() const;
  // In the order of arrival, up to the first that is neither stored nor blocked. When `closing`, also those behind it.
  std::vector<MqttAck> take_acks(bool closing);

  // Running counts of the messages above QoS 0. Those of earlier connections, and passed ones, count as acknowledged.
  std::uint64_t received() const { return first_owed_ + owed_.size(); }
  std::uint64_t acknowledged() const { return first_owed_; }

  std::size_t size() const { return waiting_.size(); }
  // Those that wait here, and those that were taken and are not stored. An oversize one is lost already.
  std::uint64_t unstored_qos0() const { return unstored_qos0_; }
  bool is_qos0_full() const { return qos0_bytes_ >= kBufferBytes; }
  bool is_qos1_full() const { return qos1_bytes_ >= kBufferBytes || owed_.size() > kMqttDefaultReceiveMaximum; }

 private:
  struct Waiting {
    Incoming message;  // its receipt is empty at QoS 0
    std::size_t bytes;
    Ticket ticket;
    bool is_from_earlier_connection = false;
  };
  struct Owed {
    MqttAckType type;
    std::uint16_t packet_id;
    bool stored;
    bool blocked = false;
  };

  // Returns the receipt.
  std::string owe(const Ticket& ticket, bool stored);
  // Null if this connection does not owe it.
  Owed* find_owed(const Incoming& message);
  bool may_acknowledge(const Owed& owed) const;
  std::size_t& bytes_of(const Incoming& message) { return message.receipt.empty() ? qos0_bytes_ : qos1_bytes_; }

  std::deque<Waiting> waiting_;
  std::size_t qos0_bytes_ = 0, qos1_bytes_ = 0;
  std::deque<Owed> owed_;
  std::uint64_t first_owed_ = 0;                             // the receipt of owed_.front()
  std::unordered_map<std::uint16_t, std::size_t> contents_;  // of owed_ and passed_, by packet id
  std::map<std::uint64_t, Owed> passed_;  // by receipt; the intake bounds the number of blocked messages
  std::unordered_map<RecentMessages::Serial, std::string> adopted_;  // their new receipts
  bool keeps_order_ = false;
  std::uint64_t unstored_qos0_ = 0;
};

}  // namespace holdfast

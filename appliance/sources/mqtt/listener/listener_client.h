// The MQTT protocol for one connection of a listener: takes packets, and gives messages and the bytes to send. It uses
// no socket and no clock.
//
// A PUBACK or PUBREC is written only for a message that is synced. A message that cannot be stored gets none, and the
// connection ends: clients treat a failure code as final and forget the message, but resend after a disconnect.
//
// holdfast's own output gets a failure code. A bridge then forgets its copy, which ends the loop. A holdfast target
// keeps the record, and its copy may be the only one. A target of this process is refused at its CONNECT.
//
// Threads: the server's.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/intake/listener/listener_gate.h"
#include "appliance/intake/origin_counter.h"
#include "appliance/sources/mqtt/common/qos0_losses.h"
#include "appliance/sources/mqtt/common/qos0_scanner.h"
#include "appliance/sources/mqtt/listener/listener_inbox.h"
#include "appliance/sources/mqtt/listener/listener_options.h"
#include "appliance/sources/mqtt/listener/listener_sessions.h"
#include "appliance/sources/mqtt/listener/listener_wills.h"

namespace holdfast {

std::span<const RefusalCause> listener_refusal_causes();

// What the connections of one listener share.
struct ListenerContext {
  ListenerContext(MqttListenerOptions options_in, SourceStateFile sessions_file, Nanoseconds now_in);

  const MqttListenerOptions options;
  ListenerGate gate;
  ListenerInbox inbox;
  ListenerSessions sessions;
  ListenerWills wills;
  std::atomic<std::uint64_t> subscriptions = 0, bridge_notices = 0, wills_ignored = 0;
  mutable std::mutex losses_mutex;
  Qos0Losses losses;  // guarded by losses_mutex

  // Only for the server's thread.
  OriginCounter origins;
  Nanoseconds now;
  std::optional<std::uint64_t> token_version;  // reset for each turn, so that the file is checked once in each
};

class ListenerClient {
 public:
  struct Receipt {
    std::uint8_t qos = 0;
    std::uint16_t packet_id = 0;
  };
  struct Step {
    bool must_wait = false;             // offer the packet again after the next outcomes
    std::optional<Incoming> message{};  // to be stored; pass its outcome and `receipt` to settle()
    Receipt receipt{};
    bool wants_report = false;
    std::uint64_t replaced = 0;  // a connection with the same client id, which must end; 0: none
  };

  // `id` is not 0.
  ListenerClient(ListenerContext& context, std::uint64_t id, std::string address);

  // Call it with all input, before its packets are handled, and also after has_ended().
  void note_input(std::string_view input) { unhandled_qos0_ += scanner_.scan(input); }
  // The connection is closed. Counts the QoS 0 messages in its input that were never handled.
  void close();
  // Not after has_ended(). May move from the packet, unless it must wait.
  Step handle(MqttPacket& packet);
  void settle(const Receipt& receipt, const ListenerOutcome& outcome);
  // The input is not valid MQTT. The arguments are the reader's.
  void refuse_input(MqttReason reason, MqttVersion version);
  // Counts a refusal with a code from listener_refusal_causes().
  void count_refusal(std::string_view code, bool carried_data = false);
  // No further packet is handled, but messages that are stored are still acknowledged. Under MQTT 5, a DISCONNECT with
  // `reason` follows them.
  void end(std::optional<MqttReason> reason = std::nullopt);
  // Like end(), when the cause lies with the client or its link. Only then does its will apply.
  void end_with_will(std::optional<MqttReason> reason = std::nullopt);

  // The caller removes what it has sent.
  std::string& output() { return output_; }
  const std::string& output() const { return output_; }
  bool is_logged_in() const { return !session_key_.empty(); }
  bool has_ended() const { return ended_; }
  // It has ended, and no more output will follow.
  bool is_finished() const { return ended_ && unacknowledged_ == 0; }
  // Zero: none.
  Nanoseconds keep_alive() const { return keep_alive_; }
  // When to end the connection, so that the client resends a message that was passed over.
  Nanoseconds resend_at() const { return resend_at_; }

 private:
  Step connect(const MqttConnect& request);
  bool log_in(const MqttConnect& request);
  void refuse_connect(std::string_view code, MqttReason reason);
  void remember_will(const MqttWill& will);
  void release_will();
  void grant(const MqttSubscribe& request);
  Step publish(MqttPublish& packet);
  bool may_publish(const MqttPublish& packet);
  void refuse_oversize(const MqttPublish& packet);
  void refuse_own_output(const Receipt& receipt);
  void decline(std::uint8_t qos);
  void drop(Qos0Loss cause, std::uint64_t messages);
  Step acknowledge_without_storing(const MqttPublish& packet);
  Step release(const MqttAck& packet);
  void write_acknowledgement(const Receipt& receipt, const ListenerOutcome& outcome);
  void write_farewell();
  std::uint64_t token_version();

  ListenerContext& context_;
  const std::uint64_t id_;
  ServerClient peer_;
  MqttVersion version_ = MqttVersion::v3_1_1;
  std::vector<OfferedToken> tokens_;
  std::uint64_t token_version_ = 0;  // when tokens_ was last found valid
  std::string session_key_;
  std::uint64_t session_ = 0;
  Nanoseconds keep_alive_{0}, resend_at_ = Nanoseconds::max();
  std::size_t unacknowledged_ = 0;  // messages above QoS 0 that wait for their outcome
  Qos0Scanner scanner_;
  std::uint64_t unhandled_qos0_ = 0;
  std::string output_;
  std::optional<MqttReason> farewell_;
  bool has_will_ = false;
  std::unique_ptr<MqttWill> will_;  // null if it is not to be stored
  bool ended_ = false, declined_ = false;
};

}  // namespace holdfast

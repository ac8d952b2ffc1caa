// The MQTT protocol for one connection of a listener (docs/reference/sources/mqtt-listener.md).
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

#include "appliance/intake/sources/listener/listener_protocol.h"
#include "appliance/intake/sources/mqtt/common/qos0_losses.h"
#include "appliance/intake/sources/mqtt/common/qos0_scanner.h"
#include "appliance/intake/sources/mqtt/common/recent_messages.h"
#include "appliance/intake/sources/mqtt/common/waited_times.h"
#include "appliance/intake/sources/mqtt/listener/bridge_absences.h"
#include "appliance/intake/sources/mqtt/listener/listener_options.h"
#include "appliance/intake/sources/mqtt/listener/listener_sessions.h"
#include "appliance/intake/sources/mqtt/listener/listener_wills.h"
#include "forwarder/clients/mqtt/mqtt_reader.h"

namespace holdfast {

std::span<const RefusalCause> listener_refusal_causes();

std::unique_ptr<Source> make_mqtt_listener(const MqttListenerOptions& options, SpoolGate& gate);

struct ListenerContext final : ListenerProtocol {
  ListenerContext(MqttListenerOptions options_in, SourceStateFile sessions_file, SpoolGate& spool_gate,
                  Nanoseconds now_in);

  const char* thread_name() const override { return "mqtt"; }
  bool begins_plain(std::uint8_t byte) const override;
  std::unique_ptr<ListenerPeer> make_peer(std::uint64_t id, std::string address) override;
  void append_due(std::vector<Incoming>& arrivals) override { wills.append_due(now, arrivals); }
  bool settle_own(const ListenerOutcome& outcome) override { return wills.settle(outcome, now); }
  Nanoseconds next_due() const override;
  void save() override;
  void save_at_stop() override;
  void report(SourceStatus& status) const override;

  const MqttListenerOptions options;
  ListenerSessions sessions;
  ListenerWills wills;
  RecentMessages recent;
  WaitedTimes waited_times{options.time, options.waited_time};
  std::optional<BridgeAbsences> absences;  // only with a key for times
  std::atomic<std::uint64_t> subscriptions = 0, bridge_notices = 0, wills_ignored = 0, retained_skipped = 0;
  mutable std::mutex losses_mutex;
  Qos0Losses losses;  // guarded by losses_mutex
};

class ListenerClient final : public ListenerPeer {
 public:
  ListenerClient(ListenerContext& context, std::uint64_t id, std::string address);

  bool read(std::string_view& input) override;
  Step handle() override;
  void settle(const Receipt& receipt, const ListenerOutcome& outcome) override;
  bool is_within_packet() const override { return reader_.is_within_packet(); }
  std::size_t expected_bytes() const override { return reader_.expected_bytes(); }
  std::size_t held_bytes() const override { return reader_.held_bytes(); }
  bool may_begin_message(char byte) const override;
  void note_input(std::string_view input) override { unhandled_qos0_ += scanner_.scan(input); }
  void end_for(Ending cause) override;
  void close() override;
  bool is_logged_in() const override { return !session_key_.empty(); }
  bool is_finished() const override { return has_ended() && unacknowledged_ == 0; }
  Nanoseconds keep_alive() const override { return keep_alive_; }
  Nanoseconds resend_at() const override { return resend_at_; }

 private:
  // May move from the packet, unless it must wait.
  Step handle_packet(MqttPacket& packet);
  // The input is not valid MQTT. The arguments are the reader's.
  void refuse_input(MqttReason reason, MqttVersion version);
  // Under MQTT 5, a DISCONNECT with `reason` follows the last acknowledgement.
  void end(std::optional<MqttReason> reason = std::nullopt);
  // Like end(), when the cause lies with the client or its link. Only then does its will apply.
  void end_with_will(std::optional<MqttReason> reason = std::nullopt);
  Step connect(const MqttConnect& request);
  bool log_in(const MqttConnect& request);
  void refuse_connect(std::string_view code, MqttReason reason);
  void remember_will(const MqttWill& will);
  void release_will();
  void grant(const MqttSubscribe& request);
  Step publish(MqttPublish& packet);
  bool has_paused() const;
  RecentMessages::Message describe(const MqttPublish& packet);
  // Returns whether the message is of a bridge's backlog, and its time may count.
  bool note_packet_id(std::uint16_t id);
  void mark_as_queued(RecentMessages::Message seen, Incoming& message);
  void note_caught_up();
  Step skip_known(const MqttPublish& packet, const RecentMessages::Message& seen, const RecentMessages::Match& match);
  Step refuse_properties(const MqttPublish& packet);
  bool may_publish(const MqttPublish& packet);
  void refuse_oversize(const MqttPublish& packet);
  void refuse_own_output(const Receipt& receipt);
  void decline(std::uint8_t qos);
  void drop(Qos0Loss cause, std::uint64_t messages);
  Step acknowledge_without_storing(const MqttPublish& packet);
  Step release(const MqttAck& packet);
  void write_acknowledgement(const Receipt& receipt, const ListenerOutcome& outcome);
  void write_farewell();

  ListenerContext& context_;
  const std::uint64_t id_;
  MqttReader reader_;
  std::optional<MqttPacket> packet_;  // complete, and not handled yet
  MqttVersion version_ = MqttVersion::v3_1_1;
  std::string session_key_;
  std::uint64_t session_ = 0;
  std::string client_id_;  // empty if the client has given none, or too long a one
  std::uint64_t client_ = 0;
  bool is_bridge_ = false, awaits_replays_ = true, has_passed_backlog_ = false;
  std::uint16_t notice_id_ = 0;  // the packet id of a bridge's notice, or else of its first SUBSCRIBE or UNSUBSCRIBE
  std::uint16_t live_id_ = 0;    // the newest packet id that it has given out since
  Nanoseconds absent_since_{0}, returned_at_ = Nanoseconds::max();  // wall times, as of the CONNECT
  Nanoseconds active_at_{0};                                        // of the latest message or acknowledgement
  Nanoseconds keep_alive_{0}, resend_at_ = Nanoseconds::max();
  std::size_t unacknowledged_ = 0;  // messages above QoS 0 that wait for their outcome
  Qos0Scanner scanner_;
  std::uint64_t unhandled_qos0_ = 0;
  std::optional<MqttReason> farewell_;
  bool has_will_ = false;
  std::unique_ptr<MqttWill> will_;  // null if it is not to be stored
  bool declined_ = false;
};

}  // namespace holdfast

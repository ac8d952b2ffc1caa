// Messages from a subscription to an MQTT broker (docs/reference/sources/mqtt.md). The broker gets a PUBACK only after
// acknowledge(), so only for a message that is synced.
//
// A thread of its own connects, reads, pings and writes. It therefore reads the next batch while one is synced, and it
// keeps the connection while the spool is full. When idle, it wakes only for pings.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <thread>
#include <vector>

#include "appliance/intake/handshake_watch.h"
#include "appliance/intake/origin_counter.h"
#include "appliance/intake/source.h"
#include "appliance/intake/sources/mqtt/common/broker_absence.h"
#include "appliance/intake/sources/mqtt/common/queue_probe.h"
#include "appliance/intake/sources/mqtt/common/waited_times.h"
#include "appliance/intake/sources/mqtt/subscriber/filter_copies.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber_health.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber_inbox.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber_options.h"
#include "forwarder/clients/mqtt/mqtt_connection.h"

namespace holdfast {

class MqttSubscriber final : public Source {
 public:
  MqttSubscriber(SubscriberOptions options, SpoolGate& gate);
  // Waits a few seconds at most for the broker to read the last acknowledgements.
  ~MqttSubscriber() override;

  Result<std::vector<Incoming>> pull(std::size_t max, Nanoseconds wait) override;
  Result<void> acknowledge(std::span<const Incoming> committed) override;
  // Never takes a message back. It learns which ones a full quarantine blocks, so that later ones do not wait for them.
  bool decline(std::span<const Incoming> messages, std::string_view why) override;
  void pause(bool paused) override;
  void keep_alive() override { session_losses_.refresh(); }
  void begin_catch_up() override;
  CatchUp catch_up() override;
  SourceStatus status() const override;
  void interrupt() override;

 private:
  // What the connection thread knows of the current connection.
  struct Link {
    // By packet id: the filters that wait for a SUBACK, as indexes, and those that wait for an UNSUBACK.
    std::map<std::uint16_t, std::vector<std::size_t>> subscribing{};
    std::map<std::uint16_t, std::vector<std::string>> unsubscribing{};
    std::vector<std::size_t> refused{};     // they are tried again at `retry_at`
    std::optional<Nanoseconds> retry_at{};  // also for a failed save
    bool has_suback = false;
    bool has_backlog = false;  // a message of the session preceded the SUBACK
    bool skips_retained = false;
    Nanoseconds replays_until{0};  // the broker sends retained messages directly after a SUBACK
    bool has_subscription_ids = false;
    bool probes_queue = false;  // to find the end of an absence
    std::uint64_t requests = 0;

    std::uint16_t next_packet_id() { return static_cast<std::uint16_t>(requests++ % UINT16_MAX + 1); }
  };
  // The state of the latest catch-up.
  struct Goal {
    QueueProbe probe{};
    std::uint64_t arrived_before = 0;
    std::optional<std::uint64_t> messages{};  // that must be committed; known once the broker's queue is drained
    bool was_silent = false;                  // at that moment
    bool has_response = false, wants_ping = false, wants_connection = false;
  };

  // In the connection thread.
  void run();
  bool connect();
  Result<void> serve();
  void disconnect();
  void note_ping_response();
  Result<void> exchange(std::vector<MqttPacket>& packets, bool may_read);
  Result<void> handle(MqttPacket& packet);
  bool is_retained_repeat(const MqttPublish& publish) const;
  void receive(MqttPublish publish);
  void mark_if_waited(Envelope& message, bool is_replay);
  void subscribe(const std::vector<std::size_t>& filters);
  Result<void> finish_subscribe(const MqttSuback& suback);
  void finish_unsubscribe(const MqttUnsuback& unsuback);
  void save_session();

  // These need mutex_.
  bool skip_if_known(const MqttPublish& publish, const SubscriberInbox::Ticket& ticket,
                     const RecentMessages::Message& seen);
  bool is_intake_stalled() const;
  bool has_space() const;
  void update_absence();
  bool take_ping();
  CatchUp final_answer(const SourceStatus& status) const;
  std::uint64_t arrived() const { return pulled_ + inbox_.size(); }

  const SubscriberOptions options_;
  SessionLosses session_losses_{options_.state_dir, options_.id};
  HandshakeWatch handshake_;
  // Only for the connection thread, apart from the connection's wake() and interrupt().
  SubscriberSession session_;
  MqttConnection connection_;
  OriginCounter origins_;
  Link link_;
  std::optional<BrokerAbsence> absence_;  // only if the source reads times
  WaitedTimes waited_times_{options_.time, options_.waited_time};
  FilterCopies filter_copies_;
  std::uint64_t qos0_after_close_ = 0, connections_ = 0;
  const std::uint64_t broker_ = RecentMessages::client_of("", "");

  mutable std::mutex mutex_;
  std::condition_variable arrived_;  // for pull()
  std::condition_variable changed_;  // for the connection thread while it does not poll, and for the destructor
  // Guarded by mutex_.
  SubscriberInbox inbox_;
  RecentMessages recent_;
  SubscriberHealth health_;
  Goal goal_;
  std::uint64_t pulled_ = 0, acknowledged_ = 0, batches_ = 0;
  Nanoseconds pulled_at_;
  bool paused_ = false, interrupted_ = false, closing_ = false;
  bool connected_ = false;
  bool has_stalled_ = false;  // since the last update_absence()

  std::thread thread_;  // last, because it uses the rest
};

}  // namespace holdfast

// A JetStream consumer of the local NATS server as a source.
//
// A thread of its own connects, for ever; finds the stream (waits for it), the consumer (makes it if there is none, and
// compares it with what was asked for), and looks whether the stream went back before anything is pulled, and every
// minute. Two requests of a batch each are in flight; what they bring waits until pull() takes it, three batches in
// all, and is kept alive meanwhile. A server that is not there, or will not do, is a state, never an error of pull.
//
// A consumer that it made itself (its description says so) it makes again when the stream went back; with anybody
// else's it holds and says so. Acknowledgements are for one incarnation of the consumer: what was pulled from an
// earlier one is not acknowledged.
//
// An idle source keeps one long request open. Its thread wakes only when that ends, and makes all its checks then.
//
// Threads: as Source says. `memory` is asked by the source's own thread, and told by that of acknowledge(), too.
#pragma once

#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <thread>

#include "appliance/intake/handshake_watch.h"
#include "appliance/intake/source.h"
#include "appliance/intake/sources/nats/acknowledged_mark.h"
#include "appliance/intake/sources/nats/consumer_binding.h"
#include "appliance/intake/sources/nats/in_hand.h"
#include "appliance/intake/sources/nats/low_wear.h"
#include "appliance/intake/sources/nats/nats_source_options.h"
#include "appliance/intake/sources/nats/pull_credit.h"
#include "appliance/intake/sources/nats/removal_watch.h"
#include "appliance/intake/sources/nats/source_health.h"
#include "appliance/intake/sources/nats/stream_memory.h"
#include "forwarder/clients/nats/nats_connection.h"

namespace holdfast {

class NatsSource final : public Source, private ConsumerBinding::Owner {
 public:
  NatsSource(NatsSourceOptions options, StreamMemory memory);
  // Within some seconds: what was acknowledged is sent, what was not is given back, to be handed out again soon.
  ~NatsSource() override;

  Result<std::vector<Incoming>> pull(std::size_t max, Nanoseconds wait) override;
  Result<void> acknowledge(std::span<const Incoming> committed) override;
  void pause(bool paused) override;
  void keep_alive() override;
  std::optional<Envelope> stored(std::uint64_t sequence) override;
  void begin_catch_up() override;
  CatchUp catch_up() override;
  SourceStatus status() const override;
  void interrupt() override;

 private:
  using Connection = std::shared_ptr<NatsConnection>;
  using Found = ConsumerBinding::Found;
  // The state of the latest catch-up.
  struct Goal {
    Moment began{};
    std::optional<std::uint64_t> last_sequence{};  // of the stream, when it was first asked after that
    bool is_reached = false, wants_check = false, wants_connection = false;
  };

  // The thread: connects, binds, looks after what it is bound to, and begins again.
  void run(const std::stop_token& stop);
  bool attend(const Connection& connection, const std::stop_token& stop);
  void refuse(SourceState state, std::string why);
  void fail(std::string why);
  Result<void> bind(NatsConnection& connection, const std::stop_token& stop);
  void enter(NatsConnection& connection, const Found& found, WearPlan wear);
  // `end`: the stream's last sequence, before the consumer was asked.
  void note_floor(const Found& found, std::uint64_t end, Moment asked_at);
  void serve(const Connection& connection, const std::stop_token& stop);
  void await_work(std::unique_lock<std::mutex>& lock, Nanoseconds tick, const std::stop_token& stop);
  void set_idle(bool idle, Moment now);  // under the lock
  bool still_good(const Connection& connection, bool check_stream_too);
  void watch_removals(NatsConnection& connection, const StreamInfo& stream, ConsumerInfo consumer);
  void watch_removals_at_stop(NatsConnection& connection);
  void note_unstored();  // under the lock
  void check_goal(NatsConnection& connection);
  void rest_unless_asked(Nanoseconds time, const std::stop_token& stop);
  void watch_progress(NatsConnection& connection, const ConsumerInfo& consumer);
  bool name_may_be_shared() const;  // under the lock
  bool renamable() const;           // under the lock
  void probe_ack_subject(NatsConnection& connection);
  void count_find(std::string text, bool went_back);  // under the lock
  void rest(Nanoseconds time, const std::stop_token& stop);

  // ConsumerBinding::Owner.
  ConsumerInfo known() const override;
  void forget_known() override;
  bool in_hand(std::uint64_t sequence) const override;
  bool handed_out_foreign() override;
  bool name_is_shared() const override;
  std::string take_denied_request() override;
  void note_name(const std::string& consumer) override;
  void note_pending(std::uint64_t messages) override;
  void note_find(std::string text, bool went_back) override;

  // Messages.
  void arrived(const NatsMessage& message, std::uint64_t binding, std::uint64_t incarnation);
  void delivered(const NatsMessage& message, const AckSubject& ack, std::uint64_t incarnation);
  void told(const NatsMessage& message, std::uint64_t binding);
  void ask_for_more();
  bool wants_more(Moment now) const;  // under the lock
  void confirmed(const NatsMessage& message, std::uint64_t binding);
  Result<void> send_acknowledgements(NatsConnection& connection, std::span<const std::string_view> replies);
  bool delayed_acks_due(Moment now) const;  // under the lock
  void send_delayed_acks(NatsConnection& connection, bool stopping);
  void probe_answered(const NatsMessage& message);
  void give_back(NatsConnection& connection);
  void await_handed_out(NatsConnection& connection, Moment deadline);

  const NatsSourceOptions options_;
  const StreamMemory memory_;
  ConsumerBinding consumer_binding_{options_, memory_, *this};
  HandshakeWatch handshake_;
  RemovalWatch removals_{options_, memory_};
  std::uint64_t went_back_at_bind_ = 0;  // `went_back_` at the last binding; used by the thread only
  AcknowledgedMark acknowledged_;  // used by the thread only

  mutable std::mutex mutex_;               // guards what follows
  std::condition_variable arrived_;        // for pull
  std::condition_variable_any attention_;  // for the thread
  SourceStatus status_;
  std::uint64_t unconfirmed_ = 0;  // acknowledgements that the server was to confirm, and did not in time
  std::uint64_t redelivered_ = 0;  // came with a delivery count above 1
  std::uint64_t reconnects_ = 0, in_progress_sent_ = 0;
  std::uint64_t went_back_ = 0;  // times the stream was found to have gone back
  std::deque<Incoming> queue_;
  Goal goal_;
  InHand in_hand_;
  DelayedAcks delayed_;  // these stay in `in_hand_`, which keeps them alive
  WearPlan wear_;
  Moment active_at_{};  // the last delivery or binding
  Moment acks_from_{};  // no acknowledgement is sent earlier
  bool idle_ = false;
  PullCredit credit_;
  PullSize pull_size_;
  Connection live_;        // while there is one
  Connection connection_;  // while it is bound: what may be asked and acknowledged on
  std::string inbox_;      // of this binding
  // Of the acknowledgements that are being sent: their number, and how many the server has confirmed.
  std::uint64_t acknowledging_ = 0, confirmed_ = 0;
  std::condition_variable confirmation_;
  std::uint64_t binding_ = 0, incarnation_ = 0;
  Nanoseconds ack_wait_{0};
  ConsumerInfo known_;  // the consumer as last told; no time of creation: never
  StreamFloor floor_;   // that memory was told, at
  Moment floor_told_at_{};
  Moment ask_again_at_{};             // not before: requests are being refused
  std::optional<Moment> omitted_at_;  // a payload was left out unasked: no pull before the consumer is looked at
  bool paused_ = false, interrupted_ = false;
  bool rebind_ = false;   // something is wrong with stream or consumer
  bool foreign_ = false;  // a message outside the configured subjects came from this binding

  std::string consumer_ = options_.consumer.name;  // written by the thread, under the lock
  PullRequest request_;                            // within the limits of this binding's consumer
  SourceHealth health_{options_};

  std::jthread thread_;  // last: stops first
};

}  // namespace holdfast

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
// Threads: as Source says. `memory` is asked by the source's own thread, and told by that of acknowledge(), too.
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <thread>

#include "appliance/intake/source.h"
#include "appliance/sources/nats/acknowledged_mark.h"
#include "appliance/sources/nats/consumer_fit.h"
#include "appliance/sources/nats/in_hand.h"
#include "appliance/sources/nats/pull_credit.h"
#include "appliance/sources/nats/source_stall.h"
#include "appliance/sources/nats/stream_check.h"
#include "appliance/sources/nats/stream_memory.h"
#include "forwarder/clients/nats/nats_connection.h"

namespace holdfast {

struct NatsSourceOptions {
  std::string name;
  NatsOptions nats;
  std::string domain;  // of JetStream; none: the server's own
  std::string stream;
  ConsumerWish consumer;
  std::string site;        // not empty: the source may replace the default consumer name with one unique to this site
  bool bind_only = false;  // a consumer that is not there is waited for
  // Waits until the server says that it has each acknowledgement.
  bool confirmed = false;
  std::size_t batch = 256;
  Nanoseconds check_every = std::chrono::minutes(1);  // whether the stream went back
  Nanoseconds look_every = std::chrono::seconds(5);   // between two requests for the consumer's state
  Nanoseconds stall_after = std::chrono::seconds(14);  // without progress, while messages are waiting
};

// Of a binding's inbox: where confirmations of acknowledgements come.
inline constexpr const char* kConfirmation = ".acknowledged.";
inline constexpr const char* kProbeReply = ".probe.";

class NatsSource : public Source {
 public:
  NatsSource(NatsSourceOptions options, StreamMemory memory);
  // Within some seconds: what was acknowledged is sent, what was not is given back, to be handed out again soon.
  ~NatsSource() override;

  Result<std::vector<Incoming>> pull(std::size_t max, Nanoseconds wait) override;
  Result<void> acknowledge(std::span<const Incoming> committed) override;
  void pause(bool paused) override;
  void keep_alive() override;
  std::optional<Envelope> stored(std::uint64_t sequence) override;
  SourceStatus status() const override;
  void interrupt() override;

 private:
  using Connection = std::shared_ptr<NatsConnection>;
  enum class Bind : std::uint8_t { bound, not_yet, failed };
  // A stream and a consumer as they were found together.
  struct Found {
    StreamInfo stream;
    ConsumerInfo consumer;
  };

  // The search for other consumers that receive this one's acknowledgements.
  struct Probe {
    std::uint64_t number = 0, replies = 0;
    Moment next_at{};
    bool shared = false;
  };

  // The thread (nats_source.cc).
  void run(const std::stop_token& stop);
  bool attend(const Connection& connection, const std::stop_token& stop);
  void serve(const Connection& connection, const std::stop_token& stop);
  bool must_look(Moment now) const;  // under the lock
  void rest(Nanoseconds time, const std::stop_token& stop);
  void give_back(NatsConnection& connection);

  // Finding what to pull from (nats_binding.cc).
  Bind bind(NatsConnection& connection, const std::stop_token& stop);
  std::optional<Found> find(NatsConnection& connection, Bind& end);
  // `start`: the first sequence (0: the stream's first); nothing: as configured.
  std::optional<ConsumerInfo> make_consumer(NatsConnection& connection, std::optional<std::uint64_t> start, Bind& end);
  std::optional<std::uint64_t> start_of_missing(NatsConnection& connection, const StreamInfo& stream);
  bool recall(const StreamInfo& stream, Bind& end);
  const Beginning* beginning_in(const StreamInfo& stream) const;
  Result<void> recognise_edited_stream(NatsConnection& connection, const StreamInfo& stream,
                                       const ConsumerInfo* consumer);
  std::uint64_t first_unacknowledged(const Found& found) const;
  void note_beginning(const Found& found);
  bool make_again(NatsConnection& connection, Found& found, std::uint64_t start, Bind& end);
  std::optional<ConsumerInfo> create(NatsConnection& connection, const ConsumerConfig& config, Bind& end);
  bool remove(NatsConnection& connection, const std::string& consumer, Bind& end);
  bool remove_spare(NatsConnection& connection, Bind& end);
  StreamQuestions questions(NatsConnection& connection);
  Result<StreamVerdict> check(NatsConnection& connection, const Found& found);
  bool return_to_stream(NatsConnection& connection, Found& found, const StreamVerdict& verdict, Bind& end);
  bool note_common_return(NatsConnection& connection, const Found& found, Bind& end);
  bool return_to_skipped(NatsConnection& connection, Found& found, std::string& drift, Bind& end);
  bool handed_out_foreign();
  void note_find(std::string text);  // under the lock
  Bind refuse(SourceState state, std::string why);
  Bind fail(std::string why);
  bool still_good(const Connection& connection, bool check_stream_too);
  void enter(NatsConnection& connection, const Found& found, std::string drift);
  void await_handed_out(NatsConnection& connection, Moment deadline);
  // `end`: the stream's last sequence, before the consumer was asked.
  void note_floor(const Found& found, std::uint64_t end, Moment asked_at);

  // The consumer's name (nats_naming.cc).
  Result<void> choose_consumer(NatsConnection& connection, const StreamInfo& stream);
  bool detect_leaf_network(NatsConnection& connection, const StreamInfo& stream);
  // The response; nothing if the user may not send this request.
  Result<std::optional<std::string>> ask_if_permitted(NatsConnection& connection, const std::string& subject);
  void use_consumer(std::string name);
  std::string replacement_name() const;  // empty: the name must not change
  bool rename_consumer(NatsConnection& connection, Found& found, Bind& end);
  std::string rename_advice(const StreamInfo& stream) const;

  // Alerts (nats_health.cc).
  static std::string denial_text(std::string_view subject);
  void note_denial(std::string subject);
  void probe_ack_subject(NatsConnection& connection);
  void probe_answered(const NatsMessage& message);
  void watch_progress(NatsConnection& connection, const ConsumerInfo& consumer);
  bool has_next_message(NatsConnection& connection, const ConsumerInfo& consumer);
  std::vector<SourceAlert> alerts() const;  // under the lock

  // Messages (nats_delivery.cc).
  void arrived(const NatsMessage& message, std::uint64_t binding, std::uint64_t incarnation);
  void delivered(const NatsMessage& message, const AckSubject& ack, std::uint64_t incarnation);
  void told(const NatsMessage& message, std::uint64_t binding);
  void ask_for_more();
  bool wants_more(Moment now) const;  // under the lock
  void confirmed(const NatsMessage& message, std::uint64_t binding);
  Result<void> send_acknowledgements(NatsConnection& connection, std::span<const std::string_view> replies);

  const NatsSourceOptions options_;
  const ConsumerConfig asked_;
  const StreamMemory memory_;

  mutable std::mutex mutex_;
  std::condition_variable arrived_;        // for pull
  std::condition_variable_any attention_;  // for the thread
  SourceStatus status_;
  std::uint64_t unconfirmed_ = 0;  // acknowledgements that the server was to confirm, and did not in time
  std::uint64_t redelivered_ = 0;  // came with a delivery count above 1
  std::uint64_t reconnects_ = 0, in_progress_sent_ = 0;
  std::uint64_t went_back_ = 0;  // times the stream was found to have gone back
  std::string bound_name_;       // the consumer name in use; empty until the first bind
  std::deque<Incoming> queue_;
  InHand in_hand_;
  PullCredit credit_;
  Connection live_;        // while there is one
  Connection connection_;  // while it is bound: what may be asked and acknowledged on
  std::string inbox_;      // of this binding
  // Of the acknowledgements that are being sent: their number, and how many the server has confirmed.
  std::uint64_t acknowledging_ = 0, confirmed_ = 0;
  std::condition_variable confirmation_;
  std::uint64_t binding_ = 0, incarnation_ = 0;
  Nanoseconds ack_wait_{0};
  StreamSeen seen_;
  std::optional<std::vector<Beginning>> beginnings_;  // the thread's alone; nothing: not asked yet
  std::string made_;                                  // likewise: when the last consumer of our making was made
  ConsumerInfo known_;                                // the consumer as last told; no time of creation: never
  AcknowledgedMark acknowledged_;
  StreamFloor floor_;  // that memory was told, at
  Moment floor_told_at_{};
  Moment ask_again_at_{};             // not before: requests are being refused
  std::optional<Moment> omitted_at_;  // a payload was left out unasked: no pull before the consumer is looked at
  bool paused_ = false, interrupted_ = false;
  bool rebind_ = false;   // something is wrong with stream or consumer
  bool foreign_ = false;  // a message outside the configured subjects came from this binding

  std::string consumer_ = options_.consumer.name;  // written by the thread, under the lock
  std::atomic<bool> leaf_network_ = false;         // the server is, or has, a leaf node
  std::string rename_to_;                          // used by the thread only, as are the next two
  bool may_list_consumers_ = false, unique_name_denied_ = false;
  PullRequest request_;  // within the limits of this binding's consumer
  Probe probe_;
  StallDetector stall_{options_.stall_after};
  std::uint64_t watched_floor_ = 0;
  bool ack_denied_ = false, pull_denied_ = false;
  std::string denied_request_;  // the subject of the last request that the server denied
  std::string pull_problem_, expiry_warning_, rename_advice_;

  std::jthread thread_;  // last: stops first
};

}  // namespace holdfast

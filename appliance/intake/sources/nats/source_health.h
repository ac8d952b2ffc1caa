// The alerts of a NATS source: stalls, missing permissions, and consumers that expire or share a name. Pure; the caller
// holds the lock.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "appliance/intake/source.h"
#include "appliance/intake/sources/nats/nats_source_options.h"
#include "forwarder/clients/nats/nats_messages.h"
#include "forwarder/net/bounded_call.h"

namespace holdfast {

// An acknowledgement subject for a sequence that no message has. The server would not reply for sequence 0.
inline constexpr std::string_view kProbeSuffix = ".1.999999999999999999.0.0.0";

// Detects a consumer that has messages waiting and makes no progress, whatever the cause. Pure; the caller holds the
// lock.
class StallDetector {
 public:
  explicit StallDetector(Nanoseconds limit) : limit_(limit) {}

  // Takes the consumer's state as the server reports it.
  void observe(const ConsumerInfo& consumer, Moment now);
  // A new message arrived, or holdfast itself is applying back-pressure.
  void reset() { last_.reset(); }
  bool stalled() const { return last_ && waited_ >= allowed_; }

 private:
  struct Sample {
    Moment at;
    std::uint64_t floor = 0, unacknowledged = 0;
  };
  Nanoseconds limit_;
  std::optional<Sample> last_;
  Nanoseconds waited_{0}, allowed_{0};
};

std::string denial_text(std::string_view subject);

class SourceHealth {
 public:
  // `options` must outlive it.
  explicit SourceHealth(const NatsSourceOptions& options) : options_(options), stall_(options.stall_after) {}

  void note_connected() { probe_.next_at = {}; }
  void note_renamed() { probe_ = {.number = probe_.number + 1}; }
  void note_bound(std::optional<Alert> expiry_warning, std::string rename_advice);
  void note_consumer(const ConsumerInfo& consumer);
  void note_delivery(bool first);
  void note_pull_status();
  void note_pull_rejected(int status);
  void note_denial(std::string subject);
  // The subject of the last request that the server denied, once; otherwise empty.
  std::string take_denied_request() { return std::exchange(denied_request_, {}); }
  StallDetector& stall() { return stall_; }

  // The number of the probe to send, if one is due. `may_be_shared`: the default name is used in a leaf node network.
  std::optional<std::uint64_t> next_probe(bool may_be_shared, Moment now);
  // True if this reply is the first sign that the name is shared.
  bool probe_answered(std::optional<std::uint64_t> number, Moment now);
  bool name_is_shared() const { return probe_.shared; }

  std::vector<Alert> alerts(const std::string& name, const ConsumerInfo& consumer, bool may_be_shared) const;

 private:
  // The search for other consumers that receive this one's acknowledgements.
  struct Probe {
    std::uint64_t number = 0, replies = 0;
    Moment next_at{};
    bool shared = false;
  };

  const NatsSourceOptions& options_;
  Probe probe_;
  StallDetector stall_;
  std::uint64_t watched_floor_ = 0;
  bool ack_denied_ = false, pull_denied_ = false;
  std::string denied_request_, denied_pull_, pull_problem_, rename_advice_;
  std::optional<Alert> expiry_warning_;
};

}  // namespace holdfast

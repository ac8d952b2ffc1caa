#include "appliance/intake/sources/nats/source_health.h"

#include <fmt/format.h>

#include <algorithm>

namespace holdfast {
namespace {

// Once a name is shared, each probe crosses the uplink.
constexpr Nanoseconds kSharedProbeInterval = std::chrono::minutes(10);

// Samples further apart than this span a disconnect or a suspension, which is not a stall.
constexpr Nanoseconds kLongestGap = std::chrono::seconds(7);
// How long new messages may wait behind redeliveries, however long ack_wait is.
constexpr Nanoseconds kLongestBlock = std::chrono::seconds(30);

// Messages that were delivered to a previous run only come again when their ack_wait has passed.
Nanoseconds redelivery_delay(const ConsumerInfo& consumer) {
  const ConsumerConfig& config = consumer.config;
  Nanoseconds delay = config.ack_wait;
  for (const Nanoseconds wait : config.backoff) delay = std::max(delay, wait);
  if (consumer.pending == 0) return delay;
  const bool full =
      config.max_ack_pending > 0 && std::cmp_greater_equal(consumer.unacknowledged, config.max_ack_pending);
  return full ? std::min(delay, kLongestBlock) : Nanoseconds(0);
}

Alert denial_alert(std::string_view effect, std::string_view subject) {
  return {.code = "source_not_permitted",
          .about = "",
          .problem = fmt::format("{}the NATS user lacks the permission to publish to {}", effect, subject),
          .action = "add that subject to the user's permissions",
          .on_hold = true,
          .safety = "the messages stay in the stream"};
}

}  // namespace

void StallDetector::observe(const ConsumerInfo& consumer, Moment now) {
  if (consumer.pending == 0 && consumer.unacknowledged == 0) return reset();
  const bool stuck =
      last_ && consumer.floor_sequence == last_->floor && consumer.unacknowledged >= last_->unacknowledged;
  waited_ = stuck ? waited_ + std::min<Nanoseconds>(now - last_->at, kLongestGap) : Nanoseconds(0);
  allowed_ = limit_ + redelivery_delay(consumer);
  last_ = Sample{now, consumer.floor_sequence, consumer.unacknowledged};
}

std::string denial_text(std::string_view subject) {
  const Alert alert = denial_alert("", subject);
  return alert.problem + "; " + alert.action;
}

void SourceHealth::note_bound(std::optional<Alert> expiry_warning, std::string rename_advice) {
  expiry_warning_ = std::move(expiry_warning);
  rename_advice_ = std::move(rename_advice);
  denied_request_.clear();
}

void SourceHealth::note_consumer(const ConsumerInfo& consumer) {
  if (consumer.unacknowledged == 0 || consumer.floor_sequence > watched_floor_) ack_denied_ = false;
  watched_floor_ = consumer.floor_sequence;
}

void SourceHealth::note_delivery(bool first) {
  if (first) stall_.reset();
  pull_denied_ = false;
  pull_problem_.clear();
}

void SourceHealth::note_pull_status() {
  if (std::exchange(pull_denied_, false)) pull_problem_.clear();
}

void SourceHealth::note_pull_rejected(int status) {
  pull_problem_ = fmt::format("the server rejects pull requests with status {}", status);
}

void SourceHealth::note_denial(std::string subject) {
  if (subject.ends_with(kProbeSuffix)) {
    probe_.next_at = Moment::max();
  } else if (subject.starts_with("$JS.ACK.")) {
    ack_denied_ = true;
  } else if (subject.find(".CONSUMER.MSG.NEXT.") != std::string::npos) {
    pull_problem_ = denial_text(subject);
    denied_pull_ = std::move(subject);
    pull_denied_ = true;
  } else {
    denied_request_ = std::move(subject);
  }
}

std::optional<std::uint64_t> SourceHealth::next_probe(bool may_be_shared, Moment now) {
  // The warning is raised in any case, and the probe would cross the uplink of every site that has the default name.
  // A detected conflict is still probed, so that its alert can end.
  if (may_be_shared && !probe_.shared) return std::nullopt;
  if (now < probe_.next_at) return std::nullopt;
  if (probe_.replies == 1) probe_.shared = false;
  probe_.replies = 0;
  probe_.next_at = now + options_.look_every;
  return ++probe_.number;
}

bool SourceHealth::probe_answered(std::optional<std::uint64_t> number, Moment now) {
  if (number != probe_.number || ++probe_.replies < 2) return false;
  probe_.next_at = now + kSharedProbeInterval;
  return !std::exchange(probe_.shared, true);
}

std::vector<Alert> SourceHealth::alerts(const std::string& name, const ConsumerInfo& consumer,
                                        bool may_be_shared) const {
  std::vector<Alert> all;
  if (ack_denied_) {
    all.push_back(denial_alert("messages cannot be acknowledged: ", "$JS.ACK.>"));
  } else if (pull_denied_) {
    all.push_back(denial_alert("messages cannot be pulled: ", denied_pull_));
  } else if (stall_.stalled()) {
    all.push_back(
        {"source_stalled", "",
         fmt::format("consumer {} makes no progress{}{}. It has {} pending and {} unacknowledged messages", name,
                     pull_problem_.empty() ? "" : ": ", pull_problem_, consumer.pending, consumer.unacknowledged),
         fmt::format("check {}, the user's permissions and the server's log",
                     options_.cli().command({"consumer", "info", options_.stream, name})),
         Health::attention, true, "the messages stay in the stream"});
  }
  if (probe_.shared || may_be_shared) {
    all.push_back({"source_consumer_shared", "",
                   fmt::format("another site {} a consumer named {} on a stream named {}",
                               probe_.shared ? "has" : "may have", name, options_.stream),
                   rename_advice_, Health::attention, probe_.shared,
                   "acknowledgements cross leaf node connections, so messages are at risk of loss at both sites"});
  }
  if (expiry_warning_) all.push_back(*expiry_warning_);
  return all;
}

}  // namespace holdfast

// The part of the source that raises alerts: stalls, missing permissions, and consumers that expire or share a name.
#include <fmt/format.h>

#include <algorithm>

#include "appliance/sources/nats/nats_source.h"
#include "crypto/text.h"

namespace holdfast {
namespace {

using std::chrono::steady_clock;

// An acknowledgement subject for a sequence that no message has. The server would not reply for sequence 0.
constexpr std::string_view kProbeSuffix = ".1.999999999999999999.0.0.0";
// Once a name is shared, each probe crosses the uplink.
constexpr Nanoseconds kSharedProbeInterval = std::chrono::minutes(10);

}  // namespace

std::string NatsSource::denial_text(std::string_view subject) {
  return fmt::format("the NATS user lacks the permission to publish to {}; add it to the user's permissions", subject);
}

void NatsSource::note_denial(std::string subject) {
  const std::lock_guard lock(mutex_);
  if (subject.ends_with(kProbeSuffix)) {
    probe_.next_at = Moment::max();
  } else if (subject.starts_with("$JS.ACK.")) {
    ack_denied_ = true;
  } else if (subject.find(".CONSUMER.MSG.NEXT.") != std::string::npos) {
    pull_problem_ = denial_text(subject);
    pull_denied_ = true;
  } else {
    denied_request_ = std::move(subject);
  }
}

// Every consumer that receives an acknowledgement replies to it, so a second reply comes from another site.
void NatsSource::probe_ack_subject(NatsConnection& connection) {
  std::string reply;
  {
    const Moment now = steady_clock::now();
    const std::lock_guard lock(mutex_);
    // The warning is raised in any case, and the probe would cross the uplink of every site that has the default name.
    // A detected conflict is still probed, so that its alert can end.
    if (leaf_network_ && consumer_ == kDefaultConsumer && !probe_.shared) return;
    if (now < probe_.next_at) return;
    if (probe_.replies == 1) probe_.shared = false;
    probe_.replies = 0;
    probe_.next_at = now + options_.look_every;
    reply = fmt::format("{}{}{}", inbox_, kProbeReply, ++probe_.number);
  }
  const std::string subject = fmt::format("$JS.ACK.{}.{}{}", options_.stream, consumer_, kProbeSuffix);
  (void)connection.publish(subject, reply, {}, as_bytes("+WPI"));
}

void NatsSource::probe_answered(const NatsMessage& message) {
  if (message.status() != 0 || !message.payload().empty()) return;
  const std::string_view subject = message.subject();
  const auto number = parse_decimal<std::uint64_t>(subject.substr(subject.rfind('.') + 1));
  const std::lock_guard lock(mutex_);
  if (number != probe_.number || ++probe_.replies < 2) return;
  if (!probe_.shared && known_.config.description == kRenamableDescription) {
    rebind_ = true;
    attention_.notify_all();
  }
  probe_.shared = true;
  probe_.next_at = steady_clock::now() + kSharedProbeInterval;
}

void NatsSource::watch_progress(NatsConnection& connection, const ConsumerInfo& consumer) {
  StallDetector next(options_.stall_after);
  const Moment now = steady_clock::now();
  {
    const std::lock_guard lock(mutex_);
    if (consumer.unacknowledged == 0 || consumer.floor_sequence > watched_floor_) ack_denied_ = false;
    watched_floor_ = consumer.floor_sequence;
    const bool back_pressure = paused_ || in_hand_.count_since(now - options_.look_every) > 0;
    if (back_pressure) return stall_.reset();
    next = stall_;
  }
  next.observe(consumer, now);
  // The server's pending count can include messages that the stream has since removed.
  const bool miscounted = next.stalled() && consumer.unacknowledged == 0 && !has_next_message(connection, consumer);
  const std::lock_guard lock(mutex_);
  if (miscounted) return stall_.reset();
  stall_.observe(consumer, now);
}

bool NatsSource::has_next_message(NatsConnection& connection, const ConsumerInfo& consumer) {
  const auto may_have = [&](const std::string& filter) {
    const auto next = questions(connection).next(consumer.delivered_sequence + 1, filter);
    return !next.ok() || next->has_value();
  };
  return consumer.config.filters.empty() ? may_have(">") : std::ranges::any_of(consumer.config.filters, may_have);
}

std::vector<SourceAlert> NatsSource::alerts() const {
  std::vector<SourceAlert> all;
  if (status_.state != SourceState::flowing) return all;
  if (ack_denied_) {
    all.push_back({"source_not_permitted", "messages cannot be acknowledged: " + denial_text("$JS.ACK.>"), true});
  } else if (pull_denied_) {
    all.push_back({"source_not_permitted", "messages cannot be pulled: " + pull_problem_, true});
  } else if (stall_.stalled()) {
    all.push_back({"source_stalled",
                   fmt::format("consumer {0} has {1} pending and {2} unacknowledged messages and makes no progress; "
                               "{3}{4}check `nats consumer info {5} {0}`, the user's permissions and the server's log",
                               consumer_, known_.pending, known_.unacknowledged, pull_problem_,
                               pull_problem_.empty() ? "" : "; ", options_.stream),
                   true});
  }
  if (probe_.shared || (leaf_network_ && consumer_ == kDefaultConsumer)) {
    all.push_back({"source_consumer_shared",
                   fmt::format("another site {} a consumer named {} on a stream named {}. Acknowledgements cross leaf "
                               "node connections, so messages are at risk of loss at both sites; {}",
                               probe_.shared ? "has" : "may have", consumer_, options_.stream, rename_advice_),
                   probe_.shared});
  }
  if (!expiry_warning_.empty()) all.push_back({"source_consumer_expires", expiry_warning_, false});
  return all;
}

}  // namespace holdfast

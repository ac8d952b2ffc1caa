#include "forwarder/delivery/clock/clock_gate.h"

#include <algorithm>

#include "forwarder/code.h"
#include "forwarder/encoding/utc_time.h"

namespace holdfast {
namespace {

// An answer is wrong by at most half of its round trip.
constexpr Nanoseconds kLongestTimeRoundTrip = std::chrono::milliseconds(3500);
constexpr Nanoseconds kAskTimeEvery = std::chrono::hours(6);  // a crystal drifts by about a second meanwhile
// While a fix is expected and the gateway gives none, or while a server gives no date.
constexpr Nanoseconds kFirstAskPause = std::chrono::seconds(30);
constexpr int kAskPauseGrowth = 8;

}  // namespace

ClockGate::ClockGate(std::shared_ptr<Timekeeper> times, Nanoseconds wait, TargetNumber number, Target& target,
                     const Clock& clock, std::shared_ptr<Downlink> downlink)
    : times_(std::move(times)),
      wait_(wait),
      number_(number),
      gateway_(times_ ? dynamic_cast<TimeTellingTarget*>(&target) : nullptr),
      dates_(times_ ? date_source_of(target) : DateSource()),
      clock_(clock),
      downlink_(std::move(downlink)) {
  if (gateway_ != nullptr) gateway_->set_time_listener(this);
}

ClockGate::~ClockGate() {
  if (gateway_ != nullptr) gateway_->set_time_listener(nullptr);
  if (times_) times_->release(number_, Timekeeper::Occasion::stop);
}

Result<void> ClockGate::refresh(Purpose purpose) {
  if (downlink_) hub_offset_ = downlink_->hub_clock_offset();
  if (!times_) return {};
  HOLDFAST_TRY(times_->observe());
  const bool may_wait = wait_ > Nanoseconds(0) && times_->expects_fix();
  const auto since = may_wait ? times_->waiting_since(number_) : std::nullopt;
  awaits_contact_ = may_wait && !since;
  waits_until_ = since && clock_.monotonic() < *since + wait_ ? std::optional(*since + wait_) : std::nullopt;
  is_holding_ = waits_until_ || (awaits_contact_ && purpose == Purpose::batch);
  return {};
}

bool ClockGate::would_gain(const TrackedRecord& pending) const {
  const DueRecord& record = pending.record;
  if (record.from_other_device()) return false;  // its times are final
  return !is_urgent(record) && is_of_this_boot(record) && clock_.monotonic() < pending.send_by;
}

// The key decides, because any producer can set the header.
std::optional<Nanoseconds> ClockGate::deadline_of(const DueRecord& record) const {
  if (!record.key.starts_with(kHubKeyPrefix) || record.from_other_device()) return std::nullopt;
  if (downlink_ && !hub_offset_) downlink_->want_hub_clock();
  const std::int64_t time = parse_time(find_header(record.envelope, kExpiresHeader).value_or("")).value_or(0);
  return std::clamp(Nanoseconds(time), Nanoseconds(0), kNever / 2);
}

bool ClockGate::needs_contact(const TrackedRecord& first) const {
  return wants_time() || (awaits_contact_ && would_gain(first)) || (wants_date() && !first.record.from_other_device());
}

bool ClockGate::wants_date() const {
  return dates_.ask && clock_.monotonic() >= ask_at_ && times_->takes_date(dates_.is_verified);
}

Nanoseconds ClockGate::next_ask_pause() {
  return ask_pause_ = std::clamp(ask_pause_ * kAskPauseGrowth, kFirstAskPause, kAskTimeEvery);
}

Result<void> ClockGate::contact(Target& target) {
  if (!wants_date()) return target.contact();
  std::optional<Nanoseconds> date;
  Result<void> result = dates_.ask(date);
  if (date) times_->learn_date(*date, dates_.is_verified);
  if (result.ok() || !is_outage(code_of(result.error())))
    ask_at_ = clock_.monotonic() + (date ? kAskTimeEvery : next_ask_pause());
  return result;
}

// A contact may find a fault that concerns only some records, so only an outage keeps all of them back.
Result<bool> ClockGate::note_contact(const Result<void>& result) {
  if (!result.ok() && (gateway_ != nullptr ? wants_time() : is_outage(code_of(result.error())))) return false;
  if (awaits_contact_) HOLDFAST_TRY(times_->begin_wait(number_));
  return true;
}

bool ClockGate::wants_time() const {
  return gateway_ != nullptr && clock_.monotonic() >= ask_at_ && !times_->trusts_clock();
}

void ClockGate::note_time(std::optional<Nanoseconds> time, Nanoseconds round_trip) {
  const Nanoseconds now = clock_.monotonic();
  const bool is_slow = round_trip > kLongestTimeRoundTrip;
  if (time && !is_slow) times_->learn(*time, now - round_trip / 2);
  // The first request may have included a handshake.
  was_slow_ = time && is_slow && !was_slow_;
  if (was_slow_) return;
  const Nanoseconds pause = next_ask_pause();
  ask_at_ = now + (times_->expects_fix() ? pause : kAskTimeEvery);
}

void ClockGate::note_outcome(const DueRecord& record, const Outcome& outcome, bool is_unsent) const {
  if (!times_) return;
  using Attempt = Timekeeper::Attempt;
  if (is_accepted(outcome)) return times_->conclude(number_, record, Attempt::delivered);
  // A gateway rejects a record even if some of its targets have stored it.
  const bool is_rejected =
      outcome.kind == OutcomeKind::rejected && outcome.reason != Reason::partly_stored && gateway_ == nullptr;
  const bool is_refused = is_unsent || is_rejected || outcome.not_stored;
  times_->conclude(number_, record, is_refused ? Attempt::not_stored : Attempt::unknown);
}

void ClockGate::note_stall() const {
  if (times_) times_->release(number_, Timekeeper::Occasion::stall);
}

std::optional<Nanoseconds> ClockGate::age_of(const DueRecord& record) const {
  if (times_) return times_->age_of(record);
  return record_age(Nanoseconds(record.accepted_wall_ns), std::nullopt, clock_.wall().since_1970);
}

}  // namespace holdfast

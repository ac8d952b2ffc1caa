#include "appliance/cli/sync/sync_tracker.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <utility>

#include "appliance/service/terminal/progress_bar.h"
#include "forwarder/certificate_fault.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kFirstKickInterval = std::chrono::seconds(5);
constexpr Nanoseconds kLongestKickInterval = std::chrono::minutes(1);
// A target's status lags behind a command such as `target resume`, which a script may have run just before.
constexpr Nanoseconds kStatusLag = std::chrono::seconds(1);
// How long an optional target may go without progress: if it reports a problem, and if it is merely silent.
constexpr Nanoseconds kOptionalFailing = std::chrono::seconds(2);
constexpr Nanoseconds kOptionalSilent = std::chrono::seconds(30);
// Maintenance needs a moment to release the space of delivered records.
constexpr Nanoseconds kFullSpoolLimit = std::chrono::seconds(8);
// It also needs one to quarantine a damaged record, or to count it as lost.
constexpr Nanoseconds kUnreadableLimit = std::chrono::seconds(8);
// A fault gets the forwarder's quick retries, in case the link has only just come up.
constexpr Nanoseconds kFaultLimit = std::chrono::seconds(5);
// A clock that was never set refuses every certificate until NTP answers.
constexpr Nanoseconds kUnsetClockLimit = std::chrono::minutes(1);
// The time from NTP or a gateway may renew a budget, or fall within the hours of an uplink.
constexpr Nanoseconds kTimeAnswerLimit = std::chrono::seconds(10);
constexpr Nanoseconds kLossReportLimit = std::chrono::seconds(10);
constexpr std::uint64_t kTestsOfAFault = 6;  // they include the newest record

bool happens_within(std::optional<double> seconds, Nanoseconds limit) {
  return seconds && *seconds < std::chrono::duration<double>(limit).count();
}

// An uplink that is down counts, because a modem may be dialling.
bool may_send_within(const SyncUplink& uplink, LinkWait wait, Nanoseconds limit) {
  if (uplink.state == UplinkState::closed) return uplink.is_down || happens_within(uplink.changes_in_s, limit);
  const bool is_urgent_only = uplink.state == UplinkState::urgent_only;
  const bool lacks_budget =
      (wait == LinkWait::budget && uplink.is_chosen) || (wait == LinkWait::closed && is_urgent_only);
  if (lacks_budget && is_urgent_only && uplink.lacks_clock) return happens_within(uplink.changes_in_s, limit);
  return !lacks_budget || happens_within(uplink.renews_in_s, limit);
}

}  // namespace

void SyncTracker::Growth::note(std::uint64_t value, bool counts) {
  if (counts && value > last) sum += value - last;
  last = value;
}

SyncTracker::Obstacle SyncTracker::obstacle_of(const SyncTarget& target, const SyncBacklog& backlog,
                                               Nanoseconds time_left) const {
  const auto passing = [&](SyncObstacle code) { return Obstacle{code, sync_obstacle_text(code, target)}; };
  const auto lasting = [&](SyncObstacle code) { return Obstacle{code, sync_obstacle_text(code, target), true}; };
  if (!target.is_configured) return lasting(SyncObstacle::not_configured);
  if (target.has_only_unreadable) return lasting(SyncObstacle::unreadable);
  if (target.is_paused) return lasting(SyncObstacle::paused);
  const LinkWait wait = target.wait;
  if (wait == LinkWait::stick) return lasting(SyncObstacle::stick);
  const auto may_send = [&](const SyncUplink& uplink) { return may_send_within(uplink, wait, time_left); };
  const bool stays_shut = !target.uplinks.empty() && std::ranges::none_of(target.uplinks, may_send);
  if (stays_shut || wait == LinkWait::closed || wait == LinkWait::budget)
    return {wait == LinkWait::budget ? SyncObstacle::uplink_budget : SyncObstacle::uplink_closed,
            shut_uplinks_text(target), stays_shut};
  if (wait == LinkWait::clock) return passing(SyncObstacle::clock);
  if (wait == LinkWait::hub_clock) {
    const SyncSource* source = backlog.gateway_source();
    const bool is_lasting = source == nullptr || source->state == SyncSourceState::blocked;
    return {is_lasting ? SyncObstacle::failing : SyncObstacle::clock, hub_clock_wait_text(target, source != nullptr),
            is_lasting};
  }
  if (wait == LinkWait::no_route) return passing(SyncObstacle::no_route);
  if (target.is_hung) return passing(SyncObstacle::hung);
  if (target.is_failing) return {SyncObstacle::failing, sync_obstacle_text(SyncObstacle::failing, target), false, true};
  // A refill's wait holds no record of the backlog.
  const std::optional<SyncRefill>& refill = target.refill;
  if (refill && refill->wait != SyncRefill::Wait::none &&
      (!target.oldest_sequence || target.oldest_sequence >= backlog_end_))
    return {refill->wait == SyncRefill::Wait::budget ? SyncObstacle::uplink_budget : SyncObstacle::refill,
            refill_wait_text(*refill), true};
  // After a kick, a target gathers again only when it has sent all that it can.
  const bool has_unsent = target.may_be_sending || target.has_error || target.needed_bytes > 0;
  return target.gathers_beside_stick && !has_unsent ? lasting(SyncObstacle::stick) : passing(SyncObstacle::none);
}

// A fault is not reported while its record is retried, so it need not be seen without a break.
void SyncTracker::note_fault(TrackedTarget& target, const SyncTarget& listed, Nanoseconds now) const {
  // The fault may be over or due to the clock, and the records that could show this are held.
  if (target.obstacle.code == SyncObstacle::clock) return target.fault_since.reset();
  const std::optional<SyncFault>& fault = listed.fault;
  if (!fault || !target.kicked_at || fault->before_sequence < backlog_end_.value_or(0)) return;
  const Nanoseconds since = target.fault_since.value_or(now);
  target.fault_since = since;
  target.obstacle = {SyncObstacle::failing, sync_fault_text(listed, *fault)};
  const std::uint64_t tests = fault->failed_tests;
  const std::uint64_t earlier = std::min(target.earlier_tests.value_or(tests), tests);
  target.earlier_tests = earlier;
  const bool awaits_clock = clock_is_unset_ && fault->code == kCertificateRefused;
  if (fault->needs_tests && tests - earlier < kTestsOfAFault) {
    target.awaits_test = true;
  } else if (now - since >= (awaits_clock ? kUnsetClockLimit : kFaultLimit)) {
    target.lasting_since = since;
  }
}

bool SyncTracker::take_kick(TrackedTarget& target, const SyncTarget& listed, Nanoseconds now) const {
  if (target.obstacle.code == SyncObstacle::not_configured || target.obstacle.code == SyncObstacle::paused)
    return false;
  // Records that a source has committed since the last kick would gather.
  const bool gathers = listed.wait == LinkWait::gathering && !listed.may_be_sending;
  const bool has_grown = backlog_end_ != target.kicked_end;
  const bool must_hurry = has_grown ? gathers || target.obstacle.code == SyncObstacle::stick
                                    : gathers && target.obstacle.code == SyncObstacle::none;
  if (!target.kicked_at) {
    target.kick_interval = kFirstKickInterval;
  } else if (target.obstacle.failing && now - *target.kicked_at >= target.kick_interval) {
    target.kick_interval = std::min(target.kick_interval * 2, kLongestKickInterval);
  } else if (!(must_hurry || target.awaits_test) || now - *target.kicked_at < kStatusLag) {
    return false;
  }
  target.awaits_test = false;
  ++target.kicks;
  target.kicked_end = backlog_end_.value_or(0);
  target.kicked_at = now;
  return true;
}

// A loss can empty the spool, and then no bundle carries its alert to the hub. A report at the end also tells the hub
// until when the site is complete, if the target finds that one is due.
void SyncTracker::ask_for_reports(const SyncBacklog& backlog, Nanoseconds now, std::vector<std::string>& kicks) {
  reports_due_by_ = Nanoseconds(0);
  for (const SyncTarget& listed : backlog.targets) {
    const std::string& name = listed.name;
    const auto found = targets_.find(name);
    if (found == targets_.end()) continue;
    TrackedTarget& target = found->second;
    const bool must_ask = finished_ && listed.sends_reports && !target.has_asked_at_end;
    if (!must_ask && !listed.has_unreported_loss && !(target.has_asked_at_end && listed.may_report_soon)) continue;
    if (target.pending || obstacle_of(listed, backlog, kLossReportLimit).lasting) continue;
    if (must_ask || !target.report_asked_at) {
      target.has_asked_at_end = finished_;
      target.report_asked_at = now;
      ++target.kicks;
      kicks.push_back(name);
    }
    reports_due_by_ = std::max(reports_due_by_, target.report_asked_at.value_or(now) + kLossReportLimit);
  }
}

bool SyncTracker::worth_waiting_for(const TrackedTarget& target, Nanoseconds now) const {
  if (!target.pending) return false;
  const bool waits_for_uplink =
      target.obstacle.code == SyncObstacle::uplink_budget || target.obstacle.code == SyncObstacle::uplink_closed;
  const bool awaits_time = !time_is_known_ && (clock_is_unset_ || target.is_gateway);
  Nanoseconds limit = awaits_time && waits_for_uplink ? kTimeAnswerLimit : kStatusLag;
  if (target.obstacle.code == SyncObstacle::unreadable) limit = kUnreadableLimit;
  if (target.lasting_since && now - std::max(*target.lasting_since, grown_at_) >= limit) return false;
  if (target.needed) return true;
  return now - target.progress_at <
         std::min(target.obstacle.code == SyncObstacle::none ? kOptionalSilent : kOptionalFailing, timeout_ / 2);
}

// As for records, because a modem may be dialling.
bool SyncTracker::awaits_uplink_for_messages(const SyncBacklog& backlog, Nanoseconds now) const {
  const SyncSource* source = backlog.gateway_source();
  if (spool_only_ || source == nullptr || source->state != SyncSourceState::blocked) return false;
  const std::string name = source->gateway_target.value_or("");
  return targets_.contains(name) && std::ranges::any_of(backlog.targets, [&](const SyncTarget& target) {
           if (target.name != name) return false;
           const Obstacle obstacle = obstacle_of(target, backlog, timeout_ - now);
           return !obstacle.lasting &&
                  (obstacle.code == SyncObstacle::uplink_closed || obstacle.code == SyncObstacle::no_route);
         });
}

bool SyncTracker::waits_for_needed() const {
  return std::ranges::any_of(targets_, [](auto& one) { return one.second.needed && one.second.pending; });
}

// Then nothing that the sources still have would be sent.
bool SyncTracker::all_at_limit() const {
  return !targets_.empty() && std::ranges::all_of(targets_, [](auto& one) { return one.second.at_limit; });
}

// The totals survive a restart, but do not tell which target a record was for.
void SyncTracker::note_totals(const SyncBacklog& backlog, bool first) {
  const std::uint64_t dropped = dropped_.sum, lost = lost_.sum;
  quarantined_.note(backlog.quarantined, !first);
  dropped_.note(backlog.dropped, !first);
  lost_.note(backlog.lost, !first);
  has_incomplete_refill_ = has_incomplete_refill_ || backlog.has_incomplete_refill;
  const bool had_backlog = waits_for_needed() || is_rebuilding_;
  if (had_backlog && (only_target_.empty() ? dropped_.sum > dropped : lost_.sum > lost)) missed_ = true;
}

void SyncTracker::note_counts(const SyncBacklog& backlog, Nanoseconds now) {
  const auto before = targets_;
  note_targets(backlog, now, false);
  // A record has its sequence before its commit, so a later message can turn up below the end of the backlog.
  for (const auto& [name, target] : before) {
    if (finished_ && !target.pending) targets_.at(name).pending = false;
  }
}

void SyncTracker::note_targets(const SyncBacklog& backlog, Nanoseconds now, bool grows) {
  const bool first = !backlog_end_;
  const std::uint64_t next = backlog.next_sequence, end = grows ? next : backlog_end_.value_or(next);
  const bool has_grown = std::exchange(backlog_end_, end).value_or(end) != end;
  if (has_grown) grown_at_ = now;
  const bool restarted = std::exchange(run_, backlog.run) != backlog.run;
  note_totals(backlog, first);
  is_rebuilding_ = backlog.is_rebuilding;
  warnings_ = backlog.warnings;
  for (const SyncTarget& listed : backlog.targets) {
    const std::string& name = listed.name;
    if (!only_target_.empty() && name != only_target_) continue;
    const std::optional<std::uint64_t>& oldest = listed.oldest_sequence;
    const bool at_limit = oldest && listed.has_reached_limit;
    const std::optional<SyncRefill>& refill = listed.refill;
    const bool has_records = oldest ? *oldest < end : listed.has_only_unreadable;
    const bool pending = !at_limit && (has_records || refill);
    const std::uint64_t dropped = listed.dropped;
    // Without the service, this sync has opened the spool, and records may have expired before the first response.
    const bool dropped_at_start = first && !backlog.has_service && dropped > 0;
    const auto [place, added] = targets_.try_emplace(name);
    TrackedTarget& target = place->second;
    if (restarted) {
      // A new run counts from 0, and knows nothing of earlier kicks.
      target.delivered.last = target.rejected.last = target.dropped.last = 0;
      target.kicked_at.reset();
    }
    const std::uint64_t settled = target.delivered.sum + target.rejected.sum;
    // Without the service, every delivery is this sync's.
    const bool counts = !added || (first && backlog.is_local);
    target.delivered.note(listed.delivered, counts);
    target.rejected.note(listed.rejected, counts);
    // New records that pass a stuck backlog are not progress for ever.
    const bool counted = settled < target.to_deliver && target.delivered.sum + target.rejected.sum > settled;
    const bool advanced = std::exchange(target.oldest, oldest.value_or(0)) != oldest.value_or(0);
    if (restarted || counted || advanced || !target.pending || target.obstacle.code == SyncObstacle::clock)
      target.progress_at = now;
    if (restarted || advanced || has_grown) target.fault_since.reset();
    if (has_grown) target.earlier_tests.reset();
    target.needed = !only_target_.empty() || listed.is_required || !listed.is_configured;
    const bool has_backlog = target.pending || (grows && !added);
    target.dropped.note(dropped, has_backlog || dropped_at_start);
    target.skipped.note(listed.skipped, has_backlog);
    if (target.needed && target.dropped.sum + target.skipped.sum > 0) missed_ = true;
    target.is_gateway = listed.is_gateway;
    target.pending = pending;
    target.at_limit = at_limit;
    target.queued = listed.waiting;
    if (refill) note_refill(target, *refill);
    const std::uint64_t finished = target.delivered.sum + target.rejected.sum;
    if (added || grows || refill) target.to_deliver = finished + (pending ? target.queued : 0);
    target.is_listed = target.is_listed || pending || target.to_deliver + target.dropped.sum + target.skipped.sum > 0;
  }
}

// The sync waits for it even at an optional target (K5), and then reports its end to the hub.
void SyncTracker::note_refill(TrackedTarget& target, const SyncRefill& refill) {
  target.queued = std::max(target.queued, refill.unsent);
  target.needed = true;
  target.has_asked_at_end = false;
}

// What failed under a wrong clock gets a new attempt.
void SyncTracker::note_clock(const SyncBacklog& backlog) {
  const bool was_unset = std::exchange(clock_is_unset_, backlog.clock_is_unset);
  const bool was_trusted = std::exchange(clock_is_trusted_, backlog.clock_is_trusted);
  if (!std::exchange(time_is_known_, backlog.knows_time) && time_is_known_) {
    for (auto& [name, target] : targets_) target.lasting_since.reset();  // an uplink takes a moment to follow
  }
  if (was_unset == clock_is_unset_ && was_trusted == clock_is_trusted_) return;
  for (auto& [name, target] : targets_) {
    target.fault_since.reset();
    target.lasting_since.reset();
    target.awaits_test = true;
  }
}

std::vector<std::string> SyncTracker::note(const SyncBacklog& backlog, Nanoseconds now) {
  note_targets(backlog, now, !spool_only_ && sources_.note(backlog, now, timeout_ - now, only_target_));
  note_clock(backlog);
  bytes_.note(now, backlog.bytes);
  has_large_records_ = has_large_records_ || backlog.bytes.is_large;
  std::vector<std::string> kicks;
  finished_ = true;
  for (const SyncTarget& listed : backlog.targets) {
    const auto found = targets_.find(listed.name);
    if (found == targets_.end() || !found->second.pending) continue;
    TrackedTarget& target = found->second;
    target.obstacle = obstacle_of(listed, backlog, timeout_ - now);
    target.lasting_since = target.obstacle.lasting ? std::optional(target.lasting_since.value_or(now)) : std::nullopt;
    note_fault(target, listed, now);
    if (take_kick(target, listed, now)) kicks.push_back(found->first);
    // New records keep interrupting this state, so it only has to be seen once after the kick has taken effect.
    if (target.obstacle.code == SyncObstacle::stick) target.lasting_since = target.kicked_at;
    if (worth_waiting_for(target, now)) finished_ = false;
  }
  const std::pair spool_state(backlog.next_sequence, backlog.records);
  if (std::exchange(spool_state_, spool_state) != spool_state) spool_changed_at_ = now;
  const bool spool_drains = now - spool_changed_at_ < kFullSpoolLimit;
  if (!spool_only_ && !all_at_limit() && sources_.worth_waiting_for(now, spool_drains)) finished_ = false;
  if (awaits_uplink_for_messages(backlog, now)) finished_ = false;
  // The startup check may still find records that the index lacks.
  if (!waits_for_needed() && (is_rebuilding_ || backlog.is_reconciling)) finished_ = false;
  if (finished_) ask_for_reports(backlog, now, kicks);
  return kicks;
}

std::uint64_t SyncTracker::total() const {
  std::uint64_t sum = 0;
  for (const auto& [name, target] : targets_) sum += target.to_deliver;
  return sum;
}

std::uint64_t SyncTracker::done() const {
  std::uint64_t sum = 0;
  for (const auto& [name, target] : targets_) {
    // Newer records may overtake the backlog, so the counters alone could reach the total too early.
    const std::uint64_t most = target.to_deliver - std::min<std::uint64_t>(target.to_deliver, 1);
    sum += target.pending ? std::min(target.delivered.sum + target.rejected.sum, most) : target.to_deliver;
  }
  return sum;
}

std::string SyncTracker::byte_progress_text() const {
  if (!has_large_records_) return "";
  const std::uint64_t done = bytes_.done(), total = std::max<std::uint64_t>(bytes_.total(), 1);
  // Without a label, it fits 80 columns.
  std::string text = fmt::format("{} {} of {}", bar_text(done, total), bytes_text(done), bytes_text(total));
  if (const auto rate = bytes_.per_second()) text += ", " + bytes_text(static_cast<std::uint64_t>(*rate)) + "/s";
  if (const auto time = bytes_.time_left()) text += ", " + duration_text(*time) + " left";
  return text;
}

Json SyncTracker::result(Nanoseconds now, bool interrupted, const std::string& error) const {
  const bool emptied =
      backlog_end_.has_value() && !is_rebuilding_ && !waits_for_needed() && (sources_.is_complete() || all_at_limit());
  const bool limited = std::ranges::any_of(targets_, [](auto& one) { return one.second.at_limit; });
  std::uint64_t dropped = dropped_.sum;
  Json::List targets;
  for (const auto& [name, target] : targets_) {
    if (!target.is_listed) continue;
    dropped = std::max(dropped, target.dropped.sum);
    Json& fields = targets.emplace_back(Json::Fields{{"name", name},
                                                     {"complete", !target.pending && !target.at_limit},
                                                     {"required", target.needed},
                                                     {"delivered_records", target.delivered.sum},
                                                     {"rejected_records", target.rejected.sum},
                                                     {"skipped_records", target.skipped.sum},
                                                     {"waiting_records", target.queued}});
    if (target.at_limit) {
      fields.set("reason", "limit");
      fields.set("text", "--max-records was reached");
    }
    if (!target.pending) continue;
    fields.set("reason", sync_obstacle_name(target.obstacle.code));
    fields.set("text", target.obstacle.text);
  }
  const char* unfinished = interrupted ? "interrupted" : finished_ ? "blocked" : "timeout";
  const bool awaits_index = is_rebuilding_ && !waits_for_needed() && error.empty();
  const char* rebuilding = "the spool's index is still being rebuilt; run `holdfast sync` with a longer --timeout";
  const char* ending = missed_ ? "dropped" : limited ? "limit" : "delivered";
  return Json::Fields{{"delivered", emptied && !missed_ && !limited},
                      {"outcome", emptied ? ending : unfinished},
                      {"elapsed_s", std::round(std::chrono::duration<double>(now).count() * 1000) / 1000},
                      {"quarantined_records", quarantined_.sum},
                      {"dropped_records", dropped},
                      {"refill_incomplete", has_incomplete_refill_},
                      {"error", awaits_index ? rebuilding : error},
                      {"sources", sources_.result()},
                      {"targets", std::move(targets)}};
}

}  // namespace holdfast

#include "appliance/cli/sync/sync_tracker.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <utility>

#include "appliance/base/alert_code.h"
#include "appliance/cli/client/report.h"
#include "appliance/status/refill_answer.h"
#include "appliance/status/uplink_text.h"
#include "appliance/terminal/progress_bar.h"
#include "forwarder/certificate_fault.h"
#include "forwarder/code.h"
#include "forwarder/delivery/state/forwarder_status.h"
#include "forwarder/settings/login_files.h"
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

bool happens_within(const Json& seconds, Nanoseconds limit) {
  return !seconds.is_null() && seconds.number() < std::chrono::duration<double>(limit).count();
}

// An uplink that is down counts, because a modem may be dialling.
bool may_send_within(const Json& uplink, const Json& link, Nanoseconds limit) {
  const std::string& state = uplink["state"].text();
  const std::string& wait = link["wait"].text();
  if (state == "closed") return uplink["reason"].text() == "link_down" || happens_within(uplink["changes_in_s"], limit);
  const bool is_chosen = link["uplink"].text().empty() || link["uplink"].text() == uplink["name"].text();
  const bool lacks_budget = (wait == "budget" && is_chosen) || (wait == "closed" && state == "urgent_only");
  if (lacks_budget && state == "urgent_only" && uplink["reason"].text() == "clock_untrusted")
    return happens_within(uplink["changes_in_s"], limit);
  return !lacks_budget || happens_within(uplink["budget"]["renews_in_s"], limit);
}

std::vector<const Json*> uplinks_of(const Json& link, const Json& uplinks) {
  std::vector<const Json*> found;
  for (const Json& name : link["uplinks"].list()) {
    for (const Json& uplink : uplinks.list()) {
      if (uplink["name"].text() == name.text()) found.push_back(&uplink);
    }
  }
  return found;
}

std::string shut_uplinks_text(const std::vector<const Json*>& uplinks, const Json& link) {
  std::string text;
  for (const Json* uplink : uplinks) {
    const bool open = (*uplink)["state"].text() == "open";
    if (open && link["wait"].text() != "budget") continue;
    text +=
        fmt::format("{}uplink {} {}; {}", text.empty() ? "" : ". Also, ", (*uplink)["name"].text(),
                    open ? "has too little budget left for the next record" : "is " + uplink_condition_text(*uplink),
                    uplink_remedy_text(*uplink));
  }
  return text;
}

// Null if there is none.
const Json* gateway_source_of(const Json& backlog) {
  const Json::List& sources = backlog["sources"].list();
  const auto found = std::ranges::find_if(sources, [](const Json& source) { return !source["target"].is_null(); });
  return found == sources.end() ? nullptr : &*found;
}

// The target's oldest refill that has not ended; null if there is none.
const Json* open_refill_of(const std::string& target, const Json& backlog) {
  const Json::List& refills = backlog["status"]["refills"].list();
  const auto found = std::ranges::find_if(refills, [&](const Json& refill) {
    return is_open_refill(refill) && std::ranges::count(refill["targets"].list(), target, &Json::text) > 0;
  });
  return found == refills.end() ? nullptr : &*found;
}

// Each of a gateway's targets has its own cause and its own records.
std::string hub_failures_text(const Json& causes) {
  std::string text = "delivery is failing";
  for (const Json& cause : causes.list()) {
    const std::string &code = cause["code"].text(), &hub_target = cause["hub_target"].text();
    const std::string_view detail = cause["detail"].text();
    const std::uint64_t records = cause["records"].count();
    const char* itself = &cause == &causes.list().front() ? "The gateway" : "It also";
    text += fmt::format(". {} fails{} ({}): {}", hub_target.empty() ? itself : "The gateway's target " + hub_target,
                        records == 0 ? "" : " for " + records_text(records), code,
                        detail.empty() ? code_text(code) : detail);
  }
  return text;
}

std::string target_failure_text(const Json& target, const std::string& code) {
  const auto names_hub_target = [](const Json& one) { return !one["hub_target"].text().empty(); };
  if (std::ranges::any_of(target["causes"].list(), names_hub_target)) return hub_failures_text(target["causes"]);
  std::string_view cause = code_text(code);
  if (code == target["code"].text() && !target["detail"].text().empty()) cause = target["detail"].text();
  if (code == kRejectedUnproven && !target["rejected_record"].is_null())
    cause = target["rejected_record"]["text"].text();
  if (code.empty() || cause.empty()) return "delivery is failing; see `holdfast status`";
  std::vector<std::string> files;
  for (const Json& file : target["login_files"].list()) files.push_back(file.text());
  // An older gateway passes on the code of its own target without that target's name.
  if (target["type"].text() == "gateway" && target["reached"].flag()) files.clear();
  return fmt::format("delivery is failing ({}): {}{}", code, cause, login_files_note(code, files));
}

}  // namespace

void SyncTracker::Growth::note(std::uint64_t value, bool counts) {
  if (counts && value > last) sum += value - last;
  last = value;
}

SyncTracker::Obstacle SyncTracker::obstacle_of(const Json& target, const Json& backlog, Nanoseconds time_left) const {
  const std::string& name = target["name"].text();
  const std::string& state = target["state"].text();
  if (!target["configured"].flag())
    return {"not_configured",
            fmt::format("it is no longer configured; restore it, or run `holdfast spool retarget {} NEW`", name), true};
  if (backlog["unreadable"][name].flag())
    return {"unreadable", "the spool cannot read them; check the disk, and see the notices of `holdfast status`", true};
  if (state == "held_by_operator")
    return {"paused", fmt::format("it is paused; run `holdfast target resume {}`", name), true};
  const Json& link = target["link"];
  if (link["wait"].text() == "stick")
    return {"stick", "it " + link_wait_text(link) + "; see `holdfast carry list`", true};
  const std::vector<const Json*> own = uplinks_of(link, backlog["status"]["uplinks"]);
  const auto may_send = [&](const Json* uplink) { return may_send_within(*uplink, link, time_left); };
  const bool lasting = !own.empty() && std::ranges::none_of(own, may_send);
  const std::string& wait = link["wait"].text();
  if (lasting || wait == "closed" || wait == "budget") {
    const std::string text = shut_uplinks_text(own, link);
    return {wait == "budget" ? "uplink_budget" : "uplink_closed", text.empty() ? "it " + link_wait_text(link) : text,
            lasting};
  }
  if (wait == "clock") return {"clock", "it " + link_wait_text(link) + "; raise --timeout, or lower clock_wait"};
  if (wait == "hub_clock") {
    const Json* source = gateway_source_of(backlog);
    const bool is_lasting = source == nullptr || (*source)["state"].text() == "blocked";
    const char* action = source != nullptr ? "; check the link to the gateway"
                                           : "; add the gateway source again, or run `holdfast spool discard`";
    return {is_lasting ? "failing" : "clock", "it " + link_wait_text(link) + action, is_lasting};
  }
  if (wait == "no_route") return {"no_route", "it " + link_wait_text(link) + "; check the modem or the network"};
  if (target["hung"].flag()) return {"hung", "it hangs in its client library; restart holdfast if this persists"};
  if (state == "retrying" || state == "holding" || target["lanes_on_hold"].count() + target["set_apart"].count() > 0)
    return {"failing", target_failure_text(target, target["code"].text()), false, true};
  // A refill's wait holds no record of the backlog.
  const Json* refill = open_refill_of(name, backlog);
  const Json& oldest = backlog["oldest_sequences"][name];
  if (refill != nullptr && !(*refill)["wait"].text().empty() && (oldest.is_null() || oldest.count() >= backlog_end_))
    return {(*refill)["wait"].text() == "budget" ? "uplink_budget" : "refill",
            fmt::format("refill {} {}", (*refill)["id"].text(), (*refill)["detail"].text()), true};
  // After a kick, a target gathers again only when it has sent all that it can.
  const bool has_unsent =
      target["may_be_sending"].flag() || !target["code"].text().empty() || link["needed_bytes"].count() > 0;
  if (gathers_beside_stick(target, backlog) && !has_unsent)
    return {"stick", "it waits for the receipts from a stick; see `holdfast carry list`", true};
  return {};
}

// A fault is not reported while its record is retried, so it need not be seen without a break.
void SyncTracker::note_fault(TrackedTarget& target, const Json& fields, const Json& fault, Nanoseconds now) const {
  // The fault may be over or due to the clock, and the records that could show this are held.
  if (target.obstacle.code == "clock") return target.fault_since.reset();
  if (fault.is_null() || !target.kicked_at || fault["before_sequence"].count() < backlog_end_.value_or(0)) return;
  const Nanoseconds since = target.fault_since.value_or(now);
  target.fault_since = since;
  target.obstacle = {"failing", target_failure_text(fields, fault["code"].text())};
  if (fields["link"]["wait"].text() == "budget" && fields["link"]["needed_bytes"].count() == 0)
    target.obstacle.text += ". Retries have used their share of the budget; after a repair, add --retry-rejected";
  const std::uint64_t tests = fault["failed_tests"].count();
  const std::uint64_t earlier = std::min(target.earlier_tests.value_or(tests), tests);
  target.earlier_tests = earlier;
  const bool awaits_clock = clock_is_unset_ && fault["code"].text() == kCertificateRefused;
  if (fault["needs_tests"].flag() && tests - earlier < kTestsOfAFault) {
    target.awaits_test = true;
  } else if (now - since >= (awaits_clock ? kUnsetClockLimit : kFaultLimit)) {
    target.lasting_since = since;
  }
}

bool SyncTracker::take_kick(TrackedTarget& target, const Json& fields, Nanoseconds now) const {
  if (target.obstacle.code == "not_configured" || target.obstacle.code == "paused") return false;
  // Records that a source has committed since the last kick would gather.
  const bool gathers = fields["link"]["wait"].text() == "gathering" && !fields["may_be_sending"].flag();
  const bool has_grown = backlog_end_ != target.kicked_end;
  const bool must_hurry =
      has_grown ? gathers || target.obstacle.code == "stick" : gathers && target.obstacle.code.empty();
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
void SyncTracker::ask_for_reports(const Json& backlog, Nanoseconds now, std::vector<std::string>& kicks) {
  reports_due_by_ = Nanoseconds(0);
  for (const Json& fields : backlog["status"]["targets"].list()) {
    const std::string& name = fields["name"].text();
    const auto found = targets_.find(name);
    if (found == targets_.end()) continue;
    TrackedTarget& target = found->second;
    const Json& reporting = backlog["reporting"][name];
    const bool must_ask = finished_ && !reporting.is_null() && !target.has_asked_at_end;
    if (!must_ask && !backlog["unreported_losses"][name].flag() && !(target.has_asked_at_end && reporting.flag()))
      continue;
    if (target.pending || obstacle_of(fields, backlog, kLossReportLimit).lasting) continue;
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
  const bool waits_for_uplink = target.obstacle.code == "uplink_budget" || target.obstacle.code == "uplink_closed";
  const bool awaits_time = !time_is_known_ && (clock_is_unset_ || target.is_gateway);
  Nanoseconds limit = awaits_time && waits_for_uplink ? kTimeAnswerLimit : kStatusLag;
  if (target.obstacle.code == "unreadable") limit = kUnreadableLimit;
  if (target.lasting_since && now - std::max(*target.lasting_since, grown_at_) >= limit) return false;
  if (target.needed) return true;
  return now - target.progress_at <
         std::min(target.obstacle.code.empty() ? kOptionalSilent : kOptionalFailing, timeout_ / 2);
}

// As for records, because a modem may be dialling.
bool SyncTracker::awaits_uplink_for_messages(const Json& backlog, Nanoseconds now) const {
  const Json* source = gateway_source_of(backlog);
  if (spool_only_ || source == nullptr || (*source)["state"].text() != "blocked") return false;
  const std::string& name = (*source)["target"].text();
  return targets_.contains(name) && std::ranges::any_of(backlog["status"]["targets"].list(), [&](const Json& target) {
           if (target["name"].text() != name) return false;
           const Obstacle obstacle = obstacle_of(target, backlog, timeout_ - now);
           return !obstacle.lasting && (obstacle.code == "uplink_closed" || obstacle.code == "no_route");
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
void SyncTracker::note_totals(const Json& backlog, bool first) {
  const Json& totals = backlog["status"]["accounting"];
  const std::uint64_t dropped = dropped_.sum, lost = lost_.sum;
  quarantined_.note(totals["quarantined"].count(), !first);
  dropped_.note(totals["expired"].count() + totals["discarded"].count() + totals["lost"].count(), !first);
  lost_.note(totals["lost"].count(), !first);
  // A service of an earlier release has no counts by target.
  const bool any_counts = only_target_.empty() || backlog["dropped_in_this_run"].is_null();
  const bool had_backlog = waits_for_needed() || is_rebuilding_;
  if (had_backlog && (any_counts ? dropped_.sum > dropped : lost_.sum > lost)) missed_ = true;
}

void SyncTracker::note_warnings(const Json& status) {
  warnings_.clear();
  for (const Json& alert : status["attention"].list()) {
    const AlertType type = AlertCode::find(alert["code"].text()).type();
    // A repair or a repeat is forgotten with the run, so without the service nothing else would show it.
    const bool is_risk = (type.effect == DataEffect::risk && type.group != AlertGroup::spool) ||
                         type.code == "spool_repaired" || type.code == "source_position_damaged";
    if (is_risk || type.effect == DataEffect::loss || type.code == "clock_unset" || type.code == "source_silent")
      warnings_.emplace_back(Json::Fields{{"code", alert["code"]}, {"about", alert["about"]}, {"text", alert["text"]}});
  }
}

void SyncTracker::note_counts(const Json& backlog, Nanoseconds now) {
  const auto before = targets_;
  note_targets(backlog, now, false);
  // A record has its sequence before its commit, so a later message can turn up below the end of the backlog.
  for (const auto& [name, target] : before) {
    if (finished_ && !target.pending) targets_.at(name).pending = false;
  }
}

void SyncTracker::note_targets(const Json& backlog, Nanoseconds now, bool grows) {
  const bool first = !backlog_end_;
  const std::uint64_t next = backlog["next_sequence"].count(), end = grows ? next : backlog_end_.value_or(next);
  const bool has_grown = std::exchange(backlog_end_, end).value_or(end) != end;
  if (has_grown) grown_at_ = now;
  const Json& status = backlog["status"];
  const bool restarted = std::exchange(run_, status["life"].count()) != status["life"].count();
  note_totals(backlog, first);
  is_rebuilding_ = backlog["rebuilding"].flag();
  note_warnings(status);
  for (const Json& fields : status["targets"].list()) {
    const std::string& name = fields["name"].text();
    if (!only_target_.empty() && name != only_target_) continue;
    const Json& oldest = backlog["oldest_sequences"][name];
    const bool at_limit = !oldest.is_null() && backlog["limits_reached"][name].flag();
    const Json* refill = open_refill_of(name, backlog);
    const bool has_records = oldest.is_null() ? backlog["unreadable"][name].flag() : oldest.count() < end;
    const bool pending = !at_limit && (has_records || refill != nullptr);
    const std::uint64_t dropped = backlog["dropped_in_this_run"][name].count();
    // Without the service, this sync has opened the spool, and records may have expired before the first response.
    const bool dropped_at_start = first && !status["running"].flag() && dropped > 0;
    const auto [place, added] = targets_.try_emplace(name);
    TrackedTarget& target = place->second;
    if (restarted) {
      // A new run counts from 0, and knows nothing of earlier kicks.
      target.delivered.last = target.rejected.last = target.dropped.last = 0;
      target.kicked_at.reset();
    }
    const std::uint64_t settled = target.delivered.sum + target.rejected.sum;
    // Without the service, every delivery is this sync's.
    const bool counts = !added || (first && backlog["is_local"].flag());
    target.delivered.note(fields["delivered"].count(), counts);
    target.rejected.note(fields["rejected"].count(), counts);
    // New records that pass a stuck backlog are not progress for ever.
    const bool counted = settled < target.to_deliver && target.delivered.sum + target.rejected.sum > settled;
    const bool advanced = std::exchange(target.oldest, oldest.count()) != oldest.count();
    if (restarted || counted || advanced || !target.pending || target.obstacle.code == "clock")
      target.progress_at = now;
    if (restarted || advanced || has_grown) target.fault_since.reset();
    if (has_grown) target.earlier_tests.reset();
    target.needed = !only_target_.empty() || fields["required"].flag() || !fields["configured"].flag();
    const bool has_backlog = target.pending || (grows && !added);
    target.dropped.note(dropped, has_backlog || dropped_at_start);
    target.skipped.note(fields["left_without"].count(), has_backlog);
    if (target.needed && target.dropped.sum + target.skipped.sum > 0) missed_ = true;
    target.is_gateway = fields["type"].text() == "gateway";
    target.pending = pending;
    target.at_limit = at_limit;
    target.queued = fields["waiting_records"].count();
    if (refill != nullptr) note_refill(target, *refill);
    const std::uint64_t finished = target.delivered.sum + target.rejected.sum;
    if (added || grows || refill != nullptr) target.to_deliver = finished + (pending ? target.queued : 0);
    target.is_listed = target.is_listed || pending || target.to_deliver + target.dropped.sum + target.skipped.sum > 0;
  }
}

// The sync waits for it even at an optional target (K5), and then reports its end to the hub.
void SyncTracker::note_refill(TrackedTarget& target, const Json& refill) {
  const std::uint64_t sent = refill["sent"].count();
  target.queued = std::max(target.queued, std::max(refill["total"].count(), sent) - sent);
  target.needed = true;
  target.has_asked_at_end = false;
}

// What failed under a wrong clock gets a new attempt.
void SyncTracker::note_clock(const Json& clock) {
  const bool was_unset = std::exchange(clock_is_unset_, clock["now"].text() < "2020");
  const bool was_trusted = std::exchange(clock_is_trusted_, clock["trusted"].flag());
  if (!std::exchange(time_is_known_, clock_is_trusted_ || !clock["true_time"].is_null()) && time_is_known_) {
    for (auto& [name, target] : targets_) target.lasting_since.reset();  // an uplink takes a moment to follow
  }
  if (was_unset == clock_is_unset_ && was_trusted == clock_is_trusted_) return;
  for (auto& [name, target] : targets_) {
    target.fault_since.reset();
    target.lasting_since.reset();
    target.awaits_test = true;
  }
}

std::vector<std::string> SyncTracker::note(const Json& backlog, Nanoseconds now) {
  note_targets(backlog, now, !spool_only_ && sources_.note(backlog, now, timeout_ - now, only_target_));
  const Json& status = backlog["status"];
  note_clock(status["clock"]);
  const BytesLeft left = bytes_left(status, only_target_);
  bytes_.note(now, left);
  has_large_records_ = has_large_records_ || left.is_large;
  std::vector<std::string> kicks;
  finished_ = true;
  for (const Json& fields : status["targets"].list()) {
    const auto found = targets_.find(fields["name"].text());
    if (found == targets_.end() || !found->second.pending) continue;
    TrackedTarget& target = found->second;
    target.obstacle = obstacle_of(fields, backlog, timeout_ - now);
    target.lasting_since = target.obstacle.lasting ? std::optional(target.lasting_since.value_or(now)) : std::nullopt;
    note_fault(target, fields, backlog["faults"][found->first], now);
    if (take_kick(target, fields, now)) kicks.push_back(found->first);
    // New records keep interrupting this state, so it only has to be seen once after the kick has taken effect.
    if (target.obstacle.code == "stick") target.lasting_since = target.kicked_at;
    if (worth_waiting_for(target, now)) finished_ = false;
  }
  const std::pair spool_state(backlog["next_sequence"].count(), status["backlog"]["records"].count());
  if (std::exchange(spool_state_, spool_state) != spool_state) spool_changed_at_ = now;
  if (!all_at_limit() && sources_.worth_waiting_for(now, now - spool_changed_at_ < kFullSpoolLimit)) finished_ = false;
  if (awaits_uplink_for_messages(backlog, now)) finished_ = false;
  // The startup check may still find records that the index lacks.
  if (!waits_for_needed() && (is_rebuilding_ || status["reconciling"].flag())) finished_ = false;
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
    const bool unhindered = target.obstacle.code.empty();
    fields.set("reason", unhindered ? "in_progress" : target.obstacle.code);
    fields.set("text", unhindered ? "delivery had not finished; run `holdfast sync` again" : target.obstacle.text);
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
                      {"error", awaits_index ? rebuilding : error},
                      {"sources", sources_.result()},
                      {"targets", std::move(targets)}};
}

std::string sync_report_text(const Json& result) {
  const std::string& outcome = result["outcome"].text();
  const std::string elapsed = duration_text(std::chrono::seconds(std::llround(result["elapsed_s"].number())));
  std::string text = outcome == "delivered"     ? "backlog delivered in " + elapsed
                     : outcome == "limit"       ? "record limit reached in " + elapsed
                     : outcome == "timeout"     ? "backlog not delivered within " + elapsed
                     : outcome == "interrupted" ? "backlog not delivered: interrupted after " + elapsed
                                                : "backlog not delivered";
  if (outcome == "delivered" && result["targets"].list().empty()) text = "nothing to deliver";
  std::string left = sync_sources_text(result["sources"]);
  const char* separator = "; sent ";
  for (const Json& target : result["targets"].list()) {
    const std::string& name = target["name"].text();
    if (const std::uint64_t records = target["delivered_records"].count(); records > 0)
      text += fmt::format("{}{} to {}", std::exchange(separator, ", "), records_text(records), name);
    if (const std::uint64_t records = target["rejected_records"].count(); records > 0)
      left += fmt::format("  target {} rejected {}\n", name, records_text(records));
    if (const std::uint64_t records = target["skipped_records"].count(); records > 0)
      left += fmt::format("  {} skipped optional target {}\n", records_text(records), name);
    if (!target["complete"].flag())
      left += fmt::format("  {}target {} has {} left: {}\n", target["required"].flag() ? "" : "optional ", name,
                          records_text(target["waiting_records"].count()), target["text"].text());
  }
  if (const std::uint64_t records = result["quarantined_records"].count(); records > 0)
    left += fmt::format("  {} quarantined meanwhile; see `holdfast quarantine list`\n", records_text(records));
  if (const std::uint64_t records = result["dropped_records"].count(); records > 0)
    left += fmt::format("  {} expired, discarded or lost meanwhile; see `holdfast audit`\n", records_text(records));
  for (const Json& warning : result["warnings"].list())
    left += fmt::format("  warning ({}): {}\n", warning["code"].text(), warning["text"].text());
  if (!result["error"].text().empty()) left += "  " + result["error"].text() + '\n';
  return text + '\n' + left;
}

}  // namespace holdfast

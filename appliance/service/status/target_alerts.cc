#include "appliance/service/status/target_alerts.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "appliance/intake/drop_directory.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/status/uplink_text.h"
#include "forwarder/code.h"
#include "forwarder/send_queue.h"
#include "forwarder/settings/login_files.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/target_state.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kBlip = std::chrono::seconds(30);  // a target that fails for no longer raises no alert
constexpr std::uint64_t kOtherRecordsBytes = 100'000;    // an opening also sends the small records that have gathered
constexpr std::uint64_t kWastedShare = 5;  // a budget counts as spent on deliveries if failures took at most a fifth

bool is_at_hub(const WaitCause& cause) {
  constexpr std::string_view kOfGateway[] = {"gateway_busy", "gateway_no_route", "subject_forbidden"};
  return cause.relayed || code_named(cause.code).scope == FailureScope::size ||
         std::ranges::count(kOfGateway, std::string_view(cause.code)) > 0;
}

// Such a detail takes the place of the code's cause and remedy.
bool has_own_remedy(const WaitCause& cause) {
  return !cause.detail.empty() && cause.response.empty();
}

std::string cause_text(const WaitCause& cause) {
  const std::string_view text = has_own_remedy(cause) ? cause.detail.c_str() : code_named(cause.code).cause;
  return fmt::format("{}{}{} ({})", cause.response.text(), cause.response.empty() ? "" : ", ",
                     text.empty() ? "unrecognised failure" : text, cause.code);
}

std::string remedy_text(const WaitCause& cause, const TargetView& view) {
  const std::string remedy = has_own_remedy(cause) ? "" : code_named(cause.code).remedy;
  if (is_at_hub(cause)) return remedy.empty() ? "`holdfast status` at the hub shows more" : "at the hub: " + remedy;
  if (is_outage(cause.code))
    return remedy.empty() ? "no action is needed if the outage is expected"
                          : remedy + ". No action is needed if the outage is expected";
  return (remedy.empty() ? "fix the cause" : remedy) + login_files_note(cause.code, view.login_files) +
         ". Delivery then resumes by itself";
}

// If no cause is known singly, the window's totals are those of one.
WaitCauses causes_to_report(const ForwarderStatus& target) {
  const WindowStatus& window = target.window;
  if (!window.causes.empty()) return window.causes;
  WaitCause all{*window.code != '\0' || target.reached ? window.code : target.contact_code, target.detail};
  if (*window.code == '\0' && window.costliest) all.code = window.costliest->code;
  all.since = target.since;
  all.records = std::max<std::uint64_t>(window.refused + window.apart + window.lane_records, window.stuck);
  all.lanes = window.lanes_held;
  all.subjects_blocked = window.subjects_blocked;
  all.holds_all = window.standing == StandingKind::cut_off ||
                  (all.lanes == 0 && (window.standing == StandingKind::doubted || all.records == 0));
  return {all};
}

// A target with uplinks connects only when it may, and with a budget only when it has records to send.
bool contact_is_due(const ForwarderStatus& status) {
  if (status.link.uplinks.empty()) return true;
  return *status.contact_code != '\0' && status.link.wait == LinkWait::none && !status.link.uplink.empty() &&
         status.state != ForwarderState::waiting;
}

// No attempt is made meanwhile, so nothing is known about the target now.
bool lacks_uplink(const ForwarderStatus& status) {
  return status.state == ForwarderState::waiting &&
         (status.link.wait == LinkWait::closed || status.link.wait == LinkWait::no_route);
}

// An open uplink may also refuse a record for a reason other than its budget, such as an operator's small allowance.
bool lacks_urgent_budget(const LinkStatus& link, const UplinkStatus& uplink) {
  if (!link.urgent_waits || !uplink.budget) return false;
  if (link.uplink.empty()) return uplink.state == UplinkState::closed && uplink.reason == UplinkReason::budget_spent;
  return link.uplink == uplink.name && link.needed_bytes > uplink.budget->left;
}

class TargetAlerts {
 public:
  TargetAlerts(const ApplianceStatus& status, const TargetView& view, std::vector<Alert>& out)
      : status_(status),
        view_(view),
        target_(view.status),
        window_(view.status.window),
        queue_(queue_of(status, view.status)),
        causes_(causes_to_report(view.status)),
        name_("target " + view.status.target),
        out_(out) {}

  void add_all() {
    if (view_.hung) add("target_hung", name_ + " hangs in its client library", "restart holdfast if this persists");
    if (target_.state == ForwarderState::held_by_operator) {
      add("target_held", name_ + " has been paused by an operator" + since(),
          fmt::format("run `holdfast target resume {}`", target_.target));
    } else {
      add_failures();
    }
    for (const WaitCause& cause : causes_) add_lanes(cause);
    add_rejections();
    add_budget();
    add_first_contact();
    add_retention();
  }

 private:
  Alert& add(AlertCode code, std::string problem, std::string action, Health severity = Health::attention,
             bool on_hold = true) {
    return out_.emplace_back(Alert{code, target_.target, std::move(problem), std::move(action), severity, on_hold,
                                   safety_text(queue_.waiting_records)});
  }

  std::string safety_text(std::uint64_t records) const {
    if (queue_.optional) return "the target is optional, so the spool keeps its records only up to its backlog limit";
    if (records == 0) return "new records are kept in the spool";
    return counted(records, "record") + (records == 1 ? " is" : " are") + " safe in the spool";
  }

  // `effect` follows the subject of a sentence. Several alerts can have the same cause, and only one explains it.
  Alert& add_for(AlertCode code, const WaitCause& cause, const std::string& effect, bool may_be_record = false) {
    const bool is_unknown = *cause.code == '\0';
    Alert& alert = add(code, name_ + ' ' + effect, remedy_text(cause, view_),
                       is_unknown && !target_.reached ? Health::waiting : severity_of(cause.code));
    alert.since = cause.since;
    alert.hub_target = cause.hub_target;
    if (!cause.holds_all && cause.records > 0) alert.safety = safety_text(cause.records);
    if (is_unknown || std::ranges::any_of(explained_, std::bind_front(&WaitCause::is_same, &cause))) return alert;
    explained_.push_back(cause);
    alert.cause = cause.code;
    std::string place = name_ + (lacks_uplink(target_) ? " waits for its uplink. Its last failure" : "");
    if (cause.is_last_known) {
      place = name_ + ": the hub also had a fault at the last contact. The gateway";
      place += cause.hub_target.empty() ? " reported" : "'s target " + cause.hub_target + " failed";
    } else if (is_at_hub(cause)) {
      place += lacks_uplink(target_) ? " was at the hub" : ": the fault is at the hub";
      if (!may_be_record) place += ", and nothing needs doing on this device";
      place +=
          cause.hub_target.empty() ? ". The gateway reports" : ". The gateway's target " + cause.hub_target + " fails";
    }
    alert.problem = fmt::format("{}: {}. It {}", place, cause_text(cause), effect);
    return alert;
  }

  Nanoseconds lasted() const { return status_.monotonic - target_.since; }
  // A state can outlast deliveries, if failures follow each of them.
  Nanoseconds silence() const {
    return status_.monotonic - std::max(target_.since, target_.last_delivered.value_or(target_.since));
  }
  static std::string during(Nanoseconds time) {
    return time < std::chrono::seconds(1) ? "" : " for " + duration_text(time);
  }
  std::string since() const { return during(lasted()); }

  std::string next_retry(std::optional<Nanoseconds> at) const {
    if (!at) return "";
    const Nanoseconds wait = *at - status_.monotonic;
    return wait < std::chrono::seconds(1) ? ". A retry is under way" : ". The next retry is in " + duration_text(wait);
  }

  // The cause may have ended during the backoff. Only the first alert says so.
  std::string kick_advice(const WaitCause& cause) {
    const std::optional<Nanoseconds>& next = target_.next_attempt;
    if (!next || *next - status_.monotonic < std::chrono::seconds(1)) return "";
    if (std::exchange(names_kick_, true)) return "";
    constexpr std::size_t kLongestName = 40;  // a command is never wrapped, and must fit on a line of `status`
    return fmt::format("{}, or at once after `holdfast target kick {}`{}", next_retry(next),
                       target_.target.size() > kLongestName ? "NAME" : target_.target,
                       is_at_hub(cause) ? " on this device" : "");
  }

  // Not while the whole target fails: its response then says nothing about a record.
  bool may_blame_record(bool others_accepted) const {
    return window_.standing == StandingKind::good || others_accepted;
  }

  std::string rejection_advice(std::string_view code, bool others_accepted = false) const {
    if (std::ranges::count(view_.rejectable_codes, code) == 0) return "";
    if (!may_blame_record(others_accepted)) return "";
    return ". If the server will never accept such records, add its status to reject_on, which quarantines them";
  }

  // Neither another kind of failure nor an attempt with untried records ends an alert.
  bool still_fails() const {
    if (target_.state != ForwarderState::retrying && target_.state != ForwarderState::flowing) return false;
    if (window_.failed_flights == 0 || window_.refused == 0) return false;
    return target_.was_cut_off || std::ranges::any_of(causes_, [&](const WaitCause& cause) {
             const Nanoseconds began = std::max(cause.since, target_.last_delivered.value_or(cause.since));
             return cause.lanes == 0 && status_.monotonic - began >= kBlip;
           });
  }

  bool accepts_nothing() const {
    if (target_.state == ForwarderState::holding || still_fails()) return true;
    const bool tests_target = target_.state == ForwarderState::flowing && window_.standing != StandingKind::good;
    return (target_.state == ForwarderState::retrying || tests_target) && lasted() >= kBlip;
  }

  std::string record_text(const FailingRecord& record, std::string_view explained) const {
    return fmt::format(
        ". Record {} ({}{}{}) has failed {}{} at a cost of {}{}", record.id.short_hex(),
        billed_bytes_text(record.bytes), record.file.empty() ? "" : " of " + printable_path(record.file),
        window_.stuck <= 1 ? "" : ", the costliest", counted(record.attempts, "time"),
        explained == record.code ? "" : fmt::format(" ({})", record.code), billed_bytes_text(record.wasted_bytes),
        record.next_attempt ? next_retry(record.next_attempt)
                            : ". It waits for the next budget period, because retries have used up their share");
  }

  std::string record_action(const FailingRecord& record, const WaitCause& cause) const {
    if (!may_blame_record(record.others_accepted))
      return fmt::format("{}. Once the target works again, `holdfast target kick {}` retries at once",
                         remedy_text(cause, view_), target_.target);
    const std::string_view remedy = has_own_remedy(cause) ? "" : code_named(cause.code).remedy;
    return fmt::format(
        "{3}{4} `holdfast target kick {0}` to retry now. To give the record up, run `holdfast spool discard id={1} "
        "target={0} --reason NOTE`{2}",
        target_.target, record.id.short_hex(), rejection_advice(record.code, record.others_accepted), remedy,
        remedy.empty() ? "run" : ". Run");
  }

  // One alert for each cause that holds the whole target or single records. Held lanes have their own.
  void add_failures() {
    const bool stopped = accepts_nothing() && (window_.stuck == 0 || silence() >= std::min(lasted(), kBlip));
    const FailingRecord* record = window_.costliest ? &*window_.costliest : nullptr;
    const auto found = std::ranges::find_if(causes_, [&](const WaitCause& one) {
      return one.stuck > 0 && (record == nullptr || std::string_view(one.code) == record->code);
    });
    const WaitCause& of_record = found == causes_.end() ? causes_.front() : *found;
    const std::size_t before = out_.size();
    for (const WaitCause& cause : causes_) {
      const bool has_all_stuck = causes_.size() == 1 || (&cause == &of_record && cause.stuck == 0);
      const std::size_t stuck = has_all_stuck ? window_.stuck : cause.stuck;
      // Beside a held lane, a cause must not come and go with the target's state.
      const bool lasts = window_.lanes_held > 0 && (cause.relayed || status_.monotonic - cause.since >= kBlip);
      if (stuck > 0 || (stopped && cause.holds_all) || (cause.lanes == 0 && (stopped || lasts || cause.is_last_known)))
        add_failure(cause, stopped, stuck, &cause == &of_record ? record : nullptr);
    }
    // lane_on_hold names the cause and the remedy.
    const auto has_lanes = [](const WaitCause& one) { return one.lanes > 0; };
    if (!stopped || out_.size() > before || std::ranges::any_of(causes_, has_lanes)) return;
    const char* place = std::ranges::all_of(causes_, is_at_hub) ? "because of a fault at the hub, " : "";
    const std::string records = counted(window_.refused + window_.apart + window_.lane_records, "record");
    add("target_on_hold", fmt::format("{}{} has not accepted {}", place, name_, records),
        remedy_text(causes_.front(), view_), severity_of(causes_.front().code));
  }

  void add_failure(const WaitCause& cause, bool stopped, std::size_t stuck, const FailingRecord* record) {
    std::string effect =
        "has not accepted " + counted(cause.records, "record") + during(status_.monotonic - cause.since);
    if ((stopped && cause.holds_all) || cause.is_last_known) effect = "has accepted nothing" + during(silence());
    if (!stopped && stuck > 0)
      effect = "keeps failing on " + counted(stuck, "record") +
               (record && record->others_accepted ? " but accepts others" : "");
    const bool may_be_record = (record != nullptr && may_blame_record(record->others_accepted)) ||
                               std::string_view(cause.code) == kRejectedUnproven;
    Alert& alert = add_for("target_on_hold", cause, effect, may_be_record);
    if (record == nullptr) {
      alert.action += kick_advice(cause) + (stuck > 0 ? rejection_advice(cause.code) : "");
      return;
    }
    alert.problem += record_text(*record, cause.code);
    alert.action = record_action(*record, cause);
    names_kick_ = true;
    if (needs_operator(*record)) alert.severity = Health::attention;
  }

  // A link that cuts every large record holds a class of sizes instead of a subject.
  bool link_may_cut_large_records() const {
    const std::uint64_t average = queue_.waiting_bytes / std::max<std::uint64_t>(queue_.waiting_records, 1);
    return average >= kLargeRecordBytes || (window_.costliest && window_.costliest->bytes >= kLargeRecordBytes);
  }

  std::string lanes_text(const WaitCause& cause) const {
    const std::string_view code = cause.code;
    // A topic without a subscriber would wait without keep_order too.
    const std::size_t blocked = code == "no_subscriber" ? 0 : std::min(cause.subjects_blocked, cause.lanes);
    if (code_named(code).scope == FailureScope::site) return "refuses the records of a former site";
    if (blocked == 0 && cause.partly_delivered) return "lacks records that other targets there have received";
    std::string text;
    if (const std::size_t held = cause.lanes - blocked; held > 0) {
      const bool by_link = code == "unreachable" || code == "no_answer";
      text = by_link ? "does not receive some records" : "refuses " + counted(held, "subject");
      if (!cause.hub_target.empty() && cause.records > 0) text = "has not accepted " + counted(cause.records, "record");
      if (by_link && !cause.relayed && link_may_cut_large_records())
        text = "does not receive some subjects or large records";
      if (code_named(code).scope == FailureScope::size) text = "refuses large records";
    }
    if (blocked == 0) return text;
    return fmt::format("{}{}has {} waiting behind a failed record because of keep_order", text,
                       text.empty() ? "" : " and ", counted(blocked, "subject"));
  }

  void add_lanes(const WaitCause& cause) {
    if (cause.lanes == 0) return;
    Alert& alert = add_for("lane_on_hold", cause, lanes_text(cause));
    if (!is_at_hub(cause)) alert.safety += fmt::format(" (see `holdfast spool list target={}`)", target_.target);
    alert.action += kick_advice(cause) + rejection_advice(cause.code);
  }

  // What is rejected before anything was accepted may be the target's fault, so it is not quarantined yet.
  void add_rejections() {
    const auto cause = std::ranges::find(causes_, std::string_view(kRejectedUnproven), &WaitCause::code);
    if (cause == causes_.end() || window_.apart == 0 || target_.state == ForwarderState::flowing) return;
    const auto explains = [&](const Alert& one) { return one.about == target_.target && one.cause == cause->code; };
    const auto earlier = std::ranges::find_if(out_, explains);
    Alert& alert = earlier != out_.end()
                       ? *earlier
                       : add_for("target_on_hold", *cause, "has rejected " + counted(window_.apart, "record"), true);
    alert.safety += ". Rejected records are quarantined once the target accepts another";
  }

  // The alerts that name a cause already give the remedy for urgent records.
  void add_budget() {
    const std::size_t before = out_.size();
    add_oversize();
    add_waste();
    if (out_.size() == before) add_urgent_wait();
  }

  void add_oversize() {
    const LinkStatus& link = target_.link;
    if (!link.record_exceeds_budget) return;
    add("record_exceeds_budget",
        name_ + " has a record that is too large for its uplink's budget, even after a renewal",
        fmt::format("raise the budget, or run `holdfast uplink open {} --bytes {}`",
                    link.uplink.empty() ? "NAME" : link.uplink,
                    link.needed_bytes == 0 ? "SIZE" : needed_bytes_text(link.needed_bytes + kOtherRecordsBytes)));
  }

  // Waiting for a budget is normal only if deliveries have spent it.
  void add_waste() {
    if (queue_.waiting_records == 0 && target_.state != ForwarderState::waiting) return;
    for (const UplinkStatus* uplink : uplinks_of(status_, target_)) {
      if (!uplink->budget || !lacks_budget(target_.link, *uplink)) continue;
      const BudgetStatus& budget = *uplink->budget;
      if (budget.wasted <= std::min(budget.spent, budget.bytes) / kWastedShare) continue;
      add("budget_wasted",
          fmt::format("failed attempts have cost {} of the {} spent on uplink {}. Target {} waits for more budget, "
                      "which renews in {}",
                      billed_bytes_text(budget.wasted), billed_bytes_text(budget.spent), uplink->name, target_.target,
                      duration_text(budget.renews_in)),
          fmt::format("fix what failed, then run `holdfast uplink open {} --bytes SIZE`", uplink->name),
          Health::attention, false);
      return;
    }
  }

  // A warning, because scripts rely on `status` exiting with 0 while a budget is spent.
  void add_urgent_wait() {
    if (queue_.waiting_records == 0 || target_.state == ForwarderState::held_by_operator) return;
    for (const UplinkStatus* uplink : uplinks_of(status_, target_)) {
      if (!lacks_urgent_budget(target_.link, *uplink)) continue;
      add("urgent_waits_for_budget",
          fmt::format("{} has an urgent record that waits for the budget of uplink {}. The budget renews in {}", name_,
                      uplink->name, duration_text(uplink->budget->renews_in)),
          fmt::format("run `holdfast uplink open {} --bytes SIZE` to send it now. For a larger reserve, raise the "
                      "uplink's keep_for_urgent",
                      uplink->name),
          Health::attention, false);
      return;
    }
  }

  void add_first_contact() {
    const bool reported = target_.state == ForwarderState::holding || target_.state == ForwarderState::held_by_operator;
    if (target_.reached || reported || !contact_is_due(target_)) return;
    const std::string_view code = target_.contact_code;
    if (code.empty()) {
      add("target_not_reached", name_ + " has not been contacted yet", "wait a moment", Health::waiting, false);
      return;
    }
    const auto found = std::ranges::find(causes_, code, &WaitCause::code);
    const WaitCause plain{.code = target_.contact_code, .since = target_.since};
    const WaitCause& cause = found == causes_.end() ? plain : *found;
    if (code_named(code).scope != FailureScope::subject) {
      add_for("target_not_reached", cause, "has not been reached since holdfast started").on_hold = !queue_.optional;
      return;
    }
    Alert& alert = add_for("target_not_ready", cause, "is reachable, but may hold the records that this affects");
    alert.action += fmt::format(". After a repair, `holdfast target kick {}` checks again", target_.target);
    alert.on_hold = false;
  }

  // A finding's text ends in its remedy.
  void add_retention() {
    std::string weak;
    for (const RetentionFinding& finding : target_.retention) {
      if (std::string_view(finding.code) == kColumnNeverFilled) {
        out_.push_back(unfilled_columns_alert(target_.target, finding.text));
      } else if (finding.risk == Risk::weak) {
        weak.append(weak.empty() ? "" : ". Also, ").append(finding.text);
      }
    }
    if (!weak.empty())
      add("target_at_risk", name_ + ": " + weak, "", Health::attention, false).safety =
          "delivery goes on, and a confirmed record is not sent again";
  }

  const ApplianceStatus& status_;
  const TargetView& view_;
  const ForwarderStatus& target_;
  const WindowStatus& window_;
  const TargetStatus& queue_;
  const WaitCauses causes_;
  const std::string name_;
  std::vector<Alert>& out_;
  WaitCauses explained_;
  bool names_kick_ = false;
};

}  // namespace

void add_target_alerts(const ApplianceStatus& status, const TargetView& target, std::vector<Alert>& out) {
  TargetAlerts(status, target, out).add_all();
}

Alert unfilled_columns_alert(const std::string& target, const std::string& text) {
  return {.code = kColumnNeverFilled,
          .about = target,
          .problem = "target " + target + ": " + text,
          .safety = "records are delivered without that value"};
}

bool stops_delivery(const Alert& alert) {
  constexpr std::string_view kDeliveryAlerts[] = {"target_on_hold",        "lane_on_hold",  "target_not_reached",
                                                  "record_exceeds_budget", "budget_wasted", "target_not_ready"};
  return std::ranges::count(kDeliveryAlerts, alert.code) > 0;
}

bool needs_operator(const FailingRecord& record) {
  return record.others_accepted || !record.next_attempt || !is_outage(record.code);
}

const TargetStatus& queue_of(const ApplianceStatus& status, const ForwarderStatus& target) {
  static const TargetStatus kUnknown;
  const auto found = std::ranges::find(status.spool.targets, target.target, &TargetStatus::name);
  return found == status.spool.targets.end() ? kUnknown : *found;
}

bool lacks_budget(const LinkStatus& link, const UplinkStatus& uplink) {
  if (link.wait == LinkWait::budget || link.needed_bytes > 0) return link.uplink.empty() || link.uplink == uplink.name;
  return link.wait == LinkWait::closed && uplink.reason == UplinkReason::budget_spent;
}

std::vector<const UplinkStatus*> uplinks_of(const ApplianceStatus& status, const ForwarderStatus& target) {
  std::vector<const UplinkStatus*> found;
  for (const UplinkStatus& uplink : status.uplinks) {
    if (std::ranges::count(target.link.uplinks, uplink.name) > 0) found.push_back(&uplink);
  }
  return found;
}

}  // namespace holdfast

#include "appliance/status/target_alerts.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/status/status_text.h"
#include "appliance/status/uplink_text.h"
#include "forwarder/code.h"
#include "forwarder/former_site.h"
#include "forwarder/lane_finding.h"
#include "forwarder/partly_delivered.h"
#include "forwarder/producer_request.h"
#include "forwarder/send_queue.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/size_holds.h"
#include "forwarder/target_state.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kBlip = std::chrono::seconds(30);  // a target that fails for no longer raises no alert
constexpr std::uint64_t kOtherRecordsBytes = 100'000;    // an opening also sends the small records that have gathered
constexpr std::uint64_t kWastedShare = 5;  // a budget counts as spent on deliveries if failures took at most a fifth
constexpr std::string_view kRelayedMark = "at the gateway";  // begins the detail of a failure behind a gateway

const char* general_action(Health severity) {
  return severity == Health::waiting ? "no action is needed if the outage is expected"
                                     : "fix the cause, and delivery resumes by itself";
}

// A code's text and a target's detail end in their own remedy.
std::string cause_text(std::string_view code, std::string_view detail) {
  const std::string_view text = detail.empty() ? code_text(code) : detail;
  return fmt::format("{} ({})", text.empty() ? "unrecognised failure" : text, code);
}

// False if only some subjects or records are known to fail.
bool whole_target_fails(const WindowStatus& window) {
  if (window.standing == StandingKind::good)
    return window.lanes_held + window.refused + window.apart + window.stuck == 0;
  return window.standing == StandingKind::cut_off || window.lanes_held == 0;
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

bool lacks_budget(const LinkStatus& link, const UplinkStatus& uplink) {
  if (link.wait == LinkWait::budget || link.needed_bytes > 0) return link.uplink.empty() || link.uplink == uplink.name;
  return link.wait == LinkWait::closed && uplink.reason == UplinkReason::budget_spent;
}

class TargetAlerts {
 public:
  TargetAlerts(const ApplianceStatus& status, const TargetView& view, std::vector<Alert>& out)
      : status_(status),
        view_(view),
        target_(view.status),
        window_(view.status.window),
        queue_(queue_of(status, view.status)),
        detail_(failure_detail(view.status)),
        name_("target " + view.status.target),
        out_(out) {}

  void add_all() {
    if (view_.hung) add("target_hung", name_ + " hangs in its client library", "restart holdfast if this persists");
    if (target_.state == ForwarderState::held_by_operator) {
      add("target_held", name_ + " has been paused by an operator" + since(),
          fmt::format("run `holdfast target resume {}`", target_.target));
    } else {
      add_failure();
    }
    add_lanes();
    add_rejections();
    add_oversize();
    add_waste();
    add_first_contact();
    add_retention();
  }

 private:
  void add(AlertCode code, std::string problem, std::string action, Health severity = Health::attention,
           bool on_hold = true) {
    out_.push_back({code, target_.target, std::move(problem), std::move(action), severity, on_hold});
  }

  // The subject of a sentence, after the cause. Several alerts can have the same cause, and only one explains it.
  std::string cause_and_subject(std::string_view code) {
    if (code.empty() || std::exchange(explained_, code) == code) return name_;
    return fmt::format("{}{}: {}. It", name_, lacks_uplink(target_) ? " waits for its uplink. Its last failure" : "",
                       cause_text(code, code == failure_code(target_) ? detail_ : std::string_view()));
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
    return wait < std::chrono::seconds(1) ? ", retrying now" : ", next retry in " + duration_text(wait);
  }

  // The cause may have ended during the backoff. Only the first alert says so.
  std::string kick_advice() {
    const std::optional<Nanoseconds>& next = target_.next_attempt;
    if (!next || *next - status_.monotonic < std::chrono::seconds(1) || std::exchange(names_kick_, true)) return "";
    constexpr std::size_t kLongestName = 40;  // a command is never wrapped, and must fit on a line of `status`
    return fmt::format(". `holdfast target kick {}` retries at once",
                       target_.target.size() > kLongestName ? "NAME" : target_.target);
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

  bool accepts_nothing() const {
    if (target_.state == ForwarderState::holding) return true;
    const bool tests_target = target_.state == ForwarderState::flowing && window_.standing != StandingKind::good;
    return (target_.state == ForwarderState::retrying || tests_target) && lasted() >= kBlip;
  }

  std::string record_text(const FailingRecord& record, bool is_only) const {
    const std::string wait = record.next_attempt ? next_retry(record.next_attempt)
                                                 : ", and waits for the next budget period because retries have used "
                                                   "up their share";
    return fmt::format(". Record {} ({}{}) has failed {}{} at a cost of {}{}", record.id.short_hex(),
                       billed_bytes_text(record.bytes), is_only ? "" : ", the costliest",
                       counted(record.attempts, "time"),
                       explained_ == record.code ? "" : fmt::format(" ({})", record.code),
                       billed_bytes_text(record.wasted_bytes), wait);
  }

  std::string record_action(const FailingRecord& record) const {
    if (!may_blame_record(record.others_accepted))
      return fmt::format("once the target works again, `holdfast target kick {}` retries at once", target_.target);
    return fmt::format(
        "run `holdfast target kick {0}` to retry now, or `holdfast spool discard id={1} target={0} --reason NOTE` to "
        "give the record up{2}",
        target_.target, record.id.short_hex(), rejection_advice(record.code, record.others_accepted));
  }

  // One alert for the target and its records, because they share a code.
  void add_failure() {
    const bool stopped = accepts_nothing() && (window_.stuck == 0 || silence() >= std::min(lasted(), kBlip));
    if (!stopped && window_.stuck == 0) return;
    const std::optional<FailingRecord>& record = window_.costliest;
    const std::string_view code = record && (!stopped || *window_.code == '\0') ? record->code : failure_code(target_);
    Health severity = code.empty() && !target_.reached ? Health::waiting : severity_of(code);
    std::string problem, action = general_action(severity);
    if (!stopped) {
      problem = fmt::format("{} keeps failing on {}{}", cause_and_subject(code), counted(window_.stuck, "record"),
                            record && record->others_accepted ? " but accepts others" : "");
    } else if (whole_target_fails(window_)) {
      problem = fmt::format("{} has accepted nothing{}, with {} queued", cause_and_subject(code), during(silence()),
                            counted(queue_.waiting_records, "record"));
    } else {
      const bool lanes_explain = window_.lanes_held > 0;
      const std::uint64_t records = window_.refused + window_.apart + window_.lane_records;
      problem = fmt::format("{} has not accepted {}{}", lanes_explain ? name_ : cause_and_subject(code),
                            counted(std::max<std::uint64_t>(records, window_.stuck), "record"), since());
      if (lanes_explain) action.clear();
    }
    if (!record || (stopped && whole_target_fails(window_))) problem += next_retry(target_.next_attempt);
    if (record) {
      problem += record_text(*record, window_.stuck <= 1);
      action = record_action(*record);
      names_kick_ = true;
      if (needs_operator(*record)) severity = Health::attention;
    } else if (!action.empty()) {
      action += kick_advice();
      if (window_.stuck > 0) action += rejection_advice(code);
    }
    add("target_on_hold", std::move(problem), std::move(action), severity);
  }

  // A link that cuts every large record holds a class of sizes instead of a subject.
  bool link_may_cut_large_records() const {
    if (detail_.starts_with(kRelayedMark)) return false;
    const std::uint64_t average = queue_.waiting_bytes / std::max<std::uint64_t>(queue_.waiting_records, 1);
    return average >= kLargeRecordBytes || (window_.costliest && window_.costliest->bytes >= kLargeRecordBytes);
  }

  std::string lanes_text() const {
    const std::string_view code = window_.code;
    const std::size_t blocked = std::min(window_.subjects_blocked, window_.lanes_held);
    if (blocked == 0 && detail_.starts_with(kPartlyDeliveredMark)) return "delivers to its other targets";
    std::string text;
    if (const std::size_t held = window_.lanes_held - blocked; held > 0) {
      const bool by_link = code == "unreachable" || code == "no_answer";
      text = by_link ? "does not receive some records" : "refuses " + counted(held, "subject");
      if (by_link && link_may_cut_large_records()) text = "does not receive some subjects or large records";
      if (is_size_hold(code)) text = "refuses large records";
    }
    if (blocked == 0) return text;
    return fmt::format("{}{}has {} waiting behind a failed record because of keep_order", text,
                       text.empty() ? "" : " and ", counted(blocked, "subject"));
  }

  void add_lanes() {
    if (window_.lanes_held == 0) return;
    const std::string_view code = window_.code;
    const Health severity = severity_of(code);
    const std::string subject = cause_and_subject(code);
    if (code == kSiteRefused)
      return add("lane_on_hold", subject + " refuses the records of a former site", general_action(severity), severity);
    add("lane_on_hold",
        fmt::format("{} {}, with {} queued (see `holdfast spool list target={}`)", subject, lanes_text(),
                    counted(window_.lane_records, "record"), target_.target),
        general_action(severity) + kick_advice() + rejection_advice(code), severity);
  }

  // What is rejected before anything was accepted may be the target's fault, so it is not quarantined yet.
  void add_rejections() {
    if (std::string_view(window_.code) != kRejectedUnproven || window_.apart == 0) return;
    if (target_.state == ForwarderState::flowing) return;
    add("target_rejects_all",
        fmt::format("{} has rejected {}, which will stay queued until it accepts another",
                    cause_and_subject(window_.code), counted(window_.apart, "record")),
        "check the target's configuration");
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
      return add("budget_wasted",
                 fmt::format("failed attempts have cost {} of the {} spent on uplink {}, and {} waits for more budget, "
                             "which renews in {}",
                             billed_bytes_text(budget.wasted), billed_bytes_text(budget.spent), uplink->name, name_,
                             duration_text(budget.renews_in)),
                 fmt::format("fix what failed, then run `holdfast uplink open {} --bytes SIZE`", uplink->name),
                 Health::attention, false);
    }
  }

  void add_first_contact() {
    const bool reported = target_.state == ForwarderState::holding || target_.state == ForwarderState::held_by_operator;
    if (target_.reached || reported || !contact_is_due(target_)) return;
    const std::string_view code = target_.contact_code;
    if (code.empty())
      return add("target_not_reached", name_ + " has not been contacted yet", "wait a moment", Health::waiting, false);
    if (is_lane_finding(code))
      return add("target_not_ready",
                 cause_and_subject(code) + " is reachable, but may hold the records that this affects",
                 fmt::format("after a repair, `holdfast target kick {}` checks again", target_.target),
                 Health::attention, false);
    add("target_not_reached", cause_and_subject(code) + " has not been reached since holdfast started",
        general_action(severity_of(code)), severity_of(code), !queue_.optional);
  }

  void add_retention() {
    std::string weak;
    for (const RetentionFinding& finding : target_.retention) {
      if (std::string_view(finding.code) == kQueryDropped) {
        add(kQueryDropped, name_ + ": " + finding.text, "", Health::attention, false);
      } else if (std::string_view(finding.code) == kColumnNeverFilled) {
        add(kColumnNeverFilled, name_ + ": " + finding.text, "", Health::attention, false);
      } else if (finding.risk == Risk::weak) {
        weak.append(weak.empty() ? "" : "; ").append(finding.text);
      }
    }
    if (!weak.empty()) add("target_at_risk", name_ + ": " + weak, "", Health::attention, false);
  }

  const ApplianceStatus& status_;
  const TargetView& view_;
  const ForwarderStatus& target_;
  const WindowStatus& window_;
  const TargetStatus& queue_;
  const std::string_view detail_;
  const std::string name_;
  std::vector<Alert>& out_;
  std::string_view explained_;  // the code of the last cause that was given
  bool names_kick_ = false;
};

}  // namespace

void add_target_alerts(const ApplianceStatus& status, const TargetView& target, std::vector<Alert>& out) {
  TargetAlerts(status, target, out).add_all();
}

bool stops_delivery(const Alert& alert) {
  constexpr std::string_view kDeliveryAlerts[] = {"target_on_hold",     "lane_on_hold",          "target_not_reached",
                                                  "target_rejects_all", "record_exceeds_budget", "budget_wasted",
                                                  "target_not_ready"};
  return std::ranges::count(kDeliveryAlerts, alert.code) > 0;
}

bool needs_operator(const FailingRecord& record) {
  return record.others_accepted || !record.next_attempt || !is_outage(record.code);
}

std::string_view failure_code(const ForwarderStatus& target) {
  return *target.window.code != '\0' || target.reached ? target.window.code : target.contact_code;
}

// A gateway's failure to reach its target and the device's failure to reach the gateway have the same codes.
std::string_view failure_detail(const ForwarderStatus& target) {
  const std::string_view detail = target.detail;
  if (!detail.starts_with(kRelayedMark) || target.last_error.empty()) return detail;
  const std::string_view latest = code_of({ErrorKind::unavailable, "", target.last_error_code});
  return latest == failure_code(target) && !target.last_error.ends_with(detail) ? std::string_view() : detail;
}

const TargetStatus& queue_of(const ApplianceStatus& status, const ForwarderStatus& target) {
  static const TargetStatus kUnknown;
  const auto found = std::ranges::find(status.spool.targets, target.target, &TargetStatus::name);
  return found == status.spool.targets.end() ? kUnknown : *found;
}

std::vector<const UplinkStatus*> uplinks_of(const ApplianceStatus& status, const ForwarderStatus& target) {
  std::vector<const UplinkStatus*> found;
  for (const UplinkStatus& uplink : status.uplinks) {
    if (std::ranges::count(target.link.uplinks, uplink.name) > 0) found.push_back(&uplink);
  }
  return found;
}

}  // namespace holdfast

#include "appliance/service/status/assessment.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/service/status/loss_alerts.h"
#include "appliance/service/status/target_alerts.h"
#include "appliance/service/status/uplink_answer.h"
#include "appliance/service/status/uplink_text.h"

namespace holdfast {
namespace {

Alert link_wait(const ApplianceStatus& status, const ForwarderStatus& target) {
  const LinkStatus& link = target.link;
  const std::string text = link_wait_text(link_answer(link));
  Alert wait{"", target.target, fmt::format("target {} {}", target.target, text.empty() ? "waits for an uplink" : text),
             "no action is needed. `holdfast uplink open` lets an uplink send sooner; "
             "add `--bytes SIZE` if its budget is spent",
             Health::ok};
  if (link.wait == LinkWait::gathering) wait.action = "no action is needed. `holdfast sync` sends them now";
  if (link.wait == LinkWait::clock) wait.action = "no action is needed. appliance.clock_wait limits this wait";
  if (link.wait == LinkWait::hub_clock) {
    wait.action =
        "the gateway's next reply ends this wait. If its source was removed, add it again or run `holdfast spool "
        "discard`";
    wait.severity = Health::waiting;
  }
  if (link.wait == LinkWait::stick)
    wait.action = "no action is needed. `holdfast carry load` puts records on a stick and applies its receipts";

  const std::vector<const UplinkStatus*> uplinks = uplinks_of(status, target);
  const auto is_shut = [](const UplinkStatus* uplink) { return uplink->reason == UplinkReason::operator_closed; };
  if (link.wait == LinkWait::closed && !uplinks.empty() && std::ranges::all_of(uplinks, is_shut))
    wait.action = fmt::format("run `holdfast uplink open {}` to resume delivery", uplinks.front()->name);
  const auto down = std::ranges::find(uplinks, UplinkReason::link_down, &UplinkStatus::reason);
  if (link.wait == LinkWait::closed && down != uplinks.end()) {
    wait.problem = fmt::format("uplink {} is down, so target {} waits", (*down)->name, target.target);
    wait.action = "check the modem or the network, unless the outage is expected";
  } else if (link.wait == LinkWait::no_route || link.wait == LinkWait::none) {
    wait.action = "check the network's routes, unless the outage is expected";
  } else {
    return wait;
  }
  if (target.state == ForwarderState::waiting || queue_of(status, target).waiting_records > 0)
    wait.severity = Health::waiting;
  wait.safety = "its records stay in the spool";
  return wait;
}

EndpointHealth named_after(Health health) {
  return {health, health_text(health)};
}

EndpointHealth source_condition(const SourceView& view, const ApplianceStatus& appliance) {
  const SourceStatus& status = view.status;
  if (view.hung) return {Health::attention, "hung"};
  if (status.state == SourceState::connecting && status.why.empty()) return named_after(Health::waiting);
  if (status.state != SourceState::flowing || view.held_by_quarantine ||
      std::ranges::any_of(status.alerts, stops_intake))
    return named_after(Health::attention);
  if (appliance.spool.pressure.paused()) return {Health::attention, "paused"};
  if (std::ranges::count(appliance.silent_sources, status.name, &Alert::about) > 0)
    return {Health::attention, "silent", true};
  const bool flows = view.per_second > 0 || view.in_hand > 0 || status.pending > 0;
  return {Health::ok, flows ? "flowing" : "idle"};
}

EndpointHealth target_condition(const ApplianceStatus& status, const TargetStatus& queue,
                                const Assessment& assessment) {
  if (!queue.active) return {queue.waiting_records > 0 ? Health::attention : Health::ok, "gone"};
  const auto view =
      std::ranges::find_if(status.targets, [&](const TargetView& one) { return one.status.target == queue.name; });
  if (view == status.targets.end()) return {Health::attention, "stopped"};
  if (view->hung) return {Health::attention, "hung"};
  const ForwarderState state = view->status.state;
  if (state == ForwarderState::held_by_operator) return {Health::attention, "paused"};
  Health worst = Health::ok;
  for (const Alert& alert : assessment.alerts) {
    if (alert.about == queue.name && stops_delivery(alert)) worst = std::max(worst, alert.severity);
  }
  if (worst != Health::ok) return named_after(worst);
  const auto wait = std::ranges::find(assessment.waits, queue.name, &Alert::about);
  if (wait != assessment.waits.end()) return {wait->severity, "waiting"};
  if (state == ForwarderState::retrying) return {Health::waiting, "retrying"};
  const bool flows = state == ForwarderState::flowing || queue.waiting_records > 0 || view->per_second > 0;
  return {Health::ok, flows ? "flowing" : "idle"};
}

}  // namespace

bool waits_for_uplink(const ForwarderStatus& target) {
  if (target.state == ForwarderState::waiting) return true;
  return target.state == ForwarderState::idle &&
         (target.link.wait == LinkWait::closed || target.link.wait == LinkWait::no_route);
}

Assessment assess(const ApplianceStatus& status) {
  Assessment result;
  result.alerts = attentions(status);
  for (const TargetView& target : status.targets) {
    if (waits_for_uplink(target.status)) result.waits.push_back(link_wait(status, target.status));
  }
  for (const Alert& alert : result.alerts) result.health = std::max(result.health, alert.severity);
  for (const Alert& wait : result.waits) result.health = std::max(result.health, wait.severity);
  result.sources.reserve(status.sources.size());
  for (const SourceView& source : status.sources) result.sources.push_back(source_condition(source, status));
  result.targets.reserve(status.spool.targets.size());
  for (const TargetStatus& queue : status.spool.targets)
    result.targets.push_back(target_condition(status, queue, result));
  return result;
}

}  // namespace holdfast

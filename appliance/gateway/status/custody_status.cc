#include "appliance/gateway/status/custody_status.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/gateway/status/gateway_answer.h"
#include "appliance/service/status/assessment.h"
#include "appliance/service/status/target_alerts.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kSilentTargetAfter = std::chrono::seconds(30);

void add_missing_fields(const Json& from, Json& to) {
  for (const auto& [name, value] : from.fields()) {
    if (to[name].is_null()) to.set(name, value);
  }
}

bool is_being_tried(const ForwarderStatus& target) {
  return target.state != ForwarderState::held_by_operator && (target.step_entered || *target.window.code != '\0');
}

}  // namespace

GatewayStatus with_custody(GatewayStatus gateway, const ApplianceStatus& service) {
  Assessment assessment = assess(service);
  gateway.has_custody = true;
  gateway.is_full = service.spool.pressure.paused();
  gateway.alerts = std::move(assessment.alerts);
  for (std::size_t index = 0; index < service.spool.targets.size(); ++index) {
    const TargetStatus& queue = service.spool.targets[index];
    const auto view =
        std::ranges::find_if(service.targets, [&](const TargetView& one) { return one.status.target == queue.name; });
    if (view == service.targets.end()) continue;
    RelayTargetStatus& target = gateway.targets.emplace_back();
    target.name = queue.name;
    target.type = view->type;
    target.required = !queue.optional;
    target.accepts_nothing = assessment.targets[index].health != Health::ok;
    target.queued = queue.waiting_records;
    target.delivered = queue.delivered;
    target.duplicates = queue.duplicates;
    target.rejected = queue.rejected;
    target.held = view->status.window.fates.failed;
    target.dropped = queue.left_without_now;
    if (const auto last = view->status.last_delivered) target.progress.since_success = service.monotonic - *last;
  }
  return gateway;
}

void add_gateway_fields(const GatewayStatus& gateway, std::uint64_t pending_claims, Json& answer) {
  const Json stateless = gateway_status_answer(gateway, "", pending_claims);
  add_missing_fields(stateless, answer);
  Json::List targets = answer["targets"].list();
  for (Json& target : targets) {
    for (const Json& own : stateless["targets"].list()) {
      if (own["name"].text() == target["name"].text()) add_missing_fields(own, target);
    }
  }
  answer.set("targets", std::move(targets));
}

void SilentTargets::add_alerts(const ApplianceStatus& status, std::vector<Alert>& alerts) {
  const auto before = std::exchange(since_, {});
  for (const TargetView& view : status.targets) {
    const ForwarderStatus& target = view.status;
    const TargetStatus& queue = queue_of(status, target);
    if (queue.waiting_records == 0) continue;
    const auto earlier = before.find(target.target);
    // Just after a reload, the target has not begun its next attempt.
    const bool is_starting = earlier != before.end() && status.uptime < std::chrono::seconds(1);
    if (!is_being_tried(target) && !is_starting) continue;
    const Nanoseconds began = earlier != before.end() ? earlier->second : status.monotonic;
    const Nanoseconds since = since_[target.target] = std::max(began, target.last_delivered.value_or(began));
    if (status.monotonic - since < kSilentTargetAfter) continue;
    std::vector<Alert> own;
    add_target_alerts(status, view, own);
    if (std::ranges::any_of(own, [](const Alert& one) { return stops_delivery(one) && !one.cause.empty(); })) continue;
    alerts.push_back(
        {"target_on_hold", target.target,
         fmt::format("target {} does not confirm the records that are sent to it", target.target),
         "check whether the target hangs or is overloaded", Health::waiting, true,
         queue.optional ? "the spool keeps its records up to its backlog limit" : "its records are safe in the spool",
         since});
  }
}

}  // namespace holdfast

#include "appliance/service/notify/conditions.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/service/status/assessment.h"
#include "appliance/service/status/target_alerts.h"

namespace holdfast {
namespace {

constexpr const char *kEveryTarget = "target", *kEverySource = "source", *kFleetScope = "fleet";
constexpr std::size_t kMostSitesOfAlert = 500;  // more are a single condition, which bounds the state

// A stateless gateway reports a target's status code in place of an alert code.
bool is_about_delivery(const Alert& alert) {
  return stops_delivery(alert) || (alert.code.type().code.empty() && !alert.about.empty());
}

std::string condition_scope(const Alert& alert) {
  const AlertGroup group = alert.code.type().group;
  if (group == AlertGroup::gateway && alert.code != "records_dropped") return kFleetScope;
  if (alert.is_loss() || alert.code == "source_silent" || alert.code == "subjects_silent")
    return "";  // these are stored, and so always known
  if (is_about_delivery(alert) || group == AlertGroup::target) return "target " + alert.about;
  return group == AlertGroup::source ? "source " + alert.about : "";
}

// A failure keeps its key while its alert changes from target_not_reached to target_on_hold or lane_on_hold.
std::string condition_key(const Alert& alert) {
  if (alert.code == "devices_refused") return fmt::format("devices_refused {}", alert.cause);
  if (!is_about_delivery(alert)) return fmt::format("{} {}", std::string_view(alert.code), alert.about);
  if (alert.severity == Health::waiting) return "outage " + alert.about;
  return fmt::format("{} {}", alert.cause.empty() ? std::string_view(alert.code) : alert.cause, alert.about);
}

class ConditionFinder {
 public:
  ConditionFinder(const std::vector<Alert>& alerts, const ApplianceStatus& status) : alerts_(alerts), status_(status) {}

  Observation run() {
    for (const Alert& alert : alerts_) {
      if (alert.code == "devices_held") seen_.unexamined.insert(kEveryTarget);  // until the devices have tried again
      if (alert.code == "fleet_bucket" || alert.code == "fleet_file") seen_.unexamined.insert(kFleetScope);
      if (is_about_delivery(alert) || alert.code == "source_not_connected")
        seen_.unexamined.insert(condition_scope(alert));
      if (is_worth_telling(alert)) add(alert);
    }
    for (const TargetView& target : status_.targets) examine(target.status);
    if (status_.running) return std::move(seen_);
    // A `sync` runs no listener, and no gateway.
    seen_.unexamined.insert({kEverySource, kFleetScope});
    for (const SourceView& source : status_.sources) seen_.examined.insert("source " + source.status.name);
    return std::move(seen_);
  }

 private:
  const ForwarderStatus* target_of(const Alert& alert) const {
    const auto found =
        std::ranges::find(status_.targets, alert.about, [](const TargetView& one) { return one.status.target; });
    return found == status_.targets.end() ? nullptr : &found->status;
  }

  bool is_worth_telling(const Alert& alert) const {
    if (alert.severity == Health::ok || alert.code == "notify_failed") return false;
    if (alert.code == "devices_held" || alert.code == "spool_advised")
      return false;                                           // the target's alert has the cause
    if (alert.code == "target_held") return status_.running;  // `sync --target` pauses the rest
    if (!stops_delivery(alert)) return true;
    if (alert.code == "target_not_reached" && alert.cause.empty()) return false;
    const ForwarderStatus* target = target_of(alert);
    if (alert.severity == Health::waiting && target != nullptr && lacks_link(*target)) return false;
    // Several alerts can have one cause, and only one of them explains it.
    const auto explains = [&](const Alert& other) { return other.about == alert.about && !other.cause.empty(); };
    return !alert.cause.empty() || alert.code == "budget_wasted" || alert.code == "record_exceeds_budget" ||
           std::ranges::none_of(alerts_, explains);
  }

  static bool lacks_link(const ForwarderStatus& target) {
    return target.link.wait == LinkWait::closed || target.link.wait == LinkWait::no_route;
  }

  void examine(const ForwarderStatus& target) {
    const std::string scope = "target " + target.target;
    const std::uint64_t queued = queue_of(status_, target).waiting_records;
    if (!target.last_delivered && (!target.reached || queued > 0)) seen_.unexamined.insert(scope);
    // A short `sync` ends before a failure has lasted long enough for an alert.
    const std::string_view code = target.window.code;
    const auto is_its = [&](const Alert& alert) { return alert.about == target.target && stops_delivery(alert); };
    if (status_.running || target.last_delivered || queued == 0 || code.empty() || lacks_link(target)) return;
    if (std::ranges::any_of(seen_.alerts, is_its)) return;
    const Code& named = code_named(code);
    Alert alert{"target_on_hold",
                target.target,
                fmt::format("{} fails: {} ({})", scope, named.cause, code),
                named.remedy,
                severity_of(code),
                true,
                "its records stay in the spool"};
    alert.cause = code;
    add(alert);
  }

  void add(const Alert& alert) {
    NotifyCondition condition{condition_scope(alert), ConditionKind::fault, seen_.alerts.size()};
    if (alert.severity == Health::waiting) condition.kind = ConditionKind::outage;
    if (alert.is_loss()) condition.kind = ConditionKind::loss;
    condition.is_sequel = alert.code == "source_was_silent";
    if (condition.is_sequel) condition.told_with = "source_silent " + alert.about;
    std::vector<std::string>& sites = seen_.alerts.emplace_back(alert).sites;
    std::ranges::sort(sites);
    const std::string key = condition_key(alert);
    for (const std::uint32_t id : alert.subject_ids) {
      condition.site = std::to_string(id);
      seen_.conditions.emplace(key + condition.site, condition);
    }
    if (!alert.subject_ids.empty()) return;
    if (sites.empty() || sites.size() > kMostSitesOfAlert) {
      condition.age = alert.age(status_.monotonic);
      seen_.conditions.emplace(key, condition);
      return;
    }
    condition.told_with = key;
    for (const std::string& site : sites) {
      condition.site = site;
      seen_.conditions.emplace(key + ' ' + condition.site, condition);
    }
  }

  const std::vector<Alert>& alerts_;
  const ApplianceStatus& status_;
  Observation seen_;
};

}  // namespace

bool Observation::has_examined(const std::string& scope) const {
  const std::string kind = scope.substr(0, scope.find(' '));
  return !unexamined.contains(scope) && (!unexamined.contains(kind) || examined.contains(scope));
}

Observation observe(const std::vector<Alert>& alerts, const ApplianceStatus& status) {
  return ConditionFinder(alerts, status).run();
}

}  // namespace holdfast

#include "appliance/gateway/service/site_subjects.h"

#include <algorithm>

#include "appliance/gateway/balance/report_balance.h"
#include "appliance/service/status/device_report.h"

namespace holdfast {
namespace {

SiteReport site_report_of(const FleetEntry& entry, std::uint32_t hub) {
  if (!entry.report || !entry.report->health || entry.bound() == nullptr) return {};
  const DeviceHealth& health = *entry.report->health;
  SiteReport report{.made_at = made_at({health, entry.report->at, entry.report->by_stick}),
                    .arrived_until = entry.bound()->until,
                    .run = health.stamp ? health.stamp->run : 0};
  for (const std::string& code : health.holds) {
    if (code == kSilentNow || std::ranges::count(kBlockedSourceAlerts, AlertCode::find(code)) > 0)
      report.excused_until = Nanoseconds::max();
  }
  for (const HubEntry& other : entry.balance.hubs) {
    if (other.hub != hub) report.excused_until = std::max(report.excused_until, other.at);
  }
  return report;
}

}  // namespace

std::map<std::string, std::uint64_t> follow_site_reports(SubjectWatch& subjects, const FleetService& fleet,
                                                         const DeviceTable& devices, std::uint32_t hub) {
  std::map<std::string, std::uint64_t> overdue = subjects.overdue_by_site();
  if (overdue.empty()) return overdue;
  std::map<std::string, SiteReport> latest;  // a site can have several keys
  for (const EnrolledDevice& device : devices.devices()) {
    if (!overdue.contains(device.site)) continue;
    const SiteReport report = site_report_of(fleet.find(device.key.fingerprint()), hub);
    if (SiteReport& known = latest[device.site]; report.made_at >= known.made_at) known = report;
  }
  for (const auto& [site, report] : latest) subjects.note_report(site, report);
  std::erase_if(overdue, [](const auto& site) { return site.second == 0; });
  if (devices.bad_lines() > 0) return overdue;  // one of them may be a site's
  // A site that was removed cannot end its alert.
  std::erase_if(overdue, [&](const auto& site) {
    const auto was_it = [&](const EnrolledDevice& device) { return device.was_named(site.first); };
    if (site.first.empty() || latest.contains(site.first) || std::ranges::any_of(devices.devices(), was_it))
      return false;
    return subjects.forget(Json::Fields{{"subject", ">"}, {"site", site.first}}).ok();
  });
  return overdue;
}

}  // namespace holdfast

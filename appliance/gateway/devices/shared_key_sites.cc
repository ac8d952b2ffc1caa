#include "appliance/gateway/devices/shared_key_sites.h"

#include <algorithm>
#include <set>

#include "appliance/base/alert_texts.h"
#include "spool/record/identity.h"
#include "spool/record/site_component.h"

namespace holdfast {

void SharedKeySites::note(const AuthenticBundle& bundle, const DeviceTable& table, Nanoseconds now) {
  const BundleOrigin& origin = bundle.content.origin;
  if (origin.key_site == bundle.device.site) return;
  const std::vector<DueRecord>& records = bundle.content.records;
  // Only a version that still gives new records the former name puts that name into an empty bundle.
  const bool with_owner = records.empty() && table.has_key_site(escape_component(origin.key_site));
  const auto has_site = [](const DueRecord& record) { return site_component(record.key).has_value(); };
  if (!with_owner && std::ranges::none_of(records, has_site)) return;
  const std::lock_guard lock(mutex_);
  Use& use = uses_[bundle.device.site];
  const bool goes_on = use.key_site == origin.key_site && now < use.until;
  if (!goes_on || (with_owner && !use.with_owner)) {
    use = {origin.key_site, with_owner};
    alerts_until_ = Nanoseconds::min();
  }
  use.until = now + kRemembered;
}

std::vector<Alert> SharedKeySites::alerts(Nanoseconds now) const {
  constexpr std::size_t kMostAlerts = 10;
  const std::lock_guard lock(mutex_);
  if (now < alerts_until_) return alerts_;
  alerts_until_ = Nanoseconds::max();
  std::map<std::string_view, std::set<std::string_view>> senders;
  for (const auto& [site, use] : uses_) {
    if (now >= use.until) continue;
    alerts_until_ = std::min(alerts_until_, use.until);
    senders[use.key_site].insert(site);
    if (use.with_owner) senders[use.key_site].insert(use.key_site);
  }
  alerts_.clear();
  for (const auto& [key_site, sites] : senders) {
    if (sites.size() < 2 || alerts_.size() == kMostAlerts) continue;
    alerts_.push_back(shared_key_site_alert(sites.size(), *sites.begin(), *std::next(sites.begin()), key_site));
  }
  return alerts_;
}

}  // namespace holdfast

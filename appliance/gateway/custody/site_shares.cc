#include "appliance/gateway/custody/site_shares.h"

#include <fmt/format.h>

#include <algorithm>

namespace holdfast {

void SiteShares::note_fill(double fill, bool by_bytes) {
  fill_ = fill;
  by_bytes_ = by_bytes;
  lowest_ = std::min(lowest_, fill);
  if (!is_counting()) *this = {};
}

void SiteShares::note_stored(const std::string& site, std::uint64_t bytes) {
  if (!is_counting()) return;
  if (!is_over(site)) reserve_used_.erase(site);
  total_.add(bytes);
  by_site_[site].add(bytes);
}

bool SiteShares::is_over(const std::string& site) const {
  const auto found = by_site_.find(site);
  if (found == by_site_.end()) return false;
  const auto size = [this](const StoredAmount& one) {
    return static_cast<double>(by_bytes_ ? one.bytes : one.records);
  };
  return size(found->second) * (fill_ - lowest_) > size(total_) * (1 - fill_);
}

std::vector<std::string> SiteShares::sites_over() const {
  std::vector<std::string> sites;
  for (const auto& [site, amount] : by_site_) {
    if (is_over(site)) sites.push_back(site);
  }
  return sites;
}

bool SiteShares::has_reserve(const std::string& site, const StoredAmount& step, std::uint64_t bytes) const {
  const auto found = reserve_used_.find(site);
  const StoredAmount used = found == reserve_used_.end() ? StoredAmount() : found->second;
  return used.records < std::min(step.records, kLargestReserve.records) &&
         used.bytes + bytes <= std::min(step.bytes, kLargestReserve.bytes);
}

Alert site_over_share_alert(std::vector<std::string> sites) {
  constexpr std::size_t kMostSitesNamed = 5;
  const std::size_t unnamed = sites.size() - std::min(sites.size(), kMostSitesNamed);
  sites.resize(sites.size() - unnamed);
  return Alert{"site_over_share",
               "",
               fmt::format("records of {}{} are held, so that the rest of the spool stays free for other sites",
                           fmt::join(sites, ", "), unnamed == 0 ? "" : fmt::format(" and {} more", unnamed)),
               "restore delivery, free disk space or raise the spool's limits",
               Health::attention,
               true,
               "they stay on their devices"};
}

}  // namespace holdfast

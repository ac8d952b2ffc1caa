#include "appliance/gateway/custody/site_shares.h"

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

}  // namespace holdfast

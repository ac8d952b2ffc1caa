#include "spool/format/site_history.h"

#include <algorithm>

#include "spool/record/identity.h"
#include "spool/record/site_component.h"

namespace holdfast {

SiteHistory::SiteHistory(const Manifest& manifest) : periods_{{0, manifest.site}} {
  periods_.insert(periods_.end(), manifest.renames.begin(), manifest.renames.end());
  for (std::size_t i = periods_.size(); i-- > 0;) {
    const std::string& site = periods_[i].site;
    const bool is_new = period_by_component_.emplace(escape_component(site), i).second;
    if (is_new && site != current() && former_.size() < kMaxFormerSites) former_.push_back(site);
  }
}

const std::string* SiteHistory::former_site_of(Sequence sequence, std::string_view key) const {
  if (former_.empty()) return nullptr;
  const auto component = site_component(key);
  const auto named = component ? period_by_component_.find(*component) : period_by_component_.end();
  const SitePeriod& period = named != period_by_component_.end()
                                 ? periods_[named->second]
                                 : *(std::ranges::upper_bound(periods_, sequence, {}, &SitePeriod::first_sequence) - 1);
  return period.site == current() ? nullptr : &period.site;
}

const std::string& current_site(const Manifest& manifest) {
  return manifest.renames.empty() ? manifest.site : manifest.renames.back().site;
}

void note_site(Manifest& manifest, const std::string& site, Sequence first_sequence) {
  if (site.empty() || site == current_site(manifest)) return;
  manifest.renames.push_back({first_sequence, site});
}

}  // namespace holdfast

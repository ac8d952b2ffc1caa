// The sites that a spool has had, and which of them accepted a record (spool/IDENTITY.md, "Renaming a device").
// Immutable. Threads: any.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "spool/format/manifest.h"

namespace holdfast {

// Each former site costs one more lookup for every message whose key has a site.
inline constexpr std::size_t kMaxFormerSites = 16;

class SiteHistory {
 public:
  SiteHistory() : SiteHistory(Manifest()) {}
  explicit SiteHistory(const Manifest& manifest);

  const std::string& first() const { return periods_.front().site; }
  const std::string& current() const { return periods_.back().site; }
  // The latest kMaxFormerSites names other than the current one, newest first, each once.
  const std::vector<std::string>& former() const { return former_; }
  // Oldest first. The first begins at sequence 0.
  const std::vector<SitePeriod>& periods() const { return periods_; }

  // The site that accepted a record, or null for the current site. It lives as long as this object. The site in the key
  // counts before the sequence, because a requeued record has a new sequence.
  const std::string* former_site_of(Sequence sequence, std::string_view key) const;

 private:
  std::vector<SitePeriod> periods_;
  std::vector<std::string> former_;
  std::map<std::string, std::size_t, std::less<>> period_by_component_;
};

const std::string& current_site(const Manifest& manifest);

// Gives the sequences from `first_sequence` on to `site`. Does nothing if `site` is empty or already the current one.
void note_site(Manifest& manifest, const std::string& site, Sequence first_sequence);

}  // namespace holdfast

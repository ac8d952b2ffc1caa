// What a hub's spool holds of each site, as found by reading its records. Values.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "spool/base/clock.h"
#include "spool/record/types.h"

namespace holdfast {

struct SiteHoldings {
  std::uint64_t waiting = 0;  // for a required target
  std::uint64_t quarantined = 0;
  // When the site accepted the oldest waiting record, since 1970. Zero if the time of any of them is not trusted.
  std::optional<Nanoseconds> oldest{};

  void add(const SiteHoldings& other) {
    waiting += other.waiting;
    quarantined += other.quarantined;
    if (other.oldest) oldest = std::min(oldest.value_or(*other.oldest), *other.oldest);
  }
  bool operator==(const SiteHoldings&) const = default;
};

struct SiteCensus {
  std::map<std::string, SiteHoldings> sites;  // by the site of the provenance
  // Records that cannot be read, or are gone, and whose site is not known. The latter count since the epoch began.
  std::uint64_t unattributed = 0;

  // The rest lets the next count skip what it has read.
  Sequence counted_through = 0;
  std::optional<std::pair<std::uint64_t, std::uint64_t>> departures{};  // they change when a record stops waiting
  std::map<std::string, SiteHoldings> queued;
  std::map<Sequence, std::pair<std::string, Nanoseconds>> large;  // the site and the time of each large record
  std::map<Sequence, std::string> quarantined;                    // the site of each record; empty if it cannot be read
};

}  // namespace holdfast

// Keeps one site from filling a gateway's spool (rule C7). While the spool is over half full, its growth is divided
// among the sites by what each has stored. Sizes on disk are not known singly, because records share compressed packs.
//
// Threads: one at a time. It has at most one entry for each enrolled site.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "appliance/base/alert.h"

namespace holdfast {

struct StoredAmount {
  std::uint64_t records = 0, bytes = 0;

  void add(std::uint64_t record_bytes) {
    ++records;
    bytes += record_bytes;
  }
  bool reaches(const StoredAmount& limit) const { return records >= limit.records || bytes >= limit.bytes; }
};

class SiteShares {
 public:
  // `fill` is from 0 to 1. `by_bytes`: the nearest limit is one of bytes, not of records or inodes.
  void note_fill(double fill, bool by_bytes);
  void note_stored(const std::string& site, std::uint64_t bytes);

  bool is_counting() const { return fill_ > kCountedAbove; }
  // Whether the site has added more than is left free.
  bool is_over(const std::string& site) const;
  std::vector<std::string> sites_over() const;
  // A site that is over its share has a small reserve for urgent records, of at most `step`. It is renewed when the
  // site stores a record within its share.
  bool has_reserve(const std::string& site, const StoredAmount& step, std::uint64_t bytes = 1) const;
  void use_reserve(const std::string& site, std::uint64_t bytes) { reserve_used_[site].add(bytes); }

 private:
  static constexpr double kCountedAbove = 0.5;
  static constexpr StoredAmount kLargestReserve{1000, std::uint64_t{1} << 20};

  double fill_ = 0;
  double lowest_ = 1;  // fill since the counting began
  bool by_bytes_ = true;
  StoredAmount total_;
  std::map<std::string, StoredAmount> by_site_, reserve_used_;
};

Alert site_over_share_alert(std::vector<std::string> sites);

}  // namespace holdfast

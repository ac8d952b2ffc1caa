// Counts what a gateway refuses and what its targets reject, and logs it at a bounded rate. A line never has a subject.
// Threads: any.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/log.h"
#include "crypto/key_pair.h"
#include "spool/record/reason.h"

namespace holdfast {

using RefusalCounts = std::map<std::string_view, std::uint64_t>;  // by code

// The refusals of one sender with one code.
struct RecentRefusal {
  std::string_view code;  // for a rejection, its reason
  bool is_rejection = false;
  std::optional<KeyId> device;
  std::string site, why;    // may be empty
  std::uint64_t count = 0;  // of bundles, or of rejected records
  Nanoseconds age{0};       // of the last
};

class RefusalLog {
 public:
  explicit RefusalLog(Log& log);

  // `code` is one of bundle_codes(). `site` is empty for a device that is not enrolled. `why` replaces the code's
  // text.
  void note(const char* code, const std::optional<KeyId>& device, const std::string& site,
            const std::string& claimed_site = {}, std::string_view why = {});
  // A target has rejected so many of the device's records.
  void note_rejected(Reason reason, const KeyId& device, const std::string& site, std::uint64_t records);
  // The latest few, those of enrolled devices first. Unknown keys cannot displace those.
  std::vector<RecentRefusal> recent() const;
  // Of bundles, for every code.
  RefusalCounts counts() const;

 private:
  struct Tally {
    std::uint64_t count = 0, unlogged = 0;
    Nanoseconds period_ends{0};
    std::set<KeyId> logged{};  // in this period
  };

  struct Recent {
    RecentRefusal refusal;
    Nanoseconds at{0};
  };

  // Counts it. If it is to be logged, returns how many were not logged before it.
  std::optional<std::uint64_t> admit(Tally& tally, RecentRefusal refusal);

  Log& log_;
  mutable std::mutex mutex_;
  std::map<std::string_view, Tally> tallies_, rejections_;
  std::vector<Recent> enrolled_, unknown_;  // the latest last
};

}  // namespace holdfast

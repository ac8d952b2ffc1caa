// Counts what a gateway refuses, and logs it at a bounded rate. A line never has a subject. Threads: any.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "appliance/base/log.h"
#include "crypto/key_pair.h"

namespace holdfast {

using RefusalCounts = std::map<std::string_view, std::uint64_t>;  // by code

class RefusalLog {
 public:
  explicit RefusalLog(Log& log);

  // `code` is one of bundle_codes(). `site` is empty for a device that is not enrolled. `why` replaces the code's
  // text.
  void note(const char* code, const std::optional<KeyId>& device, const std::string& site,
            const std::string& claimed_site = {}, std::string_view why = {});
  // Of bundles, for every code.
  RefusalCounts counts() const;

 private:
  struct Tally {
    std::uint64_t count = 0, unlogged = 0;
    Nanoseconds period_ends{0};
    std::set<KeyId> logged{};  // in this period
  };

  Log& log_;
  mutable std::mutex mutex_;
  std::map<std::string_view, Tally> tallies_;
};

}  // namespace holdfast

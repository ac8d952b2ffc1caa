// The claimed files that another program removed before their commit, and the alert about them. Values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "appliance/base/alert.h"
#include "spool/base/clock.h"

namespace holdfast {

class LostFiles {
 public:
  // `paths` are where the files were dropped. Times are monotonic.
  void note(const std::vector<std::string>& paths, Nanoseconds now);
  // Nothing from a day after the latest loss.
  std::optional<Alert> alert(Nanoseconds now) const;

 private:
  std::string names_;  // of the first files
  std::uint64_t count_ = 0;
  Nanoseconds until_ = Nanoseconds::min();
};

}  // namespace holdfast

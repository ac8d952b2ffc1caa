// Tells the log what changed: what needs attention and what is well again, once each. What comes and goes within
// moments is not worth a line. Pure. Threads: one.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "appliance/base/alert.h"
#include "spool/base/clock.h"

namespace holdfast {

class Watch {
 public:
  static constexpr Nanoseconds kWorthALine = std::chrono::seconds(3);

  // `delay`: how long an alert must last to be reported.
  explicit Watch(Nanoseconds delay = kWorthALine) : delay_(delay) {}

  struct Changes {
    std::vector<Alert> began;  // or became worse
    std::vector<Alert> ended;
  };
  Changes look(Nanoseconds now, const std::vector<Alert>& attentions);

 private:
  struct Known {
    Alert attention;
    Nanoseconds since{0};
    Health told = Health::ok;  // the worst severity that was reported
    bool still = false;
  };
  const Nanoseconds delay_;
  std::map<std::pair<std::string_view, std::string>, Known> known_;  // by code and what it is about
};

}  // namespace holdfast

// The memory of a process's present faults, which outlasts reloads: when each began, and what the log has been told.
// What comes and goes within moments is not worth a line. Threads: any.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <tuple>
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
  // Those of the last look, each with its start.
  std::vector<Alert> present() const;

 private:
  struct Known {
    Alert attention;
    Nanoseconds since{0};
    Health told = Health::ok;  // the worst severity that was reported
    bool still = false;
  };
  const Nanoseconds delay_;
  mutable std::mutex mutex_;
  std::map<std::tuple<std::string_view, std::string, int>, Known> known_;  // by code, subject and number among those
};

// Gives each alert that has no start the one in `earlier`, or else `now`.
void add_starts(std::vector<Alert>& alerts, const std::vector<Alert>& earlier, Nanoseconds now);

}  // namespace holdfast

// Logs the requests that sources refused: the first of a cause at once, then at most one line a minute for that cause.
// Threads: one at a time.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <tuple>

#include "appliance/base/log.h"
#include "appliance/service/status/appliance_status.h"

namespace holdfast {

class RefusedRequestLog {
 public:
  // The log outlives it.
  explicit RefusedRequestLog(Log& log) : log_(log) {}

  // Call about once a second.
  void note(const ApplianceStatus& status);

 private:
  struct Logged {
    std::uint64_t count = 0;
    Nanoseconds last_refusal = Nanoseconds::min(), next_line = Nanoseconds::min();
  };

  Log& log_;
  std::map<std::tuple<std::string, std::string, int>, Logged> logged_;  // by source, code and status
};

}  // namespace holdfast

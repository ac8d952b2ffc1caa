// Tells when a server is about to close an idle session. The close may cross the next statement, or be lost during an
// outage, and that statement would then fail. So the client replaces the session first. Pure; times are monotonic.
#pragma once

#include "spool/base/clock.h"

namespace holdfast {

class SqlIdleTimeout {
 public:
  void set(Nanoseconds timeout) { timeout_ = timeout; }
  // Call it before sending: the server's timer cannot start earlier.
  void note_statement(Nanoseconds now) { used_at_ = now; }
  bool is_near(Nanoseconds now) const { return now - used_at_ >= timeout_ - kMargin; }

 private:
  static constexpr Nanoseconds kMargin = std::chrono::seconds(5);  // for a statement to reach the server

  Nanoseconds timeout_ = Nanoseconds::max();
  Nanoseconds used_at_{0};
};

}  // namespace holdfast

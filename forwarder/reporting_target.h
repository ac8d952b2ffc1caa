// A target that tells its upstream about the device's health. The forwarder contacts it when there is news.
// Also a target whose upstream tells the time.
//
// Threads: as for Target.
#pragma once

#include <functional>
#include <optional>

#include "forwarder/device_health.h"
#include "forwarder/outcome.h"
#include "spool/base/clock.h"
#include "spool/base/result.h"

namespace holdfast {

class ReportingTarget {
 public:
  virtual ~ReportingTarget() = default;
  // Whether what the upstream knows of the device is no longer true. The next call then carries a report.
  // Called between calls. It reads the device's status, so it is not cheap.
  virtual bool has_news(bool waits_for_budget) = 0;
  // Whether the upstream has confirmed a report that was made at this monotonic time or later, and after the last
  // delivery. Without `since`, only the delivery counts.
  virtual bool has_reported(std::optional<Nanoseconds> /*since*/) const { return true; }
  // Before the first call, if other targets also have records for the upstream. It then gets the result of `report`,
  // while DeviceContext::health, with only this target's backlog, still decides when.
  virtual void set_sent_report(const std::function<DeviceHealth()>& /*report*/) {}
  // The next call carries a report, even if the last one is recent.
  virtual void make_report_due() {}
  // Sends a report that asks for up to so many bytes of messages. The answer goes to DeviceContext::downlink.
  virtual Result<void> fetch(std::size_t /*bytes*/) { return {}; }
  // After a failed call: the hold from an earlier receipt, if the upstream has refused the call because it still lasts.
  virtual const Outcome* lasting_hold() const { return nullptr; }
};

class TimeListener {
 public:
  virtual ~TimeListener() = default;
  virtual bool wants_time() const = 0;
  // Whether the system's clock, by which TLS libraries judge certificates, is known to be right.
  virtual bool trusts_clock() const = 0;
  // The upstream has just responded to the question. `time` is since 1970, or empty if the response had none.
  virtual void note_time(std::optional<Nanoseconds> time, Nanoseconds round_trip) = 0;
};

// Its probes and contacts ask for the time while the listener wants it.
class TimeTellingTarget {
 public:
  virtual ~TimeTellingTarget() = default;
  // Between calls. It may be null.
  virtual void set_time_listener(TimeListener* listener) = 0;
};

}  // namespace holdfast

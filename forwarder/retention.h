// Checks whether an upstream keeps what it confirms. Every target type uses this one mechanism.
//
// Before it sends to a destination (a stream, a table, a server), a target calls verify() with a function that reads
// the upstream's settings. RetentionCheck decides when to ask again, whether records must wait, and what `status` and
// `certify` report. It asks nothing while no records flow.
//
// Threads: findings() may be called from any thread, everything else from one thread at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/outcome.h"
#include "spool/base/clock.h"
#include "spool/base/result.h"

namespace holdfast {

// Most severe first.
enum class Risk : std::uint8_t {
  discards,    // the upstream would confirm a record and not keep it: records wait, unless allow_discard is set
  weak,        // a setting can lose confirmed records, for example in a crash: deliver, and raise a warning
  unverified,  // the upstream may not or cannot be asked: deliver, and report "not verified"
  note,        // a limit of the upstream's default configuration: deliver, and report it without a warning
};
const char* risk_text(Risk risk);

struct RetentionFinding {
  Risk risk = Risk::weak;
  const char* code = "";  // the hold code of `discards`, and the name of the property in `certify`
  std::string text;       // names the setting, its effect and the remedy; never contains a record's subject (I7)
};

class RetentionCheck {
 public:
  // An error means that the connection failed. A refusal to answer is a finding with Risk::unverified.
  using Ask = std::function<Result<std::vector<RetentionFinding>>()>;

  // Limits both the traffic on a metered link and the time for which a changed setting goes unnoticed.
  static constexpr Nanoseconds kInterval = std::chrono::minutes(1);
  // While records are held, each retry asks again, but the records of one batch share an answer.
  static constexpr Nanoseconds kHeldInterval = std::chrono::milliseconds(500);
  static constexpr std::size_t kMaxDestinations = 4096;  // beyond this the oldest answer is dropped

  // Returns the outcome to report instead of sending, or nothing if records may be sent. Calls `ask` when there is no
  // current answer for `destination`. The clock is read after `ask`, so a slow answer is not stale on arrival.
  Result<std::optional<Outcome>> verify(std::string_view destination, const Clock& clock, const Ask& ask);
  // Call after each connect. Findings stay visible until they are replaced.
  void expire();
  // The destination no longer exists.
  void forget(std::string_view destination);

  void allow_discard(bool allow) { allow_discard_ = allow; }
  bool allows_discard() const { return allow_discard_; }
  void set_interval(Nanoseconds interval) { interval_ = interval; }
  Nanoseconds interval() const { return interval_; }

  // Of all destinations, without repeats, most severe first. With allow_discard, `discards` is reported as `weak`.
  std::vector<RetentionFinding> findings() const;

 private:
  struct Answer {
    Nanoseconds valid_until{0};
    std::optional<Outcome> hold;
    std::vector<RetentionFinding> findings;
  };

  bool allow_discard_ = false;
  Nanoseconds interval_ = kInterval;
  mutable std::mutex mutex_;  // held to change answers_, and by findings() to read it
  std::map<std::string, Answer, std::less<>> answers_;
};

}  // namespace holdfast

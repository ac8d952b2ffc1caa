// When a record was accepted: what its frame says, how that is corrected, and how old the record is. Pure.
#pragma once

#include <cstdint>
#include <optional>

#include "spool/base/clock.h"
#include "spool/base/result.h"
#include "spool/record/envelope.h"
#include "spool/record/types.h"

namespace holdfast {

// A moment in terms that need no wall clock.
struct RunTime {
  std::uint32_t run = 0;  // of the spool; 0 if unknown
  Nanoseconds boot_clock{0};
};

// What the device has learned about the time since its records were accepted. Threads: any. It never calls the spool.
class TimeSource {
 public:
  virtual ~TimeSource() = default;
  // Since 1970; empty if that boot has not learned the time. A result never changes.
  virtual std::optional<Nanoseconds> true_time(RunTime at) const = 0;
  // As correct(), but gives the times that the target has got or would get. Fails with `io` or `unavailable`.
  virtual Result<void> correct_as_sent(TargetNumber target, RunTime at, Priority priority, Sequence sequence,
                                       WallTime& accepted, Envelope& envelope) const = 0;
  // Empty unless the moment lies in the current boot.
  virtual std::optional<Nanoseconds> time_since(RunTime at) const = 0;
  // Reads the system clock, and saves what is new. Fails only with `io`.
  virtual Result<void> observe() = 0;
  // Before a quarantined record is stored under a new sequence. Fails with `io` or `unavailable`.
  virtual Result<void> note_requeue(RunTime accepted, Priority priority, Sequence from, Sequence to) = 0;
  // Before one target's records are given to another, which may be the same destination. Fails likewise.
  virtual Result<void> note_retarget(TargetNumber from, TargetNumber to) = 0;
  // Gives a record that was accepted at that moment the best times that its boot has learned.
  virtual void correct(RunTime at, WallTime& accepted, Envelope& envelope) const = 0;
};

// Whether the timestamp is that of a file on this device, or of one of its rows. The envelope needs its headers.
bool has_file_time(const Envelope& envelope);
// Whether a correction may change anything. Likewise.
bool has_doubtful_times(const WallTime& accepted, const Envelope& envelope);
// Corrects the acceptance time, and the envelope's timestamp if that is a time of receipt.
void correct_times(Nanoseconds true_time, WallTime& accepted, Envelope& envelope);

// The one rule for ages. `in_this_boot` is from TimeSource::time_since(). Empty if the clocks cannot tell.
std::optional<Nanoseconds> record_age(Nanoseconds accepted, std::optional<Nanoseconds> in_this_boot, Nanoseconds now);

}  // namespace holdfast

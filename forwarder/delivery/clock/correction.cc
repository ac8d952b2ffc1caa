#include "forwarder/delivery/clock/correction.h"

#include <algorithm>

#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/utc_time.h"
#include "spool/record/piece_header.h"

namespace holdfast {
namespace {

// A file was written in this boot if its time is one that the unset clock showed before the record was accepted.
// Pieces stay, because they are corrected one by one and must agree.
void correct_file_times(const BootTimes& boot, Nanoseconds booted_at, Nanoseconds boot_clock, Envelope& envelope) {
  using std::chrono::seconds;
  constexpr seconds kSlack{2};  // for the rounding of UnsetClock
  if (!boot.unset || !has_file_time(envelope) || find_header(envelope, kPieceHeader)) return;
  const Nanoseconds first = seconds(boot.unset->offset_s);
  const Nanoseconds last = first + std::min<Nanoseconds>(boot_clock, seconds(boot.unset->until_s)) + kSlack;
  const auto corrected = [&](Nanoseconds time) {
    const bool is_of_boot = time > std::max(first, Nanoseconds(0)) && time <= last && time < kEarliestTrueTime;
    return (is_of_boot ? time - first + std::chrono::round<std::chrono::milliseconds>(booted_at) : time).count();
  };
  envelope.origin.timestamp_ns = corrected(Nanoseconds(envelope.origin.timestamp_ns));
  std::string& header = std::ranges::find(envelope.headers, kModifiedHeader, &Header::name)->value;
  const std::int64_t modified = parse_time(header).value_or(0), now = corrected(Nanoseconds(modified));
  if (now != modified) header = format_time(now);
}

}  // namespace

bool overrules_clock(const ClockEstimate& estimate, Nanoseconds wall, Nanoseconds boot_clock) {
  const auto is_near = [&](Nanoseconds offset) {
    return wall > boot_clock + offset - kToleratedClockError && wall - kToleratedClockError < boot_clock + offset;
  };
  return wall < kEarliestTrueTime || (is_near(estimate.clock_offset) && !is_near(estimate.booted_at));
}

void correct_record(const BootTimes& boot, TimeBasis basis, Nanoseconds boot_clock, WallTime& accepted,
                    Envelope& envelope) {
  if (basis == TimeBasis::fix && !boot.fixes.empty()) {
    const auto time = boot.true_time(boot_clock);
    if (!time) return;
    correct_file_times(boot, *time - boot_clock, boot_clock, envelope);
    return correct_times(*time, accepted, envelope);
  }
  const ClockEstimate* estimate = basis == TimeBasis::clock ? nullptr : boot.estimate_at(boot_clock);
  if (estimate == nullptr) return;
  correct_file_times(boot, estimate->booted_at, boot_clock, envelope);
  if (accepted.trusted || !overrules_clock(*estimate, accepted.since_1970, boot_clock)) return;
  correct_times(estimate->booted_at + boot_clock, accepted, envelope);
  accepted.trusted = false;
}

}  // namespace holdfast

#include "spool/record_time.h"

#include <algorithm>

namespace holdfast {
namespace {

// A clock that is so close to a fix is as good as the fix.
constexpr Nanoseconds kSmallestCorrection = std::chrono::milliseconds(250);

// A message from a stream has the stream's time, and a dropped file has its own.
// A record with a provenance was received by another device's clock.
bool has_time_of_receipt(const Envelope& envelope) {
  return envelope.origin.stream.empty() && !has_file_time(envelope) && !envelope.provenance;
}

bool clock_was_set_before_commit(const WallTime& accepted, const Envelope& envelope) {
  return Nanoseconds(envelope.origin.timestamp_ns) < kEarliestTrueTime && accepted.since_1970 >= kEarliestTrueTime &&
         has_time_of_receipt(envelope);
}

}  // namespace

bool has_file_time(const Envelope& envelope) {
  const std::vector<Header>& headers = envelope.headers;
  return headers.size() >= 2 && headers[0].name == "Holdfast-Path" && headers[1].name == "Holdfast-Modified" &&
         envelope.origin.stream.empty() && !envelope.provenance;
}

bool has_doubtful_times(const WallTime& accepted, const Envelope& envelope) {
  return !accepted.trusted || clock_was_set_before_commit(accepted, envelope) ||
         (Nanoseconds(envelope.origin.timestamp_ns) < kEarliestTrueTime && has_file_time(envelope));
}

void correct_times(Nanoseconds true_time, WallTime& accepted, Envelope& envelope) {
  if (clock_was_set_before_commit(accepted, envelope)) envelope.origin.timestamp_ns = accepted.since_1970.count();
  if (accepted.trusted) return;
  accepted.trusted = true;
  // The two clocks are not read at the same instant. Rounding keeps that jitter from reordering timestamps.
  const Nanoseconds shift = std::chrono::round<std::chrono::milliseconds>(true_time - accepted.since_1970);
  if (std::chrono::abs(shift) < kSmallestCorrection) return;
  accepted.since_1970 += shift;
  if (has_time_of_receipt(envelope)) envelope.origin.timestamp_ns += shift.count();
}

std::optional<Nanoseconds> record_age(Nanoseconds accepted, std::optional<Nanoseconds> in_this_boot, Nanoseconds now) {
  // The status reads the clock before the spool, which may accept a record in between.
  constexpr Nanoseconds kClockSlack = std::chrono::minutes(1);
  if (in_this_boot) return in_this_boot;
  // An unset clock starts again with each boot.
  if (accepted > now + kClockSlack || accepted < kEarliestTrueTime) return std::nullopt;
  return std::max(now - accepted, Nanoseconds(0));
}

}  // namespace holdfast

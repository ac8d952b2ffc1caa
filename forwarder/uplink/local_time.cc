#include "forwarder/uplink/local_time.h"

#include <algorithm>
#include <ctime>
#include <limits>

namespace holdfast {
namespace {

std::chrono::seconds zone_offset(std::chrono::seconds since_1970) {
  using Limits = std::numeric_limits<std::time_t>;  // 32 bits on some ARM systems
  const auto time =
      static_cast<std::time_t>(std::clamp<std::int64_t>(since_1970.count(), Limits::min(), Limits::max()));
  std::tm local{};
  return std::chrono::seconds(::localtime_r(&time, &local) != nullptr ? local.tm_gmtoff : 0);
}

}  // namespace

Nanoseconds utc_offset_at(Nanoseconds since_1970) {
  ::tzset();
  return zone_offset(std::chrono::floor<std::chrono::seconds>(since_1970));
}

std::optional<Nanoseconds> next_offset_change(Nanoseconds from, Nanoseconds to) {
  using std::chrono::seconds;
  const Nanoseconds offset = utc_offset_at(from);
  const seconds last = std::chrono::floor<seconds>(to);
  // No zone changes its offset and changes it back within one day.
  for (seconds same = std::chrono::floor<seconds>(from); same < last;) {
    seconds next = std::min<seconds>(same + std::chrono::days(1), last);
    if (zone_offset(next) == offset) {
      same = next;
      continue;
    }
    while (next - same > seconds(1)) {
      const seconds middle = same + (next - same) / 2;
      (zone_offset(middle) == offset ? same : next) = middle;
    }
    return next;
  }
  return std::nullopt;
}

}  // namespace holdfast

#include "appliance/cli/tree/time_option.h"

#include <algorithm>

#include "forwarder/encoding/utc_time.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/uplink/local_time.h"

namespace holdfast {
namespace {

Nanoseconds moment_of_local_time(Nanoseconds local, PeriodEdge edge) {
  const Nanoseconds outwards = std::chrono::days(edge == PeriodEdge::end ? 1 : -1);
  const Nanoseconds outer = utc_offset_at(local + outwards), inner = utc_offset_at(local - outwards);
  return local - (utc_offset_at(local - outer) == outer ? outer : inner);
}

}  // namespace

std::optional<Nanoseconds> parse_time_option(const std::string& text, Nanoseconds now, PeriodEdge edge) {
  if (const auto age = parse_duration(text)) return std::chrono::floor<std::chrono::seconds>(now - *age);
  std::string stamp = text;
  std::ranges::replace(stamp, ' ', 'T');
  if (const auto time = parse_time(stamp)) return Nanoseconds(*time);
  for (const char* rest : {"Z", ":00Z", "T00:00:00Z"}) {
    if (const auto as_utc = parse_time(stamp + rest)) return moment_of_local_time(Nanoseconds(*as_utc), edge);
  }
  return std::nullopt;
}

}  // namespace holdfast

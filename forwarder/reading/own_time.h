// Reads the time that a message or a row states itself (T1 to T3 in RULES.md). Pure; accepts any bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "forwarder/time/local_time.h"
#include "forwarder/time/time_format.h"

namespace holdfast {

class ConfigTable;

inline constexpr std::int64_t kLastOwnSecond = 9'214'646'399;  // the end of 2261
inline constexpr std::int64_t kStartOf1971 = 31'536'000;

struct TimeSyntax {
  // Of a second, in a Unix time. Without it, the unit must be evident from the number of digits.
  std::optional<std::size_t> fraction_digits{};
  std::optional<TimeFormat> format{};
  std::optional<LocalZone> zone{};           // of text without an offset
  std::int64_t first_second = kStartOf1971;  // an earlier time means that the sender has no clock
};

// Reads the keys `time_format`, `time_unit` and `time_zone`, which all require the key `time`.
TimeSyntax read_time_syntax(ConfigTable& in);

struct OwnTime {
  enum class Type : std::uint8_t {
    instant,
    lacks_zone,  // the times are as if the zone were UTC
    no_clock,    // a date in or next to 1970, from which a clock counts until it is set
    historic,    // an earlier date
    implausible  // a Unix time before 1971, which may also be a column that holds no time
  };

  Type type = Type::instant;
  std::int64_t first_ns = 0, second_ns = 0;  // since 1970; they differ in an hour that the zone repeats
  bool is_exact = false;                     // the text has digits below the millisecond
  bool is_local = false;                     // the text has no offset

  bool has_clock() const { return type == Type::instant || type == Type::lacks_zone; }
  std::int64_t nearest_to(std::int64_t ns) const {
    return ns > first_ns + ((second_ns - first_ns) / 2) ? second_ns : first_ns;
  }
};

// For a time that cannot be read yet: a number that is equal for equal texts, and far from that of others.
std::int64_t stand_in_time(std::string_view text);

// Digits that could also be a date with an hour are a Unix time only if that is near `near_ns`.
// An error's text is the rest of a sentence about the time, and does not quote it.
Result<OwnTime> read_own_time(const TimeSyntax& syntax, std::string_view text, std::int64_t near_ns);

}  // namespace holdfast

// One [[uplink]] of the configuration (docs/guides/uplinks.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "forwarder/settings/config_table.h"
#include "forwarder/uplink/schedule.h"
#include "spool/base/clock.h"

namespace holdfast {

// The calendar periods of a data budget, in local time. Pure, except that it reads the time zone.

struct BudgetPeriod {
  enum class Unit : std::uint8_t { day, month };
  Unit unit = Unit::month;
  int day = 1;  // on which a month begins; a shorter month uses its last day

  bool operator==(const BudgetPeriod&) const = default;

  // Consecutive periods have consecutive numbers.
  std::int64_t number_at(Nanoseconds since_1970) const;
  // When the next period begins, since 1970.
  Nanoseconds end_after(Nanoseconds since_1970) const;
  // 24 hours or 31 days.
  Nanoseconds longest() const;
};

struct Budget {
  std::uint64_t bytes = 0;  // per period, both directions
  BudgetPeriod period;
  double keep_for_urgent = 0.2;                // the share that only urgent, immediate and flash records may use
  Nanoseconds gather = std::chrono::hours(1);  // the longest that a record waits for a connection
  double refill_until = 0.5;                   // copies stop when this share is spent, on whatever (K5)
};

struct UplinkConfig {
  std::string name;
  std::string interface;  // empty: any interface that no other uplink names
  Schedule hours;
  std::optional<double> rate;  // bytes a second, both directions
  std::optional<Budget> budget;
  bool trust_clock = false;
  KeyLines lines;
};

// Reads every key except `name`, and reports errors through `in`.
UplinkConfig read_uplink(ConfigTable& in);

}  // namespace holdfast

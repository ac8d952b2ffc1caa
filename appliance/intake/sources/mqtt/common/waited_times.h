// Dates a message that was retained or has waited at the broker (T3 and T5 in forwarder/reading/RULES.md).
// Threads: one.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "spool/base/clock.h"
#include "spool/record/envelope.h"
#include "spool/record/field_path.h"

namespace holdfast {

class ConfigTable;
class SourceTime;

// The key `waited_time`.
std::vector<FieldPath> read_waited_time(ConfigTable& in);

class WaitedTimes {
 public:
  // The source's keys `time`, which may be null, and `waited_time`, which applies only without it.
  WaitedTimes(std::shared_ptr<const SourceTime> named, std::vector<FieldPath> fields)
      : named_(std::move(named)), fields_(std::move(fields)) {}

  // If the message states a time that is not before `since`, sets its facts as one that has waited, and returns that
  // time. A time after its receipt is refused here only if `trusts_receipt`, because the receipt may be corrected.
  std::optional<Nanoseconds> mark(Envelope& message, Nanoseconds since, bool trusts_receipt);

 private:
  std::optional<Nanoseconds> mark_named(const SourceTime& time, Envelope& message, std::int64_t since_ns);
  bool follows_first_pass(const Envelope& message, std::int64_t first_ns) const;

  const std::shared_ptr<const SourceTime> named_;
  const std::vector<FieldPath> fields_;
  std::unordered_map<std::size_t, std::int64_t> repeated_hour_;  // the latest time in it, by the subject's hash
};

}  // namespace holdfast

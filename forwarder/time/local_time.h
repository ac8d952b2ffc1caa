// The `time_zone` of a table or a CSV source: converts local times to UTC. A zone's file is read once per process.
// Threads: any.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "spool/base/result.h"

namespace holdfast {

// Since 1970. The two differ for a local time that the zone repeats.
struct UtcTimes {
  std::chrono::seconds first, second;
};

class LocalZone {
 public:
  // From a name like "Europe/Berlin" or an offset like "-04:00". An error's text is the rest of a sentence.
  static Result<LocalZone> load(const std::string& name);
  static LocalZone utc();

  // A date and time without a zone becomes RFC 3339 text in UTC. Any other text is returned unchanged. Fails for a time
  // that the zone skips. Of two that it repeats, it takes the one nearer to `near`, which counts from 1970 in UTC, and
  // fails without that. The error does not quote the text.
  Result<std::string> to_utc(std::string_view text, std::optional<std::chrono::seconds> near) const;
  // `local` counts from 1970-01-01 00:00 on the zone's clock. Nothing for a time that the zone skips.
  std::optional<UtcTimes> utc_times(std::chrono::seconds local) const;
  // As it was configured.
  std::string name() const;

 private:
  struct Rules;
  explicit LocalZone(std::shared_ptr<const Rules> rules) : rules_(std::move(rules)) {}

  std::shared_ptr<const Rules> rules_;
};

// Whether the text is a date or a date and time that needs a zone.
bool is_local_time(std::string_view text);

}  // namespace holdfast

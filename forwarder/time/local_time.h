// The `time_zone` of a table or a CSV source: converts local times to UTC. A zone's file is read once per process.
// Threads: any.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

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

  // A date and time without a zone becomes RFC 3339 text in UTC. Any other text is returned unchanged. Fails for a time
  // that the zone skips, and for one that it repeats unless `take_earlier`. The error does not quote the text.
  Result<std::string> to_utc(std::string_view text, bool take_earlier) const;
  // `local` counts from 1970-01-01 00:00 on the zone's clock. Nothing for a time that the zone skips.
  std::optional<UtcTimes> utc_times(std::chrono::seconds local) const;
  // As it was configured.
  std::string name() const;

 private:
  struct Rules;
  std::shared_ptr<const Rules> rules_;  // null: UTC
};

}  // namespace holdfast

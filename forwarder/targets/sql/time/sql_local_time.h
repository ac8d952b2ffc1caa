// A table's `time_zone`: converts local times to UTC. A zone's file is read once per process. Threads: any.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "spool/base/result.h"

namespace holdfast {

class SqlLocalZone {
 public:
  // From a name like "Europe/Berlin" or an offset like "-04:00". An error's text is the rest of a sentence.
  static Result<SqlLocalZone> load(const std::string& name);

  // A date and time without a zone becomes RFC 3339 text in UTC. Any other text is returned unchanged. Fails for a time
  // that the zone skips, and for one that it repeats unless `take_earlier`. The error does not quote the text.
  Result<std::string> to_utc(std::string_view text, bool take_earlier) const;

 private:
  struct Rules;
  std::shared_ptr<const Rules> rules_;  // null: UTC
};

}  // namespace holdfast

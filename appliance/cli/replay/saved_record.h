// Reads a record from one line of a file target's json or ndjson output, or of `holdfast spool export`. Pure.
#pragma once

#include <string>
#include <string_view>

#include "spool/due.h"

namespace holdfast {

// `line` has no line ending. A record of another site than `own_site` gets a provenance. The error is `corrupt`, and
// does not quote the line.
Result<DueRecord> parse_saved_record(std::string_view line, const std::string& own_site);

}  // namespace holdfast

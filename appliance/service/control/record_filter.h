// Parses the words with which an operator selects records. Errors are `invalid`, or `not_found` for an unknown target.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/json.h"
#include "spool/spool.h"

namespace holdfast {

enum class SpoolArea : std::uint8_t { custody, quarantine };  // only quarantined records have a reason

// "target=hub", "id=1f2e" or just "1f2e", "subject=a.>", "site=truck-07", "sequence=17", "reason=no_route", "all". A
// record must match every word. An empty list is an error.
Result<RecordFilter> parse_filter(const Json& words, const Spool& spool, SpoolArea place);

// "id=1f2e" for a bare id; any other word as it is.
std::string as_condition(const std::string& word);

// A record id or a prefix of one, in either case and with or without "id=". Returns the digits in lower case.
Result<std::string> parse_record_id(std::string_view text);

// The number of a target that the spool knows. With `configured`, the configuration must have it too.
Result<TargetNumber> known_target(const Spool& spool, const std::string& name, bool configured);

// `not_found` if the filter names one record and `matches` is 0.
Result<void> check_found(const RecordFilter& filter, std::uint64_t matches, SpoolArea place);

// `invalid` if the filter's id is a prefix of several ids. Ids are random, so such records have nothing in common.
Result<void> check_id_is_unique(const RecordFilter& filter, Spool& spool, SpoolArea place);

// The values that reason= can usefully have.
std::vector<std::string_view> quarantine_reason_names();

}  // namespace holdfast

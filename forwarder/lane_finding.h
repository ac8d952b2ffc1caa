// Tells two kinds of failed Target::contact() apart. Pure.
#pragma once

#include <algorithm>
#include <string_view>

namespace holdfast {

// Whether a contact that failed with this code reached the upstream, and found a fault that would hold only some lanes.
// No record may ever need that table or stream, so the finding is a warning and must not delay any delivery.
inline bool is_lane_finding(std::string_view code) {
  constexpr std::string_view kLaneFindings[] = {"no_stream",        "no_table",        "no_column",
                                                "no_privilege",     "column_mismatch", "no_unique_key",
                                                "other_unique_key", "key_not_exact",   "table_not_transactional"};
  return std::ranges::count(kLaneFindings, code) > 0;
}

}  // namespace holdfast

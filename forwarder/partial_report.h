// The two kinds of report that have SpoolTotals::is_partial. No delivery can complete the backlog of either. One omits
// input of unknown age, and proves no time (B4). The other omits only the rest of large files, which its oldest age
// covers (P6). Pure.
#pragma once

#include "forwarder/device_health.h"

namespace holdfast {

// A device of 0.5.0 sets both flags for any input, but has no confirmed count.
inline bool omits_only_large_files(const SpoolTotals& totals) {
  return totals.is_partial && totals.knows_oldest_age && totals.confirmed.has_value();
}

inline bool omits_undated_input(const SpoolTotals& totals) {
  return totals.is_partial && !omits_only_large_files(totals);
}

inline void note_undated_input(SpoolTotals& totals) {
  totals.is_partial = true;
  totals.knows_oldest_age = false;
}

}  // namespace holdfast

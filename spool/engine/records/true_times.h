// Applies the spool's TimeSource to what operators see. Threads: any; the caller holds neither the index nor the state.
#pragma once

#include "spool/engine/state/storage.h"
#include "spool/record_list.h"

namespace holdfast {

inline RunTime run_time_of(const FrameHeader& header) {
  return {header.boot, Nanoseconds(static_cast<std::int64_t>(header.accepted_mono_ns))};
}

// The site that first accepted the record.
const std::string& first_site_of(const Storage& storage, const OpenedBody& opened);
// Fills in the record's body, its site and its corrected times.
void show_opened(const Storage& storage, OpenedBody opened, OpenedRecord& shown);
// Corrects the time of the target's oldest record, and adds its age.
void correct_oldest(Storage& storage, Catalog& catalog, TargetStatus& target);

// Defined in due.cc. Empty if there is none, or the index cannot be read.
std::optional<std::pair<Sequence, RecordId>> find_oldest_due(const Storage& storage, Catalog& catalog,
                                                             TargetNumber target);

}  // namespace holdfast

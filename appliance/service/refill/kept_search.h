// Finds delivered records for an operator, and tells when they were delivered (K17 in RULES.md). Threads: any.
#pragma once

#include "appliance/service/refill/local_refills.h"

namespace holdfast {

// As RefillService::find_kept().
Result<KeptSearchPage> search_kept(const RefillEnvironment& environment, const RecordFilter& filter, Sequence after,
                                   std::size_t max_records, std::size_t max_bytes);

}  // namespace holdfast

// Finds the claims that the source's state proves to be in the spool or delivered. Changes nothing.
#pragma once

#include <vector>

#include "appliance/intake/sources/directory/drop/claim_store.h"
#include "appliance/intake/sources/directory/files/directory_options.h"

namespace holdfast {

// Each has `stored_as`. In doubt a file is left out.
std::vector<ClaimedFile> find_stored_claims(const DirectoryOptions& options);

}  // namespace holdfast

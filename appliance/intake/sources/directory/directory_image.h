// What `image prepare` does for a directory source (appliance/intake/state/imaged_source.h).
#pragma once

#include <vector>

#include "appliance/intake/sources/directory/drop/claim_store.h"
#include "appliance/intake/sources/directory/files/directory_options.h"

namespace holdfast {

// The claims whose present content is known to be committed, and which the source would delete. In doubt, none.
std::vector<ClaimedFile> find_stored_claims(const DirectoryOptions& options);

// Deletes those claims, and leaves the list of kept files where a clone looks for it.
Result<void> prepare_directory_for_image(const DirectoryOptions& options);

}  // namespace holdfast

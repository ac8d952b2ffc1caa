// What `image prepare` does for a directory source (appliance/intake/state/imaged_source.h).
#pragma once

#include "appliance/intake/sources/directory/drop/stored_claims.h"
#include "appliance/intake/sources/directory/files/directory_options.h"

namespace holdfast {

// Deletes those claims, and leaves the list of kept files where a clone looks for it.
Result<void> prepare_directory_for_image(const DirectoryOptions& options);

}  // namespace holdfast

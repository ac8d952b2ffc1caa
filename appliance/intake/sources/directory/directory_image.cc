#include "appliance/intake/sources/directory/directory_image.h"

#include "appliance/base/locked_file.h"
#include "appliance/intake/source_with_files.h"
#include "appliance/intake/sources/directory/drop/stored_claims.h"

namespace holdfast {

Result<void> prepare_directory_for_image(const DirectoryOptions& options) {
  if (const std::vector<ClaimedFile> stored = find_stored_claims(options); !stored.empty()) {
    auto fs = open_posix_file_system(options.directory);
    const Result<void> removed = fs ? ClaimStore::remove_all(*std::move(fs), stored) : fs.error();
    if (!removed) return within(options.directory, removed.error());
  }
  // An image has no list of ids, so a clone's source has its name as its id.
  if (options.id == options.name) return {};
  const auto state = open_state_directory(options.state_dir);
  if (!state) return state.error();
  HOLDFAST_TRY(
      unless_missing((*state)->rename(kept_list_name(options.id), kept_list_name(options.name), Rename::replace)));
  return (*state)->sync_directory("");
}

}  // namespace holdfast

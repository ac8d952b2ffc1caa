#include "appliance/intake/sources/directory/directory_image.h"

#include <algorithm>

#include "appliance/base/locked_file.h"
#include "appliance/intake/sources/directory/drop/file_transfer.h"
#include "appliance/intake/sources/directory/files/unstored_claims.h"
#include "appliance/intake/state/imaged_source.h"

namespace holdfast {

std::vector<ClaimedFile> find_stored_claims(const DirectoryOptions& options) {
  if (options.keeps_files || options.follows) return {};
  const auto fs = open_posix_file_system(options.directory);
  const auto state = open_state_directory(options.state_dir);
  if (!fs || !state || !SourceStateFile(**state, options.id, kUnstoredClaimsKind).load()) return {};
  const auto list = times_of(**state).stamp(source_state_name(options.id));
  auto files = list_claimed_files(**fs);
  const auto transfers = load_file_transfers({**state, options.id + kFileTransfersSuffix, kFileTransfersKind});
  if (!list || !files || !transfers) return {};
  UnstoredClaims unstored(**state, options.id);
  // The list would name an unstored file only if it was saved after the claim, which set the file's change time. A
  // producer that had the file open may have written to it after the commit.
  std::erase_if(*files, [&](const ClaimedFile& file) {
    const auto transfer = std::ranges::find(*transfers, file.location(), &FileTransfer::location);
    if (transfer != transfers->end() && (transfer->phase != TransferPhase::ended || transfer->closing)) return true;
    unstored.resume(file.location());
    if (!file.claim->committed_at || unstored.contains(file.location())) return true;
    const auto stamp = times_of(**fs).stamp(file.location());
    const auto commit = times_of(**fs).stamp(file.claim->commit_location());
    return !stamp || !commit || stamp->changed_ns > std::min(commit->modified_ns, list->modified_ns);
  });
  return *std::move(files);
}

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

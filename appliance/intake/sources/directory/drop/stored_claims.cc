#include "appliance/intake/sources/directory/drop/stored_claims.h"

#include <algorithm>

#include "appliance/base/locked_file.h"
#include "appliance/intake/sources/directory/drop/file_transfer.h"
#include "appliance/intake/sources/directory/files/unstored_claims.h"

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
  std::erase_if(*files, [&](ClaimedFile& file) {
    const auto transfer = std::ranges::find(*transfers, file.location(), &FileTransfer::location);
    if (transfer != transfers->end() && (transfer->phase != TransferPhase::ended || transfer->closing)) return true;
    unstored.resume(file.location());
    if (!file.claim->committed_at || unstored.contains(file.location())) return true;
    const auto stamp = times_of(**fs).stamp(file.location());
    const auto commit = times_of(**fs).stamp(file.claim->commit_location());
    if (stamp) file.stored_as = *stamp;
    return !stamp || !commit || stamp->changed_ns > std::min(commit->modified_ns, list->modified_ns);
  });
  return *std::move(files);
}

}  // namespace holdfast

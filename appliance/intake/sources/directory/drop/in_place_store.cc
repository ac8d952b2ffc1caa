#include "appliance/intake/sources/directory/drop/in_place_store.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/intake/drop_directory.h"
#include "appliance/intake/sources/directory/files/lost_files.h"
#include "appliance/intake/sources/directory/files/marked_disk.h"
#include "appliance/intake/sources/directory/files/name_filter.h"

namespace holdfast {

InPlaceStore::~InPlaceStore() {
  for (const auto& [path, version] : versions_) kept_.release(path);
}

Result<std::shared_ptr<FileSystem>> InPlaceStore::directory() {
  auto opened = open_();
  if (!opened) return opened.error();
  return std::shared_ptr<FileSystem>(*std::move(opened));
}

Result<FileStore::Claimed> InPlaceStore::claim(std::span<const std::string> paths, bool /*with_markers*/) {
  const std::map<std::string, KeptFiles::Examined> examined = kept_.take_examined();
  Claimed claimed;
  for (const std::string& path : paths) {
    const auto& [version, sent] = examined.at(path);
    versions_[path] = version;
    kept_.take(path);
    // Nothing in it is random, so a file that is read again after a crash has the same key. That holds for
    // the rows after a beginning that was sent, even if more are added.
    const std::string id = fmt::format("{}-{}", version.number, to_hex((sent.size > 0 ? sent : version).digest));
    claimed.files.push_back(
        {std::make_shared<ClaimDirectory>(ClaimDirectory{id}), path, /*is_in_place=*/true, sent.size});
  }
  return claimed;
}

const FileTransfer* InPlaceStore::transfer_of(const ClaimedFile& file, std::uint64_t size) const {
  if (pieces_ == nullptr) return nullptr;
  const auto found = std::ranges::find(pieces_->transfers(), file.location(), &FileTransfer::location);
  return found != pieces_->transfers().end() && found->file.size == size ? &*found : nullptr;
}

Result<PathStamp> InPlaceStore::stamp(const ClaimedFile& file) {
  const auto fs = open_();
  if (!fs) return fs.error();
  auto stamp = times_of(**fs).stamp(file.location());
  if (!stamp || !file.is_in_place) return stamp;
  const KeptVersion& version = versions_.at(file.path);
  const PathStamp examined{NameType::file, version.size, version.modified_ns, version.changed_ns};
  if (version.is_growing() && stamp->size >= version.size) {
    const auto head = read_kept_head(**fs, file.path, version.size);
    if (head.ok() && *head == version.head) return examined;
  }
  if (*stamp != examined) return Error{ErrorKind::not_found, "it has changed"};
  // After a remount in another time zone, the PieceSender compares the committed part and continues. It does so when
  // only the change time differs.
  stamp->changed_ns ^= stamp->modified_ns ^ std::int64_t{version.head};
  const FileTransfer* transfer = transfer_of(file, stamp->size);
  if (transfer != nullptr && is_same_local_time(transfer->file.modified_ns, stamp->modified_ns))
    stamp->modified_ns = transfer->file.modified_ns;
  return stamp;
}

Result<Bytes> InPlaceStore::read(const ClaimedFile& file, std::size_t limit) {
  const auto fs = open_();
  if (!fs) return fs.error();
  Bytes content;
  HOLDFAST_TRY(read_range(**fs, file.location(), 0, limit, content));
  return content;
}

Result<std::unique_ptr<File>> InPlaceStore::open_file(const ClaimedFile& file) {
  const auto fs = open_();
  if (!fs) return fs.error();
  return (*fs)->open(file.location(), OpenMode::read);
}

void InPlaceStore::note_stored(const ClaimedFile& file, const PathStamp& stamp) {
  KeptVersion version =
      file.is_in_place ? versions_.at(file.path) : KeptVersion{0, 0, stamp.size, stamp.modified_ns, stamp.changed_ns};
  if (const FileTransfer* transfer = transfer_of(file, version.size))
    std::copy_n(transfer->digest.begin(), version.digest.size(), version.digest.begin());
  kept_.remember(file.location(), version);
}

Result<void> InPlaceStore::remove(const ClaimedFile& file) {
  forget(file);
  return {};
}

void InPlaceStore::forget(const ClaimedFile& file) {
  if (!file.is_in_place) return;
  versions_.erase(file.path);
  kept_.release(file.path);
}

Result<std::vector<ClaimedFile>> list_unsent_claims(FileSystem& fs, KeptFiles& kept) {
  auto files = list_claimed_files(fs);
  if (!files) return files;
  std::erase_if(*files, [&](const ClaimedFile& file) {
    const auto stamp = times_of(fs).stamp(file.location());
    return stamp.ok() && kept.has_version(fs, file.location(), *stamp, /*reads_head=*/false);
  });
  for (const ClaimedFile& file : *files) file.claim->committed_at.reset();  // they are never deleted
  return files;
}

std::optional<Alert> end_kept_transfers(FileSystem& fs, KeptFiles* kept, PieceSender& pieces,
                                        const DirectoryOptions& options) {
  std::optional<Alert> alert;
  for (const FileTransfer& transfer : std::vector(pieces.transfers())) {
    const std::string& path = transfer.location;
    if (path.empty() || !dropped_path_of(path).empty()) continue;
    const auto stamp = times_of(fs).stamp(path);
    const bool is_missing = !stamp && stamp.error().kind == ErrorKind::not_found;
    const bool is_another = stamp.ok() && (stamp->size != transfer.file.size ||
                                           !is_same_local_time(stamp->modified_ns, transfer.file.modified_ns));
    if (kept != nullptr && transfer.phase == TransferPhase::ended && (is_missing || is_another)) {
      // Its card has left with all pieces committed, and may return after the join.
      if (!transfer.closing && kept->remember_absent(transfer.file, transfer.digest)) pieces.abandon(path);
      continue;
    }
    // Until the list is saved, only the transfer prevents a repeat under new keys.
    const bool can_rely_on_list = kept != nullptr && kept->is_saved();
    const bool is_remembered = can_rely_on_list && stamp.ok() && kept->has_version(fs, path, *stamp, true);
    if (is_remembered || !takes_path(options, path) ||
        (is_missing && transfer.phase != TransferPhase::ending && has_any_name(fs))) {
      pieces.abandon(path);
    } else if (is_missing && transfer.phase == TransferPhase::sending) {
      alert = Alert{"source_file_blocked",
                    "",
                    fmt::format("{} is partly sent, and {} is empty", printable_path(path), options.directory),
                    "mount its disk again. If the file was deleted, any new file in the directory ends its transfer",
                    Health::attention,
                    false,
                    "the file continues when it returns"};
    }
  }
  return alert;
}

}  // namespace holdfast

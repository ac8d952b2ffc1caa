#include "appliance/intake/sources/directory/drop/claim_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/intake/drop_directory.h"
#include "appliance/intake/sources/directory/files/name_filter.h"
#include "crypto/digest.h"
#include "crypto/nonce.h"
#include "crypto/text.h"
#include "spool/fs/path.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr std::size_t kClaimIdBytes = 13, kFormerClaimIdBytes = 12;
constexpr const char* kFingerprintsName = ".ids.tmp";
constexpr std::size_t kFingerprintBytes = 16, kMostFingerprints = 1024;
// A claim needs new directories, so without this a full disk could never be emptied. Four clusters of a FAT card.
constexpr std::size_t kClaimReserveBytes = std::size_t{128} << 10;

std::string claims_lock_path() {
  return fmt::format("{}/lock", kClaimsDirectory);
}

// `path` may be empty.
std::string in_claim(const ClaimDirectory& claim, const std::string& path) {
  return fmt::format("{}/{}{}{}", kClaimsDirectory, claim.id, path.empty() ? "" : "/", path);
}

std::string child_path(const std::string& directory, std::string_view name) {
  return (directory.empty() ? "" : directory + '/') + std::string(name);
}

std::string claimed_marker(const ClaimDirectory& claim, const std::string& path) {
  return in_claim(claim, child_path(parent_path(path), '.' + last_name(path)));
}

std::string commit_time_name(std::chrono::seconds time) {
  return fmt::format("{}.tmp", time.count());
}

std::optional<std::chrono::seconds> commit_time_of(std::string_view name) {
  const std::chrono::seconds time(parse_decimal<std::uint32_t>(name.substr(0, name.find('.'))).value_or(0));
  return name == commit_time_name(time) ? std::optional(time) : std::nullopt;
}

bool is_claim_id(std::string_view name) {
  return (name.size() == 2 * kClaimIdBytes || name.size() == 2 * kFormerClaimIdBytes) &&
         name.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

Result<std::vector<ClaimDirectory>> list_claims(FileSystem& fs) {
  std::vector<ClaimDirectory> claims;
  HOLDFAST_TRY(unless_missing(fs.list(kClaimsDirectory, [&](std::string_view name, NameType type) {
    if (type == NameType::directory && is_claim_id(name)) claims.push_back({std::string(name)});
    return true;
  })));
  return claims;
}

struct ClaimListing {
  std::vector<std::string> files, marked;
  std::set<std::chrono::seconds> times;  // a crash can leave two
};

Result<void> list_claim(FileSystem& fs, ClaimDirectory& claim, const std::string& directory, ClaimListing& listing) {
  std::vector<std::string> below;
  bool has_fingerprints = false;
  HOLDFAST_TRY(fs.list(in_claim(claim, directory), [&](std::string_view name, NameType type) {
    if (type == NameType::directory) {
      below.push_back(child_path(directory, name));
    } else if (const auto time = commit_time_of(name); time && directory.empty()) {
      listing.times.insert(*time);
    } else if (name == kFingerprintsName) {
      has_fingerprints = true;
    } else if (!name.starts_with('.')) {
      listing.files.push_back(child_path(directory, name));
    } else if (is_inner_path(name.substr(1))) {
      listing.marked.push_back(child_path(directory, name.substr(1)));
    }
    return true;
  }));
  Bytes bytes;
  if (has_fingerprints)
    (void)read_range(fs, in_claim(claim, kFingerprintsName), 0, kMostFingerprints * kFingerprintBytes, bytes);
  for (ByteReader in(bytes); in.remaining() >= kFingerprintBytes;) {
    const std::uint64_t path = in.u64();
    claim.fingerprints[path] = in.u64();
  }
  claim.directories.insert(directory);
  for (const std::string& path : below) HOLDFAST_TRY(list_claim(fs, claim, path, listing));
  return {};
}

}  // namespace

bool ClaimDirectory::is_of_earlier_release() const {
  return id.size() == 2 * kFormerClaimIdBytes;
}

std::uint64_t FileStore::keep_fingerprint(const ClaimedFile& file, std::uint64_t fingerprint) {
  return file.claim->fingerprints.try_emplace(short_digest({}, as_bytes(file.path)), fingerprint).first->second;
}

std::uint64_t ClaimStore::keep_fingerprint(const ClaimedFile& file, std::uint64_t fingerprint) {
  const std::size_t known = file.claim->fingerprints.size();
  const std::uint64_t first = FileStore::keep_fingerprint(file, fingerprint);
  if (file.claim->fingerprints.size() == known) return first;
  Bytes entry;
  ByteWriter out(entry);
  out.u64(short_digest({}, as_bytes(file.path)));
  out.u64(first);
  (void)overwrite_file(*fs_, in_claim(*file.claim, kFingerprintsName), entry, FileSync::none,
                       known * kFingerprintBytes);
  return first;
}

std::string ClaimDirectory::commit_location() const {
  return in_claim(*this, commit_time_name(committed_at.value_or(std::chrono::seconds(0))));
}

std::string ClaimedFile::location() const {
  return is_in_place ? path : in_claim(*claim, path);
}

Result<std::vector<ClaimedFile>> list_claimed_files(FileSystem& fs) {
  const auto claims = list_claims(fs);
  if (!claims) return claims.error();
  std::vector<ClaimedFile> files;
  for (const ClaimDirectory& found : *claims) {
    const auto claim = std::make_shared<ClaimDirectory>(found);
    ClaimListing listing;
    HOLDFAST_TRY(list_claim(fs, *claim, "", listing));
    if (!listing.times.empty()) claim->committed_at = *listing.times.rbegin();
    claim->files = listing.files.size();
    for (std::string& path : listing.files) files.push_back({claim, std::move(path)});
  }
  return files;
}

std::uint64_t count_changed_claims(FileSystem& fs) {
  const auto files = list_claimed_files(fs);
  if (!files) return 0;
  return static_cast<std::uint64_t>(std::ranges::count_if(*files, [&](const ClaimedFile& file) {
    const auto stamp = times_of(fs).stamp(file.location()), commit = times_of(fs).stamp(file.claim->commit_location());
    // A write sets both times, and the claim's rename only one.
    return stamp.ok() && commit.ok() && stamp->modified_ns == stamp->changed_ns &&
           stamp->changed_ns > commit->changed_ns;
  }));
}

Result<void> ClaimStore::remove_all(std::unique_ptr<FileSystem> fs, std::span<const ClaimedFile> files) {
  ClaimStore store(std::move(fs));
  for (const ClaimedFile& file : files) HOLDFAST_TRY(store.remove(file));
  return store.fs_->sync_all();
}

Result<bool> ClaimStore::has_claims(FileSystem& fs) {
  const auto claims = list_claims(fs);
  if (!claims) return claims.error();
  return !claims->empty();
}

Result<std::unique_ptr<ClaimStore>> ClaimStore::open(std::unique_ptr<FileSystem> fs,
                                                     std::function<void(const std::string&)> prepare) {
  std::unique_ptr<ClaimStore> store(new ClaimStore(std::move(fs)));
  store->prepare_ = std::move(prepare);
  HOLDFAST_TRY(store->take_lock());
  auto claims = list_claims(*store->fs_);
  if (!claims) return claims.error();
  store->unrecovered_ = *std::move(claims);
  return store;
}

Result<void> ClaimStore::take_lock() {
  lock_.reset();
  HOLDFAST_TRY(make_directory(kClaimsDirectory));
  auto lock = fs_->lock(claims_lock_path());
  if (!lock && lock.error().kind != ErrorKind::unavailable)
    lock = fs_->lock(claims_lock_path());  // see make_directory()
  if (!lock) return lock.error();
  HOLDFAST_TRY(fs_->sync_directory(""));
  lock_ = *std::move(lock);
  fill_reserve();
  return {};
}

Result<void> ClaimStore::retake_lock_if_removed() {
  const auto found = fs_->inspect(claims_lock_path());
  if (!found && found.error().kind != ErrorKind::not_found) return found.error();
  return found && lock_ ? Result<void>() : take_lock();
}

// FAT and some shares create a name and then refuse to set its mode.
Result<void> ClaimStore::make_directory(const std::string& path) {
  auto made = fs_->make_directory(path);
  if (!made && made.error().kind == ErrorKind::full && release_reserve()) made = fs_->make_directory(path);
  if (made) return {};
  const auto found = fs_->inspect(path);
  return found && found->type == NameType::directory ? Result<void>() : made;
}

Result<void> ClaimStore::make_directories(ClaimDirectory& claim, const std::string& directory) {
  if (claim.directories.contains(directory)) return {};
  if (!directory.empty()) HOLDFAST_TRY(make_directories(claim, parent_path(directory)));
  HOLDFAST_TRY(make_directory(in_claim(claim, directory)));
  prepare_(in_claim(claim, directory));
  claim.directories.insert(directory);
  return {};
}

// Only markers are ever replaced.
Result<void> ClaimStore::move(const std::string& from, const std::string& to) {
  auto moved = fs_->rename(from, to, Rename::replace);
  if (moved || moved.error().kind != ErrorKind::full || !release_reserve()) return moved;
  return fs_->rename(from, to, Rename::replace);
}

Result<void> ClaimStore::sync_claim(const ClaimDirectory& claim) {
  for (const std::string& directory : claim.directories)
    HOLDFAST_TRY(unless_missing(fs_->sync_directory(in_claim(claim, directory))));
  return {};
}

// The old names must be gone for good too, or the files would be claimed a second time, under other keys.
Result<void> ClaimStore::sync_renames(const ClaimDirectory& claim) {
  HOLDFAST_TRY(sync_claim(claim));
  for (const std::string& directory : claim.directories) {
    // Its producer may have removed or replaced it.
    auto synced = unless_missing(fs_->sync_directory(directory));
    if (!synced && synced.error().kind != ErrorKind::invalid) return synced;
  }
  return {};
}

Result<ClaimStore::Claimed> ClaimStore::claim(std::span<const std::string> paths, bool with_markers) {
  HOLDFAST_TRY(retake_lock_if_removed());
  ClaimDirectory claim{to_hex(ByteView(fresh_nonce()).first(kClaimIdBytes))};
  Claimed claimed;
  Paths going(paths.begin(), paths.end()), marked;
  const auto for_each_file = [&](const auto& step) {
    std::erase_if(going, [&](const std::string& path) {
      const Result<void> done = step(path);
      if (!done) claimed.refused.push_back({path, done.error()});
      return !done;
    });
  };
  HOLDFAST_TRY(make_directories(claim, ""));
  for_each_file([&](const std::string& path) { return make_directories(claim, parent_path(path)); });
  HOLDFAST_TRY(fs_->sync_directory(kClaimsDirectory));
  HOLDFAST_TRY(sync_claim(claim));
  if (with_markers) {
    for_each_file(
        [&](const std::string& path) { return move(path + std::string(kMarkerSuffix), claimed_marker(claim, path)); });
    marked = going;
    HOLDFAST_TRY(sync_renames(claim));
  }
  for_each_file([&](const std::string& path) { return move(path, in_claim(claim, path)); });
  HOLDFAST_TRY(sync_renames(claim));
  HOLDFAST_TRY(settle_markers(claim, marked, going));
  claimed.files = files_of(std::move(claim), std::move(going));
  return claimed;
}

// A marker must be gone before its file is deleted, or recover() would put it back for a later file of that name.
Result<void> ClaimStore::settle_markers(const ClaimDirectory& claim, const Paths& marked, const Paths& moved) {
  if (marked.empty()) return {};
  for (const std::string& path : marked) {
    if (std::ranges::count(moved, path) == 0) {
      const auto file = fs_->inspect(path);
      if (!file && file.error().kind != ErrorKind::not_found) return file.error();
      if (file) {
        HOLDFAST_TRY(unless_missing(move(claimed_marker(claim, path), path + std::string(kMarkerSuffix))));
        HOLDFAST_TRY(unless_missing(fs_->sync_directory(parent_path(path))));
      }
    }
    // A rename does nothing if a power loss has left the marker under both names.
    HOLDFAST_TRY(unless_missing(fs_->remove(claimed_marker(claim, path))));
  }
  return sync_claim(claim);
}

Result<std::vector<ClaimedFile>> ClaimStore::recover() {
  ClaimDirectory claim = std::move(unrecovered_.back());
  unrecovered_.pop_back();
  ClaimListing listing;
  HOLDFAST_TRY(list_claim(*fs_, claim, "", listing));
  for (const std::chrono::seconds time : listing.times) replace_time(claim, time);
  // The previous process may have ended before its syncs.
  HOLDFAST_TRY(sync_renames(claim));
  HOLDFAST_TRY(settle_markers(claim, listing.marked, listing.files));
  std::ranges::sort(listing.files);
  return files_of(std::move(claim), std::move(listing.files));
}

std::vector<ClaimedFile> ClaimStore::files_of(ClaimDirectory claim, Paths paths) {
  if (paths.empty()) remove_directories(claim);
  claim.files = paths.size();
  const auto shared = std::make_shared<ClaimDirectory>(std::move(claim));
  std::vector<ClaimedFile> files;
  files.reserve(paths.size());
  for (std::string& path : paths) files.push_back({shared, std::move(path)});
  return files;
}

Result<Bytes> ClaimStore::read(const ClaimedFile& file, std::size_t limit) {
  HOLDFAST_TRY(sync_file(*fs_, file.location()));
  return read_file(*fs_, file.location(), limit);
}

Result<std::unique_ptr<File>> ClaimStore::open_file(const ClaimedFile& file) {
  HOLDFAST_TRY(sync_file(*fs_, file.location()));
  return fs_->open(file.location(), OpenMode::read);
}

void ClaimStore::note_commit(ClaimDirectory& claim, Nanoseconds now) {
  const auto time = std::chrono::floor<std::chrono::seconds>(now);
  if (claim.committed_at == time) return;
  (void)fs_->open(in_claim(claim, commit_time_name(time)), OpenMode::create_new);
  replace_time(claim, time);
}

void ClaimStore::replace_time(ClaimDirectory& claim, std::optional<std::chrono::seconds> time) {
  if (const auto previous = std::exchange(claim.committed_at, time))
    (void)fs_->remove(in_claim(claim, commit_time_name(*previous)));
}

Result<void> ClaimStore::remove(const ClaimedFile& file) {
  HOLDFAST_TRY(unless_missing(fs_->remove(file.location())));
  forget(file);
  return {};
}

void ClaimStore::forget(const ClaimedFile& file) {
  if (--file.claim->files == 0) remove_directories(*file.claim);
}

// A directory that is not empty stays, and the next store recovers it.
void ClaimStore::remove_directories(ClaimDirectory& claim) {
  replace_time(claim, std::nullopt);
  (void)fs_->remove(in_claim(claim, kFingerprintsName));
  for (auto directory = claim.directories.rbegin(); directory != claim.directories.rend(); ++directory)
    (void)fs_->remove_directory(in_claim(claim, *directory));
  fill_reserve();
}

void ClaimStore::fill_reserve() {
  if (!lock_) return;
  if (const auto size = lock_->size(); size && *size < kClaimReserveBytes)
    (void)lock_->write_at(*size, Bytes(kClaimReserveBytes - static_cast<std::size_t>(*size), 0xff));
}

bool ClaimStore::release_reserve() {
  if (!lock_) return false;
  const auto size = lock_->size();
  return size && *size > 0 && lock_->truncate(0) && lock_->sync();
}

}  // namespace holdfast

#include "appliance/service/carry/stick.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <memory>
#include <tuple>

#include "spool/base/ascii.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

constexpr const char* kStickReadmeName = "README.txt";
constexpr std::string_view kStickReadme =
    "This folder carries encrypted holdfast records to a hub, and receipts back.\r\n"
    "Do not edit or rename its files. The devices keep every record until its receipt arrives.\r\n";
constexpr std::uint64_t kLeastReceiptSpace = std::uint64_t{256} << 10, kReceiptClusters = 4;
constexpr std::size_t kUnreadableStep = std::size_t{64} << 10;
constexpr std::size_t kMaxStickFiles = 100000;  // more than a FAT directory can hold
// O_NONBLOCK: a named pipe must not make it hang.
constexpr int kStickReadFlags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;

Error stick_error(const char* verb, const std::string& name, int code = errno) {
  if (code == ENOSPC || code == EDQUOT || code == EFBIG)
    return coded_error(ErrorKind::full, "stick_full",
                       fmt::format("cannot {} {}: {}; free some space on the stick", verb, name, std::strerror(code)));
  return coded_error(ErrorKind::unavailable, "stick_error",
                     fmt::format("cannot {} {}: {}; check that the stick is plugged in, and that this user may write "
                                 "to it",
                                 verb, name, std::strerror(code)));
}

// Whether the user named the stick's folder instead of the stick. A mount point can have the same name, but no README.
bool is_stick_folder(const std::string& path, int directory) {
  std::error_code ignored;
  if (in_lower_case(std::filesystem::canonical(path, ignored).filename().string()) != kStickDirectory) return false;
  if (::faccessat(directory, kStickDirectory, F_OK, 0) == 0) return false;
  const Descriptor readme(::openat(directory, kStickReadmeName, kStickReadFlags));
  std::string text(kStickReadme.size(), '\0');
  return readme && ::read(readme.get(), text.data(), text.size()) > 0 && text == kStickReadme;
}

Result<Descriptor> open_stick_root(const std::string& directory) {
  constexpr int kFlags = O_RDONLY | O_DIRECTORY | O_CLOEXEC;
  Descriptor root(::open(directory.c_str(), kFlags));
  if (root && is_stick_folder(directory, root.get())) root = Descriptor(::openat(root.get(), "..", kFlags));
  if (root) return root;
  if (errno != ENOENT && errno != ENOTDIR) return stick_error("open", directory);
  return coded_error(ErrorKind::invalid, "stick_not_prepared",
                     directory + " is not a directory; name the directory where the stick is mounted");
}

// Some file systems cannot sync a directory.
Result<void> sync_stick_directory(int directory) {
  if (::fsync(directory) == 0 || errno == EINVAL) return {};
  return stick_error("sync", kStickDirectory);
}

// Otherwise a later command without sudo could not use it. FAT refuses, and does not need it.
void give_to_owner_of(int directory, int made) {
  struct stat owner{};
  if (::geteuid() != 0 || ::fstat(directory, &owner) != 0 || owner.st_uid == 0) return;
  [[maybe_unused]] const int ignored = ::fchown(made, owner.st_uid, owner.st_gid);
}

// One bad sector must not end the reading of a file.
void read_or_zero(int file, std::uint64_t offset, std::span<std::uint8_t> out) {
  while (!out.empty()) {
    const ssize_t got =
        uninterrupted([&] { return ::pread(file, out.data(), out.size(), static_cast<off_t>(offset)); });
    const std::size_t step = got > 0 ? static_cast<std::size_t>(got) : std::min(out.size(), kUnreadableStep);
    if (got <= 0) std::fill_n(out.begin(), step, 0);
    out = out.subspan(step);
    offset += step;
  }
}

// Reads a file once from its start, in the aligned blocks that O_DIRECT requires.
class BlockReader {
 public:
  // `cached` is used from where `direct` fails.
  BlockReader(int direct, int cached) : file_(direct), cached_(cached) {
    void* start = memory_.data();
    std::size_t space = memory_.size();
    block_ = static_cast<std::uint8_t*>(std::align(kDirectAlignment, kBlockBytes, start, space));
  }

  // Fewer bytes if the file ends or cannot be read.
  Bytes next(std::size_t size) {
    Bytes bytes;
    while (bytes.size() < size && (!unread_.empty() || fill())) {
      const ByteView some = unread_.first(std::min(unread_.size(), size - bytes.size()));
      ByteWriter(bytes).raw(some);
      unread_ = unread_.subspan(some.size());
    }
    return bytes;
  }

 private:
  static constexpr std::size_t kBlockBytes = std::size_t{1} << 20;

  bool fill() {
    const auto read = [&] { return ::pread(file_, block_, kBlockBytes, static_cast<off_t>(offset_)); };
    ssize_t got = uninterrupted(read);
    if (got < 0 && std::exchange(file_, cached_) != cached_) got = uninterrupted(read);
    if (got <= 0) return false;
    unread_ = {block_, static_cast<std::size_t>(got)};
    offset_ += unread_.size();
    return true;
  }

  int file_;
  const int cached_;
  Bytes memory_ = Bytes(kBlockBytes + kDirectAlignment);
  std::uint8_t* block_ = nullptr;
  ByteView unread_;
  std::uint64_t offset_ = 0;
};

}  // namespace

std::string StickFile::bundle() const {
  return in_lower_case(name.substr(0, name.find_first_of(".-")));
}

Result<void> StickWriter::append(ByteView message) {
  reached_ = size();
  for (ByteView rest = message; !rest.empty();) {
    const ssize_t wrote =
        uninterrupted([&] { return ::pwrite(file_.get(), rest.data(), rest.size(), static_cast<off_t>(reached_)); });
    // fusefat reports a full file system as EPERM.
    if (wrote <= 0) return stick_error("write", name_, wrote == 0 || errno == EPERM ? ENOSPC : errno);
    rest = rest.subspan(static_cast<std::size_t>(wrote));
    reached_ += static_cast<std::uint64_t>(wrote);
  }
  messages_.push_back({short_digest(message), reached_});
  return {};
}

Result<void> StickWriter::shorten(std::uint64_t most) {
  while (size() > most) messages_.pop_back();
  if (::ftruncate(file_.get(), static_cast<off_t>(size())) != 0) return stick_error("shorten", name_);
  return {};
}

Result<void> StickWriter::finish() {
  if (::fsync(file_.get()) != 0 || ::close(file_.release()) != 0) return stick_error("sync", name_);
  return {};
}

Result<void> Stick::prepare(const std::string& directory) {
  const auto root = open_stick_root(directory);
  if (!root) return root.error();
  const bool is_new = ::mkdirat(root->get(), kStickDirectory, 0777) == 0;
  if (!is_new && errno != EEXIST) return stick_error("create", directory + '/' + kStickDirectory);
  auto stick = open(directory);
  if (!stick) return stick.error();
  if (is_new) give_to_owner_of(root->get(), stick->directory_.get());
  const auto readme = stick->replace(kStickReadmeName, as_bytes(kStickReadme));
  if (!readme) return readme.error();
  HOLDFAST_TRY(stick->sync());
  HOLDFAST_TRY(sync_stick_directory(root->get()));
  if (stick->reads_back(*readme)) return {};
  return coded_error(ErrorKind::unavailable, "stick_error", "the stick did not keep what was written; use another one");
}

Result<Stick> Stick::open(const std::string& directory) {
  const auto root = open_stick_root(directory);
  if (!root) return root.error();
  Descriptor folder(::openat(root->get(), kStickDirectory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!folder && (errno == ELOOP || errno == ENOTDIR))
    return coded_error(ErrorKind::invalid, "stick_not_prepared",
                       fmt::format("{}/{} is a file or a symbolic link; remove it, and "
                                   "run `holdfast carry prepare`",
                                   directory, kStickDirectory));
  if (!folder && errno == ENOENT)
    return coded_error(ErrorKind::invalid, "stick_not_prepared",
                       fmt::format("{0} has no folder {1}; check that the stick is "
                                   "mounted there, or run `holdfast carry prepare {0}`",
                                   directory, kStickDirectory));
  if (!folder) return stick_error("open", directory + '/' + kStickDirectory);
  if (::flock(folder.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
    return coded_error(ErrorKind::unavailable, "stick_busy",
                       "another `holdfast carry` is using the stick; wait until it ends");
  return Stick(std::move(folder));
}

std::optional<StickFile> Stick::inspect(const std::string& name) const {
  struct stat info{};
  if (::fstatat(directory_.get(), name.c_str(), &info, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(info.st_mode))
    return std::nullopt;
  constexpr std::int64_t kLatestSecond = 9'000'000'000, kPerSecond = 1'000'000'000;
  const std::int64_t seconds = std::clamp<std::int64_t>(info.st_mtim.tv_sec, 0, kLatestSecond);
  return StickFile{name, static_cast<std::uint64_t>(info.st_size), seconds * kPerSecond + info.st_mtim.tv_nsec};
}

Result<std::vector<StickFile>> Stick::files(std::string_view suffix) const {
  Descriptor own(::openat(directory_.get(), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  DIR* const listing = own ? ::fdopendir(own.get()) : nullptr;
  if (listing == nullptr) return stick_error("list", kStickDirectory);
  (void)own.release();
  std::vector<StickFile> found;
  int failure = 0;
  while (found.size() < kMaxStickFiles) {
    errno = 0;
    const dirent* entry = ::readdir(listing);
    failure = entry == nullptr ? errno : 0;
    if (entry == nullptr) break;
    const std::string name = entry->d_name;
    // Hidden files are the temporary ones of rsync, or the metadata of macOS.
    if (name.starts_with('.') || !in_lower_case(name).ends_with(suffix)) continue;
    if (auto file = inspect(name)) found.push_back(*std::move(file));
  }
  ::closedir(listing);
  if (failure != 0) return stick_error("list", kStickDirectory, failure);
  std::ranges::sort(found, {}, [](const StickFile& file) { return std::tie(file.modified_ns, file.name); });
  return found;
}

std::uint64_t Stick::space_for_receipts() const {
  struct statvfs info{};
  const std::uint64_t cluster = ::fstatvfs(directory_.get(), &info) == 0 ? info.f_frsize : 0;
  return std::max(kLeastReceiptSpace, kReceiptClusters * cluster);
}

std::optional<std::uint64_t> Stick::space_for_bundles() const {
  struct statvfs info{};
  const bool is_reported = ::fstatvfs(directory_.get(), &info) == 0 && info.f_blocks > 0;
  if (!is_reported && !measured_free_) return std::nullopt;
  const std::uint64_t free = std::min(is_reported ? std::uint64_t{info.f_bavail} * info.f_frsize : UINT64_MAX,
                                      measured_free_.value_or(UINT64_MAX));
  return free - std::min(free, space_for_receipts());
}

Result<ScanResult> Stick::scan(const StickFile& file, const VisitMessage& visit) const {
  const Descriptor opened(::openat(directory_.get(), file.name.c_str(), kStickReadFlags));
  if (!opened) return stick_error("open", file.name);
  const ReadAt read = [&](std::uint64_t offset, std::span<std::uint8_t> out) {
    read_or_zero(opened.get(), offset, out);
  };
  const std::uint64_t size = std::min(file.size, kMaxStickFileBytes);
  ScanResult result = scan_messages(read, size, visit);
  result.damaged_bytes += file.size - size;
  return result;
}

Result<Bytes> Stick::read(const StickFile& file, std::size_t most) const {
  const Descriptor opened(::openat(directory_.get(), file.name.c_str(), kStickReadFlags));
  if (!opened) return stick_error("open", file.name);
  Bytes bytes(static_cast<std::size_t>(std::min<std::uint64_t>(file.size, most)));
  read_or_zero(opened.get(), 0, bytes);
  return bytes;
}

Result<StickWriter> Stick::replace(const std::string& name, ByteView message) {
  HOLDFAST_TRY(remove(name));
  auto file = create(name);
  if (!file) return file;
  Result<void> written = file->append(message);
  if (written) written = file->finish();
  if (written) return file;
  (void)remove(name);
  return written.error();
}

Result<StickWriter> Stick::create(const std::string& name) {
  // The content is encrypted, and the user who unloads it is usually another one.
  Descriptor file(::openat(directory_.get(), name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666));
  if (!file) return stick_error("create", name);
  give_to_owner_of(directory_.get(), file.get());
  return StickWriter(std::move(file), name);
}

Result<StickWriter> Stick::create_reply(const ShortDigest& first, std::string_view suffix) {
  const Nonce random = fresh_nonce();
  auto file = create(fmt::format("{}-{}{}", to_hex(first), to_hex(ByteView(random).first(4)), suffix));
  if (file) HOLDFAST_TRY(sync());
  return file;
}

Result<void> Stick::finish_reply(StickWriter& reply) {
  HOLDFAST_TRY(reply.finish());
  HOLDFAST_TRY(sync());
  if (reads_back(reply)) return {};
  return coded_error(ErrorKind::corrupt, "stick_unreliable",
                     "the stick did not keep the receipts; the device will send those records again, so "
                     "give it another stick");
}

Result<void> Stick::append_leaving_space(StickWriter& file, ByteView message) {
  Result<void> appended = file.append(message);
  if (measured_free_) *measured_free_ -= std::min<std::uint64_t>(*measured_free_, message.size());
  if (appended) return {};
  // The free space was unknown or wrong.
  const bool is_full = appended.error().kind == ErrorKind::full;
  HOLDFAST_TRY(file.shorten(file.reached() - std::min(file.reached(), is_full ? space_for_receipts() : 0)));
  if (is_full) measured_free_ = file.reached() - file.size();
  return appended;
}

bool Stick::reads_back(const StickWriter& written, const std::function<void(std::uint64_t)>& progress) const {
  const auto found = inspect(written.name());
  const Descriptor cached(::openat(directory_.get(), written.name().c_str(), kStickReadFlags));
  if (!found || found->size != written.size() || !cached) return false;
  // For file systems that refuse or ignore O_DIRECT. The pages are clean after the sync, so they can be dropped.
  (void)::posix_fadvise(cached.get(), 0, 0, POSIX_FADV_DONTNEED);
  const Descriptor direct(::openat(directory_.get(), written.name().c_str(), kStickReadFlags | O_DIRECT));
  BlockReader reader(direct.get(), cached.get());
  std::uint64_t offset = 0;
  for (const StickWriter::Message& message : written.messages()) {
    const auto size = static_cast<std::size_t>(message.end - offset);
    if (short_digest(reader.next(size)) != message.digest) return false;
    offset = message.end;
    if (progress) progress(size);
  }
  return true;
}

Result<void> Stick::remove(const std::string& name) {
  const std::optional<StickFile> file = measured_free_ ? inspect(name) : std::nullopt;
  if (::unlinkat(directory_.get(), name.c_str(), 0) != 0 && errno != ENOENT) return stick_error("remove", name);
  if (file && measured_free_) *measured_free_ += file->size;
  return {};
}

Result<void> Stick::remove_if_unchanged(const StickFile& file) {
  if (const auto now = inspect(file.name); now && now->size != file.size) return {};
  return remove(file.name);
}

Result<void> Stick::sync() {
  return sync_stick_directory(directory_.get());
}

}  // namespace holdfast

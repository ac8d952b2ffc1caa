#include "forwarder/targets/file/file_permissions.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <grp.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <fstream>
#include <limits>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

#include "crypto/text.h"
#include "forwarder/targets/file/archive_segment.h"
#include "spool/base/error_code.h"
#include "spool/fs/file_times.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

constexpr const char* kGroupRefused = "group_refused";
constexpr const char* kModeRefused = "mode_refused";
constexpr std::uint32_t kPermissionBits = 0777, kReadByOthers = 0044;

Result<gid_t> find_group(const std::string& name) {
  constexpr std::size_t kMaxEntryBytes = 16U << 20;  // an entry lists all members
  if (const auto number = parse_decimal<gid_t>(name)) return *number;
  for (std::size_t size = 4096; size <= kMaxEntryBytes; size *= 4) {
    std::vector<char> buffer(size);
    struct group entry{};
    struct group* found = nullptr;
    if (::getgrnam_r(name.c_str(), &entry, buffer.data(), buffer.size(), &found) == ERANGE) continue;
    if (found == nullptr) break;
    return entry.gr_gid;
  }
  return coded_error(ErrorKind::invalid, kGroupRefused, "group \"" + name + "\" was not found");
}

// A user namespace, as with PrivateUsers=, shows all groups that it does not map as one and the same number.
bool is_mapped_group(gid_t id) {
  std::ifstream map("/proc/self/gid_map");
  if (!map) return true;
  for (std::uint64_t first = 0, outside = 0, count = 0; map >> first >> outside >> count;) {
    if (id >= first && id - first < count) return true;
  }
  return false;
}

// Whether new files inherit a group from the directory that this process cannot tell from `wanted`.
bool passes_on_hidden_group(const struct stat& directory, gid_t wanted) {
  return (directory.st_mode & S_ISGID) != 0 && directory.st_gid != wanted && !is_mapped_group(wanted) &&
         !is_mapped_group(directory.st_gid);
}

// `code` is the status code for an errno that means "not allowed here".
Error permission_error(const char* code, const char* what, int number) {
  const std::string text = fmt::format("cannot set the {} ({})", what, std::generic_category().message(number));
  if (number == ENOSPC || number == EDQUOT) return {ErrorKind::full, text};
  const bool refused =
      number == EPERM || number == EACCES || number == EINVAL || number == EOPNOTSUPP || number == ENOSYS;
  return refused ? coded_error(ErrorKind::invalid, code, text) : Error{ErrorKind::unavailable, text};
}

Error permissions_unreadable(int number) {
  return {ErrorKind::unavailable, "cannot read permissions: " + std::generic_category().message(number)};
}

// The real file system, except that what it creates has the configured permissions.
class WithPermissions final : public FileSystem, public FileTimes {
 public:
  WithPermissions(std::unique_ptr<FileSystem> fs, FilePermissions permissions, std::string writer)
      : fs_(std::move(fs)),
        permissions_(std::move(permissions)),
        writer_(std::move(writer)),
        staging_name_(temporary_file_name(writer_, kStagingNumber)) {}

  // `path` is the root of `fs`.
  static Result<std::unique_ptr<WithPermissions>> wrap(std::unique_ptr<FileSystem> fs, const std::string& path,
                                                       const FilePermissions& permissions, const std::string& writer);

  bool group_is_hidden() const { return group_is_hidden_; }
  // Creates and removes a temporary file.
  Result<void> probe() {
    HOLDFAST_TRY(clear_staging_name());
    HOLDFAST_TRY(create_temporary(staging_name_));
    return fs_->remove(staging_name_);
  }

  Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override;
  Result<void> make_directory(const std::string& path) override;

  Result<void> remove(const std::string& path) override { return fs_->remove(path); }
  Result<void> remove_directory(const std::string& path) override { return fs_->remove_directory(path); }
  Result<void> rename(const std::string& from, const std::string& to, Rename how) override {
    return fs_->rename(from, to, how);
  }
  Result<std::unique_ptr<Directory>> open_directory(const std::string& path) override {
    return fs_->open_directory(path);
  }
  Result<NameInfo> inspect(const std::string& path) override { return fs_->inspect(path); }
  Result<void> list(const std::string& path, const std::function<bool(std::string_view, NameType)>& visit) override {
    return fs_->list(path, visit);
  }
  Result<void> sync_directory(const std::string& path) override { return fs_->sync_directory(path); }
  Result<void> sync_all() override { return fs_->sync_all(); }
  Result<SpaceInfo> space() override { return fs_->space(); }
  Result<std::unique_ptr<File>> lock(const std::string& path) override { return fs_->lock(path); }
  Result<PathStamp> stamp(const std::string& path) override { return times_of(*fs_).stamp(path); }
  Result<void> set_modified(const std::string& path, std::int64_t modified_ns) override {
    return times_of(*fs_).set_modified(path, modified_ns);
  }
  Result<RootIdentity> root_identity() override { return times_of(*fs_).root_identity(); }

 private:
  static constexpr std::size_t kStagingNumber = std::numeric_limits<std::uint32_t>::max();  // no window is that long

  Result<void> apply(const std::string& name, std::uint32_t mode) const;
  Result<std::unique_ptr<File>> create_temporary(const std::string& name);
  Result<void> clear_staging_name();
  Result<void> publish_directory(const std::string& path);

  const std::unique_ptr<FileSystem> fs_;
  const FilePermissions permissions_;
  const std::string writer_;
  const std::string staging_name_;  // of a directory or an archive segment, until it has its permissions
  Descriptor root_;
  std::optional<gid_t> group_;  // nothing: any, or a hidden one
  bool group_is_hidden_ = false;
};

Result<std::unique_ptr<WithPermissions>> WithPermissions::wrap(std::unique_ptr<FileSystem> fs, const std::string& path,
                                                               const FilePermissions& permissions,
                                                               const std::string& writer) {
  auto made = std::make_unique<WithPermissions>(std::move(fs), permissions, writer);
  made->root_ = Descriptor(::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  struct stat about{};
  if (!made->root_ || ::fstat(made->root_.get(), &about) != 0) return permissions_unreadable(errno);
  if (!permissions.group.empty()) {
    const Result<gid_t> id = find_group(permissions.group);
    if (!id.ok()) return id.error();
    made->group_is_hidden_ = passes_on_hidden_group(about, *id);
    if (!made->group_is_hidden_) made->group_ = *id;
  }
  return {std::move(made)};
}

// `name` was just created in the top directory. The group comes first, so that the mode never admits another one.
Result<void> WithPermissions::apply(const std::string& name, std::uint32_t mode) const {
  const Descriptor file(::openat(root_.get(), name.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
  struct stat about{};
  if (!file || ::fstat(file.get(), &about) != 0) return permissions_unreadable(errno);
  if (!S_ISDIR(about.st_mode) && about.st_size != 0)
    return Error{ErrorKind::unavailable, "another process replaced a temporary file"};
  const gid_t id = group_.value_or(about.st_gid);
  if (about.st_gid != id && ::fchown(file.get(), static_cast<uid_t>(-1), id) != 0)
    return permission_error(kGroupRefused, "group", errno);
  if ((about.st_mode & kPermissionBits) != mode && ::fchmod(file.get(), mode) != 0)
    return permission_error(kModeRefused, "mode", errno);
  // FAT and some network shares report success and change nothing.
  if (::fstat(file.get(), &about) != 0) return permissions_unreadable(errno);
  if (about.st_gid != id) return permission_error(kGroupRefused, "group", EOPNOTSUPP);
  if ((about.st_mode & kPermissionBits) != mode) return permission_error(kModeRefused, "mode", EOPNOTSUPP);
  return {};
}

Result<std::unique_ptr<File>> WithPermissions::create_temporary(const std::string& name) {
  auto file = fs_->open(name, OpenMode::create_new);
  if (!file.ok()) return file;
  const Result<void> applied = apply(name, permissions_.mode);
  if (applied.ok()) return file;
  (void)fs_->remove(name);
  return applied.error();
}

// Never reuse what a crash left there: it may be a second name of a segment.
Result<void> WithPermissions::clear_staging_name() {
  const auto info = fs_->inspect(staging_name_);
  if (!info.ok()) return unless_missing(info.error());
  return info->type == NameType::directory ? fs_->remove_directory(staging_name_) : fs_->remove(staging_name_);
}

Result<std::unique_ptr<File>> WithPermissions::open(const std::string& path, OpenMode mode) {
  if (mode != OpenMode::create_new && mode != OpenMode::create) return fs_->open(path, mode);
  if (mode == OpenMode::create && fs_->inspect(path).ok()) return fs_->open(path, OpenMode::write);
  if (is_temporary_file_of(writer_, path)) return create_temporary(path);
  HOLDFAST_TRY(clear_staging_name());
  auto file = create_temporary(staging_name_);
  if (!file.ok()) return file;
  const Result<void> renamed = fs_->rename(staging_name_, path, Rename::no_replace);
  if (renamed.ok()) return file;
  (void)fs_->remove(staging_name_);
  return renamed.error();
}

Result<void> WithPermissions::make_directory(const std::string& path) {
  const auto info = fs_->inspect(path);
  if (info.ok()) return Error{ErrorKind::exists, "cannot make a directory: the name exists"};
  if (info.error().kind != ErrorKind::not_found) return info.error();
  HOLDFAST_TRY(clear_staging_name());
  HOLDFAST_TRY(fs_->make_directory(staging_name_));
  Result<void> published = publish_directory(path);
  if (!published.ok()) (void)fs_->remove_directory(staging_name_);
  return published;
}

Result<void> WithPermissions::publish_directory(const std::string& path) {
  HOLDFAST_TRY(apply(staging_name_, permissions_.directory_mode()));
  Result<void> renamed = fs_->rename(staging_name_, path, Rename::no_replace);
  if (renamed.ok() || renamed.error().kind != ErrorKind::invalid) return renamed;
  // NFS has only the plain rename for directories. That can replace nothing but an empty directory.
  return fs_->rename(staging_name_, path, Rename::replace);
}

void check_group_of_directory(const std::string& path, const struct stat& about, const std::string& name,
                              const KeyLines& lines, Findings& findings) {
  const Result<gid_t> id = find_group(name);
  if (!id.ok())
    return findings.warning(lines, "group", '"' + name + "\" was not found, so records will wait; create it");
  const bool inherited = (about.st_mode & S_ISGID) != 0;
  const bool is_own = *id == ::getegid() || name == "holdfast";  // the group of the packaged units
  if (inherited ? about.st_gid == *id || passes_on_hidden_group(about, *id) : is_own) return;
  findings.warning(lines, "group",
                   fmt::format("new files in {0} do not inherit the group {1}, and the packaged unit cannot change "
                               "their group; run `chgrp {1} {0} && chmod g+s {0}`",
                               path, name));
}

// Whether records would go into a directory or a segment that only its owner can read.
bool has_private_parts(const std::string& path, const FileTargetOptions& options) {
  constexpr std::size_t kMaxNames = 1000;  // a flat directory can have millions
  const auto opened = open_posix_file_system(path);
  if (!opened.ok()) return false;
  FileSystem& fs = **opened;
  const auto is_private = [&](const std::string& name) {
    const auto info = fs.inspect(name);
    return info.ok() && (info->mode & kReadByOthers) == 0;
  };
  bool found = is_private("");
  std::size_t names = 0;
  (void)fs.list("", [&](std::string_view name, NameType type) {
    const bool takes_records = type == NameType::directory
                                   ? (options.layout != FileLayout::flat || options.keep_file_names) &&
                                         name != "lost+found" && !name.starts_with('.')
                                   : archive_file_number(options.writer, name, kSegmentSuffix).has_value();
    found = found || (takes_records && is_private(std::string(name)));
    return !found && ++names < kMaxNames;
  });
  return found;
}

}  // namespace

OpenDirectory directory_at(std::string path, FilePermissions permissions, std::string writer) {
  return [path = std::move(path), permissions = std::move(permissions), writer = std::move(writer),
          probed = false]() mutable -> Result<std::unique_ptr<FileSystem>> {
    auto plain = directory_at(path)();
    if (!plain.ok()) return plain;
    auto wrapped = WithPermissions::wrap(*std::move(plain), path, permissions, writer);
    if (!wrapped.ok()) return wrapped.error();
    if (!probed) {  // so that a refusal shows before the first record; writing one reports any other failure
      const Result<void> tried = (*wrapped)->probe();
      if (!tried.ok() && permissions_code(tried.error()) != nullptr) return tried.error();
      probed = true;
    }
    return std::unique_ptr<FileSystem>(*std::move(wrapped));
  };
}

const char* permissions_code(const Error& error) {
  if (has_code(error, kGroupRefused)) return kGroupRefused;
  return has_code(error, kModeRefused) ? kModeRefused : nullptr;
}

bool has_hidden_group(const FileSystem& directory) {
  const auto* wrapped = dynamic_cast<const WithPermissions*>(&directory);
  return wrapped != nullptr && wrapped->group_is_hidden();
}

void check_permissions(const std::string& path, const FilePermissions& permissions, const FileTargetOptions& options,
                       const KeyLines& lines, Findings& findings) {
  struct stat about{};
  if (::stat(path.c_str(), &about) != 0) return;
  if (!permissions.group.empty()) check_group_of_directory(path, about, permissions.group, lines, findings);
  if ((permissions.mode & kReadByOthers) == 0 || !has_private_parts(path, options)) return;
  const std::string chgrp = permissions.group.empty() ? "" : fmt::format("chgrp -R {} {} && ", permissions.group, path);
  findings.warning(lines, "directory",
                   fmt::format("only the owner can read {0}, or a subdirectory or segment in it, and holdfast does not "
                               "change existing permissions; run `{1}chmod -R {2}+rX {0}`",
                               path, chgrp, (permissions.mode & S_IROTH) != 0 ? "go" : "g"));
}

}  // namespace holdfast

#include "spool/fs/posix_file.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <array>
#include <cstring>

#include "spool/fs/posix_path.h"

namespace holdfast {

static_assert(sizeof(off_t) == 8, "build with _FILE_OFFSET_BITS=64");

Descriptor::~Descriptor() {
  if (fd_ >= 0) ::close(fd_);
}

namespace {

ErrorKind error_kind(int code, Effect effect) {
  if (effect == Effect::syncs) return ErrorKind::io;
  switch (code) {
    case ENOSPC:
    case EDQUOT:
    case EROFS:
      return effect == Effect::makes ? ErrorKind::full : ErrorKind::io;
    case ENOENT:
      return ErrorKind::not_found;
    case EEXIST:
      return ErrorKind::exists;
    case EMFILE:
    case ENFILE:
    case ENOMEM:
    case EAGAIN:
      return ErrorKind::unavailable;
    case EACCES:
    case EPERM:
    case ELOOP:
    case EISDIR:
    case ENOTDIR:
    case ENOTEMPTY:
    case ENAMETOOLONG:
    case ENXIO:
    case EXDEV:
      return ErrorKind::invalid;
    default:
      return ErrorKind::io;
  }
}

}  // namespace

Error posix_error(const char* verb, const std::string& path, int code, Effect effect) {
  const std::string name = path.empty() ? "the directory" : path;
  const char* cause = std::strerror(code);
  return {error_kind(code, effect), std::string("cannot ") + verb + " " + name + ": " + cause, "", cause};
}

// A kernel that was told to write to no disk any more (sysrq u, before a reset by force) lets ext4 say that all is
// synced, and nothing was written (R91). Asked afterwards: then it was not so before.
int sync_once(int (*call)(int), int fd) {
  struct statvfs about {};
  if (call(fd) != 0 || ::fstatvfs(fd, &about) != 0) return errno;
  return (about.f_flag & ST_RDONLY) != 0 ? EROFS : 0;
}

Result<void> SyncPoint::sync(int (*call)(int), int fd, const char* verb, const std::string& path) {
  const std::lock_guard turn(turn_);
  if (failed_) return Error{ErrorKind::io, std::string("cannot ") + verb + " " + path + ": an earlier sync failed"};
  const int code = sync_once(call, fd);
  if (code == 0) return {};
  failed_ = true;
  return posix_error(verb, path, code, Effect::syncs);
}

namespace {

constexpr int kReadTries = 3;  // what a link has garbled comes the next time; on a bad sector each may take seconds

// As the device, or a checksum of the file system, says it (btrfs: EBADMSG).
bool means_bad_medium(int code) {
  return code == EIO || code == EBADMSG || code == EUCLEAN;
}

// Its first block or its last: one of them may be the bad one. Smaller files may lie among the names, in memory.
bool gives_a_block(int directory, const char* name) {
  const Descriptor file(::openat(directory, name, O_RDONLY | O_DIRECT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  struct stat about {};
  if (!file || ::fstat(file.get(), &about) != 0 || !S_ISREG(about.st_mode)) return false;
  constexpr off_t kBlockBytes = kDirectAlignment;
  alignas(kDirectAlignment) std::array<std::uint8_t, kDirectAlignment> block;
  for (const off_t at : {off_t{0}, about.st_size / kBlockBytes * kBlockBytes - kBlockBytes}) {
    if (at + kBlockBytes > about.st_size || at < 0) continue;
    if (::pread(file.get(), block.data(), block.size(), at) == kBlockBytes) return true;
  }
  return false;
}

}  // namespace

bool medium_answers(int directory) {
  Descriptor own(::openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!own) return false;
  const std::unique_ptr<DIR, int (*)(DIR*)> names(::fdopendir(own.get()), &::closedir);
  if (!names) return false;
  own.release();  // the stream closes it
  while (const dirent* entry = ::readdir(names.get())) {
    if (entry->d_type != DT_DIR && gives_a_block(directory, entry->d_name)) return true;
  }
  return false;
}

Error name_error(const char* verb, const std::string& path, int code, Effect effect, int root) {
  Error error = posix_error(verb, path, code, effect);
  if (means_bad_medium(code) && medium_answers(root)) error.kind = ErrorKind::out_of_reach;
  return error;
}

namespace {

class PosixFile : public File, public OpenFileTimes {
 public:
  PosixFile(OpenedFile file, std::string path, Access access, std::shared_ptr<const Descriptor> root)
      : descriptor_(std::move(file.descriptor)),
        size_at_open_(file.size),
        path_(std::move(path)),
        access_(access),
        root_(std::move(root)) {}

  Result<std::size_t> read_at(std::uint64_t offset, std::span<std::uint8_t> out) override {
    CHECK(!direct() || aligned(offset, out));
    std::size_t done = 0;
    int tries = 1;
    while (done < out.size()) {
      const ssize_t count = uninterrupted([&] {
        return ::pread(descriptor_.get(), out.data() + done, out.size() - done, static_cast<off_t>(offset + done));
      });
      if (count < 0 && means_bad_medium(errno) && tries++ < kReadTries) continue;
      if (count < 0) return read_error(errno);
      if (count == 0) break;
      done += static_cast<std::size_t>(count);
      // A direct read stops between two blocks only where the file ends, and cannot go on from there.
      if (direct() && done % kDirectAlignment != 0) break;
    }
    return done;
  }

  Result<void> write_at(std::uint64_t offset, ByteView bytes) override {
    while (!bytes.empty()) {
      const ssize_t count = uninterrupted(
          [&] { return ::pwrite(descriptor_.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset)); });
      if (count <= 0) return posix_error("write", path_, count < 0 ? errno : EIO, Effect::makes);
      bytes = bytes.subspan(static_cast<std::size_t>(count));
      offset += static_cast<std::uint64_t>(count);
    }
    return {};
  }

  Result<std::uint64_t> size() override {
    if (access_ != Access::write) return size_at_open_;
    struct stat about {};
    if (::fstat(descriptor_.get(), &about) != 0) return posix_error("inspect", path_, errno, Effect::looks);
    return static_cast<std::uint64_t>(about.st_size);
  }

  Result<PathStamp> stamp() override {
    const std::optional<PathStamp> stamp = stamp_at(descriptor_.get(), "");
    if (!stamp) return posix_error("inspect", path_, errno, Effect::looks);
    return *stamp;
  }

  Result<void> truncate(std::uint64_t size) override {
    const int result = uninterrupted([&] { return ::ftruncate(descriptor_.get(), static_cast<off_t>(size)); });
    if (result != 0) return posix_error("resize", path_, errno, Effect::makes);
    return {};
  }

  Result<void> preallocate(std::uint64_t size) override {
    const int fd = descriptor_.get();
    struct stat about {};
    if (::fstat(fd, &about) != 0) return posix_error("measure", path_, errno, Effect::looks);
    const off_t more = static_cast<off_t>(size) - about.st_size;
    if (more <= 0 || uninterrupted([&] { return ::fallocate(fd, FALLOC_FL_KEEP_SIZE, about.st_size, more); }) == 0)
      return {};
    const int code = errno;
    // XFS wants free space even for blocks that the file has already.
    if (code == EOPNOTSUPP || code == ENOSYS || static_cast<std::uint64_t>(about.st_blocks) * 512 >= size) return {};
    return posix_error("extend", path_, code, Effect::makes);
  }

  Result<void> sync() override { return sync_point_.sync(&::fdatasync, descriptor_.get(), "sync", path_); }
  int descriptor() const { return descriptor_.get(); }

 private:
  bool direct() const { return access_ == Access::read_direct; }
  static bool aligned(std::uint64_t offset, std::span<std::uint8_t> out) {
    return offset % kDirectAlignment == 0 && out.size() % kDirectAlignment == 0 &&
           reinterpret_cast<std::uintptr_t>(out.data()) % kDirectAlignment == 0;
  }

  Error read_error(int code) const {
    Error error = posix_error("read", path_, code, Effect::looks);
    if (direct() && code == EINVAL) error.kind = ErrorKind::unavailable;
    if (means_bad_medium(code) && medium_answers(root_->get())) error.kind = ErrorKind::corrupt;
    return error;
  }

  const Descriptor descriptor_;
  const std::uint64_t size_at_open_;
  const std::string path_;
  const Access access_;
  const std::shared_ptr<const Descriptor> root_;
  SyncPoint sync_point_;
};

}  // namespace

std::unique_ptr<File> make_posix_file(OpenedFile file, std::string path, Access access,
                                      std::shared_ptr<const Descriptor> root) {
  return std::make_unique<PosixFile>(std::move(file), std::move(path), access, std::move(root));
}

int descriptor_of(File& file) {
  const auto* real = dynamic_cast<const PosixFile*>(&file);
  CHECK(real != nullptr);
  return real->descriptor();
}

}  // namespace holdfast

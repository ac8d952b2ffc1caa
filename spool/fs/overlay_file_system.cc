#include "spool/fs/overlay_file_system.h"

#include <map>
#include <mutex>
#include <utility>

#include "spool/fs/overlay_content.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

using SharedContent = std::shared_ptr<OverlayContent>;

class OverlayFile final : public File {
 public:
  OverlayFile(SharedContent content, std::unique_ptr<File> lower)
      : content_(std::move(content)), lower_(std::move(lower)) {}

  Result<std::size_t> read_at(std::uint64_t offset, std::span<std::uint8_t> out) override {
    return content_->read_at(lower_.get(), offset, out);
  }
  Result<void> write_at(std::uint64_t offset, ByteView bytes) override {
    return content_->write_at(lower_.get(), offset, bytes);
  }
  Result<std::uint64_t> size() override { return content_->size(); }
  Result<void> truncate(std::uint64_t size) override { return content_->truncate(size); }
  Result<void> sync() override { return {}; }

 private:
  const SharedContent content_;
  const std::unique_ptr<File> lower_;
};

Error overlay_error(ErrorKind kind, const std::string& path, const char* cause) {
  return {kind, "cannot use " + path + ": " + cause};
}

class OverlayFileSystem final : public FileSystem {
 public:
  OverlayFileSystem(FileSystem& lower, std::unique_ptr<File> scratch, const OverlayLimits& limits)
      : lower_(lower), max_names_(limits.names), store_(limits.memory_bytes, std::move(scratch)) {}

  Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override;
  Result<void> make_directory(const std::string& path) override;
  Result<void> remove(const std::string& path) override;
  Result<void> remove_directory(const std::string& path) override;
  Result<void> rename(const std::string& from, const std::string& to, Rename rename) override;
  Result<std::unique_ptr<Directory>> open_directory(const std::string& path) override;
  Result<NameInfo> inspect(const std::string& path) override;
  Result<void> list(const std::string& path, const std::function<bool(std::string_view, NameType)>& visit) override;
  Result<void> sync_directory(const std::string&) override { return {}; }
  Result<void> sync_all() override { return {}; }
  Result<SpaceInfo> space() override { return lower_.space(); }
  Result<std::unique_ptr<File>> lock(const std::string&) override {
    return open_content(std::make_shared<OverlayContent>(store_, "", 0));
  }

  Result<void> link(const std::string& from, const std::string& to);
  Result<std::uint64_t> file_number(const std::string& path);

 private:
  // Hides the lower file system's entry of the same name.
  struct Change {
    enum class Kind : std::uint8_t { removed, file, directory } kind = Kind::removed;
    SharedContent content{};
  };

  const Change* change_at(const std::string& path) const;
  Result<void> set(const std::string& path, Change change);
  Result<void> expect_type(const std::string& path, NameType type);
  Result<void> expect_unused(const std::string& path);
  Result<SharedContent> content_at(const std::string& path);
  Result<std::unique_ptr<File>> open_content(const SharedContent& content);

  FileSystem& lower_;
  const std::size_t max_names_;
  BlockStore store_;
  std::recursive_mutex mutex_;                                    // operations are built from each other
  std::map<std::string, std::map<std::string, Change>> changes_;  // by directory, then by name
  std::size_t names_ = 0;
};

class OverlayDirectory final : public Directory {
 public:
  OverlayDirectory(OverlayFileSystem& overlay, const std::string& path) : overlay_(overlay), prefix_(path + '/') {}

  Result<void> link(const std::string& from, const std::string& to) override {
    return overlay_.link(prefix_ + from, prefix_ + to);
  }
  Result<void> remove(const std::string& name) override { return overlay_.remove(prefix_ + name); }
  Result<std::uint64_t> file_number(const std::string& name) override { return overlay_.file_number(prefix_ + name); }

 private:
  OverlayFileSystem& overlay_;
  const std::string prefix_;
};

const OverlayFileSystem::Change* OverlayFileSystem::change_at(const std::string& path) const {
  const auto directory = changes_.find(parent_path(path));
  if (directory == changes_.end()) return nullptr;
  const auto change = directory->second.find(last_name(path));
  return change == directory->second.end() ? nullptr : &change->second;
}

Result<void> OverlayFileSystem::set(const std::string& path, Change change) {
  if (change_at(path) == nullptr) {
    if (names_ == max_names_)
      return Error{ErrorKind::io,
                   "recovering the spool in memory changes too many files; start the service on a writable disk, if "
                   "necessary with a copy of the state directory (`cp -a`)"};
    ++names_;
  }
  changes_[parent_path(path)][last_name(path)] = std::move(change);
  return {};
}

Result<NameInfo> OverlayFileSystem::inspect(const std::string& path) {
  const std::lock_guard lock(mutex_);
  const Change* change = change_at(path);
  if (change == nullptr) return lower_.inspect(path);
  if (change->kind == Change::Kind::removed) return overlay_error(ErrorKind::not_found, path, "it does not exist");
  if (change->kind == Change::Kind::directory) return NameInfo{NameType::directory, 0, 0, 0700, true};
  const std::uint64_t size = change->content->size();
  return NameInfo{NameType::file, size, allocated(size), 0600, true};
}

Result<void> OverlayFileSystem::expect_type(const std::string& path, NameType type) {
  const auto info = inspect(path);
  if (!info) return info.error();
  if (info->type == type) return {};
  return overlay_error(ErrorKind::invalid, path, type == NameType::file ? "not a file" : "not a directory");
}

Result<void> OverlayFileSystem::expect_unused(const std::string& path) {
  const auto info = inspect(path);
  if (info) return overlay_error(ErrorKind::exists, path, "it exists already");
  if (info.error().kind != ErrorKind::not_found) return info.error();
  return expect_type(parent_path(path), NameType::directory);
}

// Copies no data from a lower file.
Result<SharedContent> OverlayFileSystem::content_at(const std::string& path) {
  HOLDFAST_TRY(expect_type(path, NameType::file));
  if (const Change* change = change_at(path)) return change->content;
  const auto info = lower_.inspect(path);
  if (!info) return info.error();
  return std::make_shared<OverlayContent>(store_, path, info->size);
}

Result<std::unique_ptr<File>> OverlayFileSystem::open_content(const SharedContent& content) {
  std::unique_ptr<File> lower;
  if (!content->origin().empty()) {
    auto opened = lower_.open(content->origin(), OpenMode::read);
    if (!opened) return opened.error();
    lower = std::move(*opened);
  }
  return std::unique_ptr<File>(std::make_unique<OverlayFile>(content, std::move(lower)));
}

Result<std::unique_ptr<File>> OverlayFileSystem::open(const std::string& path, OpenMode mode) {
  const std::lock_guard lock(mutex_);
  const bool reading = mode == OpenMode::read || mode == OpenMode::read_direct;
  if (reading && change_at(path) == nullptr) {
    auto lower = lower_.open(path, OpenMode::read);
    if (!lower) return lower.error();
    const auto size = (*lower)->size();
    if (!size) return size.error();
    // Wrapped, because syncing the lower file would fail on a read-only disk.
    return std::unique_ptr<File>(
        std::make_unique<OverlayFile>(std::make_shared<OverlayContent>(store_, path, *size), std::move(*lower)));
  }
  auto content = content_at(path);
  const bool missing = !content && content.error().kind == ErrorKind::not_found;
  if (mode == OpenMode::create_new || (mode == OpenMode::create && missing)) {
    HOLDFAST_TRY(expect_unused(path));
    content = std::make_shared<OverlayContent>(store_, "", 0);
  }
  if (!content) return content.error();
  HOLDFAST_TRY(set(path, {Change::Kind::file, *content}));
  return open_content(*content);
}

Result<void> OverlayFileSystem::make_directory(const std::string& path) {
  const std::lock_guard lock(mutex_);
  HOLDFAST_TRY(expect_unused(path));
  return set(path, {Change::Kind::directory});
}

Result<void> OverlayFileSystem::remove(const std::string& path) {
  const std::lock_guard lock(mutex_);
  const auto info = inspect(path);
  if (!info) return info.error();
  if (info->type == NameType::directory) return overlay_error(ErrorKind::invalid, path, "not a file");
  return set(path, {});
}

// Each of its lower entries is marked as removed by now, so a new directory of this name starts empty.
Result<void> OverlayFileSystem::remove_directory(const std::string& path) {
  const std::lock_guard lock(mutex_);
  bool empty = true;
  HOLDFAST_TRY(list(path, [&](std::string_view, NameType) { return empty = false; }));
  if (!empty) return overlay_error(ErrorKind::invalid, path, "the directory is not empty");
  return set(path, {});
}

Result<void> OverlayFileSystem::rename(const std::string& from, const std::string& to, Rename rename) {
  const std::lock_guard lock(mutex_);
  const auto content = content_at(from);
  if (!content) return content.error();
  auto usable = expect_unused(to);
  if (!usable && usable.error().kind == ErrorKind::exists && rename == Rename::replace)
    usable = expect_type(to, NameType::file);
  if (!usable || from == to) return usable;
  HOLDFAST_TRY(set(to, {Change::Kind::file, *content}));
  return set(from, {});
}

Result<void> OverlayFileSystem::link(const std::string& from, const std::string& to) {
  const std::lock_guard lock(mutex_);
  const auto content = content_at(from);
  if (!content) return content.error();
  HOLDFAST_TRY(expect_unused(to));
  HOLDFAST_TRY(set(from, {Change::Kind::file, *content}));
  return set(to, {Change::Kind::file, *content});
}

Result<std::uint64_t> OverlayFileSystem::file_number(const std::string& path) {
  constexpr std::uint64_t kNewFile = std::uint64_t{1} << 63;  // distinct from inode numbers
  const std::lock_guard lock(mutex_);
  const auto content = content_at(path);
  if (!content) return content.error();
  const std::string& origin = (*content)->origin();
  if (parent_path(origin).empty()) return kNewFile | reinterpret_cast<std::uintptr_t>(content->get());
  const auto directory = lower_.open_directory(parent_path(origin));
  if (!directory) return directory.error();
  return (*directory)->file_number(last_name(origin));
}

Result<std::unique_ptr<Directory>> OverlayFileSystem::open_directory(const std::string& path) {
  HOLDFAST_TRY(expect_type(path, NameType::directory));
  return std::unique_ptr<Directory>(std::make_unique<OverlayDirectory>(*this, path));
}

Result<void> OverlayFileSystem::list(const std::string& path,
                                     const std::function<bool(std::string_view, NameType)>& visit) {
  const std::lock_guard lock(mutex_);
  HOLDFAST_TRY(expect_type(path, NameType::directory));
  const auto found = changes_.find(path);
  if (found == changes_.end() && change_at(path) == nullptr) return lower_.list(path, visit);
  const std::map<std::string, Change>& changed = changes_[path];
  for (const auto& [name, change] : changed) {
    if (change.kind == Change::Kind::removed) continue;
    if (!visit(name, change.kind == Change::Kind::file ? NameType::file : NameType::directory)) return {};
  }
  if (change_at(path) != nullptr) return {};
  return lower_.list(path, [&](std::string_view name, NameType type) {
    return changed.contains(std::string(name)) || visit(name, type);
  });
}

}  // namespace

std::unique_ptr<FileSystem> make_overlay_file_system(FileSystem& lower, std::unique_ptr<File> scratch,
                                                     const OverlayLimits& limits) {
  return std::make_unique<OverlayFileSystem>(lower, std::move(scratch), limits);
}

}  // namespace holdfast

#include "spool/fs/overlay_file_system.h"

#include <algorithm>
#include <map>
#include <mutex>
#include <string>
#include <utility>

#include "spool/fs/block_store.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

std::size_t offset_in_block(std::uint64_t offset) {
  return static_cast<std::size_t>(offset % BlockStore::kBlockSize);
}

// How many of `wanted` bytes from `offset` lie before `end`.
std::size_t bytes_before(std::uint64_t end, std::uint64_t offset, std::size_t wanted) {
  return static_cast<std::size_t>(std::min<std::uint64_t>(wanted, end - std::min(end, offset)));
}

// The content of one file of an overlay: the start of a lower file, if any, and the blocks written over or after it.
// Threads: any.
class OverlayContent {
 public:
  // `origin` is the lower file's path, or empty for a new file.
  OverlayContent(BlockStore& store, std::string origin, std::uint64_t size)
      : store_(store), origin_(std::move(origin)), origin_bytes_(size), size_(size) {}
  ~OverlayContent();
  OverlayContent(const OverlayContent&) = delete;
  OverlayContent& operator=(const OverlayContent&) = delete;

  const std::string& origin() const { return origin_; }
  std::uint64_t size() const;
  // As those of File. `lower` is the origin opened for reading, or null if there is none.
  Result<std::size_t> read_at(File* lower, std::uint64_t offset, std::span<std::uint8_t> out);
  Result<void> write_at(File* lower, std::uint64_t offset, ByteView bytes);
  Result<void> truncate(std::uint64_t size);

 private:
  Result<void> read_unchanged(File* lower, std::uint64_t offset, std::span<std::uint8_t> out) const;

  BlockStore& store_;
  const std::string origin_;
  mutable std::mutex mutex_;
  std::uint64_t origin_bytes_;  // that truncation has left
  std::uint64_t size_;
  std::map<std::uint64_t, BlockStore::Id> blocks_;  // by offset; zeros beyond size_
};

OverlayContent::~OverlayContent() {
  for (const auto& [offset, id] : blocks_) store_.release(id);
}

std::uint64_t OverlayContent::size() const {
  const std::lock_guard lock(mutex_);
  return size_;
}

Result<void> OverlayContent::read_unchanged(File* lower, std::uint64_t offset, std::span<std::uint8_t> out) const {
  const std::size_t wanted = bytes_before(origin_bytes_, offset, out.size());
  const auto count = wanted == 0 ? Result<std::size_t>(0) : lower->read_at(offset, out.first(wanted));
  if (!count) return count.error();
  std::ranges::fill(out.subspan(*count), std::uint8_t{0});
  return {};
}

Result<std::size_t> OverlayContent::read_at(File* lower, std::uint64_t offset, std::span<std::uint8_t> out) {
  const std::lock_guard lock(mutex_);
  const std::size_t total = bytes_before(size_, offset, out.size());
  for (out = out.first(total); !out.empty();) {
    const std::size_t skipped = offset_in_block(offset);
    const auto next = blocks_.lower_bound(offset - skipped);
    std::size_t count = bytes_before(next == blocks_.end() ? size_ : next->first, offset, out.size());
    if (count > 0) {
      HOLDFAST_TRY(read_unchanged(lower, offset, out.first(count)));
    } else {
      BlockStore::Block block{};
      HOLDFAST_TRY(store_.read(next->second, block));
      count = std::min(out.size(), block.size() - skipped);
      std::ranges::copy(std::span(block).subspan(skipped, count), out.begin());
    }
    offset += count;
    out = out.subspan(count);
  }
  return total;
}

Result<void> OverlayContent::write_at(File* lower, std::uint64_t offset, ByteView bytes) {
  const std::lock_guard lock(mutex_);
  while (!bytes.empty()) {
    BlockStore::Block block{};
    const std::size_t skipped = offset_in_block(offset);
    const std::size_t count = std::min(bytes.size(), block.size() - skipped);
    const std::uint64_t start = offset - skipped;
    const auto stored = blocks_.find(start);
    if (count < block.size())
      HOLDFAST_TRY(stored == blocks_.end() ? read_unchanged(lower, start, block) : store_.read(stored->second, block));
    std::ranges::copy(bytes.first(count), std::span(block).subspan(skipped).begin());
    if (stored == blocks_.end()) {
      const auto id = store_.add(block);
      if (!id) return id.error();
      blocks_.emplace(start, *id);
    } else {
      HOLDFAST_TRY(store_.write(stored->second, block));
    }
    offset += count;
    size_ = std::max(size_, offset);
    bytes = bytes.subspan(count);
  }
  return {};
}

Result<void> OverlayContent::truncate(std::uint64_t size) {
  const std::lock_guard lock(mutex_);
  const std::size_t kept = offset_in_block(size);
  if (const auto last = blocks_.find(size - kept); kept > 0 && last != blocks_.end()) {
    BlockStore::Block block{};
    HOLDFAST_TRY(store_.read(last->second, block));
    std::ranges::fill(std::span(block).subspan(kept), std::uint8_t{0});
    HOLDFAST_TRY(store_.write(last->second, block));
  }
  for (auto block = blocks_.lower_bound(size); block != blocks_.end(); block = blocks_.erase(block))
    store_.release(block->second);
  origin_bytes_ = std::min(origin_bytes_, size);
  size_ = size;
  return {};
}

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

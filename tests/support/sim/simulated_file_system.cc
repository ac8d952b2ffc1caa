#include "tests/support/sim/simulated_file_system.h"

#include <algorithm>

#include "spool/fs/path.h"
#include "tests/support/sim/simulated_disk.h"

namespace holdfast {

namespace {

using MaybeFault = std::optional<Fault>;

bool writes_to_medium_fail(const MaybeFault& fault) {
  return fault && fault->kind == FaultKind::io;
}

class SimulatedFile : public File {
 public:
  SimulatedFile(std::shared_ptr<SimulatedDisk> disk, NodePtr node, std::string path, OpenMode mode, bool lock)
      : disk_(std::move(disk)),
        node_(std::move(node)),
        path_(std::move(path)),
        mode_(mode),
        lock_(lock),
        life_(disk_->life) {
    ++node_->handles;
    if (lock_) node_->locked = true;
  }

  ~SimulatedFile() override {
    const std::lock_guard guard(disk_->mutex);
    if (life_ != disk_->life) return;
    if (lock_) node_->locked = false;
    disk_->release(node_);
  }

  Result<std::size_t> read_at(std::uint64_t offset, std::span<std::uint8_t> out) override {
    const bool direct = mode_ == OpenMode::read_direct;
    CHECK(!direct || aligned(offset, out));
    const Call call{"read", path_, Nature::reads};
    return disk_->take(call, life_, [&](const MaybeFault&) -> Result<std::size_t> {
      using From = SimulatedContent::From;
      if (node_->content.touches_bad_block(offset, out.size())) return failed(call, ErrorKind::corrupt, "a bad block");
      return node_->content.read(direct ? From::direct : From::cache, offset, out);
    });
  }

  Result<void> write_at(std::uint64_t offset, ByteView bytes) override {
    const Call call{"write", path_, Nature::writes, node_.get(), offset, bytes.size()};
    return disk_->take(call, life_, [&](const MaybeFault& fault) -> Result<void> {
      if (!writable()) return failed(call, ErrorKind::io, "opened for reading");
      if (disk_->read_only) return failed(call, ErrorKind::full, "the file system is read-only");
      if (!node_->content.can_write(offset, bytes.size())) return failed(call, ErrorKind::io, "a bad block");
      const auto fits = [&](ByteView some) {
        return node_->content.new_blocks(offset, some.size()) <= disk_->free_blocks();
      };
      const bool stops = fault && (fault->kind == FaultKind::short_write || fault->kind == FaultKind::full);
      const bool whole = !stops && fits(bytes);
      const ByteView written = whole ? bytes : bytes.first(bytes.size() / 2);
      if (fits(written)) disk_->write(node_, offset, written);
      if (whole) return {};
      const bool short_write = fault && fault->kind == FaultKind::short_write;
      return failed(call, short_write ? ErrorKind::io : ErrorKind::full, "it stopped half-way");
    });
  }

  Result<std::uint64_t> size() override {
    return disk_->take({"measure", path_, Nature::reads}, life_,
                       [&](const MaybeFault&) -> Result<std::uint64_t> { return node_->content.size(); });
  }

  Result<void> truncate(std::uint64_t size) override {
    const Call call{"resize", path_, grows_to(size) ? Nature::makes : Nature::removes, nullptr, size, 0};
    return disk_->take(call, life_, [&](const MaybeFault&) -> Result<void> {
      if (!writable()) return failed(call, ErrorKind::io, "opened for reading");
      if (disk_->read_only) return failed(call, ErrorKind::full, "the file system is read-only");
      disk_->truncate(node_, size);
      return {};
    });
  }

  Result<void> preallocate(std::uint64_t size) override {
    const auto missing = [&] { return node_->content.new_blocks(0, size); };
    if (const std::lock_guard guard(disk_->mutex); missing() == 0) return {};
    const Call call{"preallocate", path_, Nature::makes, nullptr, size, 0};
    return disk_->take(call, life_, [&](const MaybeFault&) -> Result<void> {
      if (disk_->read_only || missing() > disk_->free_blocks()) return failed(call, ErrorKind::full, "no space");
      disk_->blocks_used += missing();
      node_->content.preallocate(allocated(size) / kPageSize);
      return {};
    });
  }

  Result<void> sync() override {
    const Call call{"sync", path_, Nature::syncs};
    return disk_->take(call, life_, [&](const MaybeFault& fault) -> Result<void> {
      if (fault && fault->kind == FaultKind::power_cut) return {};  // whatever was unsynced stays so
      if (writes_to_medium_fail(fault)) {
        node_->content.fail_sync(fault->partly ? &disk_->dice : nullptr);
        return failed(call, ErrorKind::io, "a fault was asked for");
      }
      if (disk_->read_only) return failed(call, ErrorKind::io, "read-only");
      node_->content.sync();
      return {};
    });
  }

 private:
  bool grows_to(std::uint64_t size) const {
    const std::lock_guard guard(disk_->mutex);
    return node_->content.size() < size;
  }
  bool writable() const { return mode_ != OpenMode::read && mode_ != OpenMode::read_direct; }
  static bool aligned(std::uint64_t offset, std::span<std::uint8_t> out) {
    return offset % kDirectAlignment == 0 && out.size() % kDirectAlignment == 0 &&
           reinterpret_cast<std::uintptr_t>(out.data()) % kDirectAlignment == 0;
  }

  const std::shared_ptr<SimulatedDisk> disk_;
  const NodePtr node_;
  const std::string path_;
  const OpenMode mode_;
  const bool lock_;
  const std::uint64_t life_;
};

class SimulatedDirectory : public Directory {
 public:
  SimulatedDirectory(FileSystem& fs, SimulatedDisk& disk, const std::string& path)
      : fs_(fs), disk_(disk), prefix_(path + "/") {}

  Result<void> link(const std::string& from, const std::string& to) override {
    const std::string path = prefix_ + to;
    const Call call{"link", path, Nature::makes};
    return disk_.take(call, disk_.kAnyLife, [&](const MaybeFault&) -> Result<void> {
      HOLDFAST_TRY(disk_.reach(call, path));
      const auto node = disk_.find(call, prefix_ + from);
      if (!node.ok()) return node.error();
      const auto place = disk_.place(call, path);
      if (!place.ok()) return place.error();
      if (place->node()) return failed(call, ErrorKind::exists, "it exists");
      if ((*node)->type == NameType::directory) return failed(call, ErrorKind::invalid, "a directory");
      if (disk_.read_only) return failed(call, ErrorKind::full, "the file system is read-only");
      ++(*node)->links;
      set_name(*place->directory, place->name, {++disk_.operation, *node, {}, {}});
      disk_.note_unsynced(place->directory);
      return {};
    });
  }

  Result<void> remove(const std::string& name) override { return fs_.remove(prefix_ + name); }

  Result<std::uint64_t> file_number(const std::string& name) override {
    const std::string path = prefix_ + name;
    const Call call{"inspect", path, Nature::reads};
    return disk_.take(call, disk_.kAnyLife, [&](const MaybeFault&) -> Result<std::uint64_t> {
      HOLDFAST_TRY(disk_.reach(call, path));
      const auto node = disk_.find(call, path);
      if (!node.ok()) return node.error();
      return std::uint64_t{reinterpret_cast<std::uintptr_t>(node->get())};
    });
  }

 private:
  FileSystem& fs_;
  SimulatedDisk& disk_;
  const std::string prefix_;
};

bool creates(OpenMode mode) {
  return mode == OpenMode::create || mode == OpenMode::create_new;
}

// Under the disk's lock.
Result<NodePtr> open_node(SimulatedDisk& disk, const Call& call, OpenMode mode) {
  HOLDFAST_TRY(disk.reach(call, call.path));
  const auto place = disk.place(call, call.path);
  if (!place.ok()) return place.error();
  NodePtr node = place->node();
  if (!node && creates(mode)) return disk.make(call, *place, NameType::file);
  if (!node) return failed(call, ErrorKind::not_found, "no such file or directory");
  if (mode == OpenMode::create_new) return failed(call, ErrorKind::exists, "it exists");
  if (node->type != NameType::file) return failed(call, ErrorKind::invalid, "not a file");
  if (mode == OpenMode::read_direct && !disk.direct_reads) {
    return failed(call, ErrorKind::unavailable, "no direct reads here");
  }
  const bool writes = mode == OpenMode::write || mode == OpenMode::create;
  if (writes && disk.read_only) return failed(call, ErrorKind::io, "the file system is read-only");
  return node;
}

bool is_empty(const Node& directory) {
  return std::ranges::none_of(directory.names, [](const auto& entry) { return entry.second.now != nullptr; });
}

// What stands in the way of a rename, beside what may be replaced.
std::optional<Error> rename_refused(const Call& call, const Place& from, const Place& to, Rename rename) {
  const NodePtr node = from.node();
  const NodePtr replaced = to.node();
  if (!node) return failed(call, ErrorKind::not_found, "no such file or directory");
  if (rename == Rename::exchange && !replaced) return failed(call, ErrorKind::not_found, "no such file or directory");
  if (!replaced || rename == Rename::exchange) return std::nullopt;
  if (rename == Rename::no_replace) return failed(call, ErrorKind::exists, "the new name exists");
  const bool directory = node->type == NameType::directory;
  if (directory != (replaced->type == NameType::directory)) {
    return failed(call, ErrorKind::invalid, "one is a directory, the other is not");
  }
  if (node != replaced && !is_empty(*replaced)) return failed(call, ErrorKind::invalid, "the directory is not empty");
  return std::nullopt;
}

}  // namespace

SimulatedFileSystem::SimulatedFileSystem(std::uint64_t seed) : disk_(std::make_shared<SimulatedDisk>(seed)) {}
SimulatedFileSystem::SimulatedFileSystem(std::shared_ptr<SimulatedDisk> disk) : disk_(std::move(disk)) {}
SimulatedFileSystem::~SimulatedFileSystem() = default;

Result<std::unique_ptr<File>> SimulatedFileSystem::open(const std::string& path, OpenMode mode) {
  const bool creating = creates(mode);
  const Call call{creating ? "create" : "open", path, creating ? Nature::makes : Nature::reads};
  return disk_->take(call, disk_->kAnyLife, [&](const MaybeFault&) -> Result<std::unique_ptr<File>> {
    auto node = open_node(*disk_, call, mode);
    if (!node.ok()) return node.error();
    return std::unique_ptr<File>(std::make_unique<SimulatedFile>(disk_, *std::move(node), path, mode, false));
  });
}

Result<std::unique_ptr<File>> SimulatedFileSystem::lock(const std::string& path) {
  const Call call{"lock", path, Nature::makes};
  return disk_->take(call, disk_->kAnyLife, [&](const MaybeFault&) -> Result<std::unique_ptr<File>> {
    auto node = open_node(*disk_, call, OpenMode::create);
    if (!node.ok()) return node.error();
    if ((*node)->locked) return failed(call, ErrorKind::unavailable, "another holds it");
    return std::unique_ptr<File>(
        std::make_unique<SimulatedFile>(disk_, *std::move(node), path, OpenMode::create, true));
  });
}

Result<void> SimulatedFileSystem::make_directory(const std::string& path) {
  const Call call{"make", path, Nature::makes};
  return disk_->take(call, disk_->kAnyLife, [&](const MaybeFault&) -> Result<void> {
    HOLDFAST_TRY(disk_->reach(call, path));
    const auto place = disk_->place(call, path);
    if (!place.ok()) return place.error();
    if (place->node()) return failed(call, ErrorKind::exists, "it exists");
    const auto made = disk_->make(call, *place, NameType::directory);
    if (made.ok()) return {};
    return made.error();
  });
}

Result<void> SimulatedFileSystem::remove(const std::string& path) {
  return take_away({"remove", path, Nature::removes}, NameType::file);
}

Result<void> SimulatedFileSystem::remove_directory(const std::string& path) {
  return take_away({"remove_directory", path, Nature::removes}, NameType::directory);
}

Result<void> SimulatedFileSystem::take_away(const Call& call, NameType type) {
  return disk_->take(call, disk_->kAnyLife, [&](const MaybeFault&) -> Result<void> {
    HOLDFAST_TRY(disk_->reach(call, call.path));
    const auto place = disk_->place(call, call.path);
    if (!place.ok()) return place.error();
    const NodePtr node = place->node();
    if (!node) return failed(call, ErrorKind::not_found, "no such file or directory");
    if ((node->type == NameType::directory) != (type == NameType::directory))
      return failed(call, ErrorKind::invalid, type == NameType::directory ? "not a directory" : "a directory");
    if (!is_empty(*node)) return failed(call, ErrorKind::invalid, "the directory is not empty");
    if (disk_->read_only) return failed(call, ErrorKind::io, "the file system is read-only");
    set_name(*place->directory, place->name, {++disk_->operation, nullptr, {}, {}});
    disk_->note_unsynced(place->directory);
    disk_->unname(node);
    return {};
  });
}

Result<void> SimulatedFileSystem::rename(const std::string& from, const std::string& to, Rename rename) {
  const std::string both = from + " to " + to;
  const Call call{"rename", both, Nature::makes};
  return disk_->take(call, disk_->kAnyLife, [&](const MaybeFault&) -> Result<void> {
    HOLDFAST_TRY(disk_->reach(call, from));
    HOLDFAST_TRY(disk_->reach(call, to));
    const auto old_place = disk_->place(call, from);
    if (!old_place.ok()) return old_place.error();
    const auto new_place = disk_->place(call, to);
    if (!new_place.ok()) return new_place.error();
    if (const auto refused = rename_refused(call, *old_place, *new_place, rename)) return *refused;
    if (old_place->node() == new_place->node()) return {};
    if (to.starts_with(from + "/")) return failed(call, ErrorKind::io, "into itself");
    if (disk_->read_only) return failed(call, ErrorKind::full, "the file system is read-only");
    disk_->rename(*old_place, *new_place, rename);
    return {};
  });
}

Result<std::unique_ptr<Directory>> SimulatedFileSystem::open_directory(const std::string& path) {
  const Call call{"open", path, Nature::reads};
  return disk_->take(call, disk_->kAnyLife, [&](const MaybeFault&) -> Result<std::unique_ptr<Directory>> {
    HOLDFAST_TRY(disk_->reach(call, path));
    const auto node = disk_->find(call, path);
    if (!node.ok()) return node.error();
    if ((*node)->type != NameType::directory) return failed(call, ErrorKind::invalid, "not a directory");
    return std::unique_ptr<Directory>(std::make_unique<SimulatedDirectory>(*this, *disk_, path));
  });
}

Result<NameInfo> SimulatedFileSystem::inspect(const std::string& path) {
  const Call call{"inspect", path, Nature::reads};
  return disk_->take(call, disk_->kAnyLife, [&](const MaybeFault&) -> Result<NameInfo> {
    HOLDFAST_TRY(disk_->reach(call, path));
    const auto node = disk_->find(call, path);
    if (!node.ok()) return node.error();
    const Node& it = **node;
    const std::uint64_t bytes = it.content.blocks() * kPageSize + allocated(it.most_names * disk_->bytes_per_name);
    return NameInfo{it.type, it.content.size(), bytes, it.mode, it.ours, it.links};
  });
}

Result<void> SimulatedFileSystem::list(const std::string& path,
                                       const std::function<bool(std::string_view, NameType)>& visit) {
  const Call call{"list", path, Nature::reads};
  std::vector<std::pair<std::string, NameType>> names;
  const Result<void> read = disk_->take(call, disk_->kAnyLife, [&](const MaybeFault&) -> Result<void> {
    HOLDFAST_TRY(disk_->reach(call, path));
    const auto node = disk_->find(call, path);
    if (!node.ok()) return node.error();
    if ((*node)->type != NameType::directory) return failed(call, ErrorKind::invalid, "not a directory");
    for (const auto& [name, entry] : (*node)->names) {
      if (entry.now) names.emplace_back(name, entry.now->type);
    }
    return {};
  });
  if (!read.ok()) return read;
  // In no order that anyone could get used to, and always in the same one.
  Dice shuffle(disk_->order_seed);
  for (std::size_t left = names.size(); left > 1; --left) std::swap(names[left - 1], names[shuffle.below(left)]);
  for (const auto& [name, type] : names) {
    if (!visit(name, type)) break;
  }
  return {};
}

Result<void> SimulatedFileSystem::sync_directory(const std::string& path) {
  const Call call{"sync_directory", path, Nature::syncs};
  return disk_->take(call, disk_->kAnyLife, [&](const MaybeFault& fault) -> Result<void> {
    const auto node = disk_->find(call, path);
    if (!node.ok()) return node.error();
    if ((*node)->type != NameType::directory) return failed(call, ErrorKind::invalid, "not a directory");
    if (writes_to_medium_fail(fault)) return failed(call, ErrorKind::io, "a fault was asked for");
    if (disk_->read_only) return failed(call, ErrorKind::io, "read-only");
    if (!fault) settle_names(**node);
    return {};
  });
}

Result<void> SimulatedFileSystem::sync_all() {
  static const std::string everything;
  const Call call{"sync_all", everything, Nature::syncs};
  return disk_->take(call, disk_->kAnyLife, [&](const MaybeFault& fault) -> Result<void> {
    if (writes_to_medium_fail(fault)) {
      disk_->fail_sync_all(fault->partly ? &disk_->dice : nullptr);
      return failed(call, ErrorKind::io, "a fault was asked for");
    }
    if (disk_->read_only) return failed(call, ErrorKind::io, "read-only");
    if (!fault && disk_->kind.syncs_whole) disk_->sync_all();
    return {};
  });
}

Result<SpaceInfo> SimulatedFileSystem::space() {
  static const std::string everything;
  return disk_->take({"measure", everything, Nature::reads}, disk_->kAnyLife,
                     [&](const MaybeFault&) -> Result<SpaceInfo> {
                       SpaceInfo info = disk_->kind;
                       info.total_bytes = disk_->block_capacity * kPageSize;
                       info.free_bytes = disk_->free_blocks() * kPageSize;
                       info.total_inodes = disk_->inode_capacity;
                       info.free_inodes = disk_->free_inodes();
                       return info;
                     });
}

}  // namespace holdfast

// A logger's directory in memory, with the inodes and times by which followed files are recognised. The test changes
// it, and holdfast can only read it. Threads: one.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "spool/fs/file_times.h"
#include "tests/support/sim/faulty_file_system.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {

class LoggerDisk {
 public:
  // Only "ext4" has birth times. "vfat" gets new inodes with each mount. All use a free inode again at once.
  LoggerDisk(SimulatedClock& clock, std::string type) : clock_(clock), type_(std::move(type)) {
    empty_.set_type(type_, true, true);
  }

  const std::string& type() const { return type_; }
  bool has(const std::string& path) const { return names_.contains(path); }
  const std::string& text(const std::string& path) const { return names_.at(path)->text; }
  PathStamp& stamp(const std::string& path) { return names_.at(path)->stamp; }

  void write(const std::string& path, std::string text) {
    std::shared_ptr<Node>& node = names_[path];
    if (!node) node = create();
    node->text = std::move(text);
    node->stamp.size = node->text.size();
    node->stamp.modified_ns = node->stamp.changed_ns = now();
  }
  void append(const std::string& path, const std::string& more) { write(path, has(path) ? text(path) + more : more); }
  void remove(const std::string& path) {
    stamp(path).links = 0;
    names_.erase(path);
  }
  void rename(const std::string& from, const std::string& to) {
    if (has(to)) remove(to);
    names_[to] = names_.extract(from).mapped();
    stamp(to).changed_ns = now();
  }
  void mount_again() {
    constexpr std::uint64_t kInodesPerMount = 1000;
    if (type_ != "vfat") return;
    first_inode_ += kInodesPerMount;
    for (const auto& [path, node] : names_) node->stamp.inode += kInodesPerMount;
  }

  // This outlives the result.
  std::unique_ptr<FileSystem> open() { return std::make_unique<View>(*this); }

  std::function<void()> before_lookup = [] {};  // runs whenever holdfast opens a path or asks for its stamp

 private:
  struct Node {
    std::string text;
    PathStamp stamp;
  };

  static Error read_only() { return {ErrorKind::invalid, "the disk is read-only"}; }

  class OpenNode final : public File, public OpenFileTimes {
   public:
    OpenNode(std::shared_ptr<Node> node, SimulatedClock& clock) : node_(std::move(node)), clock_(clock) {}
    Result<std::size_t> read_at(std::uint64_t offset, std::span<std::uint8_t> out) override {
      clock_.advance(std::chrono::milliseconds(2));  // so that a loop with a deadline ends
      const ByteView rest =
          as_bytes(node_->text).subspan(static_cast<std::size_t>(std::min(offset, node_->stamp.size)));
      const std::size_t size = std::min(rest.size(), out.size());
      std::copy_n(rest.data(), size, out.data());
      return size;
    }
    Result<std::uint64_t> size() override { return node_->stamp.size; }
    Result<PathStamp> stamp() override { return node_->stamp; }
    Result<void> write_at(std::uint64_t /*offset*/, ByteView /*bytes*/) override { return read_only(); }
    Result<void> truncate(std::uint64_t /*size*/) override { return read_only(); }
    Result<void> sync() override { return read_only(); }

   private:
    const std::shared_ptr<Node> node_;
    SimulatedClock& clock_;
  };

  class View final : public FaultyFileSystem, public FileTimes {
   public:
    explicit View(LoggerDisk& disk)
        : FaultyFileSystem(disk.empty_, [](auto, auto) { return std::optional<Error>(); }), disk_(disk) {}
    Result<std::unique_ptr<File>> open(const std::string& path, OpenMode /*mode*/) override {
      disk_.before_lookup();
      if (!disk_.has(path)) return Error{ErrorKind::not_found, "no such file"};
      return std::unique_ptr<File>(std::make_unique<OpenNode>(disk_.names_.at(path), disk_.clock_));
    }
    Result<void> list(const std::string& path, const std::function<bool(std::string_view, NameType)>& visit) override {
      const std::string prefix = path.empty() ? "" : path + '/';
      std::string_view previous;
      for (const auto& [whole, node] : disk_.names_) {
        if (!whole.starts_with(prefix)) continue;
        const std::string_view rest = std::string_view(whole).substr(prefix.size());
        const std::string_view name = rest.substr(0, rest.find('/'));
        if (name != previous && !visit(name, name == rest ? NameType::file : NameType::directory)) break;
        previous = name;
      }
      return {};
    }
    Result<PathStamp> stamp(const std::string& path) override {
      disk_.before_lookup();
      const auto found = disk_.names_.find(path);
      if (found == disk_.names_.end()) return Error{ErrorKind::not_found, "no such file"};
      return found->second->stamp;
    }
    Result<void> set_modified(const std::string& /*path*/, std::int64_t /*modified_ns*/) override {
      return read_only();
    }
    Result<RootIdentity> root_identity() override { return RootIdentity{1, 1}; }

   private:
    LoggerDisk& disk_;
  };

  std::int64_t now() const { return clock_.wall().since_1970.count(); }

  std::shared_ptr<Node> create() {
    auto slot = std::ranges::find_if(inodes_, [](const std::weak_ptr<Node>& node) { return node.expired(); });
    if (slot == inodes_.end()) slot = inodes_.emplace(slot);
    auto node = std::make_shared<Node>();
    node->stamp = {.type = NameType::file,
                   .inode = first_inode_ + static_cast<std::uint64_t>(slot - inodes_.begin()),
                   .links = 1,
                   .born_ns = type_ == "ext4" ? now() : 0};
    *slot = node;
    return node;
  }

  SimulatedClock& clock_;
  const std::string type_;
  SimulatedFileSystem empty_;  // serves the calls that View does not implement
  std::map<std::string, std::shared_ptr<Node>> names_;
  std::vector<std::weak_ptr<Node>> inodes_;
  std::uint64_t first_inode_ = 10;
};

}  // namespace holdfast

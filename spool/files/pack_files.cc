#include "spool/files/pack_files.h"

#include <algorithm>

namespace holdfast {
namespace {

// Direct reads of any range.
class UncachedFile final : public File {
 public:
  UncachedFile(FileSystem& fs, std::string path, std::unique_ptr<File> cached)
      : fs_(fs), path_(std::move(path)), cached_(std::move(cached)) {}

  Result<std::size_t> read_at(std::uint64_t offset, std::span<std::uint8_t> out) override {
    Bytes bytes;
    if (!out.empty())
      HOLDFAST_TRY(read_range_from_medium(fs_, path_, static_cast<std::size_t>(offset), out.size(), bytes));
    std::ranges::copy(bytes, out.begin());
    return bytes.size();
  }
  Result<void> write_at(std::uint64_t offset, ByteView bytes) override { return cached_->write_at(offset, bytes); }
  Result<std::uint64_t> size() override { return cached_->size(); }
  Result<void> truncate(std::uint64_t size) override { return cached_->truncate(size); }
  Result<void> sync() override { return cached_->sync(); }

 private:
  FileSystem& fs_;
  const std::string path_;
  const std::unique_ptr<File> cached_;
};

}  // namespace

RecordId PackFiles::shortened(RecordId id) const {
  std::ranges::fill(std::span(id.bytes).subspan(std::min(name_bytes_, id.bytes.size())), std::uint8_t{0});
  return id;
}

Result<std::unique_ptr<File>> PackFiles::open(const PackKey& pack) {
  auto file = fs_.open(pack_path(pack), OpenMode::read);
  const bool is_unreadable = !file && file.error().kind == ErrorKind::out_of_reach;
  if (file || (file.error().kind != ErrorKind::not_found && !is_unreadable)) return file;
  const std::lock_guard lock(search_mutex_);
  if (searched_ == pack) {
    if (found_path_.empty()) return file;
    auto other = fs_.open(found_path_, OpenMode::read);
    if (other || other.error().kind != ErrorKind::not_found) return other;
  }
  auto opened = directory(pack.directory);
  if (!opened) return opened.error();
  const auto names = opened->names_of(pack.id);
  if (!names && (!is_unreadable || names.error().kind != ErrorKind::out_of_reach)) return names.error();
  searched_ = pack;
  found_path_ = !names || names->empty() ? std::string() : opened->path(names->front());
  if (found_path_.empty()) return file;
  return fs_.open(found_path_, OpenMode::read);
}

Result<std::unique_ptr<File>> PackFiles::open_durable(const std::string& path) const {
  auto file = fs_.open(path, OpenMode::read);
  if (!file) return file;
  HOLDFAST_TRY((*file)->sync());
  return std::unique_ptr<File>(std::make_unique<UncachedFile>(fs_, path, *std::move(file)));
}

Result<std::optional<PackContent>> PackFiles::read(const PackKey& pack) {
  const auto file = open(pack);
  if (!file && file.error().kind == ErrorKind::not_found) return std::optional<PackContent>();
  if (!file) return file.error();
  return read_pack_content(**file, namer_, pack.id);
}

}  // namespace holdfast

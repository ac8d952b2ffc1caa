#include "appliance/intake/sources/directory/follow/file_contents.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "appliance/intake/sources/directory/files/row_reader.h"
#include "forwarder/encoding/expansion.h"

namespace holdfast {
namespace {

// Measuring an archive holds up the source's other files, so it must end within seconds.
constexpr std::uint64_t kMostArchiveContent = std::uint64_t{1} << 30;
constexpr std::uint64_t kSmallArchiveContent = std::uint64_t{64} << 20, kMostArchiveRatio = 500;
constexpr std::size_t kArchivePiece = std::size_t{16} << 10;
constexpr std::size_t kArchiveLookBack = std::size_t{256} << 10;  // more than a RowReader reads ahead
constexpr std::size_t kMostKeptArchives = 3;

using MakeExpander = std::unique_ptr<Expander> (*)();

MakeExpander expander_for(std::string_view start) {
  if (start.starts_with("\x1f\x8b\x08")) return make_gzip_expander;
  return start.starts_with("\x28\xb5\x2f\xfd") ? make_zstd_expander : nullptr;
}

}  // namespace

class FileContents::Archive {
 public:
  Archive(const PathStamp& stamp, MakeExpander make) : stamp_(stamp), make_(make) {}

  // A rename changes only the inode's time.
  bool is(const PathStamp& other) const {
    return other.inode == stamp_.inode && other.size == stamp_.size && other.modified_ns == stamp_.modified_ns &&
           (other.inode != 0 || other == stamp_);
  }

  Result<std::uint64_t> size(File& raw) {
    while (!size_ && !refusal_) {
      HOLDFAST_TRY(expand_piece(raw));
      forget_before(end());
    }
    if (refusal_) return *refusal_;
    return size_.value_or(0);
  }

  Result<std::size_t> read(File& raw, std::uint64_t offset, std::span<std::uint8_t> out) {
    if (offset + out.size() <= head_.size()) {
      std::copy_n(&head_[static_cast<std::size_t>(offset)], out.size(), out.begin());
      return out.size();
    }
    if (offset < window_start_) expander_.reset();
    while ((!expander_ || (end() < offset + out.size() && !is_at_end_))) {
      HOLDFAST_TRY(expand_piece(raw));
      forget_before(offset);
    }
    const ByteView rest = ByteView(window_).subspan(static_cast<std::size_t>(std::min(offset, end()) - window_start_));
    const std::size_t size = std::min(rest.size(), out.size());
    std::copy_n(rest.begin(), size, out.begin());
    return size;
  }

 private:
  std::uint64_t end() const { return window_start_ + window_.size(); }

  void forget_before(std::uint64_t offset) {
    const std::uint64_t behind = std::min(offset, end()) - window_start_;
    if (behind < 2 * kArchiveLookBack) return;
    window_.erase(window_.begin(), window_.begin() + static_cast<std::ptrdiff_t>(behind - kArchiveLookBack));
    window_start_ += behind - kArchiveLookBack;
  }

  Result<void> expand_piece(File& raw) {
    if (!expander_) {
      expander_ = make_();
      window_.clear();
      input_ = {};
      window_start_ = raw_offset_ = 0;
      is_at_end_ = false;
    }
    if (input_.empty() && raw_offset_ < stamp_.size) {
      auto bytes = read_bytes_at(raw, raw_offset_, std::min<std::uint64_t>(kArchivePiece, stamp_.size - raw_offset_));
      if (!bytes) return bytes.error();
      raw_piece_ = *std::move(bytes);
      input_ = raw_piece_;
      raw_offset_ += raw_piece_.size();
    }
    const bool has_input = !input_.empty();
    window_.resize(window_.size() + kArchivePiece);
    std::span<std::uint8_t> output = std::span(window_).last(kArchivePiece);
    const Expansion state = expander_->expand(input_, output);
    window_.resize(window_.size() - output.size());
    if (window_start_ == 0 && head_.size() < kAnchorBytes)
      head_.assign(window_.begin(),
                   window_.begin() + static_cast<std::ptrdiff_t>(std::min(window_.size(), kAnchorBytes)));
    judge(state, !has_input && output.size() == kArchivePiece);
    return {};
  }

  void judge(Expansion state, bool is_exhausted) {
    constexpr std::size_t kTarMagicOffset = 257;
    std::optional<Error> refusal;
    if (state == Expansion::invalid) {
      refusal = {ErrorKind::invalid,
                 "the archive is damaged, or needs a window above 8 MiB; decompress it, or exclude it"};
    } else if (end() > std::clamp(raw_offset_ * kMostArchiveRatio, kSmallArchiveContent, kMostArchiveContent)) {
      refusal = {ErrorKind::invalid,
                 "the archive expands to more than 1 GiB, or to more than 64 MiB and 500 times its size; "
                 "decompress it, or exclude it"};
    } else if (head_.size() > kTarMagicOffset && as_text(head_).substr(kTarMagicOffset).starts_with({"ustar", 5})) {
      refusal = {ErrorKind::invalid, "the archive holds a tar file; unpack it, or exclude it"};
    } else if (is_exhausted && state != Expansion::complete) {
      refusal = {ErrorKind::corrupt, "the archive is incomplete; replace it, or exclude it"};
    } else if (is_exhausted) {
      size_ = end();
    }
    is_at_end_ = is_exhausted || refusal.has_value();
    if (refusal) refusal_ = std::move(refusal);
  }

  const PathStamp stamp_;
  const MakeExpander make_;
  std::optional<std::uint64_t> size_;
  std::optional<Error> refusal_;
  Bytes head_;

  std::unique_ptr<Expander> expander_;
  Bytes raw_piece_, window_;
  ByteView input_;  // the rest of raw_piece_
  std::uint64_t raw_offset_ = 0, window_start_ = 0;
  bool is_at_end_ = false;
};

namespace {

class ArchiveFile final : public File {
 public:
  using Archives = std::list<std::shared_ptr<FileContents::Archive>>;
  ArchiveFile(std::unique_ptr<File> raw, Archives::value_type archive, Archives& measured)
      : raw_(std::move(raw)), archive_(std::move(archive)), measured_(measured) {}

  Result<std::size_t> read_at(std::uint64_t offset, std::span<std::uint8_t> out) override {
    return out.empty() ? std::size_t{0} : archive_->read(*raw_, offset, out);
  }
  // An archive of which only the start is compared does not displace one that is being read.
  Result<std::uint64_t> size() override {
    measured_.remove(archive_);
    measured_.push_front(archive_);
    if (measured_.size() > kMostKeptArchives) measured_.pop_back();
    return archive_->size(*raw_);
  }
  Result<void> write_at(std::uint64_t /*offset*/, ByteView /*bytes*/) override { return read_only(); }
  Result<void> truncate(std::uint64_t /*size*/) override { return read_only(); }
  Result<void> sync() override { return read_only(); }

 private:
  static Error read_only() { return {ErrorKind::invalid, "an archive can only be read"}; }

  const std::unique_ptr<File> raw_;
  const Archives::value_type archive_;
  Archives& measured_;
};

}  // namespace

Result<Sighting> OpenContent::sighting() const {
  if (!is_archive) return Sighting{stamp};
  const auto size = file->size();
  if (!size) return size.error();
  return Sighting{stamp, *size, true};
}

std::optional<PathStamp> stamp_of_open(File& file) {
  auto* times = dynamic_cast<OpenFileTimes*>(&file);
  if (times == nullptr) return std::nullopt;
  const auto stamp = times->stamp();
  return stamp ? std::optional(*stamp) : std::nullopt;
}

bool is_prefix_of(File& part, std::uint64_t size, File& whole) {
  const std::uint64_t length = std::min<std::uint64_t>(size, kAnchorBytes);
  return std::ranges::all_of(std::array{std::uint64_t{0}, size - length}, [&](std::uint64_t offset) {
    const auto ours = read_bytes_at(part, offset, length), theirs = read_bytes_at(whole, offset, length);
    return ours.ok() && theirs.ok() && ours->size() == length && *ours == *theirs;
  });
}

Result<OpenContent> FileContents::open(FileSystem& fs, const std::string& path) {
  constexpr std::size_t kMagicBytes = 4;
  auto file = fs.open(path, OpenMode::read);
  if (!file) return file.error();
  auto* times = dynamic_cast<OpenFileTimes*>(file->get());
  const auto stamp = times != nullptr ? times->stamp() : times_of(fs).stamp(path);
  if (!stamp) return stamp.error();
  const auto start = read_bytes_at(**file, 0, std::min<std::uint64_t>(stamp->size, kMagicBytes));
  if (!start) return start.error();
  const MakeExpander make = expander_for(as_text(*start));
  if (make == nullptr) return OpenContent{*std::move(file), *stamp};
  const auto known = std::ranges::find_if(measured_, [&](const auto& archive) { return archive->is(*stamp); });
  auto archive = known != measured_.end() ? *known : std::make_shared<Archive>(*stamp, make);
  return OpenContent{std::make_unique<ArchiveFile>(*std::move(file), std::move(archive), measured_), *stamp, true};
}

}  // namespace holdfast

#include "spool/journal/segment_reader.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "spool/base/check.h"
#include "spool/journal/batch.h"

namespace holdfast {
namespace {

constexpr std::size_t round_up_to_piece(std::size_t size) {
  return (size + kSegmentPiece - 1) / kSegmentPiece * kSegmentPiece;
}

}  // namespace

SegmentReader::SegmentReader(std::unique_ptr<File> file, Options options)
    : file_(std::move(file)),
      options_(std::move(options)),
      size_(static_cast<std::size_t>(std::min(options_.segment_bytes, options_.limit) / kBlock * kBlock)),
      window_(std::clamp(size_, kBlock, 2 * kSegmentPiece)) {}

Result<ByteView> SegmentReader::view(std::size_t offset, std::size_t count) {
  CHECK(offset <= size_ && count <= size_ - offset);
  if (count == 0) return ByteView();
  if (offset < begin_ || offset + count > end_) {
    const bool was_readable = unreadable_.empty();
    HOLDFAST_TRY(move_window(offset / kBlock * kBlock, std::min(round_up_to_piece(offset + count), size_)));
    // A disk that is failing as a whole must end recovery before any of its blocks is reported as damage (R64).
    if (was_readable && !unreadable_.empty()) HOLDFAST_TRY(find_unreadable_blocks(end_));
  }
  return ByteView(window_.bytes.subspan(offset - begin_, count));
}

Result<void> SegmentReader::move_window(std::size_t begin, std::size_t end) {
  std::size_t kept = 0;
  if (end - begin > window_.bytes.size()) {
    window_.memory.reset();  // first, so that two large windows never exist together
    window_ = SegmentImage(round_up_to_piece(end - begin));
  } else if (begin >= begin_ && begin < end_) {
    kept = end_ - begin;
    std::memmove(window_.bytes.data(), window_.bytes.subspan(begin - begin_).data(), kept);
  }
  begin_ = begin;
  end_ = begin + kept;
  HOLDFAST_TRY(read(end_, window_.bytes.subspan(kept, end - end_)));
  end_ = end;
  return {};
}

Result<void> SegmentReader::read(std::size_t offset, std::span<std::uint8_t> out) {
  for (std::size_t done = 0; done < out.size();) {
    const std::size_t at = offset + done;
    if (is_unreadable(at)) {
      std::ranges::fill(out.subspan(done, kBlock), std::uint8_t{0});
      done += kBlock;
      continue;
    }
    std::size_t end = std::min(round_up_to_piece(at + 1), offset + out.size());
    if (const auto bad = unreadable_.upper_bound(at); bad != unreadable_.end()) end = std::min(end, *bad);
    const auto got = read_around_bad_blocks(*file_, at, out.subspan(done, end - at), unreadable_);
    if (!got) return got.error();
    if (is_much_unreadable() && !options_.allow_much_unreadable)
      return Error{ErrorKind::corrupt, options_.path + ": much of the file is unreadable; check the disk"};
    if (*got < end - at) return Error{ErrorKind::io, options_.path + " was truncated while being read"};
    done += *got;
  }
  return {};
}

Result<void> SegmentReader::find_unreadable_blocks(std::size_t from) {
  const SegmentImage scratch(kSegmentPiece);
  for (std::size_t at = from; at < size_; at += kSegmentPiece)
    HOLDFAST_TRY(read(at, scratch.bytes.first(std::min(kSegmentPiece, size_ - at))));
  return {};
}

}  // namespace holdfast

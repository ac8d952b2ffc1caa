#include "spool/journal/segment_search.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "crypto/text.h"
#include "spool/base/check.h"

namespace holdfast {
namespace {

constexpr std::size_t round_up_to_piece(std::size_t size) {
  return (size + kSegmentPiece - 1) / kSegmentPiece * kSegmentPiece;
}

Result<std::optional<FoundBatch>> batch_at(SegmentReader& reader, const Namer& namer, std::size_t offset) {
  const auto block = reader.view(offset, kBlock);
  if (!block) return block.error();
  const auto header = read_batch_header(*block, namer);
  if (!header || header->extent() > reader.size() - offset) return std::optional<FoundBatch>();
  return std::optional(FoundBatch{offset, *header});
}

// Returns `end` if no frame can begin in the range.
Result<std::size_t> find_frame_magic(SegmentReader& reader, std::size_t from, std::size_t end) {
  const std::string_view magic = as_text(kFrameMagic);
  for (std::size_t at = from; at + kFrameHeaderSize <= end; at += kBlock) {
    // The views overlap, because the magic may lie across two of them.
    const auto bytes = reader.view(at, std::min(kBlock + magic.size() - 1, end - at));
    if (!bytes) return bytes.error();
    if (const std::size_t found = as_text(*bytes).find(magic); found != std::string_view::npos) return at + found;
  }
  return end;
}

Result<std::optional<FoundFrame>> frame_at(SegmentReader& reader, const Namer& namer, std::uint64_t base,
                                           std::size_t offset, std::size_t end) {
  const std::optional<FoundFrame> none;
  const auto head = reader.view(offset, kFrameHeaderSize);
  if (!head) return head.error();
  const auto header = read_header(*head, namer);
  if (!header || header->body_size > end - offset - kFrameHeaderSize) return none;
  if (header->kind == FrameKind::put && header->sequence < base) return none;

  // The larger view may read the header from the disk again.
  std::array<std::uint8_t, kFrameHeaderSize> verified{};
  std::ranges::copy(*head, verified.begin());
  const auto bytes = reader.view(offset, kFrameHeaderSize + header->body_size);
  if (!bytes) return bytes.error();
  if (std::memcmp(bytes->data(), verified.data(), verified.size()) != 0) return none;
  if (!read_body(*header, *bytes, namer)) return none;
  return std::optional(FoundFrame{offset, *header, *bytes});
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

Result<std::size_t> find_written_block(SegmentReader& reader) {
  static constexpr std::array<std::uint8_t, kBlock> kZeros{};
  for (std::size_t at = 0; at < reader.size(); at += kBlock) {
    const auto block = reader.view(at, kBlock);
    if (!block) return block.error();
    if (std::memcmp(block->data(), kZeros.data(), kBlock) != 0) return at;
  }
  return reader.size();
}

Result<std::optional<FoundBatch>> find_batch(SegmentReader& reader, const Namer& namer, std::uint64_t base,
                                             std::size_t from) {
  for (std::size_t at = from; at < reader.size(); at += kBlock) {
    const auto read = batch_at(reader, namer, at);
    if (!read) return read.error();
    if (const auto& batch = *read; batch && batch->header.base == base) return batch;
  }
  return std::optional<FoundBatch>();
}

Result<std::optional<FoundBatch>> find_batch_of_highest_base(SegmentReader& reader, const Namer& namer,
                                                             std::size_t from) {
  std::optional<FoundBatch> highest;
  for (std::size_t at = from; at < reader.size(); at += kBlock) {
    const auto read = batch_at(reader, namer, at);
    if (!read) return read.error();
    if (const auto& batch = *read; batch && (!highest || batch->header.base > highest->header.base)) highest = batch;
  }
  return highest;
}

Result<std::optional<FoundFrame>> find_frame(SegmentReader& reader, const Namer& namer, std::uint64_t base,
                                             std::size_t from, std::size_t end) {
  for (;;) {
    const auto at = find_frame_magic(reader, from, end);
    if (!at) return at.error();
    if (end - *at < kFrameHeaderSize) return std::optional<FoundFrame>();
    auto frame = frame_at(reader, namer, base, *at, end);
    if (!frame || frame->has_value()) return frame;
    from = *at + 1;
  }
}

}  // namespace holdfast

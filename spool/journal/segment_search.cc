#include "spool/journal/segment_search.h"

#include <algorithm>
#include <array>
#include <cstring>

#include "crypto/text.h"

namespace holdfast {
namespace {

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

#include "spool/pack/pack_builder.h"

#include "crypto/nonce.h"
#include "spool/pack/pack_blocks.h"

namespace holdfast {
namespace {

// Reading one record expands its chunk, and one pending record keeps its pack on the disk.
constexpr std::size_t kChunkClosingBytes = std::size_t{64} << 10, kPackClosingBytes = std::size_t{256} << 10;
static_assert(kChunkClosingBytes + kLargestPackedFrame < kMaxChunkBytes);
static_assert((kPackClosingBytes + kMaxChunkBytes) / kPackBlockContent + 1 + kPackStripes < kMaxPackBlocks);

}  // namespace

PlaceInPack PackBuilder::add(const FrameHeader& header, const RecordBody& body) {
  const std::size_t frame_size = sealed_frame_size(encoded_size(body.key, body.envelope));
  CHECK(!full() && frame_size <= kLargestPackedFrame);
  if (records_ == 0) {
    while (id_ == 0) id_ = load_le<std::uint64_t>(fresh_nonce().data());
    chunk_.route = header.route;
    chunk_.priority = header.priority;
  } else {
    CHECK(header.route == chunk_.route && header.priority == chunk_.priority && header.sequence > last_sequence_);
  }
  if (chunk_.count == 0) chunk_.first_sequence = header.sequence;
  const PlaceInPack place{static_cast<std::uint32_t>(content_.size()), chunk_.count};
  encoder_.add(header, body);
  last_sequence_ = header.sequence;
  frame_bytes_ += frame_size;
  ++records_;
  ++chunk_.count;
  if (chunk_.count == kMaxChunkRecords || encoder_.size() >= kChunkClosingBytes) close_chunk();
  return place;
}

bool PackBuilder::full() const {
  return records_ == kMaxPackRecords || content_.size() >= kPackClosingBytes;
}

void PackBuilder::close_chunk() {
  chunk_.data_key_id = keyring_.current_number();
  seal_chunk(chunk_, id_, encoder_.finish(compress_), keyring_.current(), content_);
  chunk_.count = 0;
}

BuiltPack PackBuilder::finish() {
  CHECK(records_ > 0);
  if (chunk_.count > 0) close_chunk();
  BuiltPack pack{id_, encode_pack_blocks(id_, content_, frame_bytes_, keyring_.namer())};
  id_ = 0;
  records_ = frame_bytes_ = 0;
  content_.clear();
  return pack;
}

}  // namespace holdfast

// Makes the bytes of packs (spool/FORMAT.md, "Packs"). Threads: one, and the keyring's current key must not change
// during a call.
#pragma once

#include <cstdint>

#include "spool/format/keyring.h"
#include "spool/pack/chunk_records.h"

namespace holdfast {

inline constexpr std::size_t kMaxPackRecords = 1024;

struct PlaceInPack {
  std::uint32_t chunk_offset = 0;
  std::uint32_t member = 0;  // in that chunk, from 0
};

struct BuiltPack {
  std::uint64_t id = 0;  // random, and never 0
  Bytes bytes;           // the whole file
};

// Its buffers take up to about 1 MiB. Use one builder for all packs of a flush, and do not keep it longer.
class PackBuilder {
 public:
  explicit PackBuilder(const Keyring& keyring, bool compress = true) : keyring_(keyring), compress_(compress) {}

  // Applies to the open chunk and to later ones.
  void set_compress(bool compress) { compress_ = compress; }

  // The pack must not be full. Its records have one route and priority, rising sequences, and frames of at most
  // kLargestPackedFrame bytes. The digests in `header` are not stored, because they follow from `body`.
  PlaceInPack add(const FrameHeader& header, const RecordBody& body);
  std::size_t records() const { return records_; }
  bool full() const;

  // Needs at least one record. The builder then starts a new pack.
  BuiltPack finish();

 private:
  void close_chunk();

  const Keyring& keyring_;
  bool compress_;
  std::uint64_t id_ = 0;
  std::size_t records_ = 0, frame_bytes_ = 0;
  Sequence last_sequence_ = 0;
  ChunkHeader chunk_;
  ChunkEncoder encoder_;
  Bytes content_;
};

}  // namespace holdfast

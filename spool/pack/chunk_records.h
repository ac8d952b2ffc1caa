// The plaintext of a chunk: records in columns (spool/FORMAT.md, "Chunks"). Pure.
#pragma once

#include <array>
#include <memory>
#include <optional>
#include <vector>

#include "crypto/chunk.h"
#include "crypto/frame.h"
#include "spool/columns/columns.h"
#include "spool/columns/section.h"
#include "spool/record/types.h"

namespace holdfast {

// A record whose frame is larger stays a lone record.
inline constexpr std::size_t kLargestPackedFrame = std::size_t{256} << 10;
inline constexpr std::size_t kFurtherChunkColumns = 5;

struct PreviousChunkValues {
  std::uint64_t boot = 0, clock_offset = 0;
  PreviousColumnValues provenance;
};

// Threads: one.
class ChunkEncoder {
 public:
  void add(const FrameHeader& header, const RecordBody& body);
  // The bytes in the columns and payloads so far.
  std::size_t size() const;
  // Returns the plaintext, which is valid until the next finish(), and starts a new chunk.
  ByteView finish(bool compress);

 private:
  void add_provenance(const std::optional<Provenance>& provenance);

  ColumnWriter columns_;
  std::array<VarintWriter, kFurtherChunkColumns> further_;
  PreviousChunkValues previous_;
  SectionWriter sections_{1};
  VarintWriter metadata_, plain_;
};

enum class MemberDigests : std::uint8_t { none, id, id_and_content };

struct ChunkMember {
  // As in the record's frame, except that nonce and CRC are zero, the data key is the chunk's, and digests that were
  // not asked for are zero. The frame had kFrameHeaderSize + body_size bytes.
  FrameHeader header;
  RecordBody body;
};

// When a record was accepted. It is much cheaper to get than the record.
struct RecordStamp {
  Acceptance local;  // with the next two: as in the frame
  std::uint32_t boot = 0;
  std::uint64_t mono_ns = 0;
  std::string_view site{};  // with the next: of the provenance; empty without one
  Acceptance at_site{};
};

// Holds the expanded plaintext, and builds a record only when asked. Threads: any.
class DecodedChunk {
 public:
  // `decrypted` is a whole chunk after decrypt_chunk(). Null if the reject list applies.
  static std::shared_ptr<const DecodedChunk> decode(const ChunkHeader& header, Bytes decrypted);

  DecodedChunk() = default;
  DecodedChunk(const DecodedChunk&) = delete;
  DecodedChunk& operator=(const DecodedChunk&) = delete;

  const ChunkHeader& header() const { return header_; }
  std::size_t size() const { return entries_.size(); }
  Sequence sequence(std::size_t number) const { return entries_.at(number).record.accepted.sequence; }
  bool has_member(std::size_t number, Sequence wanted) const { return number < size() && sequence(number) == wanted; }
  // The number of the member with that sequence.
  std::optional<std::size_t> find(Sequence wanted) const;
  ChunkMember member(std::size_t number, const Namer& namer, MemberDigests digests) const;
  // Only the body, into an empty envelope.
  void expand(std::size_t number, std::string& key, Envelope& envelope) const;
  RecordStamp stamp(std::size_t number) const;
  RecordId id(std::size_t number, const Namer& namer) const;
  std::size_t memory_bytes() const;

 private:
  struct Entry {
    ColumnRecord record;
    std::string_view key_site;
    std::uint64_t accepted_mono_ns = 0;
    std::uint32_t boot = 0;
    std::uint32_t provenance = 0;  // position in provenances_, from 1; 0 for none
  };
  struct ProvenanceView {
    std::string_view site, via_stream;
    PreviousColumnValues numbers;
    bool clock_trusted = false;
  };
  bool read_entries(ByteView metadata, ByteView payloads);
  bool is_valid_next(const Entry& entry) const;
  std::uint32_t read_provenance(ColumnReader& columns, VarintReader& in, PreviousColumnValues& previous);

  ChunkHeader header_;
  Bytes decrypted_, metadata_, payloads_;  // the views point into these
  std::vector<Entry> entries_;
  std::vector<ProvenanceView> provenances_;
};

}  // namespace holdfast

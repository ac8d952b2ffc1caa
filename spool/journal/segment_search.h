// Finds batch headers and intact frames in a journal segment, whatever lies between them. Offsets are from the start of
// the segment. Errors and threads: as for the reader.
#pragma once

#include <optional>

#include "crypto/frame.h"
#include "spool/journal/batch.h"
#include "spool/journal/segment_reader.h"

namespace holdfast {

struct FoundBatch {
  std::size_t offset = 0;
  BatchHeader header;

  std::size_t end() const { return offset + header.extent(); }
};

struct FoundFrame {
  std::size_t offset = 0;
  FrameHeader header;
  ByteView bytes;  // the verified header and body, as a view of the reader

  std::size_t end() const { return offset + bytes.size(); }
};

// The offset of the first block that is not all zeros, or else the reader's size.
Result<std::size_t> find_written_block(SegmentReader& reader);

// The first batch of `base` at any block boundary from `from` on (R38). Other bases are from earlier uses (R39).
Result<std::optional<FoundBatch>> find_batch(SegmentReader& reader, const Namer& namer, std::uint64_t base,
                                             std::size_t from);

// The same for the highest base that occurs.
Result<std::optional<FoundBatch>> find_batch_of_highest_base(SegmentReader& reader, const Namer& namer,
                                                             std::size_t from);

// The first intact frame between `from` and `end` (R41). A put below `base` is from an earlier use of the segment, and
// is skipped (R51). Asks the reader for nothing outside that range.
Result<std::optional<FoundFrame>> find_frame(SegmentReader& reader, const Namer& namer, std::uint64_t base,
                                             std::size_t from, std::size_t end);

}  // namespace holdfast

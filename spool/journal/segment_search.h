// Reads a journal segment, and finds its batch headers and intact frames, whatever lies between them. Offsets are from
// the start of the segment. Errors and threads: as for SegmentReader.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "crypto/bytes.h"
#include "crypto/frame.h"
#include "spool/journal/batch.h"
#include "spool/journal/segment_image.h"

namespace holdfast {

// Large enough for the sequential speed of a flash card.
inline constexpr std::size_t kSegmentPiece = std::size_t{256} << 10;

// Reads a journal segment through a small window, so that recovery's memory does not depend on the segment's size.
//
// Bytes that have left the window are read again on demand, and a failing disk may then return other bytes. The caller
// must therefore use bytes from the same view in which it verified them. An unreadable block reads as zeros (R64), and
// is not tried again. Errors: `io`; `corrupt` if much of the segment is unreadable (R81). Threads: one at a time.
class SegmentReader {
 public:
  struct Options {
    std::string path;  // for errors
    std::uint64_t segment_bytes = 0;
    std::uint64_t limit = 0;  // nothing is read from this offset on
    bool allow_much_unreadable = false;
  };

  SegmentReader(std::unique_ptr<File> file, Options options);

  // In bytes; a whole number of blocks.
  std::size_t size() const { return size_; }

  // The window grows to hold the range. The view stays valid while later calls ask only for ranges inside it.
  Result<ByteView> view(std::size_t offset, std::size_t count);

  bool is_unreadable(std::size_t block_offset) const { return unreadable_.contains(block_offset); }
  bool is_much_unreadable() const { return is_much(unreadable_, options_.segment_bytes); }

 private:
  Result<void> move_window(std::size_t begin, std::size_t end);
  Result<void> read(std::size_t offset, std::span<std::uint8_t> out);
  Result<void> find_unreadable_blocks(std::size_t from);

  std::unique_ptr<File> file_;
  Options options_;
  std::size_t size_;
  SegmentImage window_;  // holds the segment's bytes from begin_ to end_
  std::size_t begin_ = 0;
  std::size_t end_ = 0;
  UnreadableBlocks unreadable_;
};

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

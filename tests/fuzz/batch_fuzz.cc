// Any bytes as the segments of a journal: recovery meets only what was written, goes on behind all of it, and appends.
//
// The bytes are pieces: a u16, and so many bytes (its low 13 bits), which go to the beginning of the next block; bit 13
// leaves one out before, bit 14 goes to the next segment.
#include <array>

#include "spool/base/check.h"
#include "spool/journal/batch.h"
#include "spool/journal/journal.h"
#include "tests/fuzz/authentic.h"
#include "tests/fuzz/fuzz_case.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {
namespace {

constexpr std::size_t kBlocks = 16;  // of a segment: the smallest
constexpr unsigned kLength = 0x1fff, kLeavesOne = 0x2000, kNextSegment = 0x4000;
using Segments = std::array<Bytes, 2>;

Segments segments_of(ByteView pieces) {
  Segments segments{Bytes(kBlocks * kBlock), Bytes(kBlocks * kBlock)};
  std::size_t segment = 0, at = 0;
  while (pieces.size() >= 2 && segment < segments.size()) {
    const unsigned word = load_le<std::uint16_t>(pieces.data());
    pieces = pieces.subspan(2);
    if ((word & kNextSegment) != 0) {
      ++segment;
      at = 0;
    }
    if ((word & kLeavesOne) != 0) at += kBlock;
    if (segment == segments.size() || at >= kBlocks * kBlock) break;
    const ByteView piece = pieces.first(std::min({std::size_t{word & kLength}, pieces.size(), kBlocks * kBlock - at}));
    std::ranges::copy(piece, segments[segment].begin() + static_cast<std::ptrdiff_t>(at));
    at = round_up_to_block(at + piece.size());
    pieces = pieces.subspan(piece.size());
  }
  return segments;
}

// Each batch header, and the frames behind it as far as they are some.
void make_authentic(std::span<std::uint8_t> segment, const Namer& namer) {
  constexpr std::size_t kMacAt = 112, kBodySizeAt = 8;
  for (std::size_t at = 0; at < segment.size(); at += kBlock) {
    if (as_text(segment.subspan(at, 4)) != "HFB1") continue;
    const Mac mac = namer.batch_mac(segment.subspan(at, kMacAt));
    std::ranges::copy(mac.bytes, segment.begin() + static_cast<std::ptrdiff_t>(at + kMacAt));
    for (auto rest = segment.subspan(at + kBatchHeaderSize); rest.size() >= kFrameHeaderSize;) {
      const std::size_t size = kFrameHeaderSize + std::size_t{load_le<std::uint32_t>(rest.data() + kBodySizeAt)};
      if (as_text(rest.first(4)) != "HFR1" || size > rest.size()) break;
      make_frame_authentic(rest.first(size), namer);
      rest = rest.subspan(size);
    }
  }
}

struct Met {
  FrameSpot spot;
  Bytes bytes;
};

void recover(SimulatedFileSystem& fs, const Namer& namer) {
  auto journal = Journal::open(fs, namer, {.segment_bytes = kBlocks * kBlock, .segments = 3});
  CHECK(journal.ok());
  std::vector<Met> met;
  std::uint64_t last_base = 0;
  JournalVisitor visitor;
  visitor.segment_begins = [&](std::uint64_t base) -> Result<void> {
    CHECK(base >= last_base);
    last_base = base;
    return {};
  };
  visitor.frame = [&](const FrameHeader& header, ByteView bytes, FrameSpot spot) -> Result<void> {
    CHECK(bytes.size() == spot.size && read_body(header, bytes, namer));
    met.push_back({spot, Bytes(bytes.begin(), bytes.end())});
    return {};
  };
  visitor.damage = [&](const JournalDamage& damage) -> Result<void> {
    CHECK(damage.bytes.size() <= kBlocks * kBlock);
    return {};
  };
  CHECK((*journal)->recover(0, visitor).ok());
  Bytes bytes;
  for (const Met& frame : met) CHECK((*journal)->read(frame.spot, bytes).ok() && bytes == frame.bytes);
  if (last_base == ~std::uint64_t{0}) return;
  CHECK((*journal)->start_segment(last_base + 1).ok());
  Bytes batch(kBatchHeaderSize + 100);
  CHECK((*journal)->append(batch, 1, 0).ok());
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  static const bool ready = init_crypto();
  CHECK(ready);
  static constexpr std::array<std::uint8_t, SecretKey::kSize> kBytes = {1, 2, 3};
  static const Namer namer(SecretKey::copy_of(kBytes));
  Segments segments = segments_of(ByteView(data, size));
  SimulatedFileSystem fs;
  for (std::size_t i = 0; i < segments.size(); ++i) {
    make_authentic(segments[i], namer);
    fs.plant("journal/" + std::to_string(i) + ".seg", segments[i]);
  }
  recover(fs, namer);
  return 0;
}

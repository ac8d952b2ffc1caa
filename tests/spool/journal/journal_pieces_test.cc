// Recovery reads a segment in pieces. Its findings must not depend on where a piece ends.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <map>

#include "spool/base/check.h"
#include "spool/journal/journal.h"
#include "spool/journal/segment_search.h"
#include "tests/support/sim/faulty_file_system.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {
namespace {

constexpr std::size_t kPieces = 6;
constexpr const char* kSegment = "journal/0.seg";
using Sequences = std::vector<std::uint64_t>;

struct Findings {
  Sequences records;
  std::uint64_t lost = 0;
  std::size_t damage_reports = 0;
  std::optional<ErrorKind> error;
};

void set_bad_blocks(SimulatedFileSystem& fs, std::size_t begin, std::size_t end) {
  for (std::size_t at = begin; at < end; at += kBlock) fs.set_bad_block(kSegment, at);
}

// Changes every byte. A second call restores them.
void invert(SimulatedFileSystem& fs, std::size_t begin, std::size_t end) {
  Bytes bytes = fs.bytes(kSegment);
  for (std::size_t at = begin; at < end; ++at) bytes[at] ^= 0xffU;
  fs.overwrite(kSegment, begin, ByteView(bytes).subspan(begin, end - begin));
}

// A journal with one segment in use, and a copy of each frame that was appended.
class WrittenJournal {
 public:
  WrittenJournal() { CHECK(crypto_ready_ && journal_->start_segment(1).ok()); }

  bool append(const std::vector<std::size_t>& frame_sizes) {
    Bytes batch(kBatchHeaderSize);
    for (const std::size_t size : frame_sizes) {
      FrameHeader header;
      header.data_key_id = 1;
      header.sequence = frames_.size() + 2;
      Frame& frame = frames_[header.sequence];
      frame.offset = end_ + batch.size();
      seal_frame(header, Bytes(size - sealed_frame_size(0)), key_, namer_, frame.bytes);
      batch.insert(batch.end(), frame.bytes.begin(), frame.bytes.end());
    }
    end_ += round_up_to_block(batch.size());
    const auto count = static_cast<std::uint32_t>(frame_sizes.size());
    return journal_->append(batch, count, count).ok();
  }

  // The final small batch proves that the others were acknowledged.
  void fill(const std::vector<std::size_t>& frame_sizes) {
    while (end_ < 4 * kSegmentPiece) CHECK(append(frame_sizes));
    CHECK(append({200}));
  }

  std::size_t records() const { return frames_.size(); }

  Sequences records_outside(std::size_t begin, std::size_t end) const {
    Sequences outside;
    for (const auto& [sequence, frame] : frames_)
      if (frame.offset >= end || frame.offset + frame.bytes.size() <= begin) outside.push_back(sequence);
    return outside;
  }

  Findings recover(FileSystem& disk) const {
    Findings found;
    JournalVisitor visitor;
    visitor.segment_begins = [](std::uint64_t) { return Result<void>(); };
    visitor.frame = [&](const FrameHeader& header, ByteView bytes, FrameSpot spot) {
      const Frame& written = frames_.at(header.sequence);
      EXPECT_TRUE(spot.offset == written.offset && as_text(bytes) == as_text(written.bytes)) << header.sequence;
      found.records.push_back(header.sequence);
      return Result<void>();
    };
    visitor.damage = [&](const JournalDamage& damage) {
      ++found.damage_reports;
      if (damage.acknowledged) found.lost += damage.puts_missing;
      return Result<void>();
    };
    if (const auto recovered = open(disk)->recover(0, visitor); !recovered) found.error = recovered.error().kind;
    return found;
  }

  void expect_only_lost(FileSystem& disk, std::size_t begin, std::size_t end) const {
    SCOPED_TRACE(fmt::format("damage from {} to {}", begin, end));
    const Findings found = recover(disk);
    EXPECT_FALSE(found.error.has_value());
    EXPECT_EQ(found.records, records_outside(begin, end));
    EXPECT_EQ(found.lost, records() - found.records.size());
  }

  SimulatedFileSystem fs;

 private:
  struct Frame {
    std::size_t offset = 0;
    Bytes bytes;
  };

  std::unique_ptr<Journal> open(FileSystem& disk) const {
    return *Journal::open(disk, namer_, {.segment_bytes = kPieces * kSegmentPiece, .segments = 2});
  }

  bool crypto_ready_ = init_crypto();
  SecretKey key_ = SecretKey::random();
  Namer namer_{key_};
  std::unique_ptr<Journal> journal_ = open(fs);
  std::map<std::uint64_t, Frame> frames_;
  std::size_t end_ = kBlock;
};

// The parameter is the size of each of a batch's three frames.
class JournalPieces : public testing::TestWithParam<std::size_t> {
 protected:
  JournalPieces() { journal_.fill({GetParam(), GetParam(), GetParam()}); }

  WrittenJournal journal_;
};

// A batch takes one block, five blocks, or more than the reader's first window.
INSTANTIATE_TEST_SUITE_P(FrameSize, JournalPieces, testing::Values(1300, 6001, kSegmentPiece * 3 / 4));

TEST_P(JournalPieces, CorruptionAtABoundary_LosesOnlyTheRecordsItTouches) {
  constexpr std::array<std::size_t, 3> kLengths{0, 1, 5 * kBlock};
  for (const std::size_t boundary : {kSegmentPiece, 2 * kSegmentPiece, 3 * kSegmentPiece}) {
    for (const std::size_t before : kLengths) {
      for (const std::size_t after : kLengths) {
        if (before + after == 0) continue;
        const auto disk = journal_.fs.copy();
        invert(*disk, boundary - before, boundary + after);
        journal_.expect_only_lost(*disk, boundary - before, boundary + after);
      }
    }
  }
}

TEST_P(JournalPieces, UnreadableBlocksAtABoundary_LoseOnlyTheirRecords) {
  constexpr std::array<std::size_t, 3> kLengths{0, kBlock, 5 * kBlock};
  for (const std::size_t before : kLengths) {
    for (const std::size_t after : kLengths) {
      if (before + after == 0) continue;
      const auto disk = journal_.fs.copy();
      set_bad_blocks(*disk, kSegmentPiece - before, kSegmentPiece + after);
      journal_.expect_only_lost(*disk, kSegmentPiece - before, kSegmentPiece + after);
    }
  }
}

TEST_P(JournalPieces, HoleOfSeveralPieces_DoesNotEndTheSearch) {
  const std::size_t begin = kSegmentPiece - kBlock;
  const Bytes zeros(3 * kSegmentPiece);
  journal_.fs.overwrite(kSegment, begin, zeros);
  journal_.expect_only_lost(journal_.fs, begin, begin + zeros.size());
}

TEST_P(JournalPieces, MuchUnreadableInLaterPieces_EndsRecoveryBeforeAnyDamageIsReported) {
  set_bad_blocks(journal_.fs, 2 * kBlock, 3 * kBlock);
  set_bad_blocks(journal_.fs, 3 * kSegmentPiece, kPieces * kSegmentPiece);
  const Findings found = journal_.recover(journal_.fs);
  EXPECT_EQ(found.error, ErrorKind::corrupt);
  EXPECT_EQ(found.damage_reports, 0U);
}

TEST_P(JournalPieces, DamageThatComesOrGoesBetweenReads_LeavesEachRecordFoundOrCounted) {
  constexpr std::size_t kBegin = kSegmentPiece - 2 * kBlock;
  constexpr std::size_t kEnd = kSegmentPiece + 2 * kBlock;
  invert(journal_.fs, kBegin - 5 * kBlock, kBegin);  // a hole is read twice
  const Sequences intact = journal_.records_outside(kBegin - 5 * kBlock, kEnd);
  const auto change_at_each_read = [&](const std::function<void(SimulatedFileSystem&)>& change) {
    for (int nth = 1, reads = 1; nth <= reads; ++nth) {
      const auto disk = journal_.fs.copy();
      reads = 0;
      FaultyFileSystem changing(*disk, [&](std::string_view verb, std::string_view) {
        if (verb == "read" && ++reads == nth) change(*disk);
        return std::optional<Error>();
      });
      const Findings found = journal_.recover(changing);
      EXPECT_TRUE(std::ranges::includes(found.records, intact)) << "read " << nth;
      EXPECT_EQ(found.records.size() + found.lost, journal_.records()) << "read " << nth;
    }
  };
  const auto toggle = [](SimulatedFileSystem& disk) { invert(disk, kBegin, kEnd); };
  change_at_each_read([](SimulatedFileSystem& disk) { set_bad_blocks(disk, kBegin, kEnd); });
  change_at_each_read(toggle);
  toggle(journal_.fs);
  change_at_each_read(toggle);
}

TEST_P(JournalPieces, DiskThatStopsRespondingAtAnyRead_IsAnErrorAndNotDamage) {
  for (int nth = 1;; ++nth) {
    int reads = 0;
    FaultyFileSystem failing(journal_.fs, [&](std::string_view verb, std::string_view) {
      return verb == "read" && ++reads == nth ? std::optional(Error{ErrorKind::io, "no response"}) : std::nullopt;
    });
    const Findings found = journal_.recover(failing);
    EXPECT_EQ(found.damage_reports, 0U);
    if (reads < nth) {
      EXPECT_LE(reads, kPieces + 4) << "only the first and the last batch may be read twice";
      break;
    }
    EXPECT_EQ(found.error, ErrorKind::io);
  }
}

TEST(JournalPieceBoundary, FrameAcrossIt_IsFoundWithoutAnyBatchHeader) {
  for (const std::size_t before : {0, 1, 2, 3, 4, 143, 144, 145}) {
    WrittenJournal journal;
    ASSERT_TRUE(journal.append({kSegmentPiece - kBlock - kBatchHeaderSize - before, 2 * kSegmentPiece, 500}));
    set_bad_blocks(journal.fs, 0, 2 * kBlock);
    EXPECT_EQ(journal.recover(journal.fs).records, journal.records_outside(0, 2 * kBlock)) << before;
  }
}

TEST(JournalPieceBoundary, PowerCutInABatchAcrossIt_LosesNothingAcknowledged) {
  for (const std::uint64_t step : {1, 2}) {  // the write and the sync
    WrittenJournal journal;
    ASSERT_TRUE(journal.append({kSegmentPiece - 4 * kBlock, 500}));
    const Sequences acknowledged = journal.records_outside(0, 0);
    journal.fs.fail_at(journal.fs.steps() + step, {FaultKind::power_cut});
    ASSERT_FALSE(journal.append(std::vector<std::size_t>(12, 1500)));
    for (std::uint64_t seed = 0; seed < 40; ++seed) {
      const auto disk = journal.fs.copy();
      disk->lose_power(seed);
      const Findings found = journal.recover(*disk);
      EXPECT_TRUE(!found.error && found.lost == 0) << "seed " << seed;
      EXPECT_TRUE(std::ranges::includes(found.records, acknowledged)) << "seed " << seed;
    }
  }
}

}  // namespace
}  // namespace holdfast

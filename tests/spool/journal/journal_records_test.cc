// The journal's records in memory.
#include "spool/journal/journal_records.h"

#include <gtest/gtest.h>

#include <set>

namespace holdfast {
namespace {

TEST(JournalRecords, MixedSources_KeepTheirPositionsUntilTheSegmentIsDropped) {
  // Segments begin at 0, 10 and 20. The second has no position.
  const std::set<Sequence> from_stream{2, 3, 5, 6, 9, 21, 28};
  const auto expected = [&](Sequence sequence) {
    return from_stream.contains(sequence) ? std::optional(StreamPosition{7, 100 + sequence, 1}) : std::nullopt;
  };
  JournalRecords records;
  for (Sequence base = 0; base < 30; base += 10) {
    records.begin_segment(base);
    for (Sequence sequence = base + 1; sequence < base + 10; ++sequence) {
      NewJournalRecord record;
      record.sequence = sequence;
      record.position = expected(sequence);
      records.add(record);
    }
  }
  for (Sequence sequence = 0; sequence <= 30; ++sequence)
    EXPECT_EQ(records.position_of(sequence), expected(sequence)) << sequence;
  EXPECT_TRUE(records.segments().at(1).positions.empty());

  records.drop_oldest_segment();
  EXPECT_FALSE(records.position_of(5));
  EXPECT_EQ(records.position_of(28), expected(28));
}

TEST(JournalRecords, RepeatedId_FindsTheNewestRecord) {
  JournalRecords records;
  NewJournalRecord record;
  for (const Sequence base : {0U, 10U}) {
    records.begin_segment(base);
    for (record.sequence = base + 1; record.sequence < base + 3; ++record.sequence) records.add(record);
  }
  records.begin_segment(20);
  const JournalRecord* newest = records.find(Sequence{12});
  ASSERT_NE(newest, nullptr);
  EXPECT_EQ(records.find(record.id), newest);
  records.drop_oldest_segment();
  EXPECT_EQ(records.find(record.id), newest);
  records.drop_oldest_segment();
  EXPECT_EQ(records.find(record.id), nullptr);
}

}  // namespace
}  // namespace holdfast

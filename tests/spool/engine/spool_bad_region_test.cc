// A region of the medium that cannot be read, for ever: much of the journal, a directory of record files. The box goes
// on with the rest, says what is gone, and the account balances (I3, I6).
#include <gtest/gtest.h>

#include "spool/files/record_files.h"
#include "spool/fs/path.h"
#include "spool/journal/unread_starts.h"
#include "tests/support/sim/spool_world.h"
#include "tests/support/sim/sweep.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kBlockBytes = 4096;
constexpr int kMostStarts = 100;

void set_bad(SpoolWorld& world, const std::string& path, std::uint64_t first_block = 0) {
  const std::uint64_t size = world.fs.bytes(path).size();
  for (std::uint64_t at = first_block * kBlockBytes; at < size; at += kBlockBytes) world.fs.set_bad_block(path, at);
}

// As the service manager does it. How many starts it took; 0: too many.
int start_until_it_serves(SpoolWorld& world) {
  for (int starts = 1; starts <= kMostStarts; ++starts) {
    if (world.open()) return starts;
    world.fs.restart_without_power_loss();
  }
  return 0;
}

struct Region {
  const char* segment;
  std::uint64_t first_block;
  std::uint64_t records;  // that were there, of 36; the journal's ring began with the first of them
  std::uint64_t lost;     // as counted, when no file has them
};

// Three segments: 15 records, 15, 6. Where a later total tells how many are gone it is exact, else it is an alarm.
constexpr Region kRegions[] = {
    {"journal/0.seg", 0, 15, 1},  {"journal/0.seg", 4, 12, 12}, {"journal/1.seg", 0, 15, 15},
    {"journal/1.seg", 4, 12, 12}, {"journal/2.seg", 0, 6, 1},   {"journal/2.seg", 4, 3, 1},
};

TEST(SpoolBadRegion, InTheJournal_IsGivenUpWhenItHasLasted_AndTheRestFlows) {
  for (const bool flushed : {false, true}) {
    for (const auto& [segment, first_block, records, lost] : kRegions) {
      SCOPED_TRACE(testing::Message() << segment << " from block " << first_block << (flushed ? ", flushed" : ""));
      SpoolWorld world;
      ASSERT_TRUE(world.open());
      for (std::uint64_t i = 1; i <= 36; ++i) ASSERT_TRUE(world.put(i, 1));
      if (flushed) world.clock.advance(std::chrono::seconds(2));
      ASSERT_TRUE(world.settle_down());
      world.forget();
      world.fs.lose_power(Loss::keep_all);
      set_bad(world, segment, first_block);
      EXPECT_GT(start_until_it_serves(world), 10) << world.last_error;
      ASSERT_NE(world.spool, nullptr) << world.last_error;
      EXPECT_EQ(world.due_count(world.hub), flushed ? 36 : 36 - records);
      EXPECT_GE(world.spool->status().totals.lost, flushed ? 0 : lost);
      EXPECT_LE(world.spool->status().totals.lost, flushed ? 1 : lost);
      EXPECT_FALSE(world.spool->status().notices.empty());
      // Nothing is written over there, and the next start does not wait.
      EXPECT_FALSE(world.fs.files("quarantine/damaged-").empty());
      world.forget();
      world.fs.lose_power(Loss::drop_all);
      ASSERT_TRUE(world.open()) << world.last_error;
      for (std::uint64_t number = 1; number <= 36; ++number) world.may_be_missing.insert(number);
      ASSERT_TRUE(world.put(101, 60)) << world.last_error;
      world.expect_promises("much of the journal is gone");
    }
  }
}

// The power goes at every step of giving it up.
TEST(SpoolBadRegion, InTheJournal_PowerGoesWhileItIsGivenUp_NothingElseIsLost) {
  for (const char* segment : {"journal/0.seg", "journal/1.seg", "journal/2.seg"}) {
    for (std::uint64_t step = 1;; step += sweep_stride()) {
      SCOPED_TRACE(testing::Message() << segment << ", cut at step " << step);
      SpoolWorld world(step);
      ASSERT_TRUE(world.open());
      for (std::uint64_t i = 1; i <= 36; ++i) ASSERT_TRUE(world.put(i, 1));
      world.forget();
      world.fs.lose_power(Loss::drop_all);
      set_bad(world, segment);
      world.fs.plant("journal/unread", Bytes(kStartsToWait));
      world.fs.fail_at(world.fs.steps() + step, {FaultKind::power_cut, true, false});
      const bool whole = world.open();
      world.forget();
      world.fs.clear_faults();
      world.fs.lose_power(step % 2 == 0 ? Loss::keep_names : Loss::drop_all);
      ASSERT_GT(start_until_it_serves(world), 0) << world.last_error;
      EXPECT_EQ(world.due_count(world.hub), segment == std::string("journal/2.seg") ? 30u : 21u);
      const std::uint64_t lost = segment == std::string("journal/1.seg") ? 15 : 1;
      EXPECT_GE(world.spool->status().totals.lost, lost);
      EXPECT_LE(world.spool->status().totals.lost, lost + 1);
      EXPECT_TRUE(world.spool->audit()->balanced());
      if (whole || HasFailure()) break;
    }
  }
}

// However long it has lasted: a device that does not answer at all has lost nothing.
TEST(SpoolBadRegion, ADeviceThatIsGone_IsNeverGivenUp) {
  for (std::uint64_t step = 1; step < 30; ++step) {
    SpoolWorld world;
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.put(1, 10));
    world.forget();
    world.fs.lose_power(Loss::drop_all);
    world.fs.plant("journal/unread", Bytes(kStartsToWait));
    world.fs.count_reads(true);
    world.fs.fail_at(world.fs.steps() + step, {FaultKind::io, true, false});
    const auto refused = Spool::open(world.fs, world.clock, world.options, world.key);
    ASSERT_FALSE(refused.ok()) << step;
    EXPECT_EQ(refused.error().kind, ErrorKind::io) << refused.error().text;
    world.fs.clear_faults();
    world.fs.count_reads(false);
    world.fs.lose_power(Loss::drop_all);
    ASSERT_TRUE(world.open()) << world.last_error;
    EXPECT_EQ(world.due_count(world.hub), 10u) << step;
    EXPECT_EQ(world.spool->status().totals.lost, 0u) << step;
  }
}

// What waits there waits on, and nothing is taken for lost: the directory may be read again, or mended.
TEST(SpoolBadRegion, ADirectoryOfRecords_KeepsWhatIsThere_AndTheOthersFlow) {
  for (const bool in_service : {false, true}) {
    SpoolWorld world;
    for (std::uint64_t i = 0; i < 10; ++i) {  // each life has a directory of its own
      ASSERT_TRUE(world.open()) << world.last_error;
      ASSERT_TRUE(world.put(i * 30 + 1, 30)) << world.last_error;
      ASSERT_TRUE(world.close()) << world.last_error;
    }
    const std::string directory = parent_path(world.names().at(100));
    if (!in_service) world.fs.set_out_of_reach(directory);
    ASSERT_TRUE(world.open()) << world.last_error;
    world.fs.set_out_of_reach(directory);
    ASSERT_TRUE(world.settle_down()) << world.last_error;
    EXPECT_EQ(world.deliver(world.hub), 270) << world.last_error;
    ASSERT_TRUE(world.settle_down()) << world.last_error;
    EXPECT_EQ(world.spool->status().in_custody, 30u);
    EXPECT_EQ(world.spool->status().targets.at(0).unreadable_records, 30u);
    EXPECT_EQ(world.spool->status().notices.size(), 1u);
    const auto audit = world.spool->audit();
    ASSERT_TRUE(audit.ok()) << audit.error().text;
    EXPECT_TRUE(audit->balanced());
    EXPECT_EQ(audit->lost, 0u);
    ASSERT_TRUE(world.close()) << world.last_error;
    world.fs.set_out_of_reach(directory, false);
    ASSERT_TRUE(world.open()) << world.last_error;
    EXPECT_EQ(world.due_count(world.hub), 30u);
    world.expect_promises("a directory that could not be read for a while");
  }
}

// What would get its file there stays in the journal, and when that has to let go of it, in quarantine.
TEST(SpoolBadRegion, ADirectoryOfRecords_ThatNothingCanBePutInto_StopsNobody) {
  for (const bool straight_to_files : {false, true}) {
    SpoolWorld world;
    if (straight_to_files) world.options.linger = Nanoseconds(0);
    ASSERT_TRUE(world.open());
    const std::string directory = record_directory(world.spool->status().next_sequence);
    world.fs.set_out_of_reach(directory);
    for (std::uint64_t i = 0; i < 50; ++i) {
      ASSERT_TRUE(world.put(i * 30 + 1, 30)) << world.last_error;
      world.clock.advance(std::chrono::seconds(2));
      ASSERT_TRUE(world.settle_down()) << world.last_error;
    }
    const auto aside = world.spool->list_quarantine(0, 2000);
    ASSERT_FALSE(aside->empty());
    for (const QuarantinedRecord& record : *aside) EXPECT_EQ(record.reason, Reason::unfiled);
    EXPECT_EQ(world.due_count(world.hub) + aside->size(), 1500u);
    RecordFilter all;
    all.everything = true;
    const auto again = [&](const Envelope&) { return std::optional(NewWay{world.route, {}}); };
    EXPECT_EQ(world.spool->requeue(all, again)->stayed, aside->size());
    // The next life has another directory.
    ASSERT_TRUE(world.close()) << world.last_error;
    ASSERT_TRUE(world.open()) << world.last_error;
    EXPECT_EQ(world.spool->requeue(all, again)->stayed, 0u);
    EXPECT_EQ(world.due_count(world.hub), 1500u);
    world.expect_promises("a directory that nothing could be put into");
  }
}

}  // namespace
}  // namespace holdfast

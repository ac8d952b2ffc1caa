// Where there is no room, and the file system does not say so: a quota, of which a btrfs refuses even to write over
// what is there. And what a box does for as long as a disk is full, which may be weeks.
#include <gtest/gtest.h>

#include "spool/fs/reserve.h"
#include "tests/support/sim/faulty_file_system.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

class SpoolNoRoom : public testing::Test {
 protected:
  using Refuses = std::function<bool(std::string_view verb, std::string_view path)>;

  SpoolNoRoom() { world_.seam = &faulty_; }
  ~SpoolNoRoom() override { world_.forget(); }

  // `refuses` is asked of every write and every truncation from now on.
  void leave_no_room(Refuses refuses) { refuses_ = std::move(refuses); }
  void leave_room() { refuses_ = nullptr; }

  void pass(Nanoseconds time) {
    for (Nanoseconds passed{0}; passed < time; passed += milliseconds(100)) {
      world_.clock.advance(milliseconds(100));
      ASSERT_TRUE(world_.maintain()) << world_.last_error;
    }
  }
  void leave_free(std::uint64_t bytes) {
    const SpaceInfo space = *world_.fs.space();
    world_.fs.set_capacity(space.total_bytes - space.free_bytes + bytes, 1u << 20);
  }
  bool has_reserve() const { return world_.fs.there(kReservePath); }
  std::uint64_t in_journal() const { return world_.spool->status().in_journal; }
  bool paused() const { return world_.spool->pressure().paused(); }

  SpoolWorld world_;

 private:
  std::optional<Error> gate(std::string_view verb, std::string_view path) const {
    if (!refuses_ || (verb != "write" && verb != "truncate") || !refuses_(verb, path)) return std::nullopt;
    return Error{ErrorKind::full, "quota exceeded"};
  }

  Refuses refuses_;
  FaultyFileSystem faulty_{world_.fs,
                           [this](std::string_view verb, std::string_view path) { return gate(verb, path); }};
};

TEST_F(SpoolNoRoom, WhatFindsNone_IsNotWrittenAgainAndAgain) {
  ASSERT_TRUE(world_.open());
  for (const std::string_view struck : {"journal/", "index.sqlite3-wal"}) {
    int tries = 0;
    leave_no_room([&](std::string_view, std::string_view path) {
      tries += path.starts_with(struck) ? 1 : 0;
      return path.starts_with(struck);
    });
    pass(std::chrono::minutes(10));
    EXPECT_GT(tries, 5) << struck;
    EXPECT_LE(tries, 10) << struck << ", in ten minutes";
    leave_room();
    pass(std::chrono::minutes(5));
    EXPECT_EQ(in_journal(), 0u);
    ASSERT_TRUE(world_.put(1, 2));
  }
  world_.expect_promises("after a long time without room");
}

TEST_F(SpoolNoRoom, ToNoteThatNamesAreGone_IsNotTriedAgainAndAgain) {
  for (const std::uint64_t first : {1U, 11U}) ASSERT_TRUE(world_.open() && world_.put(first, 10) && world_.close());
  ASSERT_TRUE(world_.open() && world_.settle_down() && world_.deliver(world_.hub) == 20);
  ASSERT_TRUE(world_.spool->list(0, 1).ok());
  int tries = 0;
  leave_no_room([&](std::string_view, std::string_view path) { return path == "index.sqlite3-wal" && ++tries > 0; });
  EXPECT_TRUE(world_.settle_down(20));
  pass(seconds(60));
  EXPECT_TRUE(world_.fs.files("records/").empty());
  if (world_.options.pack) {
    EXPECT_LE(tries, 20);
  }
}

TEST_F(SpoolNoRoom, ToTakeATransactionBack_CostsTheReserve_AndNothingIsFiledUntilThatIsThereAgain) {
  ASSERT_TRUE(world_.open());
  pass(seconds(2));
  ASSERT_TRUE(has_reserve());
  ASSERT_TRUE(world_.put(1, 2));
  int writes = 0;
  leave_no_room([&](std::string_view verb, std::string_view path) {
    if (path == kReservePath) return true;
    return path == "index.sqlite3-wal" && has_reserve() && (verb != "write" || ++writes > 1);  // it begins, and stops
  });
  pass(seconds(5));
  EXPECT_FALSE(has_reserve());
  EXPECT_TRUE(paused());
  EXPECT_EQ(in_journal(), 2u) << "what the reserve has left is not for files";
  EXPECT_TRUE(world_.fs.files("records/").empty());
  EXPECT_EQ(world_.deliver(world_.hub, 1), 1);

  leave_room();
  pass(seconds(10));
  EXPECT_TRUE(has_reserve());
  EXPECT_FALSE(paused());
  EXPECT_EQ(in_journal(), 0u);
  world_.expect_promises("after a quota was used up");
}

TEST_F(SpoolNoRoom, ToWriteOverTheJournal_CostsTheReserve_AndNotTheLife) {
  ASSERT_TRUE(world_.open());
  pass(seconds(2));
  leave_no_room([&](std::string_view, std::string_view path) {
    return path == kReservePath || (path.starts_with("journal/") && has_reserve());
  });
  EXPECT_TRUE(world_.put(1, 3)) << world_.last_error;
  EXPECT_FALSE(has_reserve());
  pass(seconds(1));
  EXPECT_TRUE(paused());
  world_.forget();
  world_.fs.lose_power(Loss::drop_all);
  leave_room();
  ASSERT_TRUE(world_.open()) << world_.last_error;
  world_.expect_promises("a journal without room");
}

// One that was spent by an earlier life, too: else the last of the room went to what takes more.
TEST_F(SpoolNoRoom, ForTheReserve_PausesTheIntake_FromTheFirstMomentOfALife) {
  ASSERT_TRUE(world_.open());
  pass(seconds(2));
  ASSERT_TRUE(has_reserve());
  ASSERT_TRUE(world_.put(1, 2));
  world_.forget();
  world_.fs.erase(kReservePath);
  world_.fs.set_capacity(4u << 20, 1u << 20);
  world_.fs.restart_without_power_loss();
  ASSERT_TRUE(world_.open()) << world_.last_error;
  EXPECT_TRUE(paused());
  pass(seconds(5));
  EXPECT_TRUE(paused());
  EXPECT_EQ(in_journal(), 2u);
  world_.fs.set_capacity(1u << 30, 1u << 20);
  pass(seconds(5));
  EXPECT_FALSE(paused());
  world_.expect_promises("a start without a reserve");
}

// What there is of the ring goes round.
TEST_F(SpoolNoRoom, ForTheWholeRing_IsNoReasonToStop) {
  leave_no_room([&](std::string_view, std::string_view path) {
    const bool is_new = path.ends_with(".tmp") && world_.fs.there(std::string(path));
    return path.starts_with("journal/") && is_new && world_.fs.files("journal/").size() > 2;
  });
  ASSERT_TRUE(world_.open());
  std::uint64_t number = 1;
  for (int turn = 0; turn < 200; ++turn) {
    if (world_.put(number, 20)) number += 20;
    ASSERT_GE(world_.deliver(world_.hub), 0);
    pass(milliseconds(500));
  }
  EXPECT_GT(number, 3800u);
  leave_room();
  world_.expect_promises("a ring that could not be made whole");
}

TEST_F(SpoolNoRoom, ForTheRowsOfWhatIsFound_ItIsFoundLater) {
  world_.options.linger = Nanoseconds(0);
  ASSERT_TRUE(world_.open());
  ASSERT_TRUE(world_.put(1, 600));
  ASSERT_TRUE(world_.close());
  for (const std::string& path : world_.fs.files("index.sqlite3")) world_.fs.erase(path);
  ASSERT_TRUE(world_.open());
  leave_no_room([](std::string_view, std::string_view path) { return path == "index.sqlite3-wal"; });
  pass(seconds(60));
  EXPECT_EQ(world_.due_count(world_.hub), 0u);
  leave_room();
  pass(std::chrono::minutes(5));
  EXPECT_EQ(world_.due_count(world_.hub), 600u);
  world_.expect_promises("an index that was lost on a full disk");
}

// Without their rows nothing is due, so nothing could ever leave: they get what the reserve has.
TEST_F(SpoolNoRoom, ForAnIndexThatIsLost_CostsTheReserve_AndTheBoxDrains) {
  world_.options.linger = Nanoseconds(0);
  ASSERT_TRUE(world_.open());
  ASSERT_TRUE(world_.put(1, 600));
  pass(seconds(2));
  ASSERT_TRUE(has_reserve());
  ASSERT_TRUE(world_.close());
  for (const std::string& path : world_.fs.files("index.sqlite3")) world_.fs.erase(path);
  leave_free(16 << 10);
  ASSERT_TRUE(world_.open()) << world_.last_error;
  pass(seconds(60));
  EXPECT_FALSE(has_reserve());
  EXPECT_EQ(world_.due_count(world_.hub), 600u);
  world_.expect_promises("an index that was lost on a disk that stays full");
}

// Where there never is room for a reserve a box goes on, a little at a time.
TEST_F(SpoolNoRoom, ForAReserve_StopsNobodyWhoHasNothing) {
  leave_free(6u << 20);
  ASSERT_TRUE(world_.open());
  std::uint64_t number = 1;
  for (int turn = 0; turn < 100; ++turn) {
    if (world_.put(number, 20)) number += 20;
    ASSERT_GE(world_.deliver(world_.hub), 0);
    pass(seconds(1));
  }
  EXPECT_GT(number, 1900u);
  EXPECT_FALSE(has_reserve());
  world_.expect_promises("a small disk");
}

// The reserve has been used, and there is too little free space to create it again.
class SpoolWithoutReserve : public SpoolNoRoom {
 protected:
  void SetUp() override {
    world_.options.linger = Nanoseconds(0);
    world_.options.journal_bytes = 4u << 20;
    ASSERT_TRUE(world_.open());
    ASSERT_TRUE(world_.put(1, 600));
    pass(seconds(2));
    world_.fs.erase(kReservePath);
    leave_free(kReserveBytes + (1u << 20));
    pass(seconds(2));
    ASSERT_FALSE(has_reserve());
    ASSERT_FALSE(paused());
  }

  // The clock stands still, as it almost does for a fast source.
  void fill_with(std::size_t record_bytes) {
    for (std::uint64_t number = 1000; number < 10'000; ++number) {
      Arrival arrival = world_.message(number);
      arrival.envelope.payload.resize(record_bytes, 'x');
      std::vector<Arrival> arrivals{std::move(arrival)};
      if (!world_.spool->put_batch(arrivals).ok()) return;
      if (number % 16 == 0) {
        ASSERT_TRUE(world_.maintain()) << world_.last_error;
      }
    }
    FAIL() << "the disk never became full";
  }

  void expect_drain() {
    EXPECT_GT(world_.fs.space()->free_bytes, kReserveBytes / 4);
    for (int turn = 0; turn < 100 && world_.spool->status().in_custody > 0; ++turn) {
      ASSERT_GE(world_.deliver(world_.hub), 0) << world_.last_error;
      pass(seconds(1));
    }
    EXPECT_EQ(world_.spool->status().in_custody, 0u);
    pass(seconds(5));
    EXPECT_FALSE(paused());
  }
};

TEST_F(SpoolWithoutReserve, BurstOfSmallRecords_LeavesSpaceForSettlements) {
  fill_with(6000);
  expect_drain();
}

TEST_F(SpoolWithoutReserve, PowerCutAfterABurst_LosesNothing_AndTheSpoolDrains) {
  fill_with(6000);
  const std::uint64_t pending = world_.spool->status().in_custody;
  world_.forget();
  world_.fs.lose_power(Loss::drop_all);
  ASSERT_TRUE(world_.open()) << world_.last_error;
  expect_drain();
  EXPECT_EQ(world_.delivered.size(), pending);
}

TEST_F(SpoolWithoutReserve, BurstOfLargeRecords_LeavesSpaceForSettlements) {
  fill_with(1100u << 10);
  expect_drain();
}

// More than one look: the first are changed, and then one that is in the journal has to go to a file.
TEST_F(SpoolNoRoom, InTheMiddleOfARetarget_WhatHasChangedIsHandedOut) {
  world_.two_targets = true;
  ASSERT_TRUE(world_.open());
  const RouteNumber both = world_.route;
  world_.route = *world_.spool->route_number({{world_.hub, true}});
  ASSERT_TRUE(world_.put(1, 1100));
  pass(seconds(3));
  ASSERT_EQ(in_journal(), 0u);
  world_.route = both;
  ASSERT_TRUE(world_.put(1101, 1));
  ASSERT_EQ(world_.deliver(world_.shore), 1);
  leave_no_room([](std::string_view, std::string_view path) { return path.starts_with("records/"); });
  EXPECT_FALSE(world_.spool->retarget(world_.hub, world_.shore).ok());
  EXPECT_GT(world_.deliver(world_.shore, 5000), 1000);
}

}  // namespace
}  // namespace holdfast

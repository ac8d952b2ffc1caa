#include "appliance/intake/saved_times.h"

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "crypto/text.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {
namespace {

constexpr const char* kTimesFile = "source-in+times.state";

// One run of a source.
class TimesRun {
 public:
  explicit TimesRun(FileSystem& files) : saved_(files, kTimesFile, times_.memory()) {}

  // Returns the digits.
  std::int64_t place(const std::string& payload, std::uint64_t line = 0, std::int64_t second = 0) {
    DistinctTimes::Reading reading{.time_ns = (1'790'000'000 + second) * 1'000'000'000, .payload = as_bytes(payload)};
    if (line != 0) reading.row = line;
    return own_time_digits({.step = times_.place(reading).step}, reading.payload);
  }
  std::int64_t commit(const std::string& payload, std::uint64_t line = 0, std::int64_t second = 0) {
    const std::int64_t digits = place(payload, line, second);
    saved_.save_before_commit();
    return digits;
  }
  SavedTimes& saved() { return saved_; }

 private:
  DistinctTimes times_;
  SavedTimes saved_;
};

TEST(SavedTimes, AfterAStop_AGroupContinues_AndARepeatIsTheSamePoint) {
  SimulatedFileSystem files;
  std::int64_t previous = -1;
  for (int count = 0; count < 8; ++count) {
    TimesRun run(files);
    if (count > 0) {
      EXPECT_EQ(run.commit(count % 2 == 0 ? "closed" : "open"), previous);
    }
    const std::int64_t digits = run.commit(count % 2 == 0 ? "open" : "closed");
    EXPECT_TRUE(count == 0 || digits == previous + 1);
    previous = digits;
    run.saved().close();
  }
}

TEST(SavedTimes, AfterAKill_TheNextRowFollowsTheLastOne) {
  SimulatedFileSystem files;
  for (std::int64_t door = 0; door < 8; ++door) {
    const std::int64_t open = TimesRun(files).commit("open " + std::to_string(door), 1, door);
    EXPECT_GT(TimesRun(files).commit("closed " + std::to_string(door), 2, door), open);
  }
}

TEST(SavedTimes, MessagesWithDifferentTimes_CauseNoWriteUntilTheStop) {
  SimulatedFileSystem files;
  TimesRun run(files);
  for (std::int64_t second = 0; second < 100; ++second) run.commit("21.5", 0, second);
  EXPECT_EQ(files.counts().writes, 0U);
  run.saved().close();
  const std::uint64_t steps = files.steps();
  TimesRun(files).saved().close();
  EXPECT_EQ(files.steps(), steps) << "a run without readings";
}

TEST(SavedTimes, LargeGroup_IsSyncedSeldom) {
  SimulatedFileSystem files;
  TimesRun run(files);
  for (int count = 0; count < 1500; ++count) run.commit(std::to_string(count));
  EXPECT_EQ(files.counts().file_syncs, 2U);
}

TEST(SavedTimes, FullLog_IsReplaced_AndKeepsTheLatestReadings) {
  SimulatedFileSystem files;
  TimesRun run(files);
  std::int64_t last = 0;
  for (std::uint64_t line = 1; line <= 110'000; ++line) {
    last = run.place(std::to_string(line), line);
    if (line % 10'000 == 0) run.saved().save_before_commit();
  }
  run.saved().close();
  EXPECT_LT(files.bytes(kTimesFile).size(), 4U << 20U);
  EXPECT_EQ(TimesRun(files).commit("next", 110'001), last + 1);
}

// The first run is undisturbed, so that there is a log to become stale.
TEST(SavedTimes, FaultAtAnyStep_NeverGivesDigitsTwice) {
  for (const FaultKind kind : {FaultKind::power_cut, FaultKind::io, FaultKind::full}) {
    bool was_struck = true;
    for (std::uint64_t step = 1; was_struck; ++step) {
      SimulatedFileSystem files(step);
      std::set<std::int64_t> committed;
      std::size_t sent = 0, taken_twice = 0;
      const auto run_source = [&](int batches, bool stops) {
        TimesRun run(files);
        for (int batch = 0; batch < batches; ++batch) {
          std::vector<std::int64_t> digits(400);
          for (std::int64_t& one : digits) one = run.place(std::to_string(++sent));
          run.saved().save_before_commit();
          if (files.power_is_off()) return;
          for (const std::int64_t one : digits) taken_twice += committed.insert(one).second ? 0U : 1U;
        }
        if (stops) run.saved().close();
      };
      run_source(1, true);
      files.fail_at(files.steps() + step, {.kind = kind});
      run_source(7, step % 2 == 0);
      was_struck = files.counts().struck > 0;
      files.clear_faults();
      step % 3 == 0 ? files.lose_power(step) : files.lose_power(Loss::drop_all);
      run_source(2, false);
      files.lose_power(Loss::drop_all);
      run_source(1, false);
      EXPECT_EQ(taken_twice, 0U) << step << '\n' << files.trace();
    }
  }
}

// A later release must find the same entries under the same keys.
TEST(SavedTimes, Format_StaysTheSame) {
  SimulatedFileSystem files;
  TimesRun run(files);
  run.place("open");
  run.saved().close();
  EXPECT_EQ(to_hex(files.bytes(kTimesFile)),
            "484645318bcd24a7650000000000000001b3d14ae1180d161d0000000000000000b7622cb000000000"
            "b30d6fc3f5b8e1290000000000000000d7c1302500000000fb6f4b5306ffff41b30d6fc3f5b8e12920e628a200000000"
            "7bcbe709011714b9ab48d4172df3990a8b77622000000000");
}

}  // namespace
}  // namespace holdfast

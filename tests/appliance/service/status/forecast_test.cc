#include "appliance/service/status/forecast.h"

#include <gtest/gtest.h>

#include "appliance/service/status/status_text.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// A spool in which every record takes 4 KiB and one inode, with every limit far away.
struct SimulatedBacklog {
  SimulatedBacklog() {
    spool.free_bytes = 1ULL << 50;
    spool.free_inodes = 1ULL << 40;
  }

  Forecast run(int seconds, std::uint64_t taken_per_second, std::uint64_t delivered_per_second) {
    if (!forecaster) forecaster.emplace(limits, total_inodes);
    Forecast forecast;
    for (int second = 0; second < seconds; ++second) {
      const std::uint64_t growth = taken_per_second - delivered_per_second;  // modulo 2^64
      spool.totals.taken += taken_per_second;
      spool.in_custody += growth;
      spool.disk_bytes += growth * 4096;
      spool.free_bytes -= growth * 4096;
      spool.free_inodes -= growth;
      now += 1s;
      forecast = forecaster->note(now, spool);
    }
    return forecast;
  }

  SpoolLimits limits{.max_bytes = 1ULL << 50, .max_records = 1ULL << 40, .min_free_bytes = 0};
  std::uint64_t total_inodes = 0;
  SpoolStatus spool;
  Nanoseconds now = 1h;
  std::optional<Forecaster> forecaster;
};

TEST(Forecast, Outage_IsFullWhenTheNearestLimitIsReached) {
  SimulatedBacklog records, bytes, disk, inodes;
  records.limits.max_records = 1000;
  bytes.limits.max_bytes = 2000ULL * 4096;
  bytes.limits.max_records = 5000;
  disk.spool.free_bytes = 4000ULL * 4096;
  disk.limits.min_free_bytes = 1000ULL * 4096;
  inodes.total_inodes = 100'000;  // 1 % stays free
  inodes.spool.free_inodes = 5000;
  EXPECT_EQ(records.run(10, 10, 0).full_in, 90s);
  EXPECT_EQ(bytes.run(10, 10, 0).full_in, 190s);
  EXPECT_EQ(disk.run(10, 10, 0).full_in, 290s);
  EXPECT_EQ(inodes.run(10, 10, 0).full_in, 390s);
  EXPECT_FALSE(records.run(1, 10, 0).drained_in);
  records.spool.pressure.kind = PressureKind::max_records;
  EXPECT_FALSE(records.run(1, 0, 0).full_in);
}

TEST(Forecast, PackedRecords_AreNotTakenForABlockEach) {
  Forecaster forecaster({.max_bytes = 500'000, .min_free_bytes = 0}, 0);
  SpoolStatus spool;
  spool.packing = true;
  spool.free_bytes = 1ULL << 50;
  spool.targets.resize(1);
  Forecast forecast;
  for (std::uint64_t records = 1; records <= 10; ++records) {
    spool.totals.taken = spool.in_custody = spool.targets[0].waiting_records = records;
    spool.targets[0].waiting_bytes = records * 244;  // still in the journal, so the disk shows no growth
    forecast = forecaster.note(std::chrono::seconds(records), spool);
  }
  EXPECT_EQ(forecast.full_in, 1000s);
}

TEST(Forecast, CompressedRecords_CountAsStored_AlsoWhileTheRatioChanges) {
  Forecaster forecaster({.max_bytes = 500'000, .min_free_bytes = 0}, 0);
  SpoolStatus spool;
  spool.packing = true;
  spool.free_bytes = 1ULL << 50;
  spool.targets.resize(1);
  Forecast forecast;
  for (std::uint64_t records = 1001; records <= 1010; ++records) {
    spool.totals.taken = spool.in_custody = spool.targets[0].waiting_records = records;
    spool.targets[0].waiting_bytes = records * 244;
    spool.stored_record_bytes = records < 1008 ? 250 : 125;
    forecast = forecaster.note(std::chrono::seconds(records), spool);
  }
  EXPECT_EQ(forecast.full_in, 4000s);
}

TEST(Forecast, GrowingJournal_TakesSpace_ButIsNotExtrapolated) {
  constexpr std::uint64_t kSegment = 16ULL << 20;
  SimulatedBacklog backlog;
  backlog.limits.max_bytes = 4 * kSegment + 1004ULL * 4096;
  backlog.spool.free_bytes = 10 * kSegment;
  Forecast forecast;
  for (int segment = 0; segment < 4; ++segment) {
    backlog.spool.disk_bytes += kSegment;
    backlog.spool.free_bytes -= kSegment;
    forecast = backlog.run(1, 1, 0);
  }
  EXPECT_EQ(forecast.full_in, 1000s);
}

TEST(Forecast, ChangeOfDirection_ShowsWithinSeconds_WithTheNetRate) {
  SimulatedBacklog backlog;
  backlog.limits.max_records = 100'000;
  EXPECT_FALSE(backlog.run(600, 10, 10).full_in);
  EXPECT_EQ(backlog.run(3, 10, 0).full_in, 9997s);
  backlog.run(997, 10, 0);
  const Forecast draining = backlog.run(3, 10, 110);
  EXPECT_EQ(draining.drained_in, 97s);
  EXPECT_FALSE(draining.full_in);
  const Forecast filling = backlog.run(30, 10, 0);
  EXPECT_FALSE(filling.drained_in);
  EXPECT_TRUE(filling.full_in);
}

TEST(Forecast, OnlyDeliveries_CountAsDraining) {
  for (std::uint64_t Totals::* cause : {&Totals::expired, &Totals::discarded, &Totals::lost}) {
    for (const std::uint64_t delivered : {0U, 10U}) {
      SimulatedBacklog backlog;
      backlog.run(1, 2000, 0);
      Forecast forecast;
      for (int second = 0; second < 10; ++second) {
        backlog.spool.totals.*cause += 90;
        forecast = backlog.run(1, 0, 90 + delivered);
      }
      EXPECT_EQ(forecast.drained_in, delivered == 0 ? std::nullopt : std::optional<Nanoseconds>(100s));
    }
  }
}

TEST(Forecast, OtherProgramsWrites_CountOnlyIfTheyGoOnForMinutes) {
  SimulatedBacklog backlog;
  backlog.spool.free_bytes = 4096ULL * 1'000'000;
  backlog.total_inodes = 10'000'000;
  backlog.spool.free_inodes = 2'000'000;
  const auto run_beside_writer = [&](int seconds) {
    Forecast forecast;
    for (int second = 0; second < seconds; ++second) {
      backlog.spool.free_bytes -= 4096ULL * 99;
      backlog.spool.free_inodes -= 99;
      forecast = backlog.run(1, 1, 0);
    }
    return forecast;
  };
  EXPECT_EQ(run_beside_writer(10).full_in, 999'000s);
  EXPECT_EQ(backlog.run(10, 1, 0).full_in, 998'990s);
  EXPECT_EQ(run_beside_writer(400).full_in.value_or(0s) / 1min, 159);
}

TEST(Forecast, Estimates_AreRoundedToOneUnit) {
  EXPECT_EQ(rounded_duration_text(-1s), "0 s");
  EXPECT_EQ(rounded_duration_text(303s), "5 min");
  EXPECT_EQ(rounded_duration_text(30h + 10min), "30 h");
  EXPECT_EQ(rounded_duration_text(24h * 20), "3 weeks");
  EXPECT_EQ(rounded_duration_text(24h * 128 + 17h), "4 months");
}

TEST(Forecast, BurstsAndRecordsInFlight_AreNoTrend) {
  SimulatedBacklog backlog;
  backlog.limits.max_records = 100'000;
  for (int second = 0; second < 20; ++second) EXPECT_FALSE(backlog.run(1, 1000, 990).full_in);
  backlog.run(1, 5000, 0);
  const Forecast after_burst = backlog.run(5, 0, 0);
  EXPECT_FALSE(after_burst.full_in || after_burst.drained_in);
}

TEST(Forecast, OneRecordAMinute_GivesAnEstimate_UnlessItIsDecadesAway) {
  SimulatedBacklog near, far;
  near.limits.max_records = 1010;
  for (int minute = 0; minute < 10; ++minute) {
    for (SimulatedBacklog* backlog : {&near, &far}) {
      backlog->run(1, 1, 0);
      backlog->run(59, 0, 0);
    }
  }
  const Nanoseconds full_in = near.run(1, 0, 0).full_in.value_or(0s);
  EXPECT_GT(full_in, 750min);
  EXPECT_LT(full_in, 1300min);
  EXPECT_FALSE(far.run(1, 0, 0).full_in);
}

}  // namespace
}  // namespace holdfast

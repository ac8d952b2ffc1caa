// When the intake must pause, and when it may go on.
#include "spool/engine/state/pressure_gauge.h"

#include <gtest/gtest.h>

namespace holdfast {
namespace {

constexpr Nanoseconds kStart = std::chrono::hours(1);

class PressureGaugeTest : public testing::Test {
 protected:
  PressureGaugeTest() {
    space_.free_bytes = 100'000'000;
    space_.free_inodes = 1000;
    space_.total_inodes = 10'000;
  }

  PressureKind read(std::uint64_t bytes, std::uint64_t records = 0, Nanoseconds now = kStart) {
    gauge_.read(space_, {bytes, records, false}, {}, now);
    return gauge_.pressure().kind;
  }

  SpaceInfo space_;
  PressureGauge gauge_{{.max_bytes = 1000, .max_records = 100, .min_free_bytes = 10'000}};
};

TEST_F(PressureGaugeTest, ALimitThatIsReached_IsReleasedOnlyWhenALittleIsFree) {
  EXPECT_EQ(read(999), PressureKind::none);
  EXPECT_EQ(read(1000), PressureKind::max_bytes);
  EXPECT_EQ(read(960), PressureKind::max_bytes) << "it would flutter";
  EXPECT_EQ(read(949), PressureKind::none);
  EXPECT_EQ(read(960), PressureKind::none);
  EXPECT_EQ(read(0, 100), PressureKind::max_records);
}

TEST_F(PressureGaugeTest, WhatCommitsAdd_CountsBetweenReadings_AndReleasesNothing) {
  EXPECT_EQ(read(500, 50), PressureKind::none);
  gauge_.note_journal({499, 49});
  EXPECT_FALSE(gauge_.pressure().paused());
  gauge_.note_journal({100, 50});
  EXPECT_EQ(gauge_.pressure().kind, PressureKind::max_records);
  gauge_.note_journal({0, 0});
  EXPECT_EQ(gauge_.pressure().kind, PressureKind::max_records);
  EXPECT_EQ(read(500, 50), PressureKind::none);
}

TEST_F(PressureGaugeTest, MaxBytes_PausesWhileAnotherCommitStillFits_ButNeverAnEmptySpool) {
  constexpr std::uint64_t kMebibyte = 1u << 20;
  PressureGauge gauge({.max_bytes = 40 * kMebibyte, .min_free_bytes = 0});
  gauge.read(space_, {13 * kMebibyte, 0}, {}, kStart);
  PressureGauge::Used journal;
  while (!gauge.pressure().paused()) {
    journal = {journal.bytes + 2 * kMebibyte, journal.records + 256};
    gauge.note_journal(journal);
  }
  EXPECT_EQ(journal.bytes, 24 * kMebibyte);
  gauge.read(space_, {37 * kMebibyte, 0}, {}, kStart);
  EXPECT_FALSE(gauge.pressure().paused());
}

TEST_F(PressureGaugeTest, ADiskThatIsNearlyFull_Pauses) {
  space_.free_bytes = 9'999;
  EXPECT_EQ(read(0), PressureKind::disk_bytes);
  space_.free_bytes = 100'000'000;
  space_.free_inodes = 99;
  EXPECT_EQ(read(0), PressureKind::disk_inodes);
  space_.total_inodes = 0;
  EXPECT_EQ(read(0), PressureKind::none) << "made as they are needed";
  gauge_.read(space_, {0, 0, true}, {}, kStart);
  EXPECT_EQ(gauge_.pressure().kind, PressureKind::disk_full) << "the reserve is spent";
}

TEST_F(PressureGaugeTest, ACommitThatFoundNoRoom_TriesAgainWhenThereIsSome_OrAfterAWhile) {
  EXPECT_EQ(read(0), PressureKind::none);
  gauge_.note_no_room(RoomFor::commits, kStart);
  EXPECT_EQ(read(0), PressureKind::disk_full);
  space_.free_bytes += 1u << 20;
  EXPECT_EQ(read(0), PressureKind::none);
  gauge_.note_no_room(RoomFor::commits, kStart);
  EXPECT_EQ(read(0, 0, kStart + std::chrono::milliseconds(999)), PressureKind::disk_full);
  EXPECT_EQ(read(0, 0, kStart + std::chrono::seconds(1)), PressureKind::none);
}

}  // namespace
}  // namespace holdfast

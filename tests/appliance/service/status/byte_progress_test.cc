#include "appliance/service/status/byte_progress.h"

#include <gtest/gtest.h>

#include <initializer_list>

#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

struct ByteSample {
  std::uint64_t left_mib, at_source_mib, of_files_mib = 0;
};

// The samples are a second apart.
ByteProgress progress_after(std::initializer_list<ByteSample> samples) {
  ByteProgress progress;
  Nanoseconds now = std::chrono::hours(1);
  for (const ByteSample& sample : samples) {
    progress.note(now, {.bytes = sample.left_mib * kMiB,
                        .at_source = sample.at_source_mib * kMiB,
                        .of_files = sample.of_files_mib * kMiB});
    now += std::chrono::seconds(1);
  }
  return progress;
}

double mib_per_second(std::initializer_list<ByteSample> samples) {
  return progress_after(samples).per_second().value_or(0) / kMiB;
}

TEST(ByteProgress, PieceCountedTwiceAtTheStart_IsNotInTheRate) {
  EXPECT_FALSE(progress_after({{28, 20}, {19, 0}}).per_second());
  EXPECT_EQ(mib_per_second({{28, 20}, {19, 0}, {18, 0}}), 1);
  EXPECT_EQ(progress_after({{28, 20}, {19, 0}, {18, 0}}).time_left(), std::chrono::seconds(18));
  EXPECT_EQ(mib_per_second({{24, 4}, {19, 0}, {18, 0}}), 1) << "the last piece is smaller";
  EXPECT_EQ(mib_per_second({{28, 20}, {27, 20}, {26, 12}, {17, 0}, {16, 0}}), 1) << "on a slow disk";
}

TEST(ByteProgress, PieceCountedTwiceInASecondFile_IsNotInTheRate) {
  EXPECT_EQ(mib_per_second({{20, 0}, {19, 0}, {18, 0}, {46, 20}, {37, 0}, {36, 0}}), 1);
}

TEST(ByteProgress, PieceCountedTwiceLater_IsNotNewInput) {
  const auto samples = {ByteSample{90, 50}, {89, 50}, {96, 50}, {87, 42}};
  EXPECT_EQ(mib_per_second(samples), 1);
  EXPECT_EQ(progress_after(samples).total(), 90 * kMiB);
}

TEST(ByteProgress, NewFile_AddsItsSize_WhateverItsFirstSampleCounts) {
  for (const ByteSample first : {ByteSample{58, 50, 50}, {58, 42, 50}, {50, 50, 50}, {42, 42, 50}}) {
    EXPECT_EQ(progress_after({first}).total(), 50 * kMiB);
    EXPECT_EQ(progress_after({{0, 0}, first, {34, 26, 50}}).done(), 16 * kMiB);
    EXPECT_EQ(progress_after({{100, 0}, {first.left_mib + 99, first.at_source_mib, 50}, {0, 0}}).total(), 150 * kMiB);
  }
  EXPECT_EQ(progress_after({{150, 50, 50}}).total(), 150 * kMiB) << "other records count too";
  EXPECT_EQ(progress_after({{50, 50, 50}, {0, 0}, {28, 20, 20}}).total(), 70 * kMiB);
}

TEST(ByteProgress, PartThatAnEarlierRunHasDelivered_IsDone_ButNotInTheRate) {
  const auto samples = {ByteSample{20, 12, 50}, {19, 12, 50}, {18, 12, 50}};
  EXPECT_EQ(progress_after(samples).done(), 32 * kMiB);
  EXPECT_EQ(mib_per_second(samples), 1);
}

TEST(ByteProgress, ExactStart_KeepsItsTotal_AndHasItsRateOneSampleLater) {
  const auto samples = {ByteSample{20, 12}, {19, 0}, {18, 0}};
  EXPECT_EQ(mib_per_second(samples), 1);
  EXPECT_EQ(progress_after(samples).done(), 2 * kMiB);
  EXPECT_EQ(progress_after(samples).total(), 20 * kMiB);
}

TEST(ByteProgress, FastLink_HasARateWhileTheSourceKeepsStoring) {
  EXPECT_EQ(mib_per_second({{900, 800}, {860, 760}, {820, 720}}), 40);
}

TEST(ByteProgress, SlowLinkThatConfirmsWholePieces_HasARateAfterTheFirst) {
  const ByteSample waits{90, 50};
  EXPECT_EQ(mib_per_second({waits, waits, waits, waits, waits, waits, waits, waits, {82, 42}}), 1);
}

TEST(ByteProgress, WholePieceInTheFirstSeconds_DoesNotLowerTheRate) {
  const ByteSample first{90, 50}, second{82, 42};
  EXPECT_EQ(mib_per_second({first, first, first, first, second, second, second, second, {74, 34}}), 2);
  const ByteSample more{190, 150}, then{182, 142};
  EXPECT_EQ(mib_per_second({first, first, first, more, then, then, then, then, {174, 134}}), 2) << "of a second file";
}

}  // namespace
}  // namespace holdfast

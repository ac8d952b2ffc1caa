// One case for each row of the table "Without an heir" in POSITIONS.md, and when a file is finished.
#include "appliance/intake/sources/directory/follow/without_heir.h"

#include <gtest/gtest.h>

#include <chrono>

namespace holdfast {
namespace {

using AtPath = HeirlessFile::AtPath;

std::string heirless_outcome(const HeirlessFile& file) {
  const HeirlessOutcome outcome = decide_without_heir(file);
  std::string text = std::array{"missing", "detach", "wait", "restart"}.at(static_cast<std::size_t>(outcome.action));
  if (outcome.loses_seen_rows) text += ", lost";
  if (outcome.may_lose_unseen_rows) text += ", replaced";
  return text;
}

TEST(WithoutHeir, RemovedFile_IsMissing) {
  EXPECT_EQ(heirless_outcome({}), "missing");
}

TEST(WithoutHeir, RemovedOpenFile_IsDetached) {
  EXPECT_EQ(heirless_outcome({.is_still_open = true, .has_unstored = true}), "detach");
}

TEST(WithoutHeir, RemovedFileWithUnstoredRows_IsLost_UnlessItsArchiveIsRead) {
  EXPECT_EQ(heirless_outcome({.has_unstored = true, .was_finished = true}), "missing, lost");
  EXPECT_EQ(heirless_outcome({.has_unstored = true, .is_read_as_archive = true}), "missing");
}

TEST(WithoutHeir, RemovedFileWithoutAHeader_IsLost_EvenIfOpen) {
  EXPECT_EQ(heirless_outcome({.lacks_header = true}), "missing, lost");
  EXPECT_EQ(heirless_outcome({.is_still_open = true, .lacks_header = true}), "detach, lost");
  EXPECT_EQ(heirless_outcome({.lacks_header = true, .is_read_as_archive = true}), "missing");
}

TEST(WithoutHeir, RemovalDuringAStop_IsReported_UnlessTheFileWasFinished) {
  EXPECT_EQ(heirless_outcome({.may_have_grown = true}), "missing, replaced");
  EXPECT_EQ(heirless_outcome({.may_have_grown = true, .was_finished = true}), "missing");
}

TEST(WithoutHeir, OverwrittenFile_Restarts) {
  EXPECT_EQ(heirless_outcome({.at_path = AtPath::other_content, .lacks_header = true}), "restart");
  EXPECT_EQ(heirless_outcome({.at_path = AtPath::unfinished_upload}), "restart");
  EXPECT_EQ(heirless_outcome({.at_path = AtPath::other_content, .has_unstored = true, .is_read_as_archive = true}),
            "restart");
}

TEST(WithoutHeir, UnstoredRows_WaitForAnUnfinishedUpload) {
  EXPECT_EQ(heirless_outcome({.at_path = AtPath::unfinished_upload, .has_unstored = true}), "wait");
}

TEST(WithoutHeir, UnstoredRows_AreReadFromAWholeUpload) {
  EXPECT_EQ(heirless_outcome({.at_path = AtPath::whole_upload, .has_unstored = true}), "restart");
}

TEST(WithoutHeir, OverwrittenUnstoredRows_AreLost_UnlessTheFileIsOpen) {
  HeirlessFile file{.at_path = AtPath::other_content, .has_unstored = true};
  EXPECT_EQ(heirless_outcome(file), "restart, lost");
  file.is_still_open = true;
  EXPECT_EQ(heirless_outcome(file), "restart");
}

TEST(WithoutHeir, ReplacementDuringAStop_IsJudged) {
  EXPECT_EQ(heirless_outcome({.at_path = AtPath::other_content, .may_have_grown = true}), "restart, replaced");
}

TEST(WithoutHeir, GrowthBeforeATruncation_IsJudged_UnlessTheFileIsOpen) {
  HeirlessFile file{.at_path = AtPath::other_content, .grew_before_truncation = true};
  EXPECT_EQ(heirless_outcome(file), "restart, replaced");
  file.is_still_open = true;
  EXPECT_EQ(heirless_outcome(file), "restart");
}

TEST(WithoutHeir, File_IsFinishedOnlyByOneThatBeganAfterItsLastWrite) {
  const auto is_finished_by = [](std::int64_t began, std::int64_t modified) {
    constexpr std::int64_t kMinute = std::chrono::nanoseconds(std::chrono::minutes(1)).count();
    const WritingPeriod file{0, 60 * kMinute};
    return is_finished(file, std::array{file, WritingPeriod{began * kMinute, modified * kMinute}});
  };
  EXPECT_TRUE(is_finished_by(61, 61));
  EXPECT_TRUE(is_finished_by(60, 60));
  EXPECT_TRUE(is_finished_by(59, 70)) << "a late flush";
  EXPECT_FALSE(is_finished_by(59, 61)) << "a second writer that has just begun";
  EXPECT_FALSE(is_finished_by(30, 90)) << "a second writer";
  EXPECT_FALSE(is_finished_by(70, 10)) << "a restored older file";
}

}  // namespace
}  // namespace holdfast

// Repairs the joins that have failed for a released device (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <array>
#include <filesystem>

#include "appliance/intake/sources/directory/drop/file_transfer.h"
#include "tests/integration/released/staged_fixture.h"

namespace holdfast {
namespace {

class ReleasedRepairs : public StagedFixture {
 protected:
  static constexpr std::array kSources{"answered", "repeated", "cancelled"};

  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("repairs"));
    set_clock(std::chrono::minutes(10));
  }

  // Runs with only this source, expects its file to arrive, and returns how many records that took.
  std::uint64_t records_to_join(const std::string& name) {
    std::string tables = file_target("out", path("out"), "layout = 'path'");
    for (const char* source : kSources) {
      tables += fmt::format(
          "[[source]]\nname = '{0}'\ntype = 'directory'\ndirectory = '{0}'\nready = 'renamed'\npieces_above = '8MiB'\n",
          source);
      if (source != name) std::filesystem::remove_all(path(source));
    }
    box.configure({tables, kFixtureJournal});
    const std::uint64_t before = staged({"audit"})["taken"].count();
    start_staged();
    const std::string file = path("out/test/" + name + ".bin");
    EXPECT_TRUE(eventually([&] { return std::filesystem::exists(file); })) << box.log();
    EXPECT_EQ(box.terminate(), 0);
    EXPECT_TRUE(file_text(file) == std::string(kPieceBytes, name[0]) + name);
    return staged({"audit"})["taken"].count() - before;
  }
  FileTransfer transfer_of_source(const std::string& source) const {
    return load_file_transfers({path("state"), source + kFileTransfersSuffix, kFileTransfersKind})->at(0);
  }
};

// The answer may have been out of date, so a closing piece asks again before the missing piece and another follow.
TEST_P(ReleasedRepairs, SavedAnswer_KeepsTheFileUntilItIsJoined) {
  EXPECT_EQ(records_to_join("answered"), 3U);
}

TEST_P(ReleasedRepairs, SecondClosingPiece_LeadsToOnlyTheMissingPiece) {
  const FileTransfer transfer = transfer_of_source("repeated");
  EXPECT_EQ(transfer.round, 1U);
  EXPECT_TRUE(transfer.is_conclusive);
  EXPECT_EQ(records_to_join("repeated"), 2U);
}

TEST_P(ReleasedRepairs, Cancellation_DoesNotCountAsAJoin) {
  const std::string transfer = path("out/.holdfast-pieces/test/" + transfer_of_source("cancelled").file.id);
  ASSERT_TRUE(std::filesystem::exists(transfer + "-cancelled.done"));
  records_to_join("cancelled");
  EXPECT_FALSE(std::filesystem::exists(transfer + "-cancelled.done"));
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedRepairs, testing::Values("0.7.0"));

}  // namespace
}  // namespace holdfast

// Finishes the large files that a released device began (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <set>

#include "appliance/intake/sources/directory/drop/file_transfer.h"
#include "tests/integration/released/staged_fixture.h"

namespace holdfast {
namespace {

class ReleasedPieces : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("pieces"));
    set_clock(std::chrono::minutes(10));
    std::string tables =
        fmt::format("[[target]]\nname = 'out'\ntype = 'file'\ndirectory = '{}'\nlayout = 'path'\n", path("out"));
    for (const char* source : {"camera", "sonar"}) {
      tables += fmt::format(
          "[[source]]\nname = '{}'\ntype = 'directory'\ndirectory = '{}'\nready = 'renamed'\npieces_above = '8MiB'\n",
          source, path(source));
    }
    box.configure({.tables = tables, .spool = kFixtureJournal, .site = "test"});
  }

  FileTransfer transfer_of_source(const std::string& source) const {
    return load_file_transfers({path("state"), source + kFileTransfersSuffix, kFileTransfersKind})->at(0);
  }
  std::string hidden(const std::string& name = "") const { return path("out/.holdfast-pieces/test/" + name); }
  // A directory of pieces has none.
  std::multiset<std::string> hidden_extensions() const {
    std::multiset<std::string> extensions;
    for (const auto& entry : std::filesystem::directory_iterator(hidden())) extensions.insert(entry.path().extension());
    return extensions;
  }
};

TEST_P(ReleasedPieces, UnfinishedFiles_AreJoined_WithoutRepeatingAPiece) {
  EXPECT_EQ(hidden_extensions(), (std::multiset<std::string>{"", "", ".done"}));
  staged({"sync"});
  for (const std::string name : {"joined.bin", "queued.bin", "half.bin"})
    EXPECT_TRUE(file_text(path("out/test/" + name)) == std::string(kPieceBytes, name[0]) + name) << name;
  EXPECT_EQ(hidden_extensions(), (std::multiset<std::string>{".done", ".done", ".done"}));
  const Json audit = staged({"audit"});
  EXPECT_TRUE(audit["balanced"].flag());
  EXPECT_EQ(audit["taken"].count(), 3U * 3U);
}

TEST_P(ReleasedPieces, State_TellsWhatWaits_AndSinceWhen) {
  const std::vector<LargeFile> files = large_files_of({transfer_of_source("camera"), transfer_of_source("sonar")});
  ASSERT_EQ(files.size(), 2U);
  const std::string closing = files[0].closing.value_or(ClosingRecord()).id.short_hex();
  EXPECT_PRED_FORMAT2(testing::IsSubstring, closing, json_text(staged({"spool", "list"})));
  EXPECT_EQ(files[1].unstored_bytes, std::string_view("half.bin").size());
  const std::chrono::seconds written(std::stoll(file_text(path("written-at"))));
  for (const LargeFile& file : files) {
    EXPECT_LE(file.began, written);
    EXPECT_GE(file.began, written - std::chrono::minutes(10));
  }
}

// As if that file had been joined and moved away, and only the confirmation had been lost.
TEST_P(ReleasedPieces, Marker_MakesItsPiecesRepeats) {
  std::filesystem::path marker;
  for (const auto& entry : std::filesystem::directory_iterator(hidden())) {
    if (entry.is_regular_file()) marker = entry.path();
  }
  std::filesystem::copy_file(marker, hidden(transfer_of_source("camera").file.id + marker.extension().string()));
  staged({"sync"});
  EXPECT_FALSE(std::filesystem::exists(path("out/test/queued.bin")));
  EXPECT_EQ(hidden_extensions().count(""), 0U);
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedPieces, testing::Values(kRelease060));

}  // namespace
}  // namespace holdfast

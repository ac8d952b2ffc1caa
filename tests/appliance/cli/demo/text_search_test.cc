// The search behind the demo's check for plaintext.
#include "appliance/cli/demo/text_search.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

TEST(TextSearch, TextAcrossTwoBlocks_IsFound) {
  const TemporaryDirectory directory;
  const std::string text = "marker";
  for (std::size_t in_first = 0; in_first <= text.size(); ++in_first) {
    std::ofstream(directory / "file") << std::string(kTextSearchBlockBytes - in_first, '\0') << text;
    EXPECT_EQ(count_files_containing(directory / "", text), 1U) << in_first;
    EXPECT_EQ(count_files_containing(directory / "", "markers"), 0U) << in_first;
  }
}

TEST(TextSearch, HardLinks_CountOnce_AndSubdirectoriesAreSearched) {
  const TemporaryDirectory directory;
  std::filesystem::create_directories(directory / "a/b");
  std::ofstream(directory / "pack") << "marker";
  std::filesystem::create_hard_link(directory / "pack", directory / "a/link");
  std::ofstream(directory / "a/b/copy") << "marker";
  std::ofstream(directory / "a/empty") << "";
  EXPECT_EQ(count_files_containing(directory / "", "marker"), 2U);
}

}  // namespace
}  // namespace holdfast

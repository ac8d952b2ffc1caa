// Continues a released batch plan for a refill's copies (tests/fixtures/README.md).
#include <gtest/gtest.h>

#include <filesystem>
#include <set>

#include "tests/integration/released/staged_fixture.h"

namespace holdfast {
namespace {

class ReleasedCopyPlan : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("copy-plan"));
    set_clock(std::chrono::minutes(10));
    box.configure({file_target("lake", path("lake"), "format = 'batches'"),
                   std::string(kFixtureJournal) + "\nkeep_delivered = '30d'"});
  }

  std::set<std::filesystem::path> objects() const {
    return {std::filesystem::recursive_directory_iterator(path("lake")),
            std::filesystem::recursive_directory_iterator()};
  }
};

TEST_P(ReleasedCopyPlan, Plan_PreventsAnotherObject) {
  const auto before = objects();
  EXPECT_EQ(staged({"audit"})["in_custody"].count(), 3U);
  EXPECT_TRUE(staged({"sync"})["delivered"].flag());
  EXPECT_EQ(objects(), before);
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedCopyPlan, testing::Values(kRelease060));

}  // namespace
}  // namespace holdfast

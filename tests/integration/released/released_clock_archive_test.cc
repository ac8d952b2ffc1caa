// Refills a record whose boot only a released clock archive knows (tests/fixtures/README.md).
#include <gtest/gtest.h>

#include "tests/integration/released/staged_fixture.h"

namespace holdfast {
namespace {

class ReleasedClockArchive : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("clock-archive"));
    set_clock(std::chrono::minutes(30));
    box.configure({api.target("api"), std::string(kFixtureJournal) + "\nkeep_delivered = '30d'"});
  }
};

TEST_P(ReleasedClockArchive, Copy_HasTheCorrectedTime) {
  staged({"refill", "start", "--target", "api", "--since", "1h", "--allow-repeats"});
  EXPECT_TRUE(staged({"sync"})["delivered"].flag());
  EXPECT_EQ(api.take(), messages("live", 1, 1));
  EXPECT_EQ(api.header_of("req:test:in::/live:1", "holdfast-clock"), "trusted");
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedClockArchive, testing::Values(kRelease060));

}  // namespace
}  // namespace holdfast

// Damages and repairs a released spool that has a spare manifest (tests/fixtures/README.md).
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/integration/released/staged_fixture.h"

namespace holdfast {
namespace {

class ReleasedRecovery : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("recovery"));
    set_clock(std::chrono::minutes(10));
    box.configure({api.target("api"), kFixtureJournal});
  }

  std::uint64_t lost_after_sync() const {
    run_staged({"sync"});
    const Json audit = parse_json(run_staged({"audit"}).out).value_or(Json());
    EXPECT_FALSE(audit["lost"].is_null());
    return audit["lost"].count();
  }
  void expect_messages_up_to(int last) {
    PayloadsByKey expected = messages("live", 1, last);
    expected.merge(messages("live", 9, 9));
    EXPECT_EQ(api.take(), expected);
  }
};

TEST_P(ReleasedRecovery, SpareManifest_ReplacesBothCopies) {
  replace("state", "state-stopped");
  for (const char* name : {"/manifest.0", "/manifest.1"}) ASSERT_TRUE(std::filesystem::remove(box.spool() + name));
  EXPECT_EQ(lost_after_sync(), 0U);
  EXPECT_EQ(api.take(), messages("live", 1, 5));
}

TEST_P(ReleasedRecovery, RemovedSpool_IsALoss) {
  replace("state", "state-stopped");
  std::filesystem::remove_all(box.spool());
  EXPECT_EQ(lost_after_sync(), 1U);
}

TEST_P(ReleasedRecovery, RemovedSpoolThatWasEmpty_IsNoLoss) {
  replace("state", "state-empty");
  std::filesystem::remove_all(box.spool());
  EXPECT_EQ(lost_after_sync(), 0U);
}

TEST_P(ReleasedRecovery, NotedSegmentThatIsMissing_IsALoss) {
  replace("state", "state-killed");
  std::filesystem::remove_all(box.spool() + "/journal");
  EXPECT_GT(lost_after_sync(), 0U);
  EXPECT_EQ(api.take(), messages("live", 1, 5));
}

TEST_P(ReleasedRecovery, LostRecordsThatReturn_AreDelivered) {
  replace("state", "state-without-records");
  ASSERT_EQ(run_program({"cp", "-a", path("found-records/."), box.spool() + "/records"}).code, 0);
  EXPECT_EQ(lost_after_sync(), 0U);
  expect_messages_up_to(5);
}

TEST_P(ReleasedRecovery, LostSegmentThatReturns_IsDelivered) {
  replace("state", "state-without-journal");
  replace("state/spool/journal", "found-journal");
  run_staged({"sync"});
  expect_messages_up_to(8);
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedRecovery, testing::Values(kRelease060));

}  // namespace
}  // namespace holdfast

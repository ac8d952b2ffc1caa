// Continues the balance of a released gateway without a spool (tests/fixtures/README.md).
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/integration/released/staged_fixture.h"

namespace holdfast {
namespace {

class ReleasedCheckpoints : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("checkpoints"));
    set_clock(std::chrono::minutes(10));
    box.configure({.tables = office_target(), .spool = kFixtureJournal, .site = "truck"});
    configure_gateway(hub.target("api"));
  }

  void unload(const std::string& stick) const { staged_gateway({"carry", "unload", path(stick)}); }
  std::uint64_t unaccounted() const { return staged_gateway({"fleet"})["devices"].list().at(0)["unaccounted"].count(); }
  std::string verdict(const std::string& time) const {
    const ProgramAnswer fleet = run_staged({"fleet", "--complete", "2026-03-01T" + time + 'Z'}, "gateway.toml");
    return parse_json(fleet.out).value_or(Json())["sites"].list().at(0)["verdict"].text();
  }
};

TEST_P(ReleasedCheckpoints, Fleet_ListsWhatTheReleaseListed) {
  expect_fleet_as_written(staged_gateway({"fleet"})["devices"]);
}

TEST_P(ReleasedCheckpoints, Quarantine_CountsOnlyForTheTimesThatItMayConcern) {
  EXPECT_EQ(verdict("11:00:00"), "missing");  // before the first report
  EXPECT_EQ(verdict("12:03:00"), "complete");
  EXPECT_EQ(verdict("12:05:00"), "missing");
}

TEST_P(ReleasedCheckpoints, StoredCheckpoint_ShowsThatTheGatewayIsCurrent) {
  unload("stick-loaded");
  EXPECT_EQ(unaccounted(), 0U);
}

TEST_P(ReleasedCheckpoints, CheckpointOnAStick_RevealsARestore) {
  replace("gateway-state", "backup");
  unload("stick-loaded");
  EXPECT_EQ(unaccounted(), 5U);
}

TEST_P(ReleasedCheckpoints, CheckpointInTheMemo_RevealsARestore) {
  replace("gateway-state", "backup");
  std::filesystem::create_directory(path("stick"));
  ASSERT_EQ(box.command({"carry", "prepare", path("stick")}).code, 0);
  staged({"carry", "load", path("stick")});
  unload("stick");
  EXPECT_EQ(unaccounted(), 5U);
}

TEST_P(ReleasedCheckpoints, NoticedRestore_StaysALoss) {
  replace("gateway-state", "gateway-restored");
  EXPECT_EQ(unaccounted(), 5U);
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedCheckpoints, testing::Values(kRelease060));

}  // namespace
}  // namespace holdfast

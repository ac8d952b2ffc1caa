// Continues the balance that a released hub and its device kept (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/integration/released/staged_fixture.h"

namespace holdfast {
namespace {

class ReleasedBalance : public StagedFixture {
 protected:
  void SetUp() override { use("balance"); }

  void use(const std::string& fixture) {
    ASSERT_NO_FATAL_FAILURE(unpack(fixture));
    set_clock(std::chrono::minutes(10));
    box.configure({.tables = office_target() + api.target("api") + route({">"}, {"office"}),
                   .spool = kFixtureJournal,
                   .site = "truck"});
    configure_gateway(fmt::format("[spool]\nkey_file = 'hub.key'\n{}\n[control]\nsocket = 'hub.sock'\n{}",
                                  kFixtureJournal, hub.target("api")));
  }

  Json row(const std::string& site) const {
    const Json fleet = staged_gateway({"fleet"});
    for (const Json& device : fleet["devices"].list()) {
      if (device["site"].text() == site) return device;
    }
    return {};
  }
  void expect_truck(std::uint64_t gone, std::uint64_t unaccounted) const {
    const Json truck = row("truck");
    EXPECT_EQ(truck["gone"].count(), gone);
    EXPECT_EQ(truck["unaccounted"].count(), unaccounted);
  }
  void unload(const std::string& stick) const { staged_gateway({"carry", "unload", path(stick)}); }
  // The backup in `balance` knows of two forgotten records. Only the device's latest mark shows three more.
  void report_to_the_backup() const {
    replace("gateway-state", "backup");
    std::filesystem::create_directory(path("stick"));
    ASSERT_EQ(box.command({"carry", "prepare", path("stick")}).code, 0);
    staged({"carry", "load", path("stick")});
    unload("stick");
  }
};

TEST_P(ReleasedBalance, Fleet_ShowsEachTypeOfLoss_ExceptTheClearedOne) {
  expect_fleet_as_written(staged_gateway({"fleet"})["devices"]);
  expect_truck(6, 2);
  EXPECT_EQ(row("truck")["hub_waiting"].count(), 6U);
  EXPECT_TRUE(row("truck")["complete_until"].text().starts_with("2026-03-01T12:01:"));
  const Json van = row("van");
  EXPECT_EQ(van["gone"].count(), 1U);
  EXPECT_EQ(van["unaccounted"].count(), 3U);
  EXPECT_EQ(van["untrusted_times"].count(), 2U);
  EXPECT_EQ(json_text(van["losses"]), R"(["source_file_replaced","spool_replaced"])");
}

TEST_P(ReleasedBalance, ReportOnAStick_AddsOnlyItsNewLoss) {
  unload("stick-loaded");
  expect_truck(7, 2);
  PayloadsByKey expected = messages("live", 4, 5, "van");
  for (const int number : {1, 2, 3, 13, 14, 15, 17}) expected.merge(messages("live", number, number, "truck"));
  EXPECT_EQ(hub.take(), expected);
}

TEST_P(ReleasedBalance, HubWithoutItsFleetFile_StillKnowsWhatItDroppedAndForgot) {
  ASSERT_TRUE(std::filesystem::remove(path("gateway-state/fleet.db")));
  staged_gateway({"sync"});
  expect_truck(4, 2);
}

TEST_P(ReleasedBalance, MarksOnAStick_RevealARestoredHub) {
  replace("gateway-state", "backup");
  unload("stick-loaded");
  expect_truck(7, 5);
}

TEST_P(ReleasedBalance, MemoInTheIndex_KeepsTheMarksAndTheWithheldRecord) {
  ASSERT_TRUE(std::filesystem::remove(box.spool() + "/inventory"));
  report_to_the_backup();
  expect_truck(7, 5);
}

TEST_P(ReleasedBalance, MemoInTheJournal_OutlastsTheIndex) {
  replace("state", "state-killed");
  ASSERT_TRUE(std::filesystem::remove(box.spool() + "/index.sqlite3"));
  std::filesystem::remove(box.spool() + "/index.sqlite3-wal");
  report_to_the_backup();
  expect_truck(6, 5);
}

TEST_P(ReleasedBalance, MemoInTheInventory_OutlastsTheIndexAndTheJournal) {
  ASSERT_TRUE(std::filesystem::remove(box.spool() + "/index.sqlite3"));
  ASSERT_GT(std::filesystem::remove_all(box.spool() + "/journal"), 0U);
  report_to_the_backup();
  expect_truck(7, 5);
}

TEST_P(ReleasedBalance, ReceiptOnAStick_SettlesItsRecords_AndGivesItsMark) {
  replace("state", "state-waiting");
  EXPECT_EQ(staged({"carry", "load", path("stick-receipts")})["delivered_records"].count(), 3U);
  report_to_the_backup();
  expect_truck(6, 5);
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedBalance, testing::Values(kRelease050));

class ReleasedPartMark : public ReleasedBalance {
 protected:
  void SetUp() override { use("part-mark"); }
};

TEST_P(ReleasedPartMark, AnswerOnAStick_SettlesItsRecord_AndGivesItsMark) {
  EXPECT_EQ(staged({"carry", "load", path("stick-answered")})["delivered_records"].count(), 1U);
  report_to_the_backup();
  expect_truck(0, 1);
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedPartMark, testing::Values(kRelease050));

}  // namespace
}  // namespace holdfast

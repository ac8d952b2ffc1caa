// Checks what a released gateway noted about held records and a replaced spool (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <fstream>

#include "tests/integration/released/released_fixture.h"
#include "tests/support/polled_value.h"

namespace holdfast {
namespace {

class ReleasedHeld : public ReleasedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("held"));
    box.configure({office_target(), kFixtureJournal});
    configure_gateway(hub.target("hub"));
  }

  void allow_every_subject() const {
    std::string key;
    std::ifstream(path("device.key.pub")) >> key;
    std::ofstream(path("devices")) << key << " test >\n";
  }
  Json fleet() const { return on_that_day({"fleet"}, "gateway.toml")["devices"]; }
};

// Without the mark, the earlier receipts would make this unload a repeat, whose duplicates are expected.
TEST_P(ReleasedHeld, UnsentMark_MakesTheNextUnloadAFirstDelivery) {
  EXPECT_EQ(box.command({"spool", "verify"}).code, 0);
  allow_every_subject();
  hub.respond_with({.headers = {{"Idempotent-Replayed", "true"}}, .body = ""});
  const ProgramAnswer unloaded =
      run_program({holdfast_binary(), "carry", "unload", path("stick-held"), "--config", path("gateway.toml")});
  EXPECT_NE(unloaded.err.find("3 records from device test discarded"), std::string::npos) << unloaded.err;
  EXPECT_EQ(hub.take(), messages("forbidden", 1, 3));

  box.start();
  EXPECT_EQ(box.command({"carry", "load", path("stick-held")}).code, 0);
  EXPECT_EQ(quarantine_reasons(box), std::vector<std::string>(3, "conflict"));
}

TEST_P(ReleasedHeld, HeldRecords_AreShownUntilTheyAreUnloaded) {
  if (!why_no_clock_shift().empty()) GTEST_SKIP() << why_no_clock_shift();
  const Json before = fleet();
  expect_fleet_as_written(before);
  EXPECT_EQ(json_text(before.list().at(0)["refused"]), R"(["subject_forbidden"])");

  allow_every_subject();
  on_that_day({"carry", "unload", path("stick-held")}, "gateway.toml");
  EXPECT_EQ(hub.take(), messages("forbidden", 1, 3));
  const Json after = fleet().list().at(0);
  EXPECT_EQ(json_text(after["refused"]), "[]");
  EXPECT_EQ(after["unloaded_records"].count(), 3U);
}

TEST_P(ReleasedHeld, ReportOfTheFormerSpool_DoesNotReplaceTheCurrentOne) {
  if (!why_no_clock_shift().empty()) GTEST_SKIP() << why_no_clock_shift();
  on_that_day({"carry", "unload", path("stick-former")}, "gateway.toml");
  expect_fleet_as_written(fleet());
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedHeld, testing::Values("0.3.0", kRelease040));

}  // namespace
}  // namespace holdfast

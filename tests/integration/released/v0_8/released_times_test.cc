// Reads a release's silent subjects, and the times that it took from an untrusted clock (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <fstream>

#include "tests/integration/released/staged_fixture.h"
#include "tests/support/net/free_port.h"

namespace holdfast {
namespace {

class ReleasedTimes : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("times"));
    set_clock(std::chrono::hours(3));
  }

  void use_hub() const {
    configure_gateway(fmt::format("[spool]\nkey_file = 'hub.key'\n{}\n[control]\nsocket = 'hub.sock'\n{}{}",
                                  kFixtureJournal, hub.target("api"), kExpect));
  }
  static std::string overdue(const Json& list) {
    std::string text;
    for (const Json& one : list["subjects"].list()) {
      if (one["overdue"].flag())
        text += fmt::format("{}/{} after {};", one["site"].text(), one["subject"].text(), one["count"].count());
    }
    return text;
  }

  static constexpr const char* kExpect = "[[expect]]\nsubjects = ['*']\nevery = '3m'\n";
};

TEST_P(ReleasedTimes, DevicesOverdueSubject_RaisesTheAlertAtTheStart) {
  box.configure({.tables = fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n{}{}",
                                       free_port(), api.target("office"), kExpect),
                 .spool = kFixtureJournal,
                 .state_dir = path("state-subjects"),
                 .site = "truck"});
  ASSERT_NO_FATAL_FAILURE(start_staged());
  EXPECT_TRUE(eventually([&] { return needs_attention(box, "subjects_silent"); }));
  const Json list = staged({"subjects"});
  EXPECT_EQ(list["subjects"].list().size(), 2U);
  EXPECT_EQ(overdue(list), "/pump after 2;");
}

TEST_P(ReleasedTimes, HubsOverdueSubject_IsListedForItsSite) {
  use_hub();
  EXPECT_EQ(overdue(staged_gateway({"subjects"})), "truck/pump after 2;");
}

// The device's last report has no alert.
TEST_P(ReleasedTimes, HubsEntry_ShowsTheSilenceInTheFleetView) {
  use_hub();
  const Json fleet = parse_json(run_staged({"fleet"}, "gateway.toml").out).value_or(Json());
  const Json& truck = fleet["devices"].list().at(0);
  EXPECT_EQ(json_text(truck["holds"]), "[]");
  EXPECT_EQ(truck["health"].text(), "attention");
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "subjects_silent", run_staged_as_text({"fleet"}, "gateway.toml").out);
}

// In another boot, only clock.state can date the record.
TEST_P(ReleasedTimes, Estimate_DatesARecordFrom1970_WhichStaysUntrusted) {
  std::ofstream(path("boot-id")) << "00000000-0000-4000-8000-000000000001\n";
  box.configure({api.target("api"), kFixtureJournal, path("state-estimate")});
  EXPECT_TRUE(staged({"sync"})["delivered"].flag());
  EXPECT_EQ(api.take(), messages("live", 1, 1));
  EXPECT_EQ(api.minute_of("req:test:in::/live:1"), "2026-03-01 12:00");
  EXPECT_EQ(api.header_of("req:test:in::/live:1", "holdfast-clock"), "untrusted");
}

TEST_P(ReleasedTimes, MarksOfAnUntrustedClock_DateEachKeptRecordsDelivery) {
  set_clock(std::chrono::hours(3), Kernel::unsynchronised);
  box.configure({api.target("api"), std::string(kFixtureJournal) + "\nkeep_delivered = '30d'", path("state-marks")});
  const Json kept = staged({"spool", "list", "--kept"});
  std::string times;
  for (const Json& record : kept["records"].list()) times += record["delivered_by"].text().substr(0, 16) + ';';
  EXPECT_EQ(times, "2026-03-01 13:00;2026-03-01 14:00;");
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedTimes, testing::Values("0.8.0"));

}  // namespace
}  // namespace holdfast

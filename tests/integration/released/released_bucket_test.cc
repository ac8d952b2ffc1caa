// Continues the fleet view that a released hub kept in a NATS bucket (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <string_view>

#include "appliance/gateway/fleet/fleet_entry.h"
#include "tests/integration/released/released_fixture.h"

namespace holdfast {
namespace {

// The NATS library's timeouts need the machine's clock, which may be before or after the fixture's times.
class ReleasedBucket : public ReleasedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("bucket"));
    server.stop();
    std::filesystem::remove_all(server.store());
    std::filesystem::copy(path("bucket"), server.store(), std::filesystem::copy_options::recursive);
    server.start();
    JetStreamClient(server.url()).stream(kStream);
    configure_gateway(fmt::format("url = '{}'\n[spool]\nkey_file = 'hub.key'\n{}\n[control]\nsocket = 'hub.sock'\n{}",
                                  server.url(), kFixtureJournal, hub.target("api")));
  }

  static Json row(const Json& fleet, const std::string& site) {
    for (const Json& device : fleet["devices"].list()) {
      if (device["site"].text() == site) return device;
    }
    ADD_FAILURE() << "the fleet lacks " << site;
    return {};
  }
  Json written_row(const std::string& site) const {
    return row(parse_json(file_text(path("fleet.json"))).value_or(Json()), site);
  }
  FleetEntry stored_entry(const std::string& site) const {
    constexpr std::string_view kPrefix = "$KV.holdfast_fleet.";
    FleetEntries entries;
    for (const SeenMessage& value : JetStreamClient(server.url()).read_all(kStream))
      apply_fleet_value(entries, value.subject.substr(kPrefix.size()), value.payload);
    return entries[written_row(site)["fingerprint"].text()];
  }

  static constexpr const char* kStream = "KV_holdfast_fleet";
  NatsServer server;
};

TEST_P(ReleasedBucket, Fleet_ListsWhatTheReleaseListed) {
  const Json fleet = at_gateway({"fleet"});
  for (const char* site : {"truck", "van"}) {
    const Json before = written_row(site), now = row(fleet, site);
    for (const auto& [name, value] : before.fields())
      EXPECT_EQ(json_text(now[name]), json_text(value)) << site << ' ' << name;
  }
  const Json truck = row(fleet, "truck");
  EXPECT_EQ(truck["unloaded_records"].count(), 10U);
  EXPECT_EQ(truck["hub_waiting"].count(), 3U);
  EXPECT_EQ(truck["hub_quarantined"].count(), 1U);
  EXPECT_EQ(truck["gone"].count(), 6U);
  EXPECT_EQ(json_text(row(fleet, "van")["gone"]), "0") << "its loss was cleared";

  const std::string incomplete =
      run_program({holdfast_binary(), "fleet", "--complete", "2026-01-01", "--config", path("gateway.toml")}).out;
  EXPECT_NE(incomplete.find("outside its backlog; its alerts: source_line_unfinished"), std::string::npos)
      << incomplete;
}

// `holdfast fleet` hides a refusal from the future, so this case decodes the values itself.
TEST_P(ReleasedBucket, Refusal_KeepsItsCode) {
  const FleetContact refusal = stored_entry("bus").refusal.value_or(FleetContact());
  EXPECT_EQ(refusal.refused, "site_refused");
  EXPECT_TRUE(refusal.authentic);
}

TEST_P(ReleasedBucket, HubQuarantine_KeepsItsTime) {
  const std::vector<HubEntry> hubs = stored_entry("truck").balance.hubs;
  ASSERT_EQ(hubs.size(), 1U);
  // Release 0.5.0 stored no time, so its quarantine may concern any.
  const std::map<std::string, int> since{{kRelease050, 0}, {kRelease060, 1'799'098'092}};
  EXPECT_EQ(hubs[0].quarantined_since, std::chrono::seconds(since.at(GetParam())));
}

TEST_P(ReleasedBucket, NextReport_AddsOnlyItsNewLoss) {
  at_gateway({"carry", "unload", path("stick-loaded")});
  EXPECT_EQ(hub.take(), messages("waiting", 4, 6, "truck"));
  const Json truck = row(at_gateway({"fleet"}), "truck");
  EXPECT_EQ(truck["gone"].count(), 7U);
  EXPECT_EQ(json_text(truck["unaccounted"]), "0");
  EXPECT_EQ(json_text(truck["hub_waiting"]), "0");
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedBucket, testing::Values(kRelease050, kRelease060));

}  // namespace
}  // namespace holdfast

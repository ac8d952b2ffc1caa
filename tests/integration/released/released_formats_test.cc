// Checks that each stored format that release 0.4.0 introduced still has its effect (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <set>

#include "appliance/intake/sources/mqtt/subscriber/subscriber_session.h"
#include "appliance/service/status/loss_file.h"
#include "crypto/digest.h"
#include "spool/fs/file_system.h"
#include "tests/integration/released/released_fixture.h"
#include "tests/support/net/free_port.h"

namespace holdfast {
namespace {

class ReleasedFormats : public ReleasedFixture {
 protected:
  void use_state(const std::string& name, const std::string& tables, const std::string& spool = "") {
    unpack("formats-" + name);
    box.configure(
        {fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n{}", free_port(), tables),
         fmt::format("{}\n{}", kFixtureJournal, spool), path("state-" + name)});
  }
  void use_hub(const std::string& name, const std::string& tables) const {
    unpack("formats-hub-" + name);
    std::filesystem::remove_all(path("gateway-state"));
    std::filesystem::rename(path("hub-" + name), path("gateway-state"));
    configure_gateway(tables);
  }
  std::string both_targets() const { return api.target("api") + hub.target("picky") + route({">"}, {"api", "picky"}); }
  std::string stored_alert(const std::string& code) const {
    const Json status = parse_json(box.command({"status", "--json"}).out).value_or(Json());
    for (const Json& alert : status["attention"].list()) {
      if (alert["code"].text() == code) return alert["text"].text();
    }
    return "";
  }
  void expect_packed_backlog() {
    deliver_backlog();
    PayloadsByKey expected = messages("live", 11, 300);
    expected.merge(messages("live", 302, 303));
    expected.emplace("req:test:in::/large:301", numbered_lines(10000));
    EXPECT_EQ(api.take(), expected);
    EXPECT_EQ(answer({"audit"})["delivered"].count(), 303U) << "a rebuilt index would not count the first ten";
    EXPECT_TRUE(box.has_no_record_files());
  }
};

TEST_P(ReleasedFormats, Packs_DrainWithTheirIndex) {
  use_state("packs", api.target("api"));
  EXPECT_EQ(file_text(box.spool() + "/manifest.0").at(4), 5);
  EXPECT_EQ(answer({"spool", "verify"})["repaired_packs"].count(), 0U);
  expect_packed_backlog();
}

TEST_P(ReleasedFormats, Parity_RestoresADamagedPage) {
  use_state("packs", api.target("api"));
  ASSERT_FALSE(box.pack_files().empty());
  for (const std::string& pack : box.pack_files())
    std::fstream(pack, std::ios::in | std::ios::out | std::ios::binary) << std::string(std::size_t{16} << 10, '#');
  expect_packed_backlog();
}

TEST_P(ReleasedFormats, GatewaySpools_KeepTheDevicesKeysAndSite) {
  for (const int version : {4, 5}) {
    SCOPED_TRACE(version);
    use_hub(std::to_string(version),
            fmt::format("[spool]\nkey_file = 'spool.key'\n{}\n[control]\nsocket = 'hub.sock'\n{}", kFixtureJournal,
                        api.target("api")));
    EXPECT_EQ(file_text(path("gateway-state/custody/spool/manifest.0")).at(4), version);
    EXPECT_TRUE(at_gateway({"sync"})["delivered"].flag());
    EXPECT_EQ(api.take(), messages("live", 1, 20, "truck"));
    EXPECT_EQ(api.site_of("req:truck:in::/live:20"), "truck");
  }
}

TEST_P(ReleasedFormats, Fleet_KeepsEveryCauseOfAHold) {
  use_hub("stateless", api.target("api"));
  const Json written = parse_json(file_text(path("fleet.json"))).value_or(Json())["devices"].list().at(0)["refused"];
  ASSERT_EQ(written.list().size(), 2U);
  EXPECT_EQ(json_text(at_gateway({"fleet"})["devices"].list().at(0)["refused"]), json_text(written));
}

TEST_P(ReleasedFormats, Clock_CorrectsARecordFrom1970) {
  use_state("clock", api.target("api"));
  const std::string accepted = answer({"spool", "list"})["records"].list().at(0)["accepted"].text();
  EXPECT_TRUE(accepted.starts_with("2026-03-01 11:59:")) << accepted;
}

// The spool alone would report all five.
TEST_P(ReleasedFormats, Losses_RememberWhatWasCleared) {
  use_state("losses", api.target("api"));
  const std::string alert = stored_alert("records_expired");
  EXPECT_NE(alert.find("2 "), std::string::npos) << alert;
  EXPECT_EQ(answer({"audit"})["expired"].count(), 5U);
}

TEST_P(ReleasedFormats, Rejection_KeepsTheServersText) {
  use_state("rejected", both_targets());
  const std::string id = answer({"spool", "list"})["records"].list().at(0)["id"].text();
  const std::string shown = box.command({"spool", "show", id}).out;
  EXPECT_NE(shown.find("no twos"), std::string::npos) << shown;
}

TEST_P(ReleasedFormats, QuarantineNote_SparesTheTargetThatHasTheRecord) {
  use_state("quarantined", both_targets());
  EXPECT_EQ(answer({"quarantine", "requeue", "all"})["changed"].count(), 1U);
  deliver_backlog();
  EXPECT_EQ(hub.take(), messages("live", 2, 2));
  EXPECT_TRUE(api.take().empty());
}

TEST_P(ReleasedFormats, RequeueInterval_Continues) {
  use_state("quarantined", both_targets(), "requeue_every = '1h'");
  const auto waited = [&] {
    return parse_json(file_text(box.state() + "/requeue.state")).value_or(Json())["waited_ns"].count();
  };
  const std::uint64_t before = waited();
  ASSERT_GT(before, 3'000'000'000U);
  // A run that ends before its first maintenance saves nothing.
  ASSERT_TRUE(eventually([&] {
    box.start();
    EXPECT_EQ(box.terminate(), 0);
    return waited() != before;
  }));
  EXPECT_GT(waited(), before);
}

TEST_P(ReleasedFormats, BatchPlan_PreventsASecondObject) {
  use_state("plans", file_target("lake", path("lake"), "format = 'batches'"));
  const auto objects = [&] {
    return std::set<std::filesystem::path>(std::filesystem::recursive_directory_iterator(path("lake")), {});
  };
  const auto before = objects();
  EXPECT_EQ(answer({"audit"})["in_custody"].count(), 3U);
  deliver_backlog();
  EXPECT_EQ(objects(), before);
}

TEST_P(ReleasedFormats, RenamedSource_RecognisesItsClaimsUnderBothSubjects) {
  use_state("sources", "[[source]]\nname = 'webcam'\ntype = 'directory'\ndirectory = 'drop'\nquiet = '100ms'\n" +
                           api.target("api"));
  box.start();
  const auto duplicates = [&] {
    return box.status()["sources"].list().at(1)["verdicts"]["request"]["duplicates_in_ledger"].count();
  };
  EXPECT_TRUE(eventually([&] { return duplicates() == 2; })) << json_text(box.status());
  EXPECT_EQ(box.audit()["taken"].count(), 602U);
  EXPECT_TRUE(quarantine_reasons(box).empty());
}

TEST_P(ReleasedFormats, FollowedFile_ContinuesAtItsPosition) {
  use_state("sources",
            "[[source]]\nname = 'gauge'\ntype = 'directory'\ndirectory = 'logs'\nfollow = true\nsplit = 'csv'\n" +
                api.target("api"));
  // Without the last row, only the stored digests can identify the others.
  std::string rows = file_text(path("logs/level.csv"));
  rows.erase(rows.rfind("600,"));
  std::ofstream(path("logs/level.csv")) << rows << "601,30\n";
  const std::string id = std::filesystem::directory_iterator(box.state() + "/source-gauge+positions.state")
                             ->path()
                             .filename()
                             .string()
                             .substr(0, 24);
  deliver_backlog();
  const PayloadsByKey received = api.take();
  ASSERT_EQ(received.size(), 1U);
  EXPECT_EQ(received.begin()->second, R"({"row":601,"level":30})");
  EXPECT_EQ(received.begin()->first, row_key("level.csv", id, received.begin()->second, 601));
}

TEST_P(ReleasedFormats, ReplacedFile_IsReportedUntilItsUploadOverlaps) {
  use_state("replaced",
            "[[source]]\nname = 'gauge'\ntype = 'directory'\ndirectory = 'uploads'\nfollow = true\nsplit = 'lines'\n" +
                api.target("api"));
  EXPECT_NE(stored_alert("source_file_replaced").find("another file replaced log"), std::string::npos);
  std::ofstream(path("uploads/log")) << "row 5\nrow 6\n";
  deliver_backlog();
  const PayloadsByKey received = api.take();
  std::multiset<std::string> rows;
  for (const auto& [key, payload] : received) rows.insert(payload);
  EXPECT_EQ(rows, (std::multiset<std::string>{"row 5", "row 6"})) << "rows without dates are sent again";
  EXPECT_EQ(stored_alert("source_file_replaced"), "");
}

TEST_P(ReleasedFormats, Subscriber_KnowsWhichFiltersKeepTheRetainFlag) {
  unpack("formats-sources");
  const SubscriberSession session(SourceStateFile(path("state-sources"), "broker", kSubscriberStateKind),
                                  {"", "", true, {"kept/#"}, true});
  EXPECT_TRUE(session.has_subscribed());
  EXPECT_EQ(session.filters_without_retain(), 0U);
}

TEST_P(ReleasedFormats, TargetState_KeepsTheWarningAboutAnEmptyColumn) {
  use_state(
      "columns",
      fmt::format("[[target]]\nname = 'db'\ntype = 'postgres'\nhost = '127.0.0.1'\nport = {}\ndatabase = 'postgres'\n"
                  "user = 'postgres'\n[[target.table]]\nsubjects = ['>']\ntable = 'readings'\n"
                  "mode = 'insert_ignore'\ncolumns = {{ unit = 'header:Unit' }}\n",
                  free_port()));
  const std::string alert = stored_alert("column_never_filled");
  EXPECT_NE(alert.find("unit"), std::string::npos) << alert;
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedFormats, testing::Values(kRelease040));

// Fields that the fixtures from before the release leave empty.
class ReleasedFormatFields : public ReleasedFormats {};

TEST_P(ReleasedFormatFields, Clock_KeepsTheOldTimeForATargetThatMayHaveTheRecord) {
  use_state("uncorrected", api.target("api") + hub.target("silent") + route({">"}, {"api", "silent"}));
  deliver_backlog();
  const std::string key = "req:test:in::/live:1";
  EXPECT_EQ(api.header_of(key, "holdfast-clock"), "trusted");
  EXPECT_EQ(api.header_of(key, "holdfast-accepted-at").substr(0, 16), "2026-03-01T11:59");
  EXPECT_EQ(hub.header_of(key, "holdfast-clock"), "untrusted");
  EXPECT_EQ(hub.header_of(key, "holdfast-accepted-at").substr(0, 16), "1970-01-01T00:00");
}

TEST_P(ReleasedFormatFields, EvictedRecords_StayCounted_AndDoNotReturn) {
  use_state("evicted", api.target("api"));
  const std::uint64_t evicted = parse_json(file_text(path("audit.json"))).value_or(Json())["evicted"].count();
  ASSERT_GE(evicted, 4U);
  deliver_backlog();
  EXPECT_EQ(api.take(), messages("live", static_cast<int>(evicted) + 1, 14));
  const Json audit = answer({"audit"});
  EXPECT_TRUE(audit["balanced"].flag());
  EXPECT_EQ(audit["evicted"].count(), evicted);
}

// The alert would end only ten minutes after its confirmation, so the test reads the file.
TEST_P(ReleasedFormatFields, Losses_RememberTheirReportsAndConfirmations) {
  unpack("formats-reported");
  box.configure(
      {.tables = office_target(), .spool = kFixtureJournal, .state_dir = path("state-reported"), .site = "truck"});
  const auto confirmations = [&] {
    const auto files = open_posix_file_system(box.state());
    return files ? LossFile(**files).load().losses.at(0).confirmed_by : std::vector<std::uint32_t>();
  };
  const std::vector<std::uint32_t> office{crc32c(as_bytes("office"))};
  EXPECT_TRUE(confirmations().empty());
  load("stick-reported");
  EXPECT_EQ(confirmations(), office);
  std::filesystem::rename(path("losses-confirmed.state"), box.state() + "/losses.state");
  EXPECT_EQ(confirmations(), office);
  EXPECT_NE(stored_alert("records_expired").find("3 "), std::string::npos) << stored_alert("records_expired");
}

// A payment that was not read would be missing from the next file.
TEST_P(ReleasedFormatFields, RequeuePayments_AreKeptWithinTheirPeriod) {
  if (!why_no_clock_shift().empty()) GTEST_SKIP() << why_no_clock_shift();
  use_state("payments",
            "[[uplink]]\nname = 'satellite'\nbudget = '300MB/month'\ngather = 0\ntrust_clock = true\n" +
                hub.target("picky") + "uplinks = ['satellite']\n" + route({"live"}, {"picky"}),
            "requeue_every = '1h'");
  const auto saved = [&] { return parse_json(file_text(box.state() + "/requeue.state")).value_or(Json()); };
  const Json before = saved();
  ASSERT_GT(before["uplinks"]["satellite"]["bytes"].count(), 0U);
  // A run that ends before its first maintenance saves nothing.
  ASSERT_TRUE(eventually([&] {
    on_that_day({"sync"});
    return saved()["waited_ns"].count() != before["waited_ns"].count();
  }));
  EXPECT_EQ(json_text(saved()["uplinks"]), json_text(before["uplinks"]));
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedFormatFields, testing::Values(kRelease040));

}  // namespace
}  // namespace holdfast

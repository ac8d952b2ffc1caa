// `holdfast uplink` and `holdfast sync`, with and without the service, against real NATS servers.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <ctime>
#include <filesystem>

#include "tests/integration/commands/pseudo_terminal.h"
#include "tests/integration/scene.h"

namespace holdfast {
namespace {

using Words = std::vector<std::string>;

constexpr std::uint64_t kRecords = 20;
constexpr const char* kBudget = "budget = \"300MB/month\"\n";

testing::AssertionResult ends(const ProgramAnswer& answer, int code, const std::string& part) {
  if (answer.code == code && (answer.out + answer.err).find(part) != std::string::npos)
    return testing::AssertionSuccess();
  return testing::AssertionFailure() << "exit code " << answer.code << " with:\n" << answer.out << answer.err;
}

// A window that begins several hours from now.
std::string later_hours() {
  const std::time_t now = std::time(nullptr);
  std::tm local{};
  ::localtime_r(&now, &local);
  return fmt::format("trust_clock = true\nhours = [\"{:02}:00-{:02}:30\"]\n", (local.tm_hour + 6) % 24,
                     (local.tm_hour + 6) % 24);
}

class Uplinked : public testing::Test {
 protected:
  void configure(const std::string& uplink, const std::string& more = "") {
    scene.box.configure({nats_source(scene.edge.url(), kEdgeStream) + "[[uplink]]\nname = \"sat\"\n" + uplink +
                         nats_target("hub", scene.hub.url(), "uplinks = [\"sat\"]") + more});
  }

  // Starts the service with records that wait for the uplink.
  void queue(const std::string& uplink, const std::string& more = "") {
    configure(uplink, more);
    box.start();
    scene.publish(1, kRecords);
    ASSERT_TRUE(taken(box, kRecords));
    ASSERT_TRUE(eventually([&] { return box.target("hub")["state"].text() == "waiting"; }, kPatience));
  }

  Json json_of(Words words) const {
    words.emplace_back("--json");
    return parse_json(box.command(words).out).value_or(Json());
  }

  Words sync_line() const { return {holdfast_binary(), "sync", "-c", box.config_file()}; }
  Arrivals at_hub() const { return arrivals(scene.hub, kHubStream, kRecords); }

  Scene scene;
  Appliance& box = scene.box;
};

TEST_F(Uplinked, UplinkAddedAfterTheLastOneWasRemoved_DoesNotInheritItsState) {
  const std::string source = nats_source(scene.edge.url(), kEdgeStream);
  configure("");
  box.start();
  ASSERT_EQ(box.command({"uplink", "close", "sat"}).code, 0);
  box.configure({source + nats_target("hub", scene.hub.url())});
  ASSERT_EQ(box.command({"reload"}).code, 0);
  box.configure({source + "[[uplink]]\nname = \"lte\"\n" + nats_target("hub", scene.hub.url(), "uplinks = [\"lte\"]")});
  ASSERT_EQ(box.command({"reload"}).code, 0);
  scene.publish(1, kRecords);
  EXPECT_TRUE(delivered(box, kRecords)) << pretty_json_text(box.status());
}

TEST_F(Uplinked, ClosedUplink_RaisesNoAlert_AndSyncRespectsItUntilItIsOpened) {
  queue(later_hours());
  ASSERT_TRUE(eventually([&] { return box.status()["good"].flag(); }, kPatience)) << box.command({"status"}).out;
  EXPECT_TRUE(ends(box.command({"status"}), 0, "waits for uplink sat to open"));
  EXPECT_TRUE(ends(box.command({"uplink", "list"}), 0, "uplink sat is closed until 20"));
  EXPECT_TRUE(ends(box.command({"sync"}), 75, "outside its hours; run `holdfast uplink open sat`"));
  EXPECT_EQ(at_hub().missing, kRecords);

  EXPECT_TRUE(ends(box.command({"uplink", "open", "sat", "--for", "20m"}), 0, "uplink sat is open until"));
  EXPECT_TRUE(box.log_has("uplink=sat for=20m"));
  EXPECT_EQ(box.command({"sync"}).code, 0);
  EXPECT_EQ(at_hub(), kEachOnce);
}

TEST_F(Uplinked, Commands_WorkWithAndWithoutTheService_AndSurviveARestart) {
  configure(kBudget);
  EXPECT_TRUE(ends(box.command({"sync"}), 0, "nothing to deliver"));
  EXPECT_FALSE(std::filesystem::exists(box.spool()));
  box.start();
  const auto uplink = [&] { return json_of({"uplink", "list"})["uplinks"].list().at(0); };
  for (const bool running : {true, false}) {
    SCOPED_TRACE(running ? "running" : "stopped");
    EXPECT_TRUE(ends(box.command({"uplink", "set-spent", "sat", "300MB"}), 0, "300 MB spent of 300 MB"));
    EXPECT_TRUE(ends(box.command({"uplink", "open", "sat"}), 0, "It still cannot send"));
    const Json opened = json_of({"uplink", "open", "sat", "--bytes", "50MB"});
    EXPECT_EQ(opened["state"].text(), "open");
    EXPECT_EQ(opened["opened_bytes_left"].count(), 50'000'000u);
    EXPECT_EQ(box.command({"uplink", "set-spent", "sat", running ? "100MB" : "200MB"}).code, 0);
    EXPECT_TRUE(ends(box.command({"uplink", "close", "sat"}), 0, "an operator closed it"));

    EXPECT_TRUE(ends(box.command({"uplink", "close", "sta"}), 1, "Did you mean sat?"));
    EXPECT_TRUE(ends(box.command({"uplink", "open", "sat", "--for", "5"}), 2, "--for has no unit"));
    EXPECT_TRUE(ends(box.command({"uplink", "open", "sat", "--bytes", "50M"}), 2, "write 50MB or 50MiB"));
    EXPECT_TRUE(ends(box.command({"sync", "--target", "hbu"}), 2, "Did you mean hub?"));
    if (running) {
      ASSERT_EQ(box.terminate(), 0);
    } else {
      box.start();
    }
    EXPECT_EQ(uplink()["reason"].text(), "operator_closed");
    EXPECT_EQ(uplink()["budget"]["spent_bytes"].count(), running ? 100'000'000u : 200'000'000u);
  }
  for (const Words& words :
       {Words{"uplink", "open", "sat", "--for", "0"}, Words{"uplink", "open", "sat", "--for", ""},
        Words{"uplink", "open", "sat", "--bytes", "0"}, Words{"uplink", "set-spent", "sat", "much"},
        Words{"uplink", "set-spent", "sat", "240"}, Words{"sync", "--timeout", "0"}, Words{"sync", "--target", ""}})
    EXPECT_EQ(box.command(words).code, 2) << words.back();
  EXPECT_EQ(run_program({holdfast_binary(), "__complete", "uplink", "open", "-c", box.config_file(), "s"}).out,
            "words\nsat\t\n");
}

TEST_F(Uplinked, Sync_EndsGathering_AndIgnoresAnOptionalTargetUnlessItIsNamed) {
  NatsServer spare;
  spare.stop();
  queue(kBudget, nats_target("spare", spare.url(), "required = false"));
  EXPECT_EQ(box.target("hub")["link"]["wait"].text(), "gathering");
  const ProgramAnswer all = box.command({"sync"});
  EXPECT_TRUE(ends(all, 0, "sent 20 records to hub\n  optional target spare has 20 records left"));
  EXPECT_EQ(all.err, "");
  EXPECT_EQ(at_hub(), kEachOnce);
  EXPECT_TRUE(ends(box.command({"sync", "--target", "spare", "--timeout", "300ms"}), 75, "not delivered within"));
}

TEST_F(Uplinked, SyncWithoutTheService_DeliversAndAccountsForTheBytes) {
  queue(kBudget);
  ASSERT_EQ(box.terminate(), 0);
  scene.publish(kRecords + 1, 5);
  const ProgramAnswer answer = box.command({"sync", "--spool-only"});
  EXPECT_TRUE(ends(answer, 0, "sent 20 records to hub\n"));
  EXPECT_EQ(answer.err, "");
  EXPECT_EQ(at_hub(), kEachOnce) << "no source may run";
  EXPECT_GT(json_of({"uplink", "list"})["uplinks"].list().at(0)["budget"]["spent_bytes"].count(), kRecords * 256);
  EXPECT_EQ(json_of({"audit"})["delivered"].count(), kRecords);
  EXPECT_EQ(json_of({"sync"})["outcome"].text(), "delivered");
  EXPECT_EQ(arrivals(scene.hub, kHubStream, kRecords + 5), kEachOnce);
}

TEST_F(Uplinked, SyncWithoutTheService_ExcludesASecondOne_AndStopsOnASignal) {
  queue(kBudget);
  ASSERT_EQ(box.terminate(), 0);
  scene.hub.stop();
  PseudoTerminal sync(sync_line());
  ASSERT_TRUE(sync.shows("0 of 20")) << sync.output();
  EXPECT_TRUE(ends(box.command({"sync"}), 75, "another `holdfast sync` is running"));
  sync.type("\x03");
  EXPECT_EQ(sync.end(), 75);
  EXPECT_TRUE(sync.shows("interrupted")) << sync.output();
  EXPECT_EQ(json_of({"audit"})["in_custody"].count(), kRecords);
}

TEST_F(Uplinked, Sync_HandsTheSpoolToAStartingService_AndFollowsItThroughReloadAndRestart) {
  queue(kBudget);
  ASSERT_EQ(box.terminate(), 0);
  scene.hub.stop();
  PseudoTerminal sync(sync_line());
  ASSERT_TRUE(sync.shows("0 of 20")) << sync.output();
  box.start();
  EXPECT_EQ(box.command({"reload"}).code, 0);
  ASSERT_EQ(box.terminate(), 0);
  scene.hub.start();
  box.start();
  EXPECT_EQ(sync.end(), 0) << sync.output();
  EXPECT_EQ(at_hub(), kEachOnce);
}

}  // namespace
}  // namespace holdfast

// Expiry and eviction in the real program, during an outage of a real hub.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/integration/scene.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/temporary_directory.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

TEST(Retention, DuringAnOutage_RecordsExpireAndAreEvicted_AndOnlyTheRestArrives) {
  NatsServer hub;
  JetStreamClient(hub.url()).make_stream(kHubStream, {"telemetry.>"});
  hub.stop();
  const int port = free_port(), web = free_port();
  const std::string tables =
      fmt::format("[[source]]\nname = \"devices\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\n", port) +
      nats_target("hub", hub.url()) + route({"telemetry.brief"}, {"hub"}) + "expire_after = \"1s\"\n" +
      route({"telemetry.bulk"}, {"hub"}) + "priority = \"low\"\n" + route({">"}, {"hub"}) +
      fmt::format("[web]\nlisten = \"127.0.0.1:{}\"\n", web);
  Appliance box(holdfast_binary(), {tables, "max_records = 30\nevict = [\"deferred\", \"low\"]"});
  box.start();
  HttpConnection client(port);
  const auto post = [&](const char* path, int first, int last) {
    for (; first <= last; ++first) EXPECT_EQ(client.exchange(post_request(path, std::to_string(first))).status, 201);
  };
  post("/telemetry/alarm", 1, 2);
  post("/telemetry/brief", 3, 7);
  ASSERT_TRUE(eventually([&] { return box.status()["accounting"]["expired"].count() == 5; }, kPatience));
  EXPECT_TRUE(needs_attention(box, "records_expired"));
  post("/telemetry/bulk", 8, 67);
  EXPECT_EQ(box.status()["accounting"]["evicted"].count(), 34U);
  EXPECT_TRUE(needs_attention(box, "records_evicted"));
  EXPECT_NE(box.command({"status"}).out.find("5 expired, 34 evicted"), std::string::npos);
  EXPECT_TRUE(eventually([&] {
    const std::string metrics = web_request(web, "/metrics").body;
    return metric_value(metrics, "holdfast_records_expired_total") == 5 &&
           metric_value(metrics, "holdfast_records_evicted_total") == 34;
  }));
  EXPECT_NE(web_request(web, "/").body.find("Dropped because the spool was full"), std::string::npos);

  hub.start();
  ASSERT_EQ(box.command({"target", "kick", "hub"}).code, 0);
  ASSERT_TRUE(eventually([&] { return box.status()["backlog"]["records"].count() == 0; }, kPatience));
  std::set<int> arrived, expected{1, 2};
  for (const SeenMessage& message : JetStreamClient(hub.url()).read_all(kHubStream))
    arrived.insert(std::stoi(message.payload));
  for (int number = 42; number <= 67; ++number) expected.insert(number);
  EXPECT_EQ(arrived, expected);

  ASSERT_EQ(box.terminate(), 0);
  EXPECT_TRUE(box.log_has("records expired route=telemetry.brief targets=hub priority=normal records=")) << box.log();
  EXPECT_TRUE(box.log_has("records evicted route=telemetry.bulk targets=hub priority=low records=")) << box.log();
  EXPECT_TRUE(box.log_has(" oldest=") && box.log_has(" newest="));
  const ProgramAnswer audit = box.command({"audit"});
  EXPECT_EQ(audit.code, 0) << audit.out;
  EXPECT_NE(audit.out.find("evicted from a full spool: 34"), std::string::npos) << audit.out;
}

// Its targets write to directories, and are down until those exist.
class Backlog : public testing::Test {
 protected:
  ApplianceSetup setup(const std::vector<std::string>& targets, const std::string& routes) const {
    std::string tables = fmt::format("[[source]]\nname = \"in\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\n", port);
    for (const std::string& name : targets) tables += file_target(name, directories / name, "format = \"raw\"");
    return {tables + routes};
  }
  void reload(const std::vector<std::string>& targets, const std::string& routes = "") {
    box.configure(setup(targets, routes));
    const ProgramAnswer answer = box.command({"reload"});
    ASSERT_EQ(answer.code, 0) << answer.err;
  }
  void post(const char* path, int count) const {
    HttpConnection client(port);
    for (int number = 0; number < count; ++number)
      EXPECT_EQ(client.exchange(post_request(path, std::to_string(number))).status, 201);
  }
  void expect_at_hub(std::uint64_t records) {
    std::filesystem::create_directory(directories / "hub");
    const ProgramAnswer sync = box.command({"sync"});
    EXPECT_EQ(sync.code, 0) << sync.out << sync.err;
    const std::filesystem::recursive_directory_iterator files(directories / "hub");
    EXPECT_EQ(std::count_if(begin(files), end(files), [](const auto& one) { return one.is_regular_file(); }), records);
  }

  const TemporaryDirectory directories;
  const int port = free_port();
  Appliance box{holdfast_binary(), setup({"hub", "old"}, "")};
};

TEST_F(Backlog, RetiringATarget_KeepsTheRecordsOfTheOthers) {
  box.start();
  post("/a", 20);
  reload({"hub"});
  const ProgramAnswer retired = box.command({"spool", "discard", "target=old", "--reason", "target retired"});
  EXPECT_EQ(retired.code, 0) << retired.err;
  EXPECT_EQ(retired.out, "0 records discarded\n20 records kept for other targets, without the wait for this one\n");
  EXPECT_FALSE(needs_attention(box, "target_gone"));
  expect_at_hub(20);
}

TEST_F(Backlog, RaisedExpiry_SavesItsRecords_WhateverElseChanges) {
  const auto expiring = [](const std::string& subject, const std::vector<std::string>& targets, const char* time) {
    return route({subject}, targets) + fmt::format("expire_after = \"{}\"\n", time);
  };
  const std::string unchanged = expiring("same", {"hub"}, "3s");
  box.configure(setup({"hub"}, expiring("wider", {"hub"}, "3s") + expiring("endless", {"hub"}, "3s") + unchanged));
  box.start();
  post("/wider", 3);
  post("/endless", 4);
  post("/same", 1);
  // The restart does not count towards the age, however long it takes on a loaded machine.
  ASSERT_EQ(box.terminate(), 0);
  box.configure(
      setup({"hub", "archive"}, expiring("wider", {"hub", "archive"}, "1y") + route({"endless"}, {"hub"}) + unchanged));
  box.start();
  ASSERT_TRUE(eventually([&] { return box.status()["accounting"]["expired"].count() > 0; }, kPatience));
  expect_at_hub(7);
}

TEST_F(Backlog, SyncWhoseRecordsExpire_ExitsWith75) {
  box.configure(setup({"hub"}, route({">"}, {"hub"}) + "expire_after = \"2s\"\n"));
  box.start();
  post("/a", 5);
  ASSERT_EQ(box.terminate(), 0);
  const ProgramAnswer sync = box.command({"sync"});
  EXPECT_EQ(sync.code, 75);
  EXPECT_EQ(sync.out,
            "backlog not delivered\n  5 records expired, discarded or lost meanwhile; see `holdfast audit`\n"
            "  warning (records_expired): records were not delivered within their route's expire_after, or the "
            "deadline that the hub set. 5 records are lost. Restore delivery, or raise expire_after. "
            "`holdfast alert clear` ends this alert.\n");
}

}  // namespace
}  // namespace holdfast

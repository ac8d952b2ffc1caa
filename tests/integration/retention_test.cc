// Expiry and eviction in the real program, during an outage of a real hub.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/integration/scene.h"
#include "tests/support/net/http_connection.h"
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

}  // namespace
}  // namespace holdfast

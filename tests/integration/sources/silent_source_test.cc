// `expect_every` in the real program: the service, a stopped device, `sync` and the fleet view.
#include <gtest/gtest.h>

#include "tests/integration/gateway/gateway_scene.h"
#include "tests/integration/sync_device.h"
#include "tests/support/net/http_connection.h"

namespace holdfast {
namespace {

TEST(ExpectEvery, DeadInstrument_ShowsOnTheDeviceAndAtTheHub_UntilItSendsAgain) {
  const Office office;
  const TestDevice device{"test"};
  write_key_pair(office.directory / "device.key", device.key);
  office.enroll(device.line());
  const TemporaryDirectory delivered;
  const std::string url = new_gateway_url();
  GatewayProgram gateway(office, url, file_target("out", delivered.path()));
  gateway.start();
  const int port = free_port(), web_port = free_port();
  const ApplianceSetup setup{
      fmt::format("[web]\nlisten = '127.0.0.1:{}'\n"
                  "[[source]]\nname = 'gauge'\ntype = 'http'\nlisten = '127.0.0.1:{}'\nexpect_every = '2s'\n"
                  "[[target]]\nname = 'hub'\ntype = 'gateway'\nurl = '{}'\ngateway_key = '{}'\nkey_file = '{}'\n",
                  web_port, port, url, office.directory / "office.key.pub", office.directory / "device.key"),
      "journal_bytes = '4MiB'"};
  Appliance box(holdfast_binary(), setup);
  box.start();
  const std::string text = "source gauge has received no message";
  ASSERT_TRUE(eventually([&] { return static_cast<bool>(exits_saying(box.command({"status"}), 1, text)); }));
  EXPECT_EQ(box.status()["sources"].list().at(0)["condition"].text(), "silent");
  ASSERT_TRUE(eventually([&] { return has(web_request(web_port, "/").body, "has received no message"); }));
  EXPECT_FALSE(has(web_request(web_port, "/").body, "at risk"));
  EXPECT_EQ(web_request(web_port, "/ready").status, 200) << "it still accepts messages";
  EXPECT_TRUE(eventually([&] {
    box.ask("target kick", Json::Fields{{"target", "hub"}});  // an idle target looks for news only once a minute
    return has(run_program({holdfast_binary(), "fleet", "--config", gateway.config_file()}).out, "source_silent");
  }));

  box.kill9();
  EXPECT_TRUE(has(box.command({"status"}).out, text));
  EXPECT_TRUE(exits_saying(box.command({"sync"}), 0, "warning (source_silent)"));

  box.start();
  EXPECT_TRUE(has(box.command({"status"}).out, text));
  ASSERT_TRUE(eventually([&] { return web_request(port, "/ping").status != 0; }));
  EXPECT_TRUE(eventually([&] {
    EXPECT_EQ(HttpConnection(port).exchange(post_request("/level", "1.5")).status, 201);
    const Json alerts = box.status()["attention"];
    return alerts.is_list() && !has(pretty_json_text(alerts), "source_silent");
  }));
}

TEST(ExpectEvery, IgnoredMessages_DoNotEndASilence) {
  const TemporaryDirectory delivered;
  const int port = free_port();
  Appliance box(holdfast_binary(),
                {fmt::format("[[source]]\nname = 'gauge'\ntype = 'http'\nlisten = '127.0.0.1:{}'\nexpect_every = '2s'\n"
                             "[[route]]\nsubjects = ['bridge.>']\nignore = true\n"
                             "[[route]]\nsubjects = ['level']\ntargets = ['out']\n",
                             port) +
                     file_target("out", delivered.path()),
                 "journal_bytes = '4MiB'"});
  box.start();
  ASSERT_TRUE(eventually([&] { return web_request(port, "/ping").status != 0; }));
  const auto condition_after = [&](const char* path) {
    EXPECT_LT(HttpConnection(port).exchange(post_request(path, "1")).status, 300);
    return box.status()["sources"].list().at(0)["condition"].text();
  };
  ASSERT_TRUE(eventually([&] { return condition_after("/bridge/health") == "silent"; }));
  EXPECT_EQ(condition_after("/bridge/availability"), "silent");
  EXPECT_TRUE(box.status()["sources"].list().at(0)["last_received_s"].is_null());
  EXPECT_TRUE(eventually([&] { return condition_after("/level") != "silent"; }));
}

}  // namespace
}  // namespace holdfast

// I7 for the built program, at its most talkative: nothing of a message, nor of what an upstream says of one, is in the
// log, in what the control socket's group may read, or anywhere below the state directory.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "tests/integration/scene.h"
#include "tests/support/paths.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

constexpr const char* kMarker = "ZEBRA-4711";
const std::string kMarkedSubject = std::string("telemetry.") + kMarker;

void expect_nowhere(Appliance& box, const std::string& when) {
  EXPECT_EQ(box.log().find(kMarker), std::string::npos) << when;
  for (const char* room : {"status", "quarantine list", "spool list"})
    EXPECT_EQ(pretty_json_text(box.ask(room)).find(kMarker), std::string::npos) << when << ": " << room;
  EXPECT_EQ(box.command({"status"}).out.find(kMarker), std::string::npos) << when;
  std::size_t files = 0;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(box.state())) {
    EXPECT_EQ(entry.path().string().find(kMarker), std::string::npos) << when;
    if (!entry.is_regular_file()) continue;
    ++files;
    EXPECT_EQ(file_text(entry.path()).find(kMarker), std::string::npos) << when << ": " << entry.path();
  }
  EXPECT_GT(files, 5u) << when;
}

TEST(Plaintext, OfAMessageAndOfItsUpstreamsWords_IsNowhereToBeRead) {
  HttpStub upstream([](const StubRequest& request) {
    if (request.body.find("poison") == std::string::npos) return StubAnswer{};
    return StubAnswer{400, {{"X-Why", kMarker}}, std::string("I do not take ") + kMarker};
  });
  NatsServer edge;
  JetStreamClient client(edge.url());
  client.make_stream(kEdgeStream, {"telemetry.>"});
  Appliance box(holdfast_binary(),
                {nats_source(edge.url(), kEdgeStream, "identity = \"message_id\"") +
                     "[[target]]\nname = \"api\"\ntype = \"http\"\nurl = \"" + upstream.url() + "\"\n",
                 "linger = \"200ms\""});
  std::string config = file_text(box.config_file());
  config.replace(config.find("log_format"), 0, "log_level = \"debug\"\n");
  std::ofstream(box.config_file()) << config;
  box.start();

  const auto publish = [&](const std::string& id, const std::string& payload) {
    std::vector<Header> headers{{std::string("X-") + kMarker, kMarker}};
    if (!id.empty()) headers.push_back({"Nats-Msg-Id", std::string(kMarker) + id});
    client.publish(kMarkedSubject, payload + kMarker, headers);
  };
  publish("1", "poison");
  // A rejection is final only if another record is accepted after it.
  ASSERT_TRUE(eventually([&] { return box.target("api")["code"].text() == "rejected_unproven"; }, kPatience));
  publish("2", "good");
  publish("", "without an id");
  publish("3", "good");
  ASSERT_TRUE(delivered(box, 2)) << pretty_json_text(box.status());
  client.publish(kMarkedSubject, "other content", {{"Message-Id", std::string(kMarker) + "3"}});
  ASSERT_TRUE(eventually([&] { return quarantine_reasons(box).size() == 3; }, kPatience))
      << pretty_json_text(box.status());
  EXPECT_EQ(quarantine_reasons(box), (std::vector<std::string>{"conflict", "no_identity", "rejected"}));
  expect_nowhere(box, "with three in quarantine");
  const Json rejected = box.ask("quarantine list")["records"].list()[0];
  EXPECT_NE(box.command({"quarantine", "show", rejected["id"].text()}).out.find(kMarker), std::string::npos)
      << "who may open a record reads all of it";

  std::uint64_t sent = 3;
  for (const int status : {500, 302, 403}) {
    upstream.answer_with([status](const StubRequest&) {
      return StubAnswer{status, {{"Location", std::string("/") + kMarker}, {"Retry-After", kMarker}}, kMarker};
    });
    const int before = upstream.requests();
    for (int n = 0; n < 20; ++n) publish(std::to_string(++sent), "waits");
    ASSERT_TRUE(eventually([&] { return upstream.requests() > before && !box.target("api")["last_error"].is_null(); },
                           kPatience));
    expect_nowhere(box, "with an upstream that says " + std::to_string(status));
  }
  ASSERT_TRUE(in_files(box, 60)) << pretty_json_text(box.status());
  expect_nowhere(box, "in files");
  box.kill9();
  box.start();
  expect_nowhere(box, "after a kill");
  EXPECT_EQ(box.terminate(), 0);
  EXPECT_EQ(box.log().find(kMarker), std::string::npos);
}

}  // namespace
}  // namespace holdfast

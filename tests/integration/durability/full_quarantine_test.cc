// A quarantine that is full, in the built program: it holds the source that fills it, and nobody else.
#include <gtest/gtest.h>

#include "tests/integration/scene.h"
#include "tests/support/paths.h"

namespace holdfast {
namespace {

const Json& source_of(const Json& status, const std::string& name) {
  static const Json none;
  for (const Json& source : status["sources"].list())
    if (source["name"].text() == name) return source;
  return none;
}

TEST(FullQuarantine, HoldsTheSourceThatFillsIt_AndWhatItShutOutIsTakenWhenThereIsRoom) {
  NatsServer edge, hub;
  JetStreamClient client(edge.url());
  client.make_stream(kEdgeStream, {"telemetry.>"});
  client.make_stream("NOISE", {"noise.>"});
  JetStreamClient(hub.url()).make_stream(kHubStream, {"telemetry.>", "noise.>"});
  std::string noisy = nats_source(edge.url(), "NOISE", "identity = \"message_id\"");
  noisy.replace(noisy.find("\"edge\""), 6, "\"noisy\"");
  Appliance box(holdfast_binary(), {nats_source(edge.url(), kEdgeStream) + noisy + nats_target("hub", hub.url()),
                                    "quarantine_max_bytes = \"1MiB\""});
  client.publish_many("noise.a", 1, 500, 8000);  // without an id: 4 MB of them
  box.start();

  ASSERT_TRUE(eventually([&] { return source_of(box.status(), "noisy")["state"].text() == "held"; }, kPatience))
      << pretty_json_text(box.status());
  client.publish("noise.a", "501", {{"Nats-Msg-Id", "good"}});  // stays in its stream until the source flows
  client.publish_many(kSubject, 1, 100);
  ASSERT_TRUE(delivered(box, 100)) << pretty_json_text(box.status());
  const Json full = box.status();
  EXPECT_EQ(source_of(full, "edge")["state"].text(), "flowing");
  EXPECT_EQ(full["disk"]["pressure"].text(), "");
  EXPECT_TRUE(needs_attention(box, "quarantine_full"));
  EXPECT_FALSE(needs_attention(box, "intake_paused"));
  EXPECT_NE(box.command({"status"}).out.find("source noisy is on hold"), std::string::npos);
  EXPECT_TRUE(eventually([&] { return source_of(box.status(), "noisy")["in_progress_sent"].count() > 0; }, kPatience))
      << "what it has in hand is not kept alive";

  EXPECT_TRUE(eventually(
      [&] {
        EXPECT_EQ(box.command({"quarantine", "drop", "all"}).code, 0);
        return source_of(box.status(), "noisy")["acknowledged"].count() == 501;
      },
      kPatience))
      << pretty_json_text(box.status());
  EXPECT_TRUE(delivered(box, 101)) << pretty_json_text(box.status());
  EXPECT_TRUE(eventually([&] { return !needs_attention(box, "quarantine_full"); }));
  EXPECT_EQ(box.status()["accounting"]["taken"].count(), 601u);
  EXPECT_TRUE(box.audit()["balanced"].flag());
}

}  // namespace
}  // namespace holdfast

// The same message again is recognised; another message under the same number is not taken for it.
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/integration/scene.h"
#include "tests/support/paths.h"
#include "tests/support/servers/source_consumer.h"

namespace holdfast {
namespace {

std::uint64_t duplicates(const Json& verdicts) {
  return verdicts["duplicates_in_batch"].count() + verdicts["duplicates_in_custody"].count() +
         verdicts["duplicates_in_ledger"].count();
}

// As after acknowledgements that were lost: the consumer hands out everything again.
void expect_all_recognised(Scene& scene, std::uint64_t count) {
  delete_source_consumer(scene.edge.url(), kEdgeStream);
  scene.box.start();
  ASSERT_TRUE(eventually([&] { return duplicates(scene.box.status()["verdicts"]) == count; }, kPatience))
      << pretty_json_text(scene.box.status());
  const Json status = scene.box.status();
  EXPECT_EQ(status["accounting"]["taken"].count(), count);
  EXPECT_EQ(status["verdicts"]["conflicts"].count(), 0u);
  EXPECT_EQ(status["sources"].list()[0]["pending"].count(), 0u);
}

TEST(Redelivery, OfWhatHasLeft_IsRecognised) {
  Scene scene;
  scene.publish(1, 1200);
  scene.box.start();
  ASSERT_TRUE(delivered(scene.box, 1200));
  ASSERT_EQ(scene.box.terminate(), 0);
  expect_all_recognised(scene, 1200);
  EXPECT_EQ(JetStreamClient(scene.hub.url()).stream(kHubStream).messages, 1200u);
}

TEST(Redelivery, OfWhatWaitsInFiles_IsRecognised) {
  Scene scene(kPromptFiles);
  scene.hub.kill();
  scene.publish(1, 1200);
  scene.box.start();
  ASSERT_TRUE(in_files(scene.box, 1200));
  scene.box.kill9();
  expect_all_recognised(scene, 1200);
  EXPECT_EQ(scene.box.record_files().size(), 1200u);
  scene.hub.start();
  ASSERT_TRUE(delivered(scene.box, 1200));
  EXPECT_EQ(arrivals(scene.hub, kHubStream, 1200), kEachOnce);
}

// Killed with everything still in the journal, and nothing of it in the index.
TEST(Redelivery, OfWhatWaitsInTheJournal_IsRecognised) {
  Scene scene("linger = \"1h\"");
  scene.hub.kill();
  scene.publish(1, 1200);
  scene.box.start();
  ASSERT_TRUE(taken(scene.box, 1200));
  EXPECT_EQ(scene.box.status()["backlog"]["in_journal"].count(), 1200u);
  scene.box.kill9();
  expect_all_recognised(scene, 1200);
  scene.hub.start();
  ASSERT_TRUE(delivered(scene.box, 1200));
  EXPECT_EQ(arrivals(scene.hub, kHubStream, 1200), kEachOnce);
}

// One stream carries what is named by a field, by an id, and by its place: each key, and each verdict, is its route's.
TEST(RoutesWithIdentities, NameTheirMessages_EachByItsOwnRule) {
  NatsServer edge, hub;
  JetStreamClient client(edge.url());
  client.make_stream(kEdgeStream, {"telemetry.>"});
  JetStreamClient(hub.url()).make_stream(kHubStream, {"telemetry.>"});
  Appliance box(holdfast_binary(), {nats_source(edge.url(), kEdgeStream) + nats_target("hub", hub.url()) +
                                    route({"telemetry.order"}, {"hub"}) + "identity = { payload_field = \"id\" }\n" +
                                    route({"telemetry.event"}, {"hub"}) + "identity = \"message_id\"\n" +
                                    route({"telemetry.>"}, {"hub"})});
  for (const char* order : {R"({"id":1})", R"({"id":1})", R"({"id":1,"x":2})"})
    client.publish("telemetry.order", order);
  for (int copy = 0; copy < 2; ++copy) {
    client.publish("telemetry.event", "on", {{"message-id", "e1"}});
    client.publish("telemetry.a", "on", {{"message-id", "e1"}});
  }
  client.publish("telemetry.event", "on");
  box.start();
  const auto source = [&] { return box.status()["sources"].list()[0]; };
  ASSERT_TRUE(eventually([&] { return source()["acknowledged"].count() == 8; }, kPatience)) << box.log();
  ASSERT_TRUE(delivered(box, 4)) << pretty_json_text(box.status());

  std::vector<std::string> names;
  for (const SeenMessage& message : JetStreamClient(hub.url()).read_all(kHubStream)) {
    const std::string key = message.header("Nats-Msg-Id");
    names.push_back(message.subject + " " + key.substr(0, key.find(':')));
  }
  std::ranges::sort(names);
  EXPECT_EQ(names, (std::vector<std::string>{"telemetry.a seq", "telemetry.a seq", "telemetry.event msg",
                                             "telemetry.order field"}));

  struct Verdicts {
    const char* strategy;
    std::uint64_t accepted, duplicates, conflicts, refused;
  };
  const Json verdicts = source()["verdicts"];
  for (const Verdicts& wanted : {Verdicts{"payload_field", 1, 1, 1, 0}, Verdicts{"message_id", 1, 1, 0, 1},
                                 Verdicts{"stream_sequence", 2, 0, 0, 0}}) {
    const Json& seen = verdicts[wanted.strategy];
    EXPECT_EQ(seen["accepted"].count(), wanted.accepted) << wanted.strategy;
    EXPECT_EQ(duplicates(seen), wanted.duplicates) << wanted.strategy;
    EXPECT_EQ(seen["conflicts"].count(), wanted.conflicts) << wanted.strategy;
    EXPECT_EQ(seen["refused"].count(), wanted.refused) << wanted.strategy;
  }
}

void make_the_edge_stream_again(Scene& scene) {
  JetStreamClient edge(scene.edge.url());
  edge.delete_stream(kEdgeStream);
  edge.make_stream(kEdgeStream, {"telemetry.>"});
}

TEST(StreamMadeAgain, WhileTheApplianceRuns_NothingNewIsTakenForADuplicate) {
  Scene scene;
  scene.box.start();
  scene.publish(1, 500);
  ASSERT_TRUE(delivered(scene.box, 500));
  make_the_edge_stream_again(scene);
  scene.publish(501, 800);
  ASSERT_TRUE(delivered(scene.box, 1300)) << pretty_json_text(scene.box.status());
  EXPECT_EQ(arrivals(scene.hub, kHubStream, 1300), kEachOnce);
}

TEST(StreamMadeAgain, WhileTheApplianceIsAway_NothingNewIsTakenForADuplicate) {
  Scene scene;
  scene.box.start();
  scene.publish(1, 500);
  ASSERT_TRUE(delivered(scene.box, 500));
  ASSERT_EQ(scene.box.terminate(), 0);
  make_the_edge_stream_again(scene);
  scene.publish(501, 500);
  scene.box.start();
  ASSERT_TRUE(delivered(scene.box, 1000)) << pretty_json_text(scene.box.status());
  EXPECT_EQ(arrivals(scene.hub, kHubStream, 1000), kEachOnce);
  const Json source = scene.box.status()["sources"].list()[0];
  EXPECT_EQ(source["last_find"].text(), "stream EDGE was recreated; reading from the beginning");
  EXPECT_EQ(source["went_back"].count(), 1u);
}

// The edge server comes back with an older copy of its store, and its consumer, and gives numbers again.
TEST(StreamRolledBack, NothingNewIsTakenForADuplicateOrSkipped) {
  namespace fs = std::filesystem;
  Scene scene;
  scene.box.start();
  scene.publish(1, 400);
  ASSERT_TRUE(delivered(scene.box, 400));
  scene.edge.stop();
  const std::string copy = scene.box.directory() + "/copy";
  fs::copy(scene.edge.store(), copy, fs::copy_options::recursive);
  scene.edge.start();
  scene.publish(401, 300);
  ASSERT_TRUE(delivered(scene.box, 700));

  scene.edge.stop();
  fs::remove_all(scene.edge.store());
  fs::copy(copy, scene.edge.store(), fs::copy_options::recursive);
  scene.edge.start();
  scene.publish(701, 500);
  ASSERT_TRUE(delivered(scene.box, 1200)) << pretty_json_text(scene.box.status());
  EXPECT_EQ(arrivals(scene.hub, kHubStream, 1200), kEachOnce);
}

}  // namespace
}  // namespace holdfast

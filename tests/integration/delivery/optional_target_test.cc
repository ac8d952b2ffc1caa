// The whole appliance with targets that a record does not wait for: what they get, and what is said of the rest.
#include <gtest/gtest.h>

#include <chrono>
#include <filesystem>
#include <set>

#include "tests/integration/scene.h"
#include "tests/support/paths.h"
#include "tests/support/polled_value.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr const char* kOptional = "required = false\n";

struct TwoHubs {
  NatsServer edge, hub, archive;
  std::string source = nats_source(edge.url(), kEdgeStream);
  std::string to_hub = nats_target("hub", hub.url());

  TwoHubs() {
    JetStreamClient(edge.url()).make_stream(kEdgeStream, {"telemetry.>"});
    JetStreamClient(hub.url()).make_stream(kHubStream, {"telemetry.>"});
    JetStreamClient(archive.url()).make_stream(kHubStream, {"telemetry.>"});
  }
  void publish(std::uint64_t first, std::uint64_t count) {
    JetStreamClient(edge.url()).publish_many(kSubject, first, count, 200);
  }
  std::string to_archive(const std::string& more = kOptional) { return nats_target("archive", archive.url(), more); }
};

bool nothing_waits(Appliance& box) {
  return eventually([&] { return box.status()["accounting"]["in_custody"].count() == 0; }, kPatience);
}

void order(Appliance& box, const char* command, const char* target) {
  Json arguments;
  arguments.set("target", target);
  const Json answer = box.ask(command, arguments);
  EXPECT_EQ(answer["target"].text(), target) << pretty_json_text(answer);
}

TEST(OptionalTarget, ThatKeepsPace_GetsEverything_LiveAndFromABacklog) {
  TwoHubs scene;
  Appliance box(holdfast_binary(), {scene.source + scene.to_hub + scene.to_archive(), kPromptFiles});
  box.start();
  scene.publish(1, 20'000);
  ASSERT_TRUE(delivered(box, 20'000)) << pretty_json_text(box.status());
  EXPECT_EQ(arrivals(scene.archive, kHubStream, 20'000), kEachOnce) << "live";

  for (const char* name : {"hub", "archive"}) order(box, "target hold", name);
  scene.publish(20'001, 20'000);
  ASSERT_TRUE(in_files(box, 20'000));
  for (const char* name : {"hub", "archive"}) order(box, "target resume", name);
  ASSERT_TRUE(delivered(box, 40'000)) << pretty_json_text(box.status());
  EXPECT_EQ(arrivals(scene.hub, kHubStream, 40'000), kEachOnce);
  EXPECT_EQ(arrivals(scene.archive, kHubStream, 40'000), kEachOnce) << "from a backlog";
  EXPECT_EQ(box.target("archive")["left_without"].count(), 0u);
  EXPECT_TRUE(box.audit()["balanced"].flag());
}

TEST(OptionalTarget, ThatIsDown_HoldsNobodyUp_AndGetsItsShareWhenItIsBack) {
  TwoHubs scene;
  scene.archive.kill();
  Appliance box(holdfast_binary(),
                {scene.source + scene.to_hub + scene.to_archive("required = false\nbacklog_records = 100\n")});
  box.start();
  scene.publish(1, 5000);
  ASSERT_TRUE(eventually([&] { return box.target("archive")["left_without"].count() == 4900; }, kPatience))
      << pretty_json_text(box.status());
  EXPECT_EQ(arrivals(scene.hub, kHubStream, 5000), kEachOnce);
  EXPECT_EQ(box.status()["accounting"]["in_custody"].count(), 100u);
  EXPECT_TRUE(eventually_equals([&] { return box.target("archive")["lagging_records"].count(); }, 100u));
  EXPECT_TRUE(needs_attention(box, "target_left_behind"));
  const Json audit = box.audit();
  EXPECT_EQ(audit["left_without"]["archive"].count(), 4900u) << pretty_json_text(audit);
  EXPECT_TRUE(audit["balanced"].flag());
  EXPECT_NE(box.command({"status"}).out.find("100 queued only for this target; 4,900 skipped"), std::string::npos);
  ASSERT_TRUE(eventually([&] { return box.log_has("target_left_behind"); }, kPatience));

  box.kill9();
  ASSERT_NE(box.end(), 0);
  box.start();
  scene.publish(5001, 100);
  ASSERT_TRUE(eventually([&] { return box.target("archive")["left_without"].count() == 5000; }, kPatience))
      << pretty_json_text(box.status());
  EXPECT_EQ(box.status()["accounting"]["in_custody"].count(), 100u) << "and no more after the restart";

  // What is in its window when it comes back goes to it, too, though it has left.
  scene.archive.start();
  ASSERT_TRUE(nothing_waits(box)) << pretty_json_text(box.status());
  const std::uint64_t missing = arrivals(scene.archive, kHubStream, 5100).missing;
  EXPECT_LE(missing, 5000u);
  EXPECT_LE(missing, box.target("archive")["left_without"].count()) << "nothing in silence";
  scene.publish(5101, 100);
  ASSERT_TRUE(delivered(box, 5200)) << pretty_json_text(box.status());
  EXPECT_EQ(arrivals(scene.archive, kHubStream, 5200), (Arrivals{missing, 0, 0}));
  EXPECT_EQ(arrivals(scene.hub, kHubStream, 5200), kEachOnce);
  EXPECT_TRUE(box.audit()["balanced"].flag());
}

TEST(OptionalTarget, WithRoutesThatShareIt_AndSeveralRequired_EachRecordGoesWhereItsRouteSays) {
  TwoHubs scene;
  Appliance box(holdfast_binary(), {""});
  const std::string shelf = box.directory() + "/shelf", shore = box.directory() + "/shore";
  std::filesystem::create_directory(shelf);
  std::filesystem::create_directory(shore);
  box.configure({scene.source + scene.to_hub + scene.to_archive() + file_target("shelf", shelf, kOptional) +
                 file_target("shore", shore) + route({"telemetry.a"}, {"hub", "shore", "archive", "shelf"}) +
                 route({"telemetry.b"}, {"shore", "archive"})});
  box.start();
  JetStreamClient publisher(scene.edge.url());
  publisher.publish_many("telemetry.a", 1, 200, 100);
  publisher.publish_many("telemetry.b", 201, 100, 100);
  ASSERT_TRUE(delivered(box, 300)) << pretty_json_text(box.status());
  EXPECT_EQ(arrivals(scene.hub, kHubStream, 200), kEachOnce);
  EXPECT_EQ(arrivals(scene.archive, kHubStream, 300), kEachOnce);
  EXPECT_TRUE(eventually_equals([&] { return box.target("shore")["delivered"].count(); }, 300u));
  EXPECT_TRUE(eventually_equals([&] { return box.target("shelf")["delivered"].count(); }, 200u));
}

TEST(TargetAddedLater, RequiredOrOptional_GetsWhatIsTakenFromThenOn) {
  for (const char* required : {"", kOptional}) {
    SCOPED_TRACE(required);
    TwoHubs scene;
    scene.hub.kill();
    Appliance box(holdfast_binary(), {scene.source + scene.to_hub});
    box.start();
    scene.publish(1, 300);
    ASSERT_TRUE(taken(box, 300));
    ASSERT_EQ(box.terminate(), 0);
    box.configure({scene.source + scene.to_hub + scene.to_archive(required)});
    box.start();
    EXPECT_TRUE(eventually([&] { return box.log_has("target archive is new"); }, kPatience));
    scene.publish(301, 100);
    ASSERT_TRUE(taken(box, 400));
    scene.hub.start();
    ASSERT_TRUE(delivered(box, 400)) << pretty_json_text(box.status());
    EXPECT_EQ(arrivals(scene.hub, kHubStream, 400), kEachOnce);
    EXPECT_EQ(arrivals(scene.archive, kHubStream, 400), (Arrivals{300, 0, 0}));
    EXPECT_EQ(box.target("archive")["left_without"].count(), 0u) << "these were never for it";
  }
}

// A required one that goes away keeps its records waiting (RenamedTarget); an optional one what waits for it alone.
TEST(OptionalTargetRemoved, WhatWaitsForItAloneIsKept_WhatWaitsForOthersAsWell_LeavesWithThem) {
  TwoHubs scene;
  scene.archive.kill();
  Appliance box(holdfast_binary(), {scene.source + scene.to_hub + scene.to_archive()});
  box.start();
  scene.publish(1, 200);
  ASSERT_TRUE(eventually([&] { return box.target("archive")["lagging_records"].count() == 200; }, kPatience));
  scene.hub.kill();
  scene.publish(201, 100);
  ASSERT_TRUE(taken(box, 300));
  ASSERT_EQ(box.terminate(), 0);

  box.configure({scene.source + scene.to_hub});
  box.start();
  scene.hub.start();
  ASSERT_TRUE(eventually([&] { return box.target("archive")["left_without"].count() == 100; }, kPatience))
      << pretty_json_text(box.status());
  EXPECT_EQ(arrivals(scene.hub, kHubStream, 300), kEachOnce);
  EXPECT_EQ(box.target("archive")["waiting_records"].count(), 200u);
  EXPECT_TRUE(needs_attention(box, "target_gone"));
  EXPECT_EQ(box.command({"status"}).code, 1);
  EXPECT_EQ(box.command({"spool", "discard", "target=archive", "--reason", "not wanted any more"}).code, 0);
  EXPECT_EQ(box.status()["accounting"]["in_custody"].count(), 0u);
  EXPECT_EQ(box.command({"status"}).code, 0);
  EXPECT_TRUE(box.audit()["balanced"].flag());
}

TEST(OptionalTarget, AsTheOnlyOneOfARoute_IsRefused) {
  Appliance box(holdfast_binary(),
                {nats_source("nats://127.0.0.1:1", kEdgeStream) + nats_target("hub", "nats://127.0.0.1:1", kOptional)});
  const ProgramAnswer check = box.command({"check"});
  EXPECT_EQ(check.code, 2);
  EXPECT_NE(check.err.find("must be true for at least one target"), std::string::npos) << check.err << check.out;
  EXPECT_EQ(box.run_to_the_end(), 2);
}

}  // namespace
}  // namespace holdfast

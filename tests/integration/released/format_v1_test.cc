// Opens and drains the data of format version 1 (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <map>

#include "tests/integration/scene.h"
#include "tests/support/paths.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;
using PayloadsByKey = std::map<std::string, std::string>;

class FormatV1 : public testing::Test {
 protected:
  void SetUp() override {
    // Another fixture with the same contents: of format version 2, or written on another architecture.
    const char* other = std::getenv("HOLDFAST_FIXTURE");
    const std::string fixture = other != nullptr ? other : source_dir() + "/tests/fixtures/format-v1.tar.xz";
    ASSERT_EQ(run_program({"tar", "--no-same-owner", "-xpJf", fixture, "-C", box.directory()}).code, 0);
    edge.stop();
    fs::remove_all(edge.store());
    fs::copy(box.directory() + "/edge", edge.store(), fs::copy_options::recursive);
    edge.start();
    JetStreamClient(hub.url()).make_stream(kHubStream, {"telemetry.>"});
    configure();
  }

  void configure(const std::string& source = "", const std::string& routes = "") {
    box.configure({nats_source(edge.url(), kEdgeStream, source) + nats_target("hub", hub.url()) +
                   file_target("archive", box.directory() + "/archive", "format = \"ndjson\"") +
                   route({"telemetry.seq"}, {"hub", "archive"}) + route({"telemetry.id"}, {"hub", "archive"}) +
                   "identity = \"message_id\"\n" + routes});
  }

  // Computed from the source stream as spool/IDENTITY.md specifies.
  PayloadsByKey pending_in_fixture() {
    PayloadsByKey pending;
    for (const SeenMessage& message : JetStreamClient(edge.url()).read_all(kEdgeStream)) {
      if (message.sequence <= 10) continue;
      if (message.subject == "telemetry.id") pending["msg:" + message.payload] = message.payload;
      if (message.subject == "telemetry.seq")
        pending[fmt::format("seq:test:EDGE:{}:{}", message.sequence, message.timestamp_ns)] = message.payload;
    }
    return pending;
  }

  PayloadsByKey at_hub() {
    PayloadsByKey stored;
    for (const SeenMessage& message : JetStreamClient(hub.url()).read_all(kHubStream))
      stored[message.header("Nats-Msg-Id")] = message.payload;
    return stored;
  }

  std::size_t archive_lines() {
    std::size_t lines = 0;
    for (const auto& file : fs::recursive_directory_iterator(box.directory() + "/archive")) {
      const std::string text = file.is_regular_file() ? file_text(file.path()) : "";
      if (text.starts_with('{')) lines += std::ranges::count(text, '\n');
    }
    return lines;
  }

  std::uint64_t source_count(const char* field) { return box.status()["sources"].list().at(0)[field].count(); }

  NatsServer edge;
  NatsServer hub;
  Appliance box{holdfast_binary(), {""}};
};

TEST_F(FormatV1, Drains_WithKeysAndCountsIntact) {
  EXPECT_EQ(box.command({"spool", "verify"}).code, 0);
  box.start();
  ASSERT_TRUE(delivered(box, 30)) << pretty_json_text(box.status());
  EXPECT_EQ(at_hub().size(), 20u);
  EXPECT_EQ(at_hub(), pending_in_fixture());
  EXPECT_EQ(archive_lines(), 30u);
  const Json audit = box.audit();
  EXPECT_TRUE(audit["balanced"].flag());
  EXPECT_EQ(audit["taken"].count(), 32u);
  EXPECT_EQ(audit["quarantined"].count(), 2u);
  EXPECT_EQ(audit["lost"].count(), 0u);
}

TEST_F(FormatV1, ConsumerPosition_IsKept) {
  box.start();
  JetStreamClient(edge.url()).publish("telemetry.seq", "33");
  ASSERT_TRUE(delivered(box, 31)) << pretty_json_text(box.status());
  EXPECT_EQ(source_count("pulled") - source_count("redelivered"), 1u);
  EXPECT_EQ(source_count("went_back"), 0u);
}

TEST_F(FormatV1, ReplayedAndRepublishedMessages_AreDeduplicated) {
  JetStreamClient client(edge.url());
  for (const char* id : {"2", "12", "24"}) client.publish("telemetry.id", id, {{"message-id", id}});
  configure("consumer = \"replay\"");
  box.start();
  ASSERT_TRUE(eventually([&] { return source_count("acknowledged") >= 35; }, kPatience))
      << pretty_json_text(box.status());
  ASSERT_TRUE(delivered(box, 30)) << pretty_json_text(box.status());
  EXPECT_EQ(box.audit()["taken"].count(), 32u);
  EXPECT_EQ(at_hub().size(), 20u);
}

TEST_F(FormatV1, FirstStart_RaisesTheVersion_AndKeepsTheLedgerAndTheCounts) {
  hub.kill();
  const std::string released = file_text(box.spool() + "/manifest.0");
  for (const char* reading : {"check", "status", "audit"}) (void)box.command({reading});
  EXPECT_EQ(box.command({"spool", "list"}).code, 0);
  EXPECT_EQ(file_text(box.spool() + "/manifest.0"), released);
  box.start();
  const std::string era = box.audit()["era"].text();
  ASSERT_EQ(box.terminate(), 0);
  EXPECT_TRUE(std::ranges::any_of(box.record_files(), [](const auto& file) { return fs::hard_link_count(file) > 1; }));
  for (const char* copy : {"/manifest.0", "/manifest.1"}) EXPECT_EQ(file_text(box.spool() + copy).at(4), 7);
  hub.start();
  configure("consumer = \"replay\"");
  box.start();
  ASSERT_TRUE(eventually([&] { return source_count("acknowledged") >= 32; }, kPatience));
  ASSERT_TRUE(delivered(box, 30)) << pretty_json_text(box.status());
  EXPECT_EQ(at_hub(), pending_in_fixture());
  EXPECT_EQ(box.audit()["taken"].count(), 32u);
  EXPECT_EQ(box.audit()["era"].text(), era);
  EXPECT_FALSE(fs::exists(box.spool() + "/index.bad"));
}

TEST_F(FormatV1, QuarantinedRecords_CanBeRequeued) {
  configure("", route({"telemetry.unrouted"}, {"hub"}));
  box.start();
  EXPECT_EQ(quarantine_reasons(box), (std::vector<std::string>{"no_route", "no_route"}));
  ASSERT_EQ(box.command({"quarantine", "requeue", "reason=no_route"}).code, 0);
  ASSERT_TRUE(delivered(box, 32)) << pretty_json_text(box.status());
  EXPECT_EQ(arrivals(hub, kHubStream, 32), Arrivals{.missing = 10});
}

}  // namespace
}  // namespace holdfast

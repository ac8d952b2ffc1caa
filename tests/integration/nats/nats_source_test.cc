// The NATS source in real deployments: leaf nodes, restricted users, consumer limits, server restarts and loops.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <fstream>

#include "appliance/intake/sources/nats/consumer_fit.h"
#include "tests/integration/scene.h"
#include "tests/support/patience.h"
#include "tests/support/polled_value.h"
#include "tests/support/servers/source_consumer.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr const char* kStream = "TELEMETRY";

// An edge server and an appliance that delivers to files. Every site has the same site name.
struct Site {
  NatsServer edge;
  Appliance box{holdfast_binary(), {""}};

  explicit Site(NatsServerOptions options = {}, const std::string& stream_settings = "") : edge(std::move(options)) {
    set_stream("CREATE", stream_settings);
    configure("");
  }
  std::string files() const {
    std::filesystem::create_directories(box.directory() + "/out");
    return file_target("files", box.directory() + "/out");
  }
  void configure(const std::string& lines) { box.configure({nats_source(edge.url(), kStream, lines) + files()}); }
  JetStreamClient client() const { return JetStreamClient(edge.url()); }
  std::string subject() const { return fmt::format("t{}.a", edge.port()); }
  void publish(std::uint64_t count) const { client().publish_many(subject(), 1, count); }
  void request(const std::string& api, const std::string& body) const {
    const auto reply = client().connection().request("$JS.API." + api, body, kPatience);
    ASSERT_TRUE(reply.ok());
    ASSERT_FALSE(parse_api_error(reply->payload)) << reply->payload;
  }
  void set_stream(const std::string& verb, const std::string& settings) const {
    request("STREAM." + verb + ".TELEMETRY",
            fmt::format(R"({{{}"name":"TELEMETRY","subjects":["t{}.>"]}})", settings, edge.port()));
  }
  void add_consumer(const std::string& settings) const {
    request("CONSUMER.DURABLE.CREATE.TELEMETRY.holdfast",
            R"({"stream_name":"TELEMETRY","config":{)" + settings +
                R"("durable_name":"holdfast","ack_policy":"explicit","ack_wait":2000000000,"max_ack_pending":20000}})");
  }
  void restart_edge() {
    edge.stop();
    edge.start();
  }
  Json source() { return box.status()["sources"].list().at(0); }
  std::string consumer() { return source()["consumer"].text(); }
  testing::AssertionResult reaches(const std::function<bool()>& condition) {
    if (eventually(condition, kPatience, 50ms)) return testing::AssertionSuccess();
    const Json status = box.status();
    return testing::AssertionFailure() << json_text(status["sources"]) << json_text(status["attention"]);
  }
  testing::AssertionResult starts() {
    box.start();
    return reaches([&] { return source()["state"].text() == "flowing"; });
  }
  // The consumer is drained, and the spool has accepted exactly `count` messages.
  testing::AssertionResult accepts(std::uint64_t count) {
    return reaches([&] {
      if (box.status()["accounting"]["taken"].count() != count) return false;
      const auto info = client().consumer(kStream, consumer().empty() ? kDefaultConsumer : consumer());
      return info && info->pending == 0 && info->unacknowledged == 0 &&
             box.status()["accounting"]["taken"].count() == count;
    });
  }
  testing::AssertionResult alerts(const std::string& code, const std::string& text) {
    return reaches([&] {
      const Json status = box.status();
      return std::ranges::any_of(status["attention"].list(), [&](const Json& one) {
        return one["code"].text() == code && one["text"].text().find(text) != std::string::npos;
      });
    });
  }
  // Leaves a stopped appliance that has read through the consumer "holdfast", as releases up to 0.7.0 did.
  void read_through_default_name(const std::string& description = kRenamableDescription, const std::string& more = "") {
    add_consumer(fmt::format(R"("description":"{}",{})", description, more));
    configure("consumer = \"holdfast\"");
    ASSERT_TRUE(starts());
    ASSERT_EQ(box.terminate(), 0);
    configure("");
  }
  testing::AssertionResult has_no_source_alert() {
    return reaches([&] { return json_text(box.status()["attention"]).find("source_") == std::string::npos; });
  }
};

std::string retention(const std::string& policy) {
  return R"("retention":")" + policy + "\",";
}

class Leaves : public testing::Test {
 protected:
  NatsServerOptions leaf(const std::string& name) const { return leaf_options(name, port_); }
  NatsServerOptions anonymous_leaf() const {
    return {.extra = fmt::format("leafnodes {{ remotes: [{{ url: \"nats://127.0.0.1:{}\" }}] }}\n", port_)};
  }
  // Subscriptions that were made at `to` before this call are known at `from` afterwards.
  static bool linked(const NatsServer& from, const NatsServer& to) {
    std::atomic<bool> heard = false;
    JetStreamClient sender(from.url()), receiver(to.url());
    const std::string inbox = receiver.connection().new_inbox();
    return receiver.connection().subscribe(inbox, [&](const NatsMessage&) { heard = true; }).ok() &&
           eventually([&] { return sender.connection().publish(inbox, "", {}, {}).ok() && heard; });
  }
  static void expect_separate_acknowledgements(Site& a, Site& b) {
    ASSERT_TRUE(linked(a.edge, b.edge));
    ASSERT_EQ(b.box.terminate(), 0);
    b.publish(20);
    a.publish(20);
    ASSERT_TRUE(a.accepts(20));
    ASSERT_TRUE(linked(a.edge, b.edge));
    ASSERT_TRUE(b.starts());
    EXPECT_TRUE(b.accepts(20));
    EXPECT_NE(a.consumer(), b.consumer());
    EXPECT_TRUE(a.has_no_source_alert());
    EXPECT_TRUE(b.has_no_source_alert());
  }
  int port_ = free_port();
  NatsServer hub_{leaf_hub_options(port_)};
};

TEST_F(Leaves, DefaultSettings_KeepAcknowledgementsApart) {
  Site a(leaf("a"), retention("workqueue")), b(leaf("b"), retention("workqueue"));
  ASSERT_TRUE(a.starts() && b.starts());
  expect_separate_acknowledgements(a, b);
}

TEST_F(Leaves, WithoutDomainOrName_KeepAcknowledgementsApart) {
  Site a(anonymous_leaf(), retention("workqueue")), b(anonymous_leaf(), retention("workqueue"));
  ASSERT_TRUE(linked(a.edge, b.edge));
  ASSERT_TRUE(a.starts());
  EXPECT_NE(a.consumer(), "holdfast");
  ASSERT_TRUE(b.starts());
  expect_separate_acknowledgements(a, b);
}

TEST_F(Leaves, LinkDownAtFirstStart_NamesAreUnique) {
  hub_.stop();
  NatsServerOptions name_only = leaf("c");
  name_only.domain.clear();
  Site a(anonymous_leaf()), b(anonymous_leaf()), c(name_only);
  ASSERT_TRUE(a.starts() && b.starts() && c.starts());
  for (Site* site : {&a, &b, &c}) EXPECT_NE(site->consumer(), "holdfast");
  hub_.start();
  expect_separate_acknowledgements(a, b);
}

TEST_F(Leaves, LostSpoolAndRenamedServer_KeepTheConsumer) {
  Site site(leaf("a"));
  site.publish(5);
  ASSERT_TRUE(site.starts());
  ASSERT_TRUE(site.accepts(5));
  const std::string name = site.consumer();
  ASSERT_EQ(site.box.terminate(), 0);
  std::filesystem::remove_all(site.box.spool());
  std::filesystem::remove(site.box.state() + "/manifest.spare");  // or a loss would count as taken
  site.edge.options() = leaf("other");
  site.restart_edge();
  site.publish(3);
  ASSERT_TRUE(site.starts());
  EXPECT_EQ(site.consumer(), name);
  EXPECT_TRUE(site.accepts(3));
}

void start_as(Site& site, const std::string& name, const NatsServer& server) {
  site.box.configure({.tables = nats_source(server.url(), kStream) + site.files(), .site = name});
  ASSERT_TRUE(site.starts());
}

void copy_spool(const Appliance& from, const Appliance& to) {
  namespace fs = std::filesystem;
  fs::copy(from.state(), to.state(), fs::copy_options::recursive);
  fs::copy_file(from.key_file(), to.key_file(), fs::copy_options::overwrite_existing);
}

// Leaves the appliance stopped. Returns its consumer.
std::string accept_five(Site& site) {
  site.publish(5);
  EXPECT_TRUE(site.starts() && site.accepts(5));
  std::string name = site.consumer();
  EXPECT_EQ(site.box.terminate(), 0);
  return name;
}

TEST_F(Leaves, RenamedSite_KeepsItsConsumerAndPosition_AlsoAfterALostSpool) {
  Site site(leaf("a"));
  const std::string name = accept_five(site);
  std::uint64_t taken = 5;
  for (const std::string renamed : {"truck-12", "test", "truck-30", "truck-40", ""}) {
    SCOPED_TRACE(renamed);
    if (renamed.empty()) {
      std::filesystem::remove_all(site.box.spool());
      std::filesystem::remove(site.box.state() + "/manifest.spare");  // or a loss would count as taken
      taken = 0;
    }
    site.publish(3);
    ASSERT_NO_FATAL_FAILURE(start_as(site, renamed.empty() ? "truck-40" : renamed, site.edge));
    EXPECT_TRUE(site.accepts(taken += 3));
    EXPECT_EQ(site.consumer(), name);
    EXPECT_EQ(site.source()["pulled"].count(), 3u);
    EXPECT_EQ(site.source()["last_find"].text(), "");
    EXPECT_TRUE(site.has_no_source_alert());
    ASSERT_EQ(site.box.terminate(), 0);
  }
}

// A copy of the server's store would have the same consumer name, and acknowledgements would cross.
TEST_F(Leaves, RenamedSite_WhoseServerMayBeACopy_RenamesTheConsumerAtItsPosition) {
  for (const char* domain : {"other", ""}) {
    SCOPED_TRACE(domain);
    Site site(leaf("a"), retention("interest"));
    ASSERT_TRUE(site.starts());
    const std::string name = site.consumer();
    site.publish(5);
    ASSERT_TRUE(site.accepts(5));
    ASSERT_EQ(site.box.terminate(), 0);
    site.edge.options().domain = domain;
    site.restart_edge();
    site.publish(3);
    ASSERT_NO_FATAL_FAILURE(start_as(site, "truck-12", site.edge));
    EXPECT_TRUE(site.accepts(8));
    EXPECT_EQ(site.source()["pulled"].count(), 3u);
    EXPECT_TRUE(site.consumer().starts_with("holdfast-truck-12-")) << site.consumer();
    EXPECT_FALSE(site.client().consumer(kStream, name));
    EXPECT_TRUE(site.has_no_source_alert());
  }
}

void expect_each_reads_everything(Site& server, Site& a, Site& b, std::uint64_t earlier) {
  ASSERT_TRUE(a.reaches([&] { return a.consumer() != b.consumer() && a.source()["state"].text() == "flowing"; }));
  server.publish(20);
  for (Site* device : {&a, &b}) {
    EXPECT_TRUE(device->reaches([&] { return device->box.status()["accounting"]["taken"].count() == earlier + 20; }));
    EXPECT_TRUE(device->has_no_source_alert());
  }
}

TEST_F(Leaves, CopiesOfAnImageOnOneStream_GetAConsumerEach) {
  for (const bool used : {false, true}) {
    SCOPED_TRACE(used);
    Site image(leaf("a")), a, b;
    if (used) {
      accept_five(image);
    } else {
      ASSERT_TRUE(image.starts());
      ASSERT_EQ(image.box.terminate(), 0);
    }
    copy_spool(image.box, a.box);
    copy_spool(image.box, b.box);
    ASSERT_NO_FATAL_FAILURE(start_as(a, "truck-01", image.edge));
    ASSERT_NO_FATAL_FAILURE(start_as(b, "truck-02", image.edge));
    EXPECT_TRUE(b.consumer().starts_with("holdfast-truck-02-")) << b.consumer();
    EXPECT_EQ(a.consumer().starts_with("holdfast-test-"), used) << a.consumer();
    expect_each_reads_everything(image, a, b, used ? 5 : 0);
  }
}

TEST_F(Leaves, CopyOfARunningDeviceOnOneStream_EndsWithAConsumerEach) {
  Site original(leaf("a")), copy;
  accept_five(original);
  copy_spool(original.box, copy.box);
  ASSERT_TRUE(original.starts());
  ASSERT_NO_FATAL_FAILURE(start_as(copy, "truck-02", original.edge));
  expect_each_reads_everything(original, original, copy, 5);
  const std::string found = original.source()["last_find"].text();
  EXPECT_NE(found.find("is now used by another site"), std::string::npos) << found;
}

TEST(TwoReaders, WithoutConfiguredNames_EachGetEverything) {
  for (const char* policy : {"limits", "interest"}) {
    SCOPED_TRACE(policy);
    Site a({}, retention(policy)), b;
    ASSERT_NO_FATAL_FAILURE(start_as(a, "truck-01", a.edge));
    ASSERT_NO_FATAL_FAILURE(start_as(b, "truck-02", a.edge));
    expect_each_reads_everything(a, a, b, 0);
  }
}

TEST(TwoReaders, OneOfAnEarlierRelease_KeepsItsConsumerForItself) {
  Site earlier, later;
  earlier.read_through_default_name();
  EXPECT_EQ(accept_five(earlier), "holdfast");
  later.box.configure({.tables = nats_source(earlier.edge.url(), kStream) + later.files(), .site = "truck-02"});
  const auto waiting = [](const Site& site) {
    const Json status = parse_json(site.box.command({"status", "--json"}).out).value_or(Json());
    return json_text(status["left_at_sources"].list().at(0)["waiting"]);
  };
  EXPECT_EQ(waiting(earlier), "0");
  EXPECT_NE(later.box.command({"status"}).err.find("up to 5 messages waiting"), std::string::npos);
  ASSERT_EQ(later.box.command({"sync"}).code, 0);
  ASSERT_FALSE(std::filesystem::is_empty(later.box.directory() + "/out"));
  EXPECT_EQ(waiting(later), "0");
  delete_source_consumer(earlier.edge.url(), kStream);
  ASSERT_TRUE(later.starts() && earlier.starts());
  expect_each_reads_everything(earlier, earlier, later, 5);
  EXPECT_EQ(earlier.consumer(), "holdfast");
}

TEST(TwoReaders, OfAWorkQueue_TheSecondIsOnHold) {
  Site first({}, retention("workqueue")), second;
  ASSERT_TRUE(first.starts());
  second.box.configure({.tables = nats_source(first.edge.url(), kStream) + second.files(), .site = "truck-02"});
  second.box.start();
  EXPECT_TRUE(second.alerts("source_on_hold", "cannot create consumer"));
}

TEST(LostSpool, OnAWorkQueue_TakesOverTheDefaultName) {
  Site site({}, retention("workqueue"));
  site.add_consumer(fmt::format(R"("description":"{}",)", kRenamableDescription));
  EXPECT_EQ(accept_five(site), "holdfast");
}

TEST_F(Leaves, DefaultNameAtTwoAnonymousLeaves_IsDetectedAndRenamed) {
  hub_.stop();
  Site a(anonymous_leaf()), b(anonymous_leaf());
  for (Site* site : {&a, &b}) site->read_through_default_name();
  ASSERT_TRUE(a.starts() && b.starts());
  hub_.start();
  ASSERT_TRUE(a.reaches([&] { return a.consumer() != b.consumer(); }));
  expect_separate_acknowledgements(a, b);
}

TEST_F(Leaves, StandaloneServerBecomesALeaf_ConsumerIsRenamedAtItsPosition) {
  for (const std::string& settings :
       {retention("limits"), retention("workqueue"), retention("interest"), std::string(R"("max_consumers":1,)")}) {
    SCOPED_TRACE(settings);
    Site site({}, settings);
    site.read_through_default_name();
    ASSERT_TRUE(site.starts());
    EXPECT_EQ(site.consumer(), "holdfast");
    site.publish(5);
    ASSERT_TRUE(site.accepts(5));
    EXPECT_TRUE(site.has_no_source_alert());
    ASSERT_EQ(site.box.terminate(), 0);
    site.edge.options() = leaf(fmt::format("edge{}", site.edge.port()));
    site.restart_edge();
    site.publish(7);
    ASSERT_TRUE(site.starts());
    EXPECT_TRUE(site.accepts(12));
    EXPECT_EQ(site.source()["pulled"].count(), 7u);
    EXPECT_FALSE(site.client().consumer(kStream, "holdfast"));
    EXPECT_TRUE(site.has_no_source_alert());
  }
}

TEST_F(Leaves, ConsumerOfAnEarlierRelease_IsKeptWithAWarningUntilItIsRemoved) {
  Site site(leaf("a"));
  site.publish(20);
  site.read_through_default_name("made by holdfast", R"("deliver_policy":"new",)");
  site.publish(5);
  ASSERT_TRUE(site.starts());
  ASSERT_TRUE(site.accepts(5));
  EXPECT_TRUE(site.alerts("source_consumer_shared", " consumer rm TELEMETRY holdfast`"));
  EXPECT_EQ(site.box.command({"status"}).code, 0);
  site.client().delete_consumer(kStream, "holdfast");
  site.publish(5);
  EXPECT_TRUE(site.accepts(10));
  EXPECT_NE(site.consumer(), "holdfast");
  const std::string found = site.source()["last_find"].text();
  EXPECT_TRUE(found.starts_with("consumer holdfast no longer existed; created consumer " + site.consumer())) << found;
  EXPECT_TRUE(site.has_no_source_alert());
}

TEST_F(Leaves, DefaultName_SendsNoProbeOverTheLink) {
  Site site(leaf("a"));
  site.add_consumer("");
  std::atomic<int> probes = 0, acknowledgements = 0;
  JetStreamClient other_site(hub_.url());
  const auto count = [&](const NatsMessage& message) {
    ++(message.subject().ends_with(".0.0.0") ? probes : acknowledgements);
  };
  ASSERT_TRUE(other_site.connection().subscribe("$JS.ACK.TELEMETRY.holdfast.>", count).ok());
  ASSERT_TRUE(other_site.connection().flush(kPatience).ok() && linked(site.edge, hub_));
  ASSERT_TRUE(site.starts());
  site.publish(1);
  ASSERT_TRUE(site.reaches([&] { return acknowledgements > 0; }));
  EXPECT_EQ(probes, 0);
}

TEST_F(Leaves, BindMode_WaitsForTheDefaultName) {
  Site site(leaf("a"));
  site.configure("consumer_mode = \"bind\"");
  site.box.start();
  ASSERT_TRUE(site.alerts("source_on_hold", "consumer holdfast of"));
  site.add_consumer("");
  site.publish(5);
  EXPECT_TRUE(site.accepts(5));
  EXPECT_TRUE(site.alerts("source_consumer_shared", "its own `consumer` name"));
}

TEST_F(Leaves, EqualConfiguredNames_RaiseAnAlertAtBothSites) {
  Site a(leaf("a")), b(leaf("b"));
  for (Site* site : {&a, &b}) site->configure("consumer = \"uplink\"");
  ASSERT_TRUE(a.starts());
  EXPECT_TRUE(a.has_no_source_alert());
  ASSERT_TRUE(b.starts());
  for (Site* site : {&a, &b}) EXPECT_TRUE(site->alerts("source_consumer_shared", "site has a consumer named uplink"));
  EXPECT_EQ(a.box.command({"status"}).code, 1);
}

std::string documented_permissions() {
  const std::string page = file_text(source_dir() + "/docs/reference/sources/nats.md");
  const std::size_t begin = page.find("permissions: {");
  return page.substr(begin, page.find("```", begin) - begin);
}

void restrict_user(Site& site, const std::string& permissions) {
  site.edge.options().extra =
      "no_auth_user: all\nauthorization { users: [{user: all, password: p}, {user: edge, password: p, " + permissions +
      "}] }";
  site.restart_edge();
  site.box.configure(
      {nats_source(fmt::format("nats://edge:p@127.0.0.1:{}", site.edge.port()), kStream) + site.files()});
}

TEST(SourcePermissions, AsDocumented_AreEnough) {
  Site site({}, retention("interest"));
  restrict_user(site, documented_permissions());
  ASSERT_TRUE(site.starts());
  site.publish(5);
  ASSERT_TRUE(site.accepts(5));
  site.edge.options().domain = "edge";
  site.restart_edge();
  site.publish(5);
  EXPECT_TRUE(site.accepts(10));
  EXPECT_TRUE(site.has_no_source_alert());
  EXPECT_EQ(file_text(site.edge.log_file()).find("Violation"), std::string::npos);
}

TEST(SourcePermissions, EachMissingOne_IsNamed) {
  for (const std::string missing :
       {"$JS.API.STREAM.INFO", "$JS.API.STREAM.MSG.GET", "$JS.API.CONSUMER.INFO", "$JS.API.CONSUMER.DURABLE.CREATE",
        "$JS.API.CONSUMER.MSG.NEXT", "$JS.ACK", "_INBOX"}) {
    SCOPED_TRACE(missing);
    Site site({}, retention("workqueue"));
    std::string permissions = documented_permissions();
    restrict_user(site, permissions.replace(permissions.find(missing), missing.size(), "other"));
    site.publish(30);
    site.box.start();
    const bool binds = missing.ends_with("NEXT") || missing.ends_with("ACK");
    EXPECT_TRUE(site.alerts(binds ? "source_not_permitted" : "source_not_connected", missing));
    EXPECT_NE(site.box.command({"status"}).code, 0);
  }
}

TEST(SourcePermissions, ForTheDefaultNameOnly_KeepThatName) {
  Site site({.domain = "edge"});
  restrict_user(site, R"(permissions: { publish: ["$JS.API.STREAM.>", "$JS.API.CONSUMER.*.TELEMETRY.holdfast",
      "$JS.API.CONSUMER.*.*.TELEMETRY.holdfast", "$JS.ACK.TELEMETRY.holdfast.>"] })");
  site.publish(5);
  ASSERT_TRUE(site.starts());
  EXPECT_TRUE(site.accepts(5));
  EXPECT_TRUE(site.alerts("source_consumer_shared", "named holdfast "));
}

constexpr const char* kNoConsumerList = R"(mappings { "$JS.API.CONSUMER.NAMES.TELEMETRY": "nowhere" })";

TEST(SourcePermissions, ConsumerListHasNoResponders_MessagesFlow) {
  Site site({.extra = kNoConsumerList});
  site.publish(5);
  ASSERT_TRUE(site.starts());
  EXPECT_TRUE(site.accepts(5));
}

TEST(SourcePermissions, ConsumerListIsDroppedSilently_ExistingConsumerIsUsed) {
  Site site({.domain = "edge", .extra = kNoConsumerList});
  JetStreamClient silent(site.edge.url());
  ASSERT_TRUE(silent.connection().subscribe("nowhere", [](const NatsMessage&) {}).ok());
  ASSERT_TRUE(silent.connection().flush(kPatience).ok());
  site.add_consumer("");
  site.publish(5);
  ASSERT_TRUE(site.starts());
  EXPECT_TRUE(site.accepts(5));
}

// A denied request stops the rename at that step. The spool has no message, so only the server knows the position.
TEST(ConsumerRename, KilledHalfway_KeepsThePosition) {
  for (const char* policy : {"limits", "interest"}) {
    for (const std::string step : {"DURABLE.CREATE.TELEMETRY.*", "DELETE.TELEMETRY.holdfast"}) {
      SCOPED_TRACE(policy + (" " + step));
      Site site({.domain = "edge"}, retention(policy));
      site.read_through_default_name();
      restrict_user(site, "permissions: { publish: { deny: \"$JS.API.CONSUMER." + step + "\" } }");
      site.publish(5);
      site.box.start();
      ASSERT_TRUE(site.reaches([&] { return file_text(site.edge.log_file()).find("Violation") != std::string::npos; }));
      site.box.kill9();
      ASSERT_TRUE(site.client().consumer(kStream, "holdfast"));
      site.publish(5);
      site.configure("deliver_policy = \"new\"");
      ASSERT_TRUE(site.starts());
      EXPECT_TRUE(site.accepts(10));
      EXPECT_FALSE(site.client().consumer(kStream, "holdfast"));
    }
  }
}

void expect_flow(Site& site) {
  site.client().publish_many(site.subject(), 1, 50, 2000);
  ASSERT_TRUE(site.starts());
  EXPECT_TRUE(site.accepts(50));
  EXPECT_TRUE(site.has_no_source_alert());
}

TEST(PullLimits, OfTheServer_AreRespected) {
  Site site({.jetstream_extra = "limits { max_request_batch: 10 }"});
  expect_flow(site);
}

TEST(PullLimits, OfTheConsumer_AreRespected) {
  for (const char* limit : {R"("max_batch":10,)", R"("max_expires":500000000,)", R"("max_bytes":1000,)",
                            R"("max_bytes":2000000,)", R"("max_waiting":1,"max_batch":7,)"}) {
    SCOPED_TRACE(limit);
    Site site;
    site.add_consumer(limit);
    expect_flow(site);
  }
}

TEST(PullLimits, AckPendingAboveTheServersLimit_IsNamedWithTheErrorCode) {
  Site site({.jetstream_extra = "limits { max_ack_pending: 100 }"});
  site.box.start();
  EXPECT_TRUE(site.alerts("source_on_hold", "set the source's max_ack_pending"));
  EXPECT_TRUE(site.alerts("source_on_hold", "error 10121"));
}

TEST(PullLimits, PriorityGroups_AreUsedOrNamed) {
  if (!server_is_at_least(2, 11)) GTEST_SKIP() << "priority groups need nats-server 2.11";
  Site overflow, pinned;
  overflow.add_consumer(R"("priority_groups":["g"],"priority_policy":"overflow",)");
  expect_flow(overflow);
  pinned.add_consumer(R"("priority_groups":["g"],"priority_policy":"pinned_client",)");
  pinned.box.start();
  EXPECT_TRUE(pinned.alerts("source_on_hold", "priority_policy"));
}

TEST(PullLimits, PausedConsumer_HoldsTheSourceUntilItIsResumed) {
  if (!server_is_at_least(2, 11)) GTEST_SKIP() << "pausing a consumer needs nats-server 2.11";
  Site site;
  ASSERT_TRUE(site.starts());
  site.request("CONSUMER.PAUSE.TELEMETRY." + site.consumer(), R"({"pause_until":"2200-01-01T00:00:00Z"})");
  site.publish(20);
  EXPECT_TRUE(site.alerts("source_on_hold", "pause_until"));
  EXPECT_TRUE(site.reaches([&] { return site.source()["pending"].count() == 20; }));
  site.request("CONSUMER.PAUSE.TELEMETRY." + site.consumer(), "{}");
  EXPECT_TRUE(site.accepts(20));
}

TEST(ConsumerExpiry, SetByTheStream_RaisesAnAlertUntilTheLimitIsRaised) {
  if (!server_is_at_least(2, 10)) GTEST_SKIP() << "consumer_limits needs nats-server 2.10";
  Site site({}, retention("interest") + R"("consumer_limits":{"inactive_threshold":60000000000},)");
  ASSERT_TRUE(site.starts());
  EXPECT_TRUE(site.alerts("source_consumer_expires", "messages are then lost"));
  site.set_stream("UPDATE",
                  retention("interest") +
                      R"("consumer_limits":{"inactive_threshold":315360000000000000,"max_ack_pending":20000},)");
  site.client().edit_consumer(kStream, site.client().consumer(kStream, site.consumer())->config);  // inherits it
  EXPECT_TRUE(site.has_no_source_alert());
}

TEST(ConsumerExpiry, SetOnTheConsumer_RaisesAnAlert) {
  Site site;
  site.add_consumer(R"("inactive_threshold":600000000000,)");
  ASSERT_TRUE(site.starts());
  EXPECT_TRUE(site.alerts("source_consumer_expires", "The stream keeps its messages"));
  ASSERT_EQ(site.box.terminate(), 0);
  const ProgramAnswer synced = site.box.command({"sync"});
  EXPECT_NE(synced.out.find("warning (source_consumer_expires)"), std::string::npos) << synced.out << synced.err;
}

class EditedStream : public testing::Test {
 protected:
  void SetUp() override {
    site_.publish(20);
    site_.configure("deliver_policy = \"new\"");
    ASSERT_TRUE(site_.starts());
    site_.publish(5);
    ASSERT_TRUE(site_.accepts(5));
    ASSERT_TRUE(position_is(25));
    site_.restart_edge();
    site_.publish(5);
    ASSERT_TRUE(site_.accepts(10));
    ASSERT_TRUE(position_is(30));
    site_.set_stream("UPDATE", R"("max_msgs":1000,)");
  }
  testing::AssertionResult position_is(std::uint64_t sequence) {
    return eventually_equals(
        [&] { return site_.client().consumer(kStream, site_.consumer()).value_or(ConsumerInfo()).floor_sequence; },
        sequence);
  }
  Site site_;
};

TEST_F(EditedStream, WhileRunning_SendsNoExcludedHistory) {
  site_.restart_edge();
  site_.publish(5);
  EXPECT_TRUE(site_.accepts(15));
  EXPECT_EQ(site_.source()["last_find"].text(), "");
}

TEST_F(EditedStream, WhileStoppedAndWithoutItsConsumer_SendsNoExcludedHistory) {
  ASSERT_EQ(site_.box.terminate(), 0);
  site_.restart_edge();
  delete_source_consumer(site_.edge.url(), kStream);
  site_.publish(5);
  ASSERT_TRUE(site_.starts());
  EXPECT_TRUE(site_.accepts(15));
  EXPECT_EQ(site_.source()["went_back"].count(), 0u);
}

// Returns the consumer's directory. Ten messages are accepted before, and five are published after.
std::string zero_consumer_state(Site& site) {
  site.publish(10);
  EXPECT_TRUE(site.starts() && site.accepts(10));
  const std::string name = site.consumer();
  EXPECT_EQ(site.box.terminate(), 0);
  site.edge.stop();
  std::string directory = site.edge.store() + "/jetstream/$G/streams/TELEMETRY/obs/" + name;
  const std::string zeros(std::filesystem::file_size(directory + "/o.dat"), '\0');
  std::ofstream(directory + "/o.dat") << zeros;
  site.edge.start();
  site.publish(5);
  site.box.start();
  return directory;
}

TEST(CorruptConsumer, WithTheDefaultName_IsReplaced) {
  Site site;
  zero_consumer_state(site);
  ASSERT_TRUE(site.accepts(15));
  const std::string name = site.consumer();
  ASSERT_EQ(site.box.terminate(), 0);
  ASSERT_TRUE(site.starts());
  EXPECT_EQ(site.consumer(), name);
}

TEST(CorruptConsumer, WithAConfiguredName_StatusGivesTheRemedy) {
  if (!server_is_at_least(2, 15)) GTEST_SKIP() << "needs nats-server 2.15; 2.9 and 2.10 recover by themselves";
  Site site;
  site.configure("consumer = \"holdfast\"");
  const std::string directory = zero_consumer_state(site);
  ASSERT_TRUE(site.alerts("source_on_hold", "streams/TELEMETRY/obs/holdfast"));
  site.edge.stop();
  std::filesystem::remove_all(directory);
  site.edge.start();
  EXPECT_TRUE(site.accepts(15));
}

// The test carries the hub's messages back to the edge itself, so it does not depend on how the target avoids loops.
class ReturnedOutput : public testing::Test {
 protected:
  SeenMessage forward_one(Site& site, const std::string& target_lines = "", const std::string& tables = "") {
    hub_.client().make_stream("HUB", {site.subject(), site.subject() + ".>"});
    site.box.configure(
        {nats_source(site.edge.url(), kStream) + nats_target("hub", hub_.edge.url(), target_lines) + tables});
    site.publish(1);
    EXPECT_TRUE(site.starts() && delivered(site.box, 1));
    return hub_.client().read_all("HUB").at(0);
  }
  static void publish(Site& site, const SeenMessage& message) {
    site.client().publish(message.subject, message.payload, message.headers);
  }
  static void expect_skipped(Site& site) {
    EXPECT_TRUE(site.alerts("source_loop", "1 skipped"));
    EXPECT_TRUE(site.accepts(1));
    EXPECT_EQ(site.source()["own_output"].count(), 1u);
  }
  Site hub_;
};

TEST_F(ReturnedOutput, OnAWorkQueue_IsSkipped) {
  Site site({}, retention("workqueue"));
  publish(site, forward_one(site, "subject = \"{subject}.up\""));
  expect_skipped(site);
}

TEST_F(ReturnedOutput, OfAnEarlierRun_IsSkippedForGood) {
  Site site;
  const SeenMessage output = forward_one(site);
  ASSERT_EQ(site.box.terminate(), 0);
  publish(site, output);
  ASSERT_TRUE(site.starts());
  expect_skipped(site);
  ASSERT_EQ(site.box.terminate(), 0);
  ASSERT_TRUE(site.starts());
  EXPECT_EQ(site.source()["last_find"].text(), "");
}

TEST_F(ReturnedOutput, OfAFormerSite_IsSkipped) {
  Site site;
  const SeenMessage output = forward_one(site);
  ASSERT_EQ(site.box.terminate(), 0);
  publish(site, output);
  site.box.configure(
      {.tables = nats_source(site.edge.url(), kStream) + nats_target("hub", hub_.edge.url()), .site = "truck-12"});
  ASSERT_TRUE(site.starts());
  expect_skipped(site);
}

TEST_F(ReturnedOutput, HeadersCopiedToANewMessage_AreForwarded) {
  Site new_payload, new_subject;
  for (auto [site, field] : {std::pair{&new_payload, &SeenMessage::payload}, {&new_subject, &SeenMessage::subject}}) {
    SeenMessage message = forward_one(*site);
    message.*field += ".new";
    publish(*site, message);
    EXPECT_TRUE(site->accepts(2));
    EXPECT_TRUE(site->has_no_source_alert());
    hub_.client().delete_stream("HUB");
  }
}

TEST_F(ReturnedOutput, RoutedToAnotherTarget_IsForwarded) {
  Site site;
  publish(site, forward_one(site, "subject = \"{subject}.up\"",
                            site.files() + route({site.subject()}, {"hub"}) + route({">"}, {"files"})));
  EXPECT_TRUE(site.accepts(2));
  EXPECT_TRUE(site.has_no_source_alert());
}

TEST_F(ReturnedOutput, OfAnotherApplianceWithTheSameNames_IsForwarded) {
  Site first, second;
  forward_one(second);
  first.box.configure({nats_source(first.edge.url(), kStream) +
                       nats_target("next", second.edge.url(), "subject = \"" + second.subject() + '"')});
  first.request("STREAM.UPDATE.TELEMETRY", R"({"name":"TELEMETRY","subjects":[")" + second.subject() + "\"]}");
  first.client().publish_many(second.subject(), 1, 20);
  ASSERT_TRUE(first.starts());
  EXPECT_TRUE(second.accepts(21));
  EXPECT_TRUE(second.has_no_source_alert());
}

TEST_F(Leaves, OutputReturningOverTheLink_IsNotAcceptedAgain) {
  Site site(leaf("a"));
  site.box.configure({nats_source(site.edge.url(), kStream) + nats_target("hub", hub_.url())});
  ASSERT_TRUE(linked(hub_, site.edge));
  site.publish(5);
  ASSERT_TRUE(site.starts());
  EXPECT_TRUE(site.accepts(5));
  EXPECT_TRUE(stays([&] { return site.box.status()["accounting"]["taken"].count() == 5; }, 2s));
}

}  // namespace
}  // namespace holdfast

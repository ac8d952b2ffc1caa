// The NATS target against real servers: who confirms a record, whether it is kept, and how it gets there.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <atomic>
#include <csignal>
#include <fstream>

#include "forwarder/targets/nats/nats_catalog.h"
#include "forwarder/targets/nats/nats_conditions.h"
#include "forwarder/targets/nats/nats_target.h"
#include "tests/forwarder/delivered.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_cluster.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr auto kDelivered = OutcomeKind::delivered;

// "writer" and "checker" have the permissions that the manual lists for delivery, and for the retention check.
constexpr const char* kUsers = R"(
no_auth_user: admin
authorization { users = [
  { user: admin, password: p }
  { user: writer, password: p, permissions: { publish: ["telemetry.>", "up.>"], subscribe: "_INBOX.>" } }
  { user: checker, password: p, permissions: { subscribe: "_INBOX.>",
    publish: ["telemetry.>", "$JS.API.STREAM.NAMES", "$JS.API.STREAM.INFO.HUB", "$JS.API.CONSUMER.LIST.HUB"] } }
] })";

NatsTargetOptions options_for(int port, const std::string& login = "") {
  NatsTargetOptions options;
  options.site = "truck-07";
  options.nats.url = fmt::format("nats://{}{}127.0.0.1:{}", login, login.empty() ? "" : "@", port);
  options.progress_limit = 2s;
  return options;
}

std::vector<DueRecord> records(std::uint64_t first, std::uint64_t count, const std::string& prefix = "telemetry.") {
  std::vector<DueRecord> made;
  for (std::uint64_t n = first; n < first + count; ++n) made.push_back(made_record(n, "x", prefix + std::to_string(n)));
  return made;
}

void create(JetStreamClient& client, const std::string& name, const std::string& fields) {
  const auto reply =
      client.connection().request(create_stream_subject(name), fmt::format(R"({{"name":"{}",{}}})", name, fields), 20s);
  ASSERT_TRUE(reply.ok());
  ASSERT_FALSE(parse_api_error(reply->payload)) << reply->payload;
}

void add_consumer(JetStreamClient& client, const std::string& name, const std::string& filter) {
  ConsumerConfig config;
  config.name = name;
  config.filters = {filter};
  client.make_consumer("HUB", config);
}

testing::AssertionResult contains(const std::string& text, const std::string& part) {
  return testing::AssertionResult(text.find(part) != std::string::npos) << text;
}

testing::AssertionResult held(const Delivered& delivered, const std::string& code, const std::string& detail = "") {
  if (!delivered.result.ok()) return testing::AssertionFailure() << delivered.result.error().text;
  for (const auto& outcome : delivered.outcomes) {
    if (outcome->state != code || !contains(outcome->detail, detail))
      return testing::AssertionFailure() << "code '" << outcome->state << "': " << outcome->detail;
  }
  return testing::AssertionSuccess();
}

std::string findings(Target& target) {
  std::string text;
  for (const RetentionFinding& finding : target.retention().findings())
    text += fmt::format("{} {};", risk_text(finding.risk), finding.code);
  return text;
}

// --- Who confirms

class NatsLeaf : public testing::Test {
 protected:
  explicit NatsLeaf(bool domains = true)
      : hub(adjusted(leaf_hub_options(port), domains, kUsers)), edge(adjusted(leaf_options("edge", port), domains)) {
    at_edge.make_stream("TELEMETRY", {"telemetry.>"});
    await_interest(edge, hub);
  }
  static NatsServerOptions adjusted(NatsServerOptions options, bool domains, const char* extra = "") {
    if (!domains) options.domain.clear();
    options.extra += extra;
    return options;
  }
  // Until the subscriptions of one server are known to the other.
  static void await_interest(const NatsServer& of, const NatsServer& at) {
    std::atomic<bool> arrived = false;
    JetStreamClient subscriber(of.url()), publisher(at.url());
    const std::string subject = subscriber.connection().new_inbox();
    ASSERT_TRUE(subscriber.connection().subscribe(subject, [&](const NatsMessage&) { arrived = true; }).ok());
    ASSERT_TRUE(eventually([&] { return publisher.connection().publish(subject, "", {}, {}).ok() && arrived; }));
  }
  NatsTargetOptions via(const NatsServer& server, const std::string& login = "", const char* subject = "") const {
    NatsTargetOptions options = options_for(server.port(), login);
    options.sources.push_back({options_for(edge.port()).nats, {"TELEMETRY", ""}});
    options.to.subject = SubjectTemplate::parse(subject);
    return options;
  }
  NatsServerOptions without_jetstream() const {
    NatsServerOptions options = leaf_options("gateway", port);
    options.jetstream = false;
    return options;
  }

  const int port = free_port();
  NatsServer hub, edge;
  JetStreamClient at_hub{hub.url()}, at_edge{edge.url()};
};

TEST_F(NatsLeaf, HubWithoutStream_HoldsRecordsUntilItHasOne) {
  NatsTarget target(via(hub));
  EXPECT_TRUE(held(deliver(target, records(1, 5)), "no_stream", "loop"));
  EXPECT_EQ(at_edge.stream("TELEMETRY").messages, 0u);
  at_hub.make_stream("HUB", {"telemetry.>"});
  EXPECT_EQ(deliver(target, records(1, 5)).count(kDelivered), 5u);
  EXPECT_EQ(at_hub.stream("HUB").messages, 5u);
}

TEST_F(NatsLeaf, WithoutPermissionToAsk_OnlyTheHubsDomainConfirms) {
  NatsTarget target(via(hub, "writer:p"));
  EXPECT_TRUE(held(deliver(target, records(1, 5)), "own_stream"));
  at_hub.make_stream("TELEMETRY", {"telemetry.>"});
  EXPECT_EQ(deliver(target, records(1, 5)).count(kDelivered), 5u);
  EXPECT_EQ(at_hub.stream("TELEMETRY").messages, 5u);
}

TEST_F(NatsLeaf, EdgeStreamOfTheSameName_DoesNotConfirmForAFullHub) {
  at_hub.make_stream({.name = "TELEMETRY", .subjects = {"telemetry.>"}, .max_messages = 2, .discard_new = true});
  NatsTarget target(via(hub));
  const Delivered delivered = deliver(target, records(1, 5));
  EXPECT_EQ(delivered.count(kDelivered), 2u);
  EXPECT_EQ(delivered.count(OutcomeKind::hold_lane), 3u);
}

TEST_F(NatsLeaf, AnotherSitesStream_DoesNotConfirm) {
  NatsServer other(leaf_options("other", port));
  JetStreamClient(other.url()).make_stream("OTHER", {"up.>"});
  await_interest(other, hub);
  for (const char* login : {"", "writer:p"}) {
    NatsTarget target(via(hub, login, "up.{subject}"));
    EXPECT_TRUE(held(deliver(target, records(1, 2)), "wrong_stream", "OTHER in domain other"));
  }
}

TEST_F(NatsLeaf, NeighboursStreamOfTheConfiguredName_ConfirmsOnlyIfItsDomainIsNamed) {
  NatsServer other(leaf_options("other", port));
  JetStreamClient(other.url()).make_stream("HUB", {"up.>"});
  await_interest(other, hub);
  NatsTargetOptions named = via(hub, "", "up.{subject}"), restricted = via(hub, "writer:p", "up.{subject}");
  named.progress_limit = restricted.progress_limit = 500ms;
  named.to.stream = restricted.to.stream = "HUB";
  restricted.sources.clear();
  NatsTargetOptions unnamed = named, source_at_hub = named, by_domain = named;
  unnamed.sources.clear();
  unnamed.to.stream.clear();
  at_hub.make_stream("LOCAL", {"local.>"});
  source_at_hub.sources = {{named.nats, {"LOCAL", ""}}};
  by_domain.to.domain = "other";
  for (const NatsTargetOptions& options : {unnamed, source_at_hub, restricted}) {
    NatsTarget target(options);
    EXPECT_TRUE(held(deliver(target, records(1, 20)), "wrong_stream", "HUB in domain other"));
  }
  NatsTarget target(named), configured(by_domain);
  EXPECT_TRUE(held(deliver(target, records(1, 20)), "wrong_stream", "is a hub"));
  EXPECT_EQ(deliver(configured, records(21, 2)).count(kDelivered), 2u);
  at_hub.make_stream("HUB", {"up.>"});
  EXPECT_EQ(deliver(target, records(1, 20)).count(kDelivered), 20u);
  EXPECT_EQ(at_hub.stream("HUB").messages, 20u);
}

// Servers keep "$KV.>" within a domain, so only a mapping can take a value to the neighbour.
TEST(NatsLeafBucket, NeighboursBucketOfTheSameName_DoesNotConfirm) {
  for (const char* mapping : {"", R"(mappings { "$KV.B.>": "values.>" })"}) {
    const int port = free_port();
    NatsServerOptions hub_options = leaf_hub_options(port);
    hub_options.extra += mapping;
    NatsServer hub(hub_options), other(leaf_options("other", port));
    JetStreamClient(other.url()).make_stream("KV_B", {"$KV.B.>", "values.>"});
    JetStreamClient at_hub(hub.url());
    ASSERT_TRUE(eventually([&] {
      const auto reply = at_hub.connection().request("values.probe", "", 20s);
      return reply.ok() && parse_responder(reply->payload).domain == "other";
    }));
    NatsTargetOptions options = options_for(hub.port());
    options.progress_limit = 500ms;
    options.to.bucket = NatsBucket{"B", std::nullopt, OnExisting::replace};
    NatsTarget target(options);
    const Delivered delivered = deliver(target, records(1, 3));
    EXPECT_TRUE(*mapping == '\0' ? held(delivered, "no_stream") : held(delivered, "wrong_stream", "set url"));
  }
}

TEST_F(NatsLeaf, ThroughAnotherLeafWithJetStream_TheNamedStreamConfirms) {
  at_hub.make_stream("HUB", {"up.>"});
  NatsServer gateway(leaf_options("gateway", port));
  await_interest(hub, gateway);
  NatsTargetOptions options = via(gateway, "", "up.{subject}");
  options.to.stream = "HUB";
  NatsTarget target(options);
  EXPECT_EQ(deliver(target, records(1, 2)).count(kDelivered), 2u);
}

TEST(NatsLeafRole, IsKnownOnlyFromTheServersOwnCompleteList) {
  const auto role = [](const std::string& id, int total, const std::string& connection) {
    const std::string json =
        fmt::format(R"({{"data":{{"server_id":"{}","total":{},"connections":[{{{}}}]}}}})", id, total, connection);
    return parse_leaf_role(json, {.domain = "", .id = "A"});
  };
  const std::string solicited = R"("kind":"Leafnode","subscriptions":9)", accepted = solicited + R"(,"name":"site")";
  EXPECT_EQ(role("A", 99, solicited), LeafRole::leaf);
  EXPECT_EQ(role("A", 1, accepted), LeafRole::hub);
  EXPECT_EQ(role("A", 99, accepted), LeafRole::unknown);
  EXPECT_EQ(role("B", 1, solicited), LeafRole::unknown);
  EXPECT_EQ(role("A", 1, R"("kind":"Client","subscriptions":9)"), LeafRole::unknown);
  EXPECT_EQ(role("A", 1, R"("kind":"Leafnode")"), LeafRole::unknown) << "it may not have sent its name yet";
}

TEST_F(NatsLeaf, ThroughTheEdgeServer_TheHubConfirms) {
  at_hub.make_stream("HUB", {"telemetry.>", "up.>"});
  await_interest(hub, edge);
  NatsTarget looping(via(edge));
  EXPECT_TRUE(held(deliver(looping, records(1, 5)), "own_stream", "loop"));
  NatsTargetOptions by_stream = via(edge), by_domain = via(edge);
  by_stream.to.stream = "HUB";
  by_domain.to.domain = "hub";
  std::uint64_t sent = 0;
  for (const NatsTargetOptions& options : {by_stream, via(edge, "", "up.{subject}"), by_domain}) {
    EXPECT_EQ(at_edge.stream("TELEMETRY").messages, 0u);
    NatsTarget target(options);
    for (int batch = 0; batch < 2; ++batch, sent += 5)
      EXPECT_EQ(deliver(target, records(sent + 1, 5)).count(kDelivered), 5u) << sent;
  }
  EXPECT_EQ(at_hub.stream("HUB").messages, sent);
}

TEST_F(NatsLeaf, ThroughTheEdgeServer_OnlyCopiesOfOwnRecordsNeedNoDomain) {
  at_hub.make_stream("HUB", {"up.>"});
  await_interest(hub, edge);
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  const auto deliver_copy = [&](std::uint64_t number, const std::string& site) {
    NatsTarget target(via(edge, "", "up.{subject}"));
    target.set_device({.health = {}, .storage = {world.spool.get()}});
    std::vector<DueRecord> copy = records(number, 1);
    copy[0].refill = 7;
    copy[0].envelope.provenance = Provenance{site, copy[0].first_accepted()};
    return deliver(target, copy);
  };
  EXPECT_EQ(deliver_copy(1, world.spool->site()).count(kDelivered), 1u);
  EXPECT_TRUE(held(deliver_copy(2, "another-site"), "wrong_stream"));
}

TEST_F(NatsLeaf, ThroughALeafWithoutJetStream_NoSiteConfirms) {
  NatsServer gateway(without_jetstream()), other(leaf_options("other", port));
  JetStreamClient(other.url()).make_stream("OTHER", {"telemetry.>"});
  await_interest(other, gateway);
  NatsTarget target(via(gateway));
  EXPECT_TRUE(held(deliver(target, records(1, 5)), "own_stream"));
}

TEST_F(NatsLeaf, DiscardedRecords_AreStoredLaterUnderTheSameKey) {
  at_hub.make_stream({.name = "HUB", .subjects = {"up.>"}, .retention = "interest", .duplicate_window = 3s});
  NatsServer gateway(without_jetstream());
  await_interest(hub, gateway);
  // The first target receives the confirmations. The second only sees the hold, as after a restart.
  NatsTarget target(via(gateway, "", "up.{subject}")), restarted(via(hub, "", "up.{subject}"));
  EXPECT_TRUE(held(deliver(target, records(1, 2)), "no_interest"));
  EXPECT_TRUE(held(deliver(restarted, records(2, 1)), "no_interest"));
  add_consumer(at_hub, "reader", "up.>");
  bool first = false, second = false;
  ASSERT_TRUE(eventually([&] {
    first = first || is_accepted(deliver(target, records(1, 1)).outcomes[0]);
    second = second || is_accepted(deliver(restarted, records(2, 1)).outcomes[0]);
    return first && second;
  }));
  for (const DueRecord& record : records(1, 2)) {
    const auto reply = at_hub.connection().request(get_message_subject("HUB"),
                                                   last_message_request("up." + record.envelope.subject), 20s);
    const auto stored = parse_stored_content(reply->payload);
    ASSERT_TRUE(std::holds_alternative<StoredContent>(stored)) << record.key;
    EXPECT_TRUE(is_same_message(std::get<StoredContent>(stored), {&record, wire_key(record.key)}));
  }
  EXPECT_TRUE(is_accepted(deliver(target, records(1, 1)).outcomes[0])) << "a true duplicate counts";
}

TEST_F(NatsLeaf, ThroughAnotherLeafWithJetStream_OnlyALeafSiteNeedsTheDomain) {
  at_hub.make_stream("HUB", {"up.>"});
  NatsServer gateway(leaf_options("gateway", port)), standalone;
  JetStreamClient(standalone.url()).make_stream("TELEMETRY", {"telemetry.>"});
  await_interest(hub, gateway);
  NatsTargetOptions on_leaf = via(gateway, "", "up.{subject}"), alone = on_leaf, by_domain = on_leaf;
  alone.sources[0].nats.url = standalone.url();
  by_domain.to.domain = "hub";
  NatsTarget ambiguous(on_leaf), assumed(alone), configured(by_domain);
  EXPECT_TRUE(held(deliver(ambiguous, records(1, 2)), "wrong_stream", R"(set domain = "hub")"));
  EXPECT_EQ(deliver(configured, records(3, 2)).count(kDelivered), 2u);
  for (const std::uint64_t first : {5u, 7u}) EXPECT_EQ(deliver(assumed, records(first, 2)).count(kDelivered), 2u);
  EXPECT_EQ(findings(assumed), "not_verified domain;");
}

TEST_F(NatsLeaf, HeaderThatPreventsALoop_WarnsAboutOldMirrors) {
  at_hub.make_stream("HUB", {"telemetry.>"});
  create(at_hub, "COPY", R"("mirror":{"name":"HUB"})");
  NatsTargetOptions options = via(hub);
  options.to.stream = "HUB";
  NatsTarget target(options);
  EXPECT_EQ(deliver(target, records(1, 5)).count(kDelivered), 5u);
  EXPECT_EQ(findings(target),
            server_is_at_least(2, 12) ? "weak subject_overlap;note mirrors;" : "weak mirrors;weak subject_overlap;");
}

TEST_F(NatsLeaf, SubjectOfBothStreams_WarnsWithTheFirstRecord) {
  at_hub.make_stream("HUB", {"telemetry.>", "up.>"});
  NatsTarget overlapping(via(hub)), separate(via(hub, "", "up.{subject}"));
  EXPECT_EQ(deliver(overlapping, records(1, 1)).count(kDelivered), 1u);
  EXPECT_EQ(findings(overlapping), "weak subject_overlap;");
  EXPECT_EQ(deliver(separate, records(2, 1)).count(kDelivered), 1u);
  EXPECT_EQ(findings(separate), "");
}

TEST_F(NatsLeaf, StreamBehindTheEdgeServer_SuggestsTheDomain) {
  at_hub.make_stream("HUB", {"up.>"});
  await_interest(hub, edge);
  NatsTargetOptions options = via(edge, "", "up.{subject}");
  NatsTarget inferred(options);
  EXPECT_EQ(deliver(inferred, records(1, 1)).count(kDelivered), 1u);
  ASSERT_EQ(findings(inferred), "not_verified domain;");
  EXPECT_TRUE(contains(inferred.retention().findings()[0].text, "HUB in domain hub"));
  options.to.stream = "HUB";
  NatsTarget named(options);
  EXPECT_EQ(deliver(named, records(2, 1)).count(kDelivered), 1u);
  ASSERT_EQ(findings(named), "note mirrors;");
  EXPECT_TRUE(contains(named.retention().findings()[0].text, "set the target's domain"));
}

TEST_F(NatsLeaf, DuplicateAfterARestart_CountsOnlyIfItWasKept) {
  at_hub.make_stream({.name = "HUB", .subjects = {"up.>"}, .retention = "interest"});
  await_interest(hub, edge);
  const auto restart_and_send = [&](std::uint64_t number) {
    NatsTarget target(via(edge, "", "up.{subject}"));
    return deliver(target, records(number, 1));
  };
  EXPECT_TRUE(held(restart_and_send(1), "no_interest"));
  add_consumer(at_hub, "reader", "up.>");
  EXPECT_TRUE(held(restart_and_send(1), "in_progress"));
  EXPECT_EQ(restart_and_send(2).count(kDelivered), 1u);
  EXPECT_EQ(restart_and_send(2).count(OutcomeKind::duplicate), 1u);
  EXPECT_TRUE(held(restart_and_send(1), "in_progress"));
}

class NatsLeafWithoutDomains : public NatsLeaf {
 protected:
  NatsLeafWithoutDomains() : NatsLeaf(false) {}
};

TEST_F(NatsLeafWithoutDomains, EdgeStream_DoesNotConfirm) {
  for (const char* login : {"", "writer:p"}) {
    NatsTarget target(via(hub, login));
    EXPECT_TRUE(held(deliver(target, records(1, 5)), "own_stream")) << login;
  }
}

TEST_F(NatsLeafWithoutDomains, IdenticalConfirmations_StopDelivery) {
  at_hub.make_stream("TELEMETRY", {"telemetry.>"});
  NatsTarget target(via(hub));
  EXPECT_TRUE(eventually([&] { return bool(held(deliver(target, records(1, 1)), "own_stream", "domain")); }));
}

// --- Whether it is kept

class NatsHub : public testing::Test {
 protected:
  void make_hub(const std::string& fields) { create(client, "HUB", R"("subjects":["telemetry.>"],)" + fields); }

  NatsServer server{{.max_payload = 64u << 20,
                     .extra = std::string("max_pending: 256MB\nmappings { \"old.>\": \"telemetry.>\" }") + kUsers}};
  JetStreamClient client{server.url()};
  NatsTarget target{options_for(server.port())};
};

TEST_F(NatsHub, UnlinkedSourceOfTheSameName_DoesNotStopDelivery) {
  NatsServer edge;
  JetStreamClient(edge.url()).make_stream("HUB", {"telemetry.>"});
  client.make_stream("HUB", {"telemetry.>"});
  std::uint64_t sent = 0;
  for (const char* login : {"", "writer:p"}) {
    NatsTargetOptions options = options_for(server.port(), login);
    options.sources.push_back({options_for(edge.port()).nats, {"HUB", ""}});
    NatsTarget same_name(options), started_later(options);
    const auto delivers = [&](NatsTarget& one) {
      one.retention().set_interval(0s);
      return deliver(one, records(++sent, 1)).count(kDelivered) == 1;
    };
    EXPECT_TRUE(delivers(same_name)) << login;
    edge.stop();
    EXPECT_TRUE(delivers(same_name)) << login;
    EXPECT_TRUE(delivers(started_later)) << login;
    edge.start();
    EXPECT_TRUE(delivers(started_later)) << login;
  }
}

TEST_F(NatsHub, UnlinkedSourceWithADomain_DeliversThroughAMapping) {
  NatsServer edge({.domain = "edge"});
  JetStreamClient(edge.url()).make_stream("TELEMETRY", {"old.>"});
  client.make_stream("HUB", {"telemetry.>"});
  NatsTargetOptions options = options_for(server.port());
  options.sources.push_back({options_for(edge.port()).nats, {"TELEMETRY", ""}});
  NatsTarget mapped(options);
  EXPECT_EQ(deliver(mapped, records(1, 2, "old.")).count(kDelivered), 2u);
}

TEST_F(NatsHub, PipelineOnTheSourcesServer_Delivers) {
  client.make_stream("TELEMETRY", {"telemetry.>"});
  client.make_stream("STAGE", {"up.>"});
  NatsTargetOptions options = options_for(server.port());
  options.to.subject = SubjectTemplate::parse("up.{subject}");
  options.sources.push_back({options.nats, {"TELEMETRY", ""}});
  std::uint64_t sent = 0;
  const auto send_from = [&](const char* origin) {
    NatsTarget pipeline(options);
    std::vector<DueRecord> batch = records(++sent, 1);
    batch[0].envelope.origin.stream = origin;
    return deliver(pipeline, batch);
  };
  EXPECT_EQ(send_from("TELEMETRY").count(kDelivered), 1u);
  options.sources.push_back({options.nats, {"STAGE", ""}});
  EXPECT_EQ(send_from("TELEMETRY").count(kDelivered), 1u);
  EXPECT_TRUE(held(send_from("STAGE"), "own_stream"));

  client.delete_stream("STAGE");
  client.make_stream({.name = "STAGE", .subjects = {"up.>"}, .retention = "workqueue"});
  EXPECT_TRUE(held(send_from("TELEMETRY"), "own_stream"));
  options.to.stream = "STAGE";
  EXPECT_EQ(send_from("TELEMETRY").count(kDelivered), 1u);
  EXPECT_TRUE(held(send_from("STAGE"), "own_stream"));
  EXPECT_EQ(client.stream("STAGE").messages, 1u);
}

TEST(NatsOwnStream, ServerAtItsConnectionLimit_DoesNotConfirm) {
  NatsServer edge({.extra = "max_connections: 2"});
  JetStreamClient client(edge.url());
  client.make_stream("TELEMETRY", {"telemetry.>"});
  NatsTargetOptions options = options_for(edge.port());
  options.sources.push_back({options.nats, {"TELEMETRY", ""}});
  NatsTarget target(options);
  ASSERT_TRUE(eventually([&] { return target.probe().ok(); }));
  EXPECT_FALSE(is_accepted(deliver(target, records(1, 1)).outcomes[0]));
  EXPECT_EQ(client.stream("TELEMETRY").messages, 0u);
}

TEST_F(NatsHub, InterestStream_GetsOnlySubjectsWithAConsumer) {
  make_hub(R"("retention":"interest")");
  NatsTarget checker(options_for(server.port(), "checker:p"));
  EXPECT_TRUE(held(deliver(checker, records(1, 2)), "no_interest", "retention: interest"));
  add_consumer(client, "one", "telemetry.1");
  EXPECT_EQ(deliver(checker, records(1, 2)).kinds(), (Kinds{kDelivered, OutcomeKind::hold_lane}));
  add_consumer(client, "all", "telemetry.*");
  EXPECT_EQ(deliver(checker, records(2, 1)).count(kDelivered), 1u);
  EXPECT_EQ(client.stream("HUB").messages, 2u);
  EXPECT_EQ(findings(checker), "");
}

TEST_F(NatsHub, DeletedConsumer_IsNoticedWithAndWithoutAdvisories) {
  make_hub(R"("retention":"interest")");
  add_consumer(client, "all", "telemetry.*");
  NatsTarget checker(options_for(server.port(), "checker:p"));
  checker.retention().set_interval(0s);
  ASSERT_EQ(deliver(target, records(1, 1)).count(kDelivered), 1u);
  ASSERT_EQ(deliver(checker, records(2, 1)).count(kDelivered), 1u);
  client.delete_consumer("HUB", "all");
  EXPECT_TRUE(held(deliver(checker, records(3, 1)), "no_interest"));
  // Limit: a prompt reaction is what is tested.
  EXPECT_TRUE(eventually([&] { return bool(held(deliver(target, records(4, 1)), "no_interest")); }, 4s));
}

TEST_F(NatsHub, ConsumerFilters_ApplyToTheTransformedSubject) {
  if (!server_is_at_least(2, 10)) GTEST_SKIP() << "subject transforms need nats-server 2.10";
  make_hub(R"("retention":"interest","subject_transform":{"src":"telemetry.*","dest":"in.{{wildcard(1)}}"})");
  add_consumer(client, "one", "in.1");
  EXPECT_EQ(deliver(target, records(1, 2)).kinds(), (Kinds{kDelivered, OutcomeKind::hold_lane}));
  EXPECT_EQ(client.stream("HUB").messages, 1u);
}

TEST(NatsDuplicates, ConsumedMessage_CountsIfTheConsumerPrecededIt) {
  const auto reading = [](const std::string& created) {
    const char* info = R"({"config":{"name":"HUB","subjects":["a.*"],"retention":"interest",
      "duplicate_window":120000000000},"state":{"first_seq":10,"last_seq":9,"last_ts":"2026-01-01T12:00:00Z"}})";
    const auto page = parse_dated_consumers(
        R"({"total":1,"consumers":[{"config":{"filter_subject":"a.b"},"created":")" + created + "\"}]}");
    StreamRetention stream{*parse_stream_settings(info), page->items, parse_stream_history(info)};
    stream.follow(std::nullopt);
    return stream;
  };
  const StreamRetention old = reading("2026-01-01T11:00:00Z"), recent = reading("2026-01-01T11:59:00Z");
  EXPECT_TRUE(old.kept("a.b", 9, false));
  EXPECT_FALSE(old.kept("a.c", 9, false));
  EXPECT_FALSE(old.kept("a.b", 9, true)) << "the filter may have been changed";
  StreamRetention later = recent;
  later.history.last_sequence = 20;
  later.follow(recent);
  EXPECT_FALSE(later.kept("a.b", 9, false));
  EXPECT_TRUE(later.kept("a.b", 10, true));
}

// A stream that confirms while its API fails. A real election cannot be kept in that state.
class NatsElection : public testing::Test {
 protected:
  NatsElection() {
    respond("telemetry.>", confirmation);
    respond("$JS.API.STREAM.INFO.HUB", info);
    EXPECT_TRUE(connection->flush(20s).ok());
    options.progress_limit = 1s;
  }
  void respond(const std::string& subject, const std::atomic<const char*>& with) {
    const auto reply = [&with, on = connection.get()](const NatsMessage& request) {
      if (const char* text = with)
        (void)on->publish(std::string(request.reply()), "", {}, as_bytes(std::string_view(text)));
    };
    EXPECT_TRUE(connection->subscribe(subject, reply).ok());
  }

  std::atomic<const char*> confirmation = R"({"stream":"HUB","seq":1})", info = nullptr;
  NatsServer server{{.jetstream = false}};
  NatsTargetOptions options = options_for(server.port());
  std::unique_ptr<NatsConnection> connection = *NatsConnection::connect(options.nats);
};

TEST_F(NatsElection, TemporaryError_HoldsRecordsUntilTheSettingsAreKnown) {
  NatsTarget target(options);
  info = R"({"error":{"code":503,"err_code":10008}})";
  for (int attempt = 0; attempt < 4; ++attempt)
    EXPECT_TRUE(held(deliver(target, records(1, 2)), "in_progress", "electing"));
  info = R"({"config":{"name":"HUB","subjects":["telemetry.>"],"retention":"interest"}})";
  EXPECT_TRUE(held(deliver(target, records(1, 2)), "no_interest"));
  EXPECT_EQ(findings(target), "discards no_interest;");
}

TEST_F(NatsElection, SilentApi_HoldsRecordsAtFirstAndThenDeliversUnverified) {
  NatsTarget target(options);
  for (int attempt = 0; attempt < 2; ++attempt)
    EXPECT_TRUE(held(deliver(target, records(1, 2)), "in_progress", "did not respond"));
  EXPECT_EQ(deliver(target, records(1, 2)).count(kDelivered), 2u);
  EXPECT_EQ(findings(target), "not_verified retention;");
}

TEST_F(NatsHub, AllowDiscard_DeliversWithAWarning) {
  make_hub(R"("retention":"interest")");
  target.retention().allow_discard(true);
  EXPECT_EQ(deliver(target, records(1, 2)).count(kDelivered), 2u);
  EXPECT_EQ(findings(target), "weak no_interest;");
}

TEST_F(NatsHub, MinimalPermissions_DeliverUnverified) {
  client.make_stream("HUB", {"telemetry.>"});
  NatsTarget writer(options_for(server.port(), "writer:p"));
  EXPECT_EQ(deliver(writer, records(1, 500)).count(kDelivered), 500u);
  ASSERT_EQ(findings(writer), "not_verified retention;");
  EXPECT_TRUE(contains(writer.retention().findings()[0].text, "may not publish to $JS.API.STREAM.INFO.HUB"));
}

TEST_F(NatsHub, RiskySettings_AreReported) {
  std::map<std::string, std::string> expected{{R"("storage":"file")", ""},
                                              {R"("storage":"memory")", "weak storage;"},
                                              {R"("max_age":5000000000)", "weak max_age;"},
                                              {R"("max_msgs":9)", "note discard;"},
                                              {R"("max_msgs":9,"retention":"workqueue")", "weak discard;"},
                                              {R"("max_msgs_per_subject":1)", "note max_msgs_per_subject;"}};
  if (server_is_at_least(2, 12)) expected[R"("persist_mode":"async")"] = "weak persist_mode;";
  target.retention().set_interval(0s);
  for (const auto& [fields, found] : expected) {
    make_hub(fields);
    EXPECT_EQ(deliver(target, records(1, 1)).count(kDelivered), 1u) << fields;
    EXPECT_EQ(findings(target), found) << fields;
    client.delete_stream("HUB");
  }
}

TEST_F(NatsHub, RecordAboveMaxBytes_Waits) {
  make_hub(R"("max_bytes":1000)");
  EXPECT_TRUE(held(deliver(target, {made_record(1, std::string(2000, 'x'))}), "stream_too_small", "max_bytes"));
}

TEST_F(NatsHub, StreamThatNeverConfirms_GetsNothing) {
  make_hub(R"("no_ack":true)");
  EXPECT_TRUE(held(deliver(target, records(1, 1)), "no_answer", "no_ack"));
  EXPECT_EQ(client.stream("HUB").messages, 0u);
}

TEST_F(NatsHub, ManySubjectsAndBatches_NeedFewRequests) {
  client.make_stream("HUB", {"telemetry.>"});
  const auto requests = [&] {
    const std::string info = client.connection().request("$JS.API.INFO", "", 20s)->payload;
    return std::stoi(info.substr(info.find("\"total\":") + 8));
  };
  const int before = requests();
  std::uint64_t sent = 0;
  for (const char* prefix : {"telemetry.", "old."}) {
    for (int batch = 0; batch < 20; ++batch, sent += 20)
      ASSERT_EQ(deliver(target, records(sent + 1, 20, prefix)).count(kDelivered), 20u);
  }
  EXPECT_TRUE(held(deliver(target, records(1, 200, "nowhere.")), "no_stream"));
  EXPECT_LT(requests() - before, 16);
}

TEST_F(NatsHub, RecordTooLargeForAFileStore_IsRejected) {
  client.make_stream("HUB", {"telemetry.>"});
  const Delivered delivered = deliver(target, {made_record(1, std::string(32u << 20, 'x')), made_record(2, "x")});
  ASSERT_EQ(delivered.kinds(), (Kinds{OutcomeKind::rejected, kDelivered}));
  EXPECT_EQ(delivered.outcomes[0]->reason, Reason::oversize);
  EXPECT_EQ(client.stream("HUB").messages, 1u);
}

TEST_F(NatsHub, MirrorsAndSources_ReceiveEveryRecord) {
  client.make_stream("HUB", {"telemetry.>"});
  client.make_stream("KV_B", {"$KV.B.>"});
  NatsTargetOptions stream = options_for(server.port()), bucket = stream;
  stream.to.stream = "HUB";
  bucket.to.bucket = NatsBucket{"B", std::nullopt, OnExisting::fail};
  for (const std::string name : {"HUB", "KV_B"}) {
    create(client, "M" + name, R"("mirror":{"name":")" + name + "\"}");
    create(client, "S" + name, R"("sources":[{"name":")" + name + "\"}]");
    NatsTarget named(name == "HUB" ? stream : bucket);
    EXPECT_EQ(deliver(named, records(1, 9)).count(kDelivered), 9u);
    for (const char* copy : {"M", "S"})
      EXPECT_TRUE(eventually([&] { return client.stream(copy + name).messages == 9; })) << copy << name;
    EXPECT_EQ(findings(named), "");
  }
}

TEST_F(NatsHub, RepeatAtThePerSubjectLimit_IsADuplicate) {
  make_hub(R"("max_msgs_per_subject":1,"discard":"new","discard_new_per_subject":true,"duplicate_window":100000000)");
  ASSERT_EQ(deliver(target, records(1, 5)).count(kDelivered), 5u);
  // A user who may not read the stream is held as soon as the server has forgotten the ids.
  NatsTarget writer(options_for(server.port(), "writer:p"));
  ASSERT_TRUE(eventually([&] { return bool(held(deliver(writer, records(1, 5)), "stream_full", "per-subject")); }));
  EXPECT_EQ(deliver(target, records(1, 5)).count(OutcomeKind::duplicate), 5u);
  for (int attempt = 0; attempt < 3; ++attempt)
    EXPECT_TRUE(held(deliver(target, {made_record(9, "x", "telemetry.1")}), "stream_full", "max_msgs_per_subject"));
}

TEST_F(NatsHub, HeadersAddedByTheEdgeServer_AreRenamed) {
  client.make_stream("HUB", {"telemetry.>"});
  const std::vector<std::string> names{"Stream-Source", "Scheduler", "Schedule-Next", "Trace-Only", "Counter-Sources"};
  DueRecord record = made_record(1, "x");
  for (const std::string& name : names) record.envelope.headers.push_back({"Nats-" + name, "true"});
  ASSERT_EQ(deliver(target, {record}).count(kDelivered), 1u);
  const SeenMessage stored = client.read_all("HUB").at(0);
  for (const std::string& name : names) EXPECT_EQ(stored.header("Holdfast-" + name), "true") << name;
}

TEST_F(NatsHub, SourcedAndScheduledMessages_Arrive) {
  if (!server_is_at_least(2, 12)) GTEST_SKIP() << "message schedules need nats-server 2.12";
  client.make_stream("HUB", {"telemetry.>"});
  NatsServer edge;
  JetStreamClient at_edge(edge.url());
  at_edge.make_stream("RAW", {"telemetry.raw"});
  create(at_edge, "SOURCED", R"("sources":[{"name":"RAW"}])");
  create(at_edge, "PLANNED", R"("subjects":["plan.>","telemetry.due"],"allow_msg_schedules":true)");
  at_edge.publish("telemetry.raw", "x");
  at_edge.publish("plan.1", "x",
                  {{"Nats-Schedule", "@at 2020-01-01T00:00:00Z"}, {"Nats-Schedule-Target", "telemetry.due"}});
  std::vector<DueRecord> batch{made_record(1, "x", "telemetry.raw"), made_record(2, "x", "telemetry.due")};
  const auto copy_headers = [&](const char* stream, Envelope& to) {
    const auto reply = at_edge.connection().request(get_message_subject(stream), last_message_request(to.subject), 20s);
    const auto stored = parse_stored_content(reply->payload);
    if (const auto* message = std::get_if<StoredContent>(&stored)) to.headers = message->headers;
    return !to.headers.empty();
  };
  ASSERT_TRUE(eventually([&] { return copy_headers("SOURCED", batch[0].envelope); }));
  ASSERT_TRUE(eventually([&] { return copy_headers("PLANNED", batch[1].envelope); }));
  ASSERT_EQ(deliver(target, batch).count(kDelivered), 2u);
  const std::vector<SeenMessage> stored = client.read_all("HUB");
  EXPECT_TRUE(contains(stored.at(0).header("Holdfast-Stream-Source"), "RAW"));
  EXPECT_EQ(stored.at(1).header("Holdfast-Scheduler"), "plan.1");
}

TEST(NatsReplicas, ClusterWithADomain_ConfirmsAndStatesItsSyncCondition) {
  NatsCluster cluster;
  for (std::size_t n = 0; n < NatsCluster::kMembers; ++n) cluster.member(n).kill();
  for (std::size_t n = 0; n < NatsCluster::kMembers; ++n) {
    cluster.member(n).options().domain = "hub";
    cluster.member(n).start();
  }
  cluster.make_stream({.name = "HUB", .subjects = {"telemetry.>"}, .max_messages = 3, .discard_new = true});
  for (std::size_t n = 0; n < NatsCluster::kMembers; ++n) {
    NatsTarget target(options_for(cluster.member(n).port()));
    EXPECT_TRUE(eventually([&] { return is_accepted(deliver(target, records(n + 1, 1)).outcomes[0]); }));
  }
  NatsTarget target(options_for(cluster.member(0).port()));
  for (int attempt = 0; attempt < 3; ++attempt) EXPECT_FALSE(is_accepted(deliver(target, records(9, 1)).outcomes[0]));
  const auto conditions = ask_nats_conditions(options_for(cluster.member(0).port()), "telemetry.a");
  ASSERT_TRUE(conditions.ok());
  EXPECT_TRUE(contains(conditions->back().text, "sync_interval"));
}

TEST(NatsErrors, NoResponders_MentionsAnElection) {
  EXPECT_TRUE(contains(outcome_of_answer(503, "")->detail, "electing a leader"));
}

TEST(NatsErrors, UnknownError_ShowsItsNumberButNotItsText) {
  const auto outcome = outcome_of_answer(0, R"({"error":{"code":400,"err_code":10999,"description":"secret"}})");
  EXPECT_EQ(outcome->detail, "JetStream returned error 10999 (status 400)");
}

// --- The connection

TEST_F(NatsHub, SlowLinkWithADeepBuffer_DeliversAtTheFirstAttempt) {
  client.make_stream("HUB", {"telemetry.>"});
  TcpRelay relay(server.port());
  relay.buffer_deeply(40'000);
  NatsTargetOptions options = options_for(relay.port());
  options.progress_limit = 1s;
  options.nats.ping_interval = 200ms;
  NatsTarget slow(options);
  EXPECT_EQ(deliver(slow, {made_record(1, std::string(150'000, 'x'))}).count(kDelivered), 1u);
  std::vector<DueRecord> mixed = records(2, 300);
  for (const std::size_t place : {10u, 20u}) mixed[place].envelope.payload.resize(70'000);
  EXPECT_EQ(deliver(slow, mixed).count(kDelivered), 300u);
}

TEST(NatsLogin, PercentEscapes_AreDecodedOrElseLiteral) {
  NatsServer server(
      {.extra = R"(authorization { users = [{user: "a@b", password: 'p/w"%'}, {user: c, password: "x%41"}] })"});
  for (const char* login : {"a%40b:p%2fw%22%", "c:x%2541", "c:x%41"})
    EXPECT_TRUE(NatsConnection::connect(options_for(server.port(), login).nats).ok()) << login;
  EXPECT_FALSE(NatsConnection::connect(options_for(server.port(), "c:xA").nats).ok());
  NatsServer by_token({.extra = R"(authorization { token: "t/k" })"});
  EXPECT_TRUE(NatsConnection::connect(options_for(by_token.port(), "t%2Fk").nats).ok());
}

class NatsTls : public testing::Test {
 protected:
  std::string tls_block(const std::string& setting) const {
    return fmt::format("tls {{ cert_file: \"{}\", key_file: \"{}\", {} }}\n", pair.certificate, pair.key, setting);
  }
  std::string failure(int port) const {
    NatsOptions options;
    options.url = fmt::format("tls://127.0.0.1:{}", port);
    options.tls_ca = authority.ca();
    const auto connection = NatsConnection::connect(options);
    return connection.ok() ? "" : connection.error().text;
  }

  CertificateAuthority authority;
  const CertificateAuthority::Pair pair = authority.issue("hub", "IP:127.0.0.1,DNS:127.0.0.1");
};

TEST_F(NatsTls, HandshakeTimeout_IsNamed) {
  NatsServer server({.extra = tls_block("timeout: 0.2")});
  TcpRelay relay(server.port());
  relay.buffer_deeply(100);
  const std::string text = failure(relay.port());
  EXPECT_TRUE(contains(text, "TLS timeout"));
  EXPECT_FALSE(contains(text, "certificate"));
}

TEST_F(NatsTls, HandshakeFirst_IsNamed_AndAutoConnects) {
  if (!server_is_at_least(2, 10)) GTEST_SKIP() << "handshake_first needs nats-server 2.10";
  NatsServer fallback({.extra = tls_block("handshake_first: auto")});
  EXPECT_EQ(failure(fallback.port()), "");
  // NatsServer waits for a plain greeting at its start, so the setting comes with a reload.
  const TemporaryDirectory directory;
  NatsServer server({.extra = fmt::format("pid_file: \"{}\"\n", directory / "pid") + tls_block("timeout: 1")});
  std::ofstream(server.store() + "/../server.conf", std::ios::app) << tls_block("timeout: 1, handshake_first: true");
  pid_t pid = 0;
  std::ifstream(directory / "pid") >> pid;
  ASSERT_GT(pid, 0);
  ASSERT_EQ(::kill(pid, SIGHUP), 0);
  EXPECT_TRUE(eventually([&] { return bool(contains(failure(server.port()), "handshake_first")); }));
}

}  // namespace
}  // namespace holdfast

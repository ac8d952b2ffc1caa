// The NATS listener with a real intake on a simulated disk, line by line. tests/interop/nats has the real clients.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <deque>
#include <filesystem>
#include <fstream>
#include <thread>

#include "appliance/base/json.h"
#include "appliance/intake/intake.h"
#include "appliance/intake/sources/listener/listener_protocol.h"
#include "appliance/intake/sources/nats/source_own_output.h"
#include "appliance/service/config/config_file.h"
#include "forwarder/targets/nats/nats_target.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/nats_socket.h"
#include "tests/support/patience.h"
#include "tests/support/sim/spool_world.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Texts = std::vector<std::string>;

constexpr const char* kNoResponders = "NATS/1.0 503\r\n\r\n";

LoadedConfig with_nats_listener(const std::string& keys, const std::string& state_dir = "/state") {
  return parse_config(
      fmt::format("[appliance]\nsite = \"s\"\nstate_dir = \"{}\"\n[spool]\nkey_file = \"/k\"\n"
                  "[[target]]\nname = \"out\"\ntype = \"file\"\ndirectory = \"/out\"\n"
                  "[[source]]\nname = \"devices\"\ntype = \"nats\"\n{}",
                  state_dir, keys));
}

Json json_of(const std::string& reply) {
  return parse_json(reply).value_or(Json());
}

bool is_new_ack(const std::string& reply) {
  const Json ack = json_of(reply);
  return ack["stream"].text() == "T" && ack["seq"].count() > 0 && ack.fields().size() == 2;
}

bool is_duplicate_ack(const std::string& reply) {
  return json_of(reply)["duplicate"].flag() && json_of(reply)["seq"].count() > 0;
}

std::uint64_t error_number_of(const std::string& reply) {
  return json_of(reply)["error"]["err_code"].count();
}

class NatsListenerTest : public ::testing::Test {
 protected:
  void start(const std::string& keys = "", const std::string& routed = ">") {
    stepper_ = {};
    intake_.reset();
    source_.reset();
    ASSERT_TRUE(world_.spool || world_.open()) << world_.last_error;
    const LoadedConfig loaded = with_nats_listener(
        fmt::format("listen = \"127.0.0.1:{}\"\nstream = \"T\"\n{}", port_, keys), directory_.path());
    ASSERT_TRUE(loaded.ok()) << loaded.errors.front().text;
    const SourceConfig& config = loaded.config.sources.front();
    source_ = config.factory->create(config, gate_);
    router_ = Router({{{routed}, world_.route, kNormalPriority}});
    IntakeRules rules{"s", config.identity, config.batch, config.on_conflict};
    rules.own_output = &own_output_;
    intake_ = std::make_unique<Intake>(*source_, *world_.spool, router_, dead_letters_, rules, progress_);
  }
  // Without this, nothing is committed unless the test steps the intake.
  void run_intake() {
    stepper_ = std::jthread([this](const std::stop_token& stop) {
      // Limit: runs until the test ends.
      eventually([&] { return stop.stop_requested() || !intake_->step(1h, 10ms).ok(); }, 1h, 1ms);
    });
  }
  void run(const std::string& keys = "", const std::string& routed = ">") {
    start(keys, routed);
    run_intake();
  }

  NatsSocket logged_in() const {
    NatsSocket client(port_);
    EXPECT_EQ(client.log_in(), "PONG");
    return client;
  }
  // A new connection's round trip takes several turns of the server, so earlier input of others has been read.
  void let_the_server_read() const { logged_in(); }

  std::vector<DueRecord> stored() {
    DueCursor cursor;
    return *world_.spool->due(world_.hub, Drain::fifo, cursor, 100'000, std::size_t{1} << 30);
  }
  Texts payloads() {
    Texts texts;
    for (const DueRecord& record : stored()) texts.emplace_back(as_text(record.envelope.payload));
    return texts;
  }
  std::uint64_t quarantined() { return world_.spool->audit()->quarantined; }
  std::uint64_t counter(std::string_view name) const { return source_->status().counters.at(name); }
  std::uint64_t refused(std::string_view code) const {
    const SourceStatus status = source_->status();
    const auto found = std::ranges::find(status.refused_requests, code, &RefusedRequests::code);
    return found == status.refused_requests.end() ? 0 : found->count;
  }

  SpoolWorld world_;
  TemporaryDirectory directory_;
  const int port_ = free_port();
  Router router_{{}};
  DeadLetters dead_letters_{nullptr, ""};
  Progress progress_;
  NatsOwnOutput own_output_{{"s"}, {}};
  SpoolGate gate_;
  std::unique_ptr<Source> source_;
  std::unique_ptr<Intake> intake_;
  std::jthread stepper_;
};

TEST_F(NatsListenerTest, RepliesAndPongs_ComeOnlyAfterTheCommit_AndProducersShareOneSync) {
  start();
  std::deque<NatsSocket> producers;
  while (producers.size() < 64) producers.emplace_back(logged_in()).send(nats_publish("pump.7", "_INBOX.1", "a"));
  NatsSocket plain = logged_in();
  plain.send(nats_publish("pump.7", "", "b") + "PING\r\n");
  let_the_server_read();
  EXPECT_TRUE(
      stays([&] { return !plain.has_input() && std::ranges::none_of(producers, &NatsSocket::has_input); }, 200ms));
  ASSERT_EQ(*intake_->step(1h, kPatience), IntakeRound::took);
  EXPECT_EQ(stored().size(), 65U);
  for (NatsSocket& producer : producers) EXPECT_TRUE(producer.read().starts_with(R"(_INBOX.1 {"stream":"T","seq":)"));
  EXPECT_EQ(plain.read(), "PONG");
  EXPECT_EQ(counter("plain_publishes"), 1U);
}

TEST_F(NatsListenerTest, PowerCutAtEveryStep_LosesNoAcknowledgedOrFlushedMessage) {
  Texts acknowledged;
  for (std::uint64_t round = 0; round < 6; ++round) {
    start();
    NatsSocket client = logged_in();
    const bool is_plain = round % 2 == 0;
    for (int id = 1;; ++id) {
      const std::string payload = fmt::format("{} {}", round, id);
      // The first commit of a run has further steps, which the spool's own tests cover.
      if (id == 2) world_.fs.fail_at(world_.fs.steps() + 1 + round / 2, {FaultKind::power_cut, true, false});
      client.send(is_plain ? nats_publish("a", "", payload) + "PING\r\n" : nats_publish("a", "_INBOX.1", payload));
      const bool has_power = intake_->step(1h, kPatience).ok();
      if (!has_power) source_.reset();
      const std::string answer = client.read();
      if (answer == "PONG" || answer.starts_with(R"(_INBOX.1 {"stream")")) acknowledged.push_back(payload);
      if (!has_power) break;
    }
    world_.forget();
    world_.fs.lose_power(Loss::drop_all);
    world_.fs.clear_faults();
    ASSERT_TRUE(world_.open()) << world_.last_error;
    const Texts kept = payloads();
    for (const std::string& payload : acknowledged) ASSERT_EQ(std::ranges::count(kept, payload), 1) << payload;
  }
  EXPECT_GE(acknowledged.size(), 6U);
}

TEST_F(NatsListenerTest, MessageId_MakesTheKey_AndARepeatIsADuplicate_AlsoAfterARestart) {
  run();
  NatsSocket client = logged_in();
  EXPECT_TRUE(is_new_ack(client.request("a", "1", "Nats-Msg-Id: x\r\n")));
  EXPECT_TRUE(is_duplicate_ack(client.request("a", "1", "Nats-Msg-Id: x\r\n")));
  EXPECT_TRUE(is_new_ack(client.request("a", "1", "Nats-Msg-Id: y\r\n")));
  for (const char* headers : {"", "", "Nats-Msg-Id:\r\n", "Idempotency-Key: x\r\n", "Idempotency-Key: x\r\n"})
    EXPECT_TRUE(is_new_ack(client.request("a", "1", headers))) << headers;
  run();
  client = logged_in();
  EXPECT_TRUE(is_duplicate_ack(client.request("a", "1", "Nats-Msg-Id: x\r\nHoldfast-Client: other\r\n")));
  EXPECT_EQ(quarantined(), 0U);
  EXPECT_TRUE(is_duplicate_ack(client.request("b", "other content", "Nats-Msg-Id: x\r\n")));
  EXPECT_EQ(quarantined(), 1U);
  const std::vector<DueRecord> records = stored();
  ASSERT_EQ(records.size(), 7U);
  EXPECT_EQ(records[0].key, "req:s:devices:::x");
  EXPECT_TRUE(is_generated_key(records[6].key));
  EXPECT_EQ(records[6].envelope.headers, (std::vector<Header>{{"Holdfast-Idempotency-Key", "x"}}));

  run("on_conflict = \"forward\"");
  EXPECT_TRUE(is_new_ack(logged_in().request("a", "third content", "Nats-Msg-Id: x\r\n")));
}

TEST_F(NatsListenerTest, UnusableMessage_GetsAnError_OrIsQuarantinedIfNobodyWaits) {
  run();
  NatsSocket client = logged_in();
  EXPECT_TRUE(is_new_ack(client.request("a", "1", "Nats-Expected-Stream: T\r\n")));
  const std::vector<std::tuple<std::string, std::string, std::uint64_t>> cases{
      {"a", "Nats-Expected-Stream: OTHER\r\n", 10060},
      {"a", "Nats-Expected-Last-Sequence: 1\r\n", 10003},
      {"a", "Nats-Expected-Last-Subject-Sequence: 0\r\n", 10003},
      {"a", "Nats-Expected-Last-Msg-Id: x\r\n", 10003},
      {"a", "Nats-Batch-Id: b\r\nNats-Batch-Sequence: 1\r\n", 10003},
      {"a", "no colon\r\n", 10003},
      {"a", "Long: " + std::string(70'000, 'x') + "\r\n", 10097},
      {"a..b", "", 10003},
      {"a.*", "", 10003}};
  for (const auto& [subject, headers, number] : cases)
    EXPECT_EQ(error_number_of(client.request(subject, "2", headers)), number) << subject << headers.substr(0, 50);
  EXPECT_EQ(quarantined(), 0U);
  EXPECT_EQ(refused("wrong_stream"), 1U);
  EXPECT_EQ(refused("unsupported"), 4U);
  for (const auto& [subject, headers, number] : cases) client.send(nats_publish(subject, "", "2", headers));
  EXPECT_EQ(client.exchange("PING\r\n"), "PONG");
  EXPECT_EQ(quarantined(), cases.size());
  EXPECT_EQ(payloads(), Texts{"1"});
}

TEST_F(NatsListenerTest, ApiCalls_ForTheStreamSucceed_OthersSayWhatHoldfastIs_AndNoneIsStored) {
  run();
  NatsSocket client = logged_in();
  EXPECT_EQ(json_of(client.request("$JS.API.INFO", ""))["streams"].count(), 1U);
  EXPECT_EQ(json_text(json_of(client.request("$JS.API.STREAM.NAMES", ""))["streams"]), R"(["T"])");
  EXPECT_EQ(json_of(client.request("$JS.API.STREAM.LIST", "{}"))["streams"].list().at(0)["config"]["name"].text(), "T");
  for (const char* subject :
       {"$JS.API.STREAM.INFO.T", "$JS.API.STREAM.CREATE.T", "$JS.API.STREAM.UPDATE.T", "$JS.edge.API.STREAM.INFO.T"})
    EXPECT_EQ(json_of(client.request(subject, "{}"))["config"]["name"].text(), "T") << subject;
  EXPECT_EQ(counter("api_calls_refused"), 0U);
  EXPECT_EQ(error_number_of(client.request("$JS.API.STREAM.INFO.U", "")), 10059U);
  for (const char* subject : {"$JS.API.STREAM.CREATE.U", "$JS.API.STREAM.DELETE.T", "$JS.API.CONSUMER.CREATE.T.c"})
    EXPECT_NE(json_of(client.request(subject, "{}"))["error"]["description"].text().find("holdfast"),
              std::string::npos);
  EXPECT_EQ(client.request("$SYS.REQ.SERVER.PING", ""), kNoResponders);
  EXPECT_EQ(counter("api_calls_refused"), 5U);
  EXPECT_TRUE(stored().empty());
}

TEST_F(NatsListenerTest, PublishToAnInbox_AsOfAHealthCheck_IsNotStored) {
  run();
  NatsSocket client = logged_in();
  EXPECT_EQ(client.exchange(nats_publish("_INBOX.check", "", "probe") + nats_publish("_INBOXES.7", "", "reading") +
                            "PING\r\n"),
            "PONG");
  EXPECT_EQ(payloads(), Texts{"reading"});
}

TEST_F(NatsListenerTest, Subscription_OutsideTheInboxes_GetsAnError_AndTheConnectionGoesOn) {
  run("inbox_prefixes = [\"replies.pump\"]");
  NatsSocket client(port_);
  client.send("CONNECT {\"verbose\":false}\r\n");
  EXPECT_EQ(client.exchange("SUB > 2\r\n"), R"(-ERR 'Permissions Violation for Subscription to ">"')");
  EXPECT_EQ(client.exchange("SUB replies.pumps q 3\r\n"),
            R"(-ERR 'Permissions Violation for Subscription to "replies.pumps" using queue "q"')");
  EXPECT_EQ(counter("subscriptions_refused"), 2U);
  for (const std::string prefix : {"replies.pump", "_INBOX_pump"}) {
    client.send(fmt::format("SUB {0}.* {0}\r\n", prefix));
    EXPECT_TRUE(client.exchange(nats_publish("a", prefix + ".1", "1")).starts_with(prefix + ".1 {\"stream\""));
  }
  EXPECT_EQ(client.exchange("UNSUB _INBOX_pump\r\n" + nats_publish("a", "_INBOX_pump.2", "1") + "PING\r\n"), "PONG");
  EXPECT_EQ(counter("plain_publishes"), 1U);
}

TEST_F(NatsListenerTest, OldStyleRequests_FreeTheirSubscriptions_AndOthersAreLimited) {
  run();
  NatsSocket client(port_);
  client.send("CONNECT {\"verbose\":false}\r\n");
  for (int round = 0; round < 3; ++round) {
    std::string requests;
    for (int i = round * 400; i < (round + 1) * 400; ++i)
      requests += fmt::format("SUB _INBOX.{0} {0}\r\nUNSUB {0} 1\r\nPUB a _INBOX.{0} 0\r\n\r\n", i);
    client.send(requests);
    for (int i = round * 400; i < (round + 1) * 400; ++i)
      ASSERT_TRUE(client.read().starts_with(fmt::format("_INBOX.{} ", i)));
  }
  for (int i = 0; i < 1024; ++i) client.send(fmt::format("SUB _INBOX.{0} {0}\r\n", i));
  EXPECT_EQ(client.exchange("PING\r\n"), "PONG");
  EXPECT_EQ(client.exchange("SUB _INBOX.more more\r\n"), "-ERR 'maximum subscriptions exceeded'");
}

TEST_F(NatsListenerTest, VerboseClient_GetsOneOkForEachCommand_AndThatOfAPublishAfterItsCommit) {
  start();
  NatsSocket client(port_);
  client.send("pub\ta  2\nhi\nsub _INBOX.a 1\n");  // as typed into netcat, without CONNECT
  let_the_server_read();
  EXPECT_TRUE(stays([&] { return !client.has_input(); }, 100ms));
  run_intake();
  client.send("connect {}\r\nUNSUB 1\r\nPONG\r\nPING\r\n");
  for (const char* line : {"+OK", "+OK", "+OK", "+OK", "PONG"}) EXPECT_EQ(client.read(), line);
  EXPECT_EQ(payloads(), Texts{"hi"});
}

TEST_F(NatsListenerTest, FullSpool_RefusesAwaitedMessages_AndLetsPlainOnesWait) {
  start();
  NatsSocket awaiting = logged_in(), plain = logged_in(), old(port_);
  ASSERT_EQ(old.log_in(R"("headers":false)"), "PONG");
  plain.send(nats_publish("a", "", "before"));
  awaiting.send(nats_publish("a", "_INBOX.1", "queued"));
  let_the_server_read();
  source_->pause(true);
  EXPECT_EQ(awaiting.read(), std::string("_INBOX.1 ") + kNoResponders);
  EXPECT_EQ(awaiting.request("a", "retried"), kNoResponders);
  EXPECT_EQ(json_of(old.request("a", "retried"))["error"]["code"].count(), 503U);
  EXPECT_EQ(awaiting.exchange("PING\r\n"), "PONG");
  EXPECT_TRUE(source_->status().missed.awaits_retry);
  const std::string large(100'000, 'x');
  plain.send(nats_publish("a", "", large) + nats_publish("a", "", "during") + "PING\r\n");
  // A producer that leaves meanwhile loses nothing.
  logged_in().send(nats_publish("a", "", "left"));
  EXPECT_TRUE(stays([&] { return !plain.has_input(); }, 200ms));
  EXPECT_EQ(counter("plain_publishes"), 1U);

  run_intake();
  EXPECT_EQ(plain.read(), "PONG");
  for (const char* payload : {"queued", "retried"}) EXPECT_TRUE(is_new_ack(awaiting.request("a", payload)));
  Texts all = payloads();
  std::ranges::sort(all);
  EXPECT_EQ(all, (Texts{"before", "during", "left", "queued", "retried", large}));
  EXPECT_FALSE(source_->status().missed.awaits_retry);
  EXPECT_EQ(counter("plain_dropped"), 0U);
}

TEST_F(NatsListenerTest, BatchThatTheSpoolRefuses_IsKeptIfItHasAPlainMessage) {
  start();
  NatsSocket client = logged_in();
  client.send(nats_publish("a", "_INBOX.1", "awaited"));
  EXPECT_TRUE(source_->decline(*source_->pull(1, kPatience), "full"));
  EXPECT_EQ(client.read(), std::string("_INBOX.1 ") + kNoResponders);
  client.send(nats_publish("a", "", "plain") + "PING\r\n");
  const std::vector<Incoming> batch = *source_->pull(1, kPatience);
  EXPECT_FALSE(source_->decline(batch, "full"));
  EXPECT_TRUE(stays([&] { return !client.has_input(); }, 100ms));
  ASSERT_TRUE(source_->acknowledge(batch).ok());
  EXPECT_EQ(client.read(), "PONG");
}

TEST_F(NatsListenerTest, PlainMessages_ThatAStopDiscards_GetNoPong_AndAreReportedOnceAtTheNextStart) {
  constexpr std::uint64_t kCount = 3 * std::uint64_t{kListenerReceiveMaximum};  // some are queued, and some unread
  start();
  NatsSocket client = logged_in();
  std::string flood;
  for (std::uint64_t i = 0; i < kCount; ++i) flood += nats_publish("pump.7", "", "a reading");
  client.send(flood + "PING\r\n");
  const std::vector<Incoming> committed = *source_->pull(10, kPatience);
  ASSERT_EQ(source_->pull(1, kPatience)->size(), 1U);
  source_->interrupt();
  ASSERT_TRUE(source_->acknowledge(committed).ok());
  start();
  EXPECT_EQ(client.read(), "closed");
  EXPECT_EQ(counter("plain_dropped"), kCount - committed.size());
  EXPECT_EQ(source_->status().missed.requests, kCount - committed.size());
  start();
  EXPECT_EQ(counter("plain_dropped"), 0U);
  EXPECT_EQ(source_->status().missed.requests, 0U);
}

TEST_F(NatsListenerTest, Login_TakesATokenOrAPassword_ScopesIds_AndEndsWhenItIsRevoked) {
  std::ofstream(directory_ / "tokens") << "pump-a secret-a\npump-b secret-b\n";
  run(fmt::format("token_file = \"{}\"", directory_ / "tokens"));
  NatsSocket first(port_), again(port_), other(port_);
  EXPECT_TRUE(json_of(first.greeting().substr(5))["auth_required"].flag());
  ASSERT_EQ(first.log_in(R"("auth_token":"secret-a")"), "PONG");
  ASSERT_EQ(again.log_in(R"("user":"pump-a","pass":"secret-a")"), "PONG");
  ASSERT_EQ(other.log_in(R"("auth_token":"secret-b")"), "PONG");
  EXPECT_TRUE(is_new_ack(first.request("a", "1", "Nats-Msg-Id: 1\r\n")));
  EXPECT_TRUE(is_duplicate_ack(again.request("a", "1", "Nats-Msg-Id: 1\r\n")));
  EXPECT_TRUE(is_new_ack(other.request("a", "1", "Nats-Msg-Id: 1\r\n")));
  for (const char* input : {"CONNECT {}\r\n", "CONNECT {\"auth_token\":\"wrong\"}\r\n", "PING\r\n", "PUB a 1\r\nx\r\n",
                            "PUB a 100000\r\n", "CONNECT {\"user\":\"pump-a\",\"pass\":\"secret-b\"}\r\n"}) {
    NatsSocket stranger(port_);
    EXPECT_EQ(stranger.exchange(input), "-ERR 'Authorization Violation'") << input;
    EXPECT_EQ(stranger.read(), "closed");
  }
  EXPECT_EQ(refused("unauthorized"), 6U);

  std::ofstream(directory_ / "tokens") << "pump-b secret-b\n";
  EXPECT_EQ(first.request("a", "2"), "-ERR 'Authorization Violation'");
  EXPECT_TRUE(is_new_ack(other.request("a", "3")));
  std::filesystem::remove(directory_ / "tokens");
  EXPECT_EQ(other.request("a", "4"), "closed") << "after an error, the client would not reconnect";
  EXPECT_EQ(payloads(), (Texts{"1", "1", "3"}));
}

TEST_F(NatsListenerTest, Tls_FollowsAPlainGreeting_AndIsRequired) {
  CertificateAuthority authority;
  const auto pair = authority.issue("device", "DNS:localhost,IP:127.0.0.1");
  run(fmt::format("tls_cert = \"{}\"\ntls_key = \"{}\"", pair.certificate, pair.key));
  NatsSocket plain(port_);
  EXPECT_TRUE(json_of(plain.greeting().substr(5))["tls_required"].flag());
  EXPECT_NE(plain.log_in(), "PONG");
  EXPECT_TRUE(eventually([&] { return refused("tls_required") == 1; }));
  NatsOptions options;
  options.url = fmt::format("tls://localhost:{}", port_);
  options.connect_to = fmt::format("127.0.0.1:{}", port_);
  options.tls_ca = authority.ca();
  const auto connection = NatsConnection::connect(options);
  ASSERT_TRUE(connection.ok()) << connection.error().text;
  const auto reply = (*connection)->request("a", std::string(300'000, 'x'), kPatience);
  EXPECT_TRUE(reply.ok() && is_new_ack(reply->payload));
}

TEST_F(NatsListenerTest, Greeting_HasEveryMemberThatNatsSwiftRequires) {
  run("");
  const std::string greeting = logged_in().greeting();
  for (const std::string name :
       {"server_id", "server_name", "host", "port", "version", "max_payload", "proto", "go", "client_ip", "headers"})
    EXPECT_NE(greeting.find('"' + name + "\":"), std::string::npos) << name;
}

TEST_F(NatsListenerTest, InputBeyondALimit_EndsOnlyItsConnection_AfterTheEarlierReplies) {
  run("max_body_bytes = 1024");
  NatsSocket bystander = logged_in();
  EXPECT_EQ(json_of(bystander.greeting().substr(5))["max_payload"].count(), 1024U);
  const std::vector<std::pair<std::string, std::string>> cases{
      {"PUB a 1025\r\n", "Maximum Payload Violation"},
      {"PUB " + std::string(8192, 'a'), "maximum control line exceeded"},
      {"POST / HTTP/1.1\r\n", "Unknown Protocol Operation"},
      {"PUB a 1\r\nxy\r\n", "Parser Error"},
      {"PUB a -1\r\n", "Parser Error"},
      {"PUB a b c 1\r\n", "Parser Error"},
      {"HPUB a 2 1\r\n", "Parser Error"},
      {"SUB a\r\n", "Parser Error"},
      {"UNSUB 1 x\r\n", "Parser Error"},
      {"CONNECT [\r\n", "Parser Error"}};
  for (const auto& [input, error] : cases) {
    NatsSocket client = logged_in();
    EXPECT_TRUE(client.exchange(nats_publish("a", "_INBOX.1", "1") + input).starts_with("_INBOX.1 {\"stream\""));
    EXPECT_EQ(client.read(), fmt::format("-ERR '{}'", error)) << input.substr(0, 50);
    EXPECT_EQ(client.read(), "closed");
  }
  EXPECT_TRUE(is_new_ack(bystander.request("a", std::string(1024, 'x'))));
  EXPECT_EQ(refused("too_large"), 1U);
  EXPECT_EQ(refused("malformed"), cases.size() - 1);
  EXPECT_EQ(stored().size(), cases.size() + 1);
}

TEST_F(NatsListenerTest, Connections_AreLimited_AndOnlyAnUnfinishedCommandTimesOut) {
  run("max_connections = 2\ntimeout = \"1s\"");
  NatsSocket idle = logged_in(), slow = logged_in();
  EXPECT_EQ(NatsSocket(port_).log_in(), "-ERR 'maximum connections exceeded'");
  EXPECT_EQ(slow.exchange("PUB a 5\r\nab"), "closed");
  EXPECT_EQ(refused("timeout"), 1U);
  EXPECT_TRUE(is_new_ack(idle.request("a", "1")));
  EXPECT_TRUE(is_new_ack(logged_in().request("a", "2")));
}

TEST_F(NatsListenerTest, Client_IsProbedByTcp_AlsoIfItSkipsConnect) {
  run();
  const auto probed_connections = [this] {
    std::size_t count = 0;
    for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
      const int descriptor = std::stoi(entry.path().filename());
      sockaddr_in address{};
      int is_on = 0;
      socklen_t address_size = sizeof address, flag_size = sizeof is_on;
      if (::getsockname(descriptor, reinterpret_cast<sockaddr*>(&address), &address_size) == 0 &&
          address.sin_family == AF_INET && ntohs(address.sin_port) == port_ &&
          ::getsockopt(descriptor, SOL_SOCKET, SO_KEEPALIVE, &is_on, &flag_size) == 0 && is_on != 0)
        ++count;
    }
    return count;
  };
  NatsSocket script(port_);
  const NatsSocket library = logged_in();
  EXPECT_EQ(probed_connections(), 1U);
  EXPECT_EQ(script.exchange(nats_publish("a", "", "1")), "+OK");
  EXPECT_EQ(probed_connections(), 2U);
}

TEST_F(NatsListenerTest, NatsTarget_DeliversToAListener_ButKeepsItsOwnDevicesRecord) {
  run();
  DueRecord record;
  record.key = "gen:s:1";
  record.sequence = 1;
  record.envelope.subject = "pump.7";
  record.envelope.payload = {'1'};
  own_output_.note(record);
  const auto deliver_from = [&](const std::string& site) {
    NatsTargetOptions options;
    options.site = site;
    options.nats.url = fmt::format("nats://127.0.0.1:{}", port_);
    const Delivery delivery{&record, record.key};
    OutcomeKind kind = OutcomeKind::retry;
    (void)NatsTarget(options).deliver({&delivery, 1},
                                      [&](std::size_t, const Outcome& outcome) { kind = outcome.kind; });
    return kind;
  };
  const OutcomeKind own = deliver_from("s");
  EXPECT_TRUE(own != OutcomeKind::delivered && own != OutcomeKind::duplicate && own != OutcomeKind::rejected);
  EXPECT_EQ(refused("own_output"), 1U);
  EXPECT_EQ(deliver_from("another"), OutcomeKind::delivered);
  EXPECT_EQ(deliver_from("another"), OutcomeKind::duplicate);
  EXPECT_EQ(payloads(), Texts{"1"});
}

TEST(NatsListenerConfig, Mistakes_AreNamed) {
  const std::string valid = "listen = \"4222\"\nstream = \"T\"\n";
  const LoadedConfig loaded = with_nats_listener(valid);
  ASSERT_TRUE(loaded.ok());
  EXPECT_EQ(loaded.config.sources.front().identity.strategy, Strategy::request);
  EXPECT_TRUE(with_nats_listener("listen = \":4222\"\nstream = \"T\"\nanonymous = true").ok());
  for (const auto& [keys, complaint] :
       std::vector<std::pair<std::string, std::string>>{{"listen = \"4222\"", "stream"},
                                                        {"listen = \":4222\"\nstream = \"T\"", "token_file"},
                                                        {valid + "url = \"nats://127.0.0.1\"", "conflicts with listen"},
                                                        {valid + "identity = \"stream_sequence\"", "has no stream"},
                                                        {valid + "inbox_prefixes = [\"a.>\"]", "inbox_prefixes"},
                                                        {valid + "low_wear = true", "low_wear"}}) {
    const LoadedConfig wrong = with_nats_listener(keys);
    ASSERT_FALSE(wrong.ok()) << keys;
    const std::string text = finding_text("h", wrong.errors.front());
    EXPECT_NE(text.find(complaint), std::string::npos) << text;
  }
}

}  // namespace
}  // namespace holdfast

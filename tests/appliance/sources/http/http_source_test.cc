// The HTTP source with a real intake, on a simulated disk. The test steps the intake itself.
#include "appliance/sources/http/http_source.h"

#include <gtest/gtest.h>

#include <fstream>

#include "appliance/base/json.h"
#include "appliance/config/config_file.h"
#include "appliance/intake/intake.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/patience.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view kKeyOne = "Idempotency-Key: 1\r\n";

LoadedConfig with_source(const std::string& keys) {
  return parse_config(
      "[appliance]\nsite = \"s\"\n[spool]\nkey_file = \"/k\"\n"
      "[[target]]\nname = \"out\"\ntype = \"file\"\ndirectory = \"/out\"\n"
      "[[source]]\nname = \"devices\"\ntype = \"http\"\n" +
      keys);
}

Json body_of(const HttpReply& reply) {
  return parse_json(reply.body).value_or(Json());
}

class HttpSourceTest : public ::testing::Test {
 protected:
  void start(const std::string& keys = "") {
    ASSERT_TRUE(world_.open()) << world_.last_error;
    const LoadedConfig loaded = with_source("listen = \"127.0.0.1:" + std::to_string(port_) + "\"\n" + keys);
    ASSERT_TRUE(loaded.ok()) << loaded.errors.front().text;
    const SourceConfig& config = loaded.config.sources.front();
    source_ = config.factory->create(config, *world_.spool);
    router_ = Router({{{"pump.>", "fixed"}, world_.route, kNormalPriority}});
    intake_ = std::make_unique<Intake>(*source_, *world_.spool, router_, dead_letters_,
                                       IntakeRules{"s", config.identity, config.batch, config.on_conflict}, progress_);
  }

  HttpReply exchange(const std::string& request) {
    HttpConnection client(port_);
    client.send(request);
    EXPECT_TRUE(eventually([&] { return !intake_->step(1h, 1ms).ok() || client.has_input(); }, 60s, 0s));
    return client.read();
  }
  HttpReply post(std::string_view target, std::string_view body, std::string_view headers = "") {
    return exchange(post_request(target, body, headers));
  }

  std::vector<DueRecord> stored() {
    DueCursor cursor;
    return *world_.spool->due(world_.hub, Drain::fifo, cursor, 10'000, std::size_t{1} << 30);
  }

  SpoolWorld world_;
  TemporaryDirectory directory_;
  const int port_ = free_port();
  Router router_{{}};
  DeadLetters dead_letters_{nullptr, ""};
  Progress progress_;
  std::unique_ptr<Source> source_;
  std::unique_ptr<Intake> intake_;
};

TEST_F(HttpSourceTest, Response_ComesOnlyAfterTheCommit_AndNamesTheKey) {
  start();
  HttpConnection client(port_);
  client.send(post_request("/pump/7", "21.5"));
  EXPECT_TRUE(stays([&] { return !client.has_input(); }, 200ms));
  ASSERT_EQ(*intake_->step(1h, 60s), IntakeRound::took);
  const HttpReply reply = client.read();
  EXPECT_EQ(reply.status, 201);
  const auto records = stored();
  ASSERT_EQ(records.size(), 1U);
  EXPECT_EQ(records[0].key, body_of(reply)["key"].text());
  EXPECT_EQ(records[0].envelope.subject, "pump.7");
  EXPECT_EQ(as_text(records[0].envelope.payload), "21.5");
  EXPECT_NE(body_of(post("/pump/7", "21.5"))["key"].text(), records[0].key);
  EXPECT_EQ(stored().size(), 2U);
}

TEST_F(HttpSourceTest, FailedSync_GetsNoResponse) {
  start();
  HttpConnection client(port_);
  client.send(post_request("/pump/7", "21.5"));
  world_.fs.fail_at(world_.fs.steps() + 1, {FaultKind::power_cut, true, false});
  EXPECT_FALSE(intake_->step(1h, 60s).ok());
  source_.reset();
  EXPECT_EQ(client.read().status, 0);
}

TEST_F(HttpSourceTest, KnownKey_Is200OrAConflict_AndIsScopedByPath) {
  start();
  const HttpReply first = post("/pump/7", "a", kKeyOne);
  EXPECT_EQ(first.status, 201);
  EXPECT_EQ(body_of(first)["key"].text(), "req:s:devices::/pump/7:1");
  EXPECT_EQ(post("/pump/7", "a", kKeyOne).status, 200);
  EXPECT_EQ(post("/pump/7", "a", "idempotency-key: \"1\"\r\n").status, 200);
  EXPECT_EQ(post("/pump/8", "b", kKeyOne).status, 201);
  for (int attempt = 0; attempt < 2; ++attempt) EXPECT_EQ(post("/pump/7", "b", kKeyOne).status, 409);
  EXPECT_EQ(stored().size(), 2U);
  EXPECT_EQ(world_.spool->status().quarantined, 1U);
  for (const char* target : {"/pump/7?device=a", "/pump/7?device=b"}) EXPECT_EQ(post(target, "a", kKeyOne).status, 201);
  EXPECT_EQ(post("/pump/7", "a", "Idempotency-Key: 1\r\nIdempotency-Key: 2\r\n").status, 400);
}

TEST_F(HttpSourceTest, ForwardedConflict_IsStoredUnderTheKeyInTheResponse) {
  start("on_conflict = \"forward\"\nsubject = \"fixed\"");
  ASSERT_EQ(post("/a", "a", kKeyOne).status, 201);
  const HttpReply conflict = post("/a", "b", kKeyOne);
  EXPECT_EQ(conflict.status, 201);
  EXPECT_EQ(stored().back().key, body_of(conflict)["key"].text());
  EXPECT_EQ(post("/a", "b", kKeyOne).status, 200);
  EXPECT_EQ(post("/b", "a", kKeyOne).status, 201) << "another path with the same subject";
}

TEST_F(HttpSourceTest, NoRouteOrIdentity_Is422_AndEachIsQuarantined) {
  start("identity = { payload_field = \"id\" }");
  const HttpReply unrouted = post("/valve/1", R"({"id":1})"), unnamed = post("/pump/1", R"({"ID":1})");
  EXPECT_EQ(unrouted.status, 422);
  EXPECT_EQ(body_of(unrouted)["error"]["code"].text(), "no_route");
  EXPECT_EQ(unnamed.status, 422);
  EXPECT_NE(body_of(unnamed)["error"]["text"].text().find("`ID`"), std::string::npos) << unnamed.body;
  EXPECT_EQ(world_.spool->status().quarantined, 2U);
  EXPECT_EQ(post("/pump/1", R"({"id":1})").status, 201);
  EXPECT_EQ(post("/pump/1", R"({"id":1})").status, 200);
}

TEST_F(HttpSourceTest, MessageIdStrategy_ReadsTheIdempotencyKey) {
  start("identity = \"message_id\"");
  EXPECT_EQ(body_of(post("/pump/1", "a", kKeyOne))["key"].text(), "msg:1");
  EXPECT_EQ(post("/pump/1", "a").status, 422);
}

TEST_F(HttpSourceTest, FullQuarantine_Is503_AndBlocksNothingElse) {
  world_.options.limits.quarantine_max_bytes = 1;
  start();
  EXPECT_FALSE(intake_->declined_recently(1h));
  EXPECT_EQ(post("/valve/1", "a").status, 503);
  EXPECT_TRUE(intake_->declined_recently(1h + 9min));
  EXPECT_FALSE(intake_->declined_recently(1h + 10min));
  EXPECT_EQ(intake_->in_hand(), 0U);
  EXPECT_EQ(post("/pump/1", "a").status, 201);
}

TEST_F(HttpSourceTest, FullSpool_Is503WithRetryAfter_UntilItDrains) {
  world_.options.limits.max_records = 10;
  start();
  HttpReply reply;
  std::size_t accepted = 0;
  while (accepted < 100 && (reply = post("/pump/1", "a")).status == 201 && world_.maintain()) ++accepted;
  EXPECT_EQ(reply.status, 503);
  EXPECT_NE(reply.head.find("Retry-After: "), std::string::npos);
  EXPECT_EQ(world_.deliver(world_.hub), static_cast<int>(accepted));
  ASSERT_TRUE(world_.settle_down());
  ASSERT_TRUE(intake_->step(1h, 0s).ok());
  EXPECT_EQ(post("/pump/1", "a").status, 201);
  EXPECT_EQ(stored().size(), 1U) << "a request that got 503 is not stored later";
}

TEST_F(HttpSourceTest, UnsafePathsMethodsAndOrigins_StoreNothing) {
  start();
  for (const char* path : {"/", "/pump/*", "/pump/%3E", "/$JS/API/INFO", "/%24SYS/a", "/_INBOX/a", "/pump//7",
                           "/pump/../a", "/pump/a%20b", "/pump/a%0D%0Ab", "/pump/%ff", "/pump/%z1", "/pump/%4", "*"})
    EXPECT_EQ(post(path, "a").status, 400) << path;
  EXPECT_EQ(post("/pump/" + std::string(1024, 'a'), "a").status, 400);
  EXPECT_EQ(exchange("GET /pump/7 HTTP/1.1\r\n\r\n").status, 405);
  EXPECT_EQ(exchange("POST /pump/7 HTTP/1.0\r\n\r\n21.5").status, 411);
  for (const char* origin : {"https://page.example", "null", "http://localhost"})
    EXPECT_EQ(post("/pump/7", "a", std::string("Origin: ") + origin + "\r\n").status, 403) << origin;
  EXPECT_EQ(world_.spool->status().totals.taken, 0U);
  EXPECT_EQ(post("/pump/k%C3%BChl/", "a").status, 201);
  EXPECT_EQ(stored().back().envelope.subject, "pump.k\xC3\xBChl");
}

TEST_F(HttpSourceTest, Tokens_ScopeKeys_AreNeverStored_AndCanBeRevoked) {
  const std::string file = directory_ / "tokens";
  std::ofstream(file) << "\xEF\xBB\xBF# devices\r\npump-a secret-a \r\n\r\nsecret-b\r\nsecret-c";
  start("token_file = \"" + file + '"');
  const auto as = [&](const std::string& token, const std::string& more = "") {
    return post("/pump/7?unit=C", token.substr(7),
                "Authorization: bearer " + token + "\r\nIdempotency-Key: 1\r\n" + more);
  };
  EXPECT_EQ(post("/pump/7", "a").status, 401);
  EXPECT_EQ(as("secret-x").status, 401);
  EXPECT_EQ(as("secret-a", "Cookie: c=1\r\nProxy-Authorization: p\r\nHoldfast-Client: other\r\nX-Unit: C\r\n").status,
            201);
  const std::vector<Header> expected{
      {"Idempotency-Key", "1"}, {"X-Unit", "C"}, {"Holdfast-Client", "pump-a"}, {"Holdfast-Path", "/pump/7?unit=C"}};
  EXPECT_EQ(stored().back().envelope.headers, expected);
  EXPECT_EQ(as("secret-b").status, 201);
  EXPECT_EQ(as("secret-c").status, 201);
  EXPECT_EQ(stored().back().key.find("secret"), std::string::npos);

  std::ofstream(file) << "pump-a renewed\n";
  EXPECT_EQ(as("secret-b").status, 401);
  std::ofstream(file) << "three words here\n";
  EXPECT_EQ(as("renewed").status, 503);
  EXPECT_EQ(source_->status().state, SourceState::held);
  EXPECT_NE(source_->status().why.find("line 1"), std::string::npos);
}

TEST_F(HttpSourceTest, Lines_BecomeRecordsAcrossBatches_AndARetryAddsNone) {
  start("split = \"lines\"\nbatch = 2\nsubject = \"pump.{path}\"");
  const std::string body = "\xEF\xBB\xBFsame\r\nsame\n\nthird\nfourth\nfifth";
  const HttpReply reply = post("/7", body, kKeyOne);
  EXPECT_EQ(reply.status, 201);
  const Json::List results = body_of(reply)["records"].list();
  std::vector<std::string> payloads;
  for (const DueRecord& record : stored()) {
    EXPECT_EQ(record.key, results.at(payloads.size())["key"].text());
    payloads.emplace_back(as_text(record.envelope.payload));
  }
  EXPECT_EQ(payloads, (std::vector<std::string>{"same", "same", "third", "fourth", "fifth"}));
  EXPECT_EQ(results.at(2)["line"].count(), 4U);
  EXPECT_EQ(post("/7", body, kKeyOne).status, 200);
  const HttpReply changed = post("/7", "same\nother", kKeyOne);
  EXPECT_EQ(changed.status, 409);
  EXPECT_EQ(body_of(changed)["records"].list().at(0)["status"].count(), 200U);
  EXPECT_EQ(stored().size(), 5U);

  std::string many;
  for (int i = 0; i <= 10'000; ++i) many += "x\n";
  EXPECT_EQ(post("/7", many).status, 413);
  EXPECT_EQ(post("/7", "\r\n").status, 400);
  EXPECT_EQ(post("/7", "x", "Content-Encoding: gzip\r\n").status, 415);
}

TEST_F(HttpSourceTest, PauseInTheMiddleOfARequest_Is503) {
  start("split = \"lines\"\nbatch = 1");
  HttpConnection client(port_);
  client.send(post_request("/pump/7", "a\nb\nc"));
  ASSERT_EQ(*intake_->step(1h, 60s), IntakeRound::took);
  source_->pause(true);
  EXPECT_EQ(client.read().status, 503);
}

TEST_F(HttpSourceTest, TakenPort_IsReported_AndUsedOnceItIsFree) {
  auto other = HttpServer::start({.listen = {"127.0.0.1", static_cast<std::uint16_t>(port_)}}, {});
  start();
  EXPECT_EQ(source_->status().state, SourceState::held);
  EXPECT_NE(source_->status().why.find("cannot listen on 127.0.0.1:"), std::string::npos);
  other->reset();
  source_->keep_alive();
  EXPECT_EQ(source_->status().state, SourceState::flowing);
  EXPECT_EQ(post("/pump/7", "a").status, 201);
}

TEST(HttpSourceConfig, UnsafeOrContradictoryKeys_AreNamed) {
  EXPECT_TRUE(with_source("listen = \"0.0.0.0:8080\"\nanonymous = true").ok());
  const std::vector<std::pair<std::string, std::string>> cases{
      {"listen = \"0.0.0.0:8080\"", "source.token_file"},
      {"anonymous = true\ntoken_file = \"/t\"", "source.anonymous"},
      {"listen = \"nowhere\"", "source.listen"},
      {"subject = \"a.{query}\"", "source.subject"},
      {"subject = \"$JS.{path}\"", "source.subject"},
      {"tls_cert = \"/c\"", "source.tls_key"},
      {"identity = \"stream_sequence\"", "source.identity"},
      {"[[source]]\nname = \"second\"\ntype = \"http\"", "source.listen"}};
  for (const auto& [keys, key] : cases) {
    const LoadedConfig loaded = with_source(keys);
    ASSERT_EQ(loaded.errors.size(), 1U) << keys;
    EXPECT_EQ(loaded.errors.front().key, key) << keys;
  }
}

}  // namespace
}  // namespace holdfast

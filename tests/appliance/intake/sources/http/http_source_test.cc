// The HTTP source with a real intake, on a simulated disk. The test steps the intake itself.
#include "appliance/intake/sources/http/http_source.h"

#include <gtest/gtest.h>

#include <fstream>
#include <future>
#include <random>

#include "appliance/base/json.h"
#include "appliance/cli/demo/readings.h"
#include "appliance/intake/intake.h"
#include "appliance/service/config/config_file.h"
#include "crypto/text.h"
#include "forwarder/bundle/bundle.h"
#include "forwarder/encoding/compression.h"
#include "forwarder/producer_request.h"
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

using Texts = std::vector<std::string>;

constexpr std::string_view kGzip = "Content-Encoding: gzip\r\n";

std::string compressed(std::string_view text, Compression compression = Compression::gzip) {
  return std::string(as_text(compress(as_bytes(text), compression)));
}

std::string utf16(std::u16string_view text, bool little_endian) {
  std::string bytes;
  for (const char16_t unit : text) {
    const char low = static_cast<char>(unit & 0xff), high = static_cast<char>(unit >> 8);
    bytes.append({little_endian ? low : high, little_endian ? high : low});
  }
  return bytes;
}

class HttpSourceTest : public ::testing::Test {
 protected:
  void start(const std::string& keys = "") {
    ASSERT_TRUE(world_.open()) << world_.last_error;
    const LoadedConfig loaded = with_source("listen = \"127.0.0.1:" + std::to_string(port_) + "\"\n" + keys);
    ASSERT_TRUE(loaded.ok()) << loaded.errors.front().text;
    const SourceConfig& config = loaded.config.sources.front();
    source_ = config.factory->create(config, gate_);
    router_ = Router({{{"pump.>", "fixed"}, world_.route, kNormalPriority}});
    intake_ = std::make_unique<Intake>(*source_, *world_.spool, router_, dead_letters_,
                                       IntakeRules{"s", config.identity, config.batch, config.on_conflict}, progress_);
  }

  HttpReply exchange(const std::string& request) {
    HttpConnection client(port_);
    client.send(request);
    EXPECT_TRUE(eventually([&] { return !intake_->step(1h, 1ms).ok() || client.has_input(); }, kPatience, 0s));
    return client.read();
  }
  HttpReply post(std::string_view target, std::string_view body, std::string_view headers = "") {
    return exchange(post_request(target, body, headers));
  }

  std::vector<DueRecord> stored() {
    DueCursor cursor;
    return *world_.spool->due(world_.hub, Drain::fifo, cursor, 10'000, std::size_t{1} << 30);
  }

  HttpReply get(const std::string& target, const std::string& headers = "") {
    return exchange("GET " + target + " HTTP/1.1\r\n" + headers + "\r\n");
  }
  Texts payloads() {
    Texts texts;
    for (const DueRecord& record : stored()) texts.emplace_back(as_text(record.envelope.payload));
    return texts;
  }
  std::string last_header(std::string_view name) {
    return std::string(find_header(stored().back().envelope, name).value_or("none"));
  }

  SpoolWorld world_;
  TemporaryDirectory directory_;
  const int port_ = free_port();
  Router router_{{}};
  DeadLetters dead_letters_{nullptr, ""};
  Progress progress_;
  SpoolGate gate_;
  std::unique_ptr<Source> source_;
  std::unique_ptr<Intake> intake_;
};

class HttpMissedInput : public HttpSourceTest, public testing::WithParamInterface<bool> {
 protected:
  static bool producers_retry() { return GetParam(); }
  void start_with(const std::string& keys) {
    start(keys + (producers_retry() ? "\nproducers_retry = true" : "") + "\nmax_body_bytes = 1024");
  }
  int status_of(const std::string& request) const { return HttpConnection(port_).exchange(request).status; }
  // A refusal is counted on the server's thread, which has then finished with it.
  std::uint64_t missed() const {
    (void)status_of("GET / HTTP/1.1\r\n\r\n");
    return source_->status().missed.requests;
  }
};
INSTANTIATE_TEST_SUITE_P(ProducersRetry, HttpMissedInput, testing::Bool());

TEST_P(HttpMissedInput, GrowingBatch_IsMissedAtAStop_UnlessProducersRetry) {
  start_with("split = 'lines'");
  source_->pause(true);
  for (const char* batch : {"1\n", "1\n2\n"}) EXPECT_EQ(status_of(post_request("/pump/7", batch)), 503);
  source_->pause(false);
  EXPECT_EQ(post("/pump/7", "1\n2\n3\n").status, 201);
  EXPECT_EQ(source_->status().missed.awaits_retry, !producers_retry());
  source_->interrupt();
  EXPECT_EQ(missed(), producers_retry() ? 0U : 2U);
}

TEST_P(HttpMissedInput, OversizeBatch_IsMissed_UnlessProducersRetry) {
  start_with("split = 'lines'");
  const std::string half = std::string(600, 'x') + '\n';
  EXPECT_EQ(status_of(post_request("/pump/7", half + half)), 413);
  EXPECT_EQ(post("/pump/7", half).status, 201);
  EXPECT_EQ(missed(), producers_retry() ? 0U : 1U);
}

TEST_P(HttpMissedInput, MessageThatNoRetryCanDeliver_IsMissed) {
  start_with("");
  EXPECT_EQ(status_of(post_request("/pump/7", std::string(1025, 'x'))), 413);
  EXPECT_EQ(status_of(post_request("/pump/7", "1", "Idempotency-Key: 1\r\nIdempotency-Key: 2\r\n")), 400);
  EXPECT_EQ(missed(), 2U);
}

TEST_P(HttpMissedInput, RequestThatWasNeverAMessage_IsNotMissed) {
  start_with("");
  EXPECT_EQ(status_of(post_request("/pump/*", "1")), 400);
  EXPECT_EQ(status_of("GET /query?q=1 HTTP/1.1\r\n\r\n"), 405);
  EXPECT_EQ(status_of("POST /pump/7 HTTP/1.1\r\n\r\n"), 411);
  EXPECT_EQ(missed(), 0U);
  EXPECT_EQ(source_->status().refused_requests.size(), 3U);
}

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
  for (const char* path : {"/pump/*", "/pump/%3E", "/$JS/API/INFO", "//$JS/a", "/%24SYS/a", "/_INBOX/a", "/pump/./7",
                           "/pump/../a", "/pump/%2e%2e", "/pump/a%0D%0Ab", "/pump/%ff", "/pump/%z1", "/pump/%4", "*"})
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
  EXPECT_EQ(post("/7", "x", "Content-Encoding: snappy\r\n").status, 415);
}

TEST_F(HttpSourceTest, QueryWithoutBody_IsThePayload) {
  start();
  EXPECT_EQ(post("/pump/gps?id=123&lat=48.1", "", kGzip).status, 201);
  EXPECT_EQ(last_header(kPathHeader), "/pump/gps?id=123&lat=48.1");
  EXPECT_EQ(last_header("Content-Encoding"), "none");
  for (const char* body : {"body", ""}) EXPECT_EQ(post(*body != 0 ? "/pump/gps?id=1" : "/pump/gps", body).status, 201);
  EXPECT_EQ(payloads(), (Texts{"id=123&lat=48.1", "body", ""}));
  EXPECT_NE(get("/pump/ws?tempf=61.1").body.find("accept_get"), std::string::npos);
}

TEST_F(HttpSourceTest, BodyThatRepeatsTheQuery_IsStillABody) {
  start();
  EXPECT_EQ(post("/pump/7?level=3", "level=3").status, 201);
  EXPECT_FALSE(payload_is_query(stored().back().envelope));
  EXPECT_EQ(post("/pump/7?level=3", "").status, 201);
  EXPECT_TRUE(payload_is_query(stored().back().envelope));
  EXPECT_EQ(post("/pump/7?level=3", "other").status, 201);
  EXPECT_EQ(last_header("Holdfast-Has-Body"), "none");
}

TEST_F(HttpSourceTest, GetWithAQuery_IsAReading_IfAccepted) {
  start("accept_get = true\nsplit = \"lines\"");
  EXPECT_EQ(get("/pump/ws?tempf=61.1&at=a%20b").status, 201);
  EXPECT_EQ(get("/pump/ws").status, 405);
  EXPECT_EQ(get("/pump/ws?a=1", "Sec-Fetch-Site: cross-site\r\n").status, 403);
  EXPECT_EQ(payloads(), Texts{"tempf=61.1&at=a%20b"});
}

TEST_F(HttpSourceTest, Probes_NeedNoToken_StoreNothing_AndNeverAcknowledgeData) {
  std::ofstream(directory_ / "tokens") << "secret";
  start("token_file = \"" + (directory_ / "tokens") + '"');
  const HttpReply ping = get("/ping");
  EXPECT_EQ(ping.status, 204);
  EXPECT_NE(ping.head.find("X-Influxdb-Version: "), std::string::npos);
  EXPECT_EQ(get("/").status, 200);
  EXPECT_EQ(body_of(get("/health"))["status"].text(), "pass");
  EXPECT_EQ(exchange("HEAD /ping HTTP/1.1\r\n\r\n").status, 204);
  for (const char* target : {"/?level=3", "/ping?level=3", "/door/open"}) EXPECT_EQ(get(target).status, 405) << target;
  EXPECT_EQ(exchange("GET / HTTP/1.1\r\nContent-Length: 1\r\n\r\n3").status, 405);
  EXPECT_EQ(world_.spool->status().totals.taken, 0U);
  source_->interrupt();
  EXPECT_EQ(get("/").status, 503);
}

TEST_F(HttpSourceTest, Token_IsTakenInEveryForm_AndNeverStored) {
  std::ofstream(directory_ / "tokens") << "pump-7 se+cret\nnameless\n";
  start("accept_get = true\ntoken_parameter = \"key\"\ntoken_file = \"" + (directory_ / "tokens") + '"');
  const auto basic = [](std::string_view login) { return "Authorization: Basic " + to_base64(as_bytes(login)); };
  for (const std::string& header :
       Texts{basic("pump-7:se+cret"), basic(":se+cret"), basic("se+cret:"), "Authorization: Token se+cret",
             "authorization: token  pump-7:se+cret", "x-api-key: se+cret", basic("u:p") + "\r\nX-Api-Key: se+cret"}) {
    ASSERT_EQ(post("/pump/7", "a", header + "\r\nApi-Key: other\r\n").status, 201) << header;
    EXPECT_EQ(stored().back().envelope.headers, (std::vector<Header>{{"Holdfast-Client", "pump-7"}})) << header;
  }
  EXPECT_EQ(post("/pump/7", "a", basic("anyone:nameless") + "\r\n").status, 201);
  for (const std::string& header : Texts{basic("pump-8:se+cret"), basic("pump-7:"), basic("pump-7:wrong"),
                                         "Authorization: Basic se+cret", "Authorization: se+cret", "X-Api-Key:"})
    EXPECT_EQ(post("/pump/7", "a", header + "\r\n").status, 401) << header;
  const HttpReply refused = get("/pump/7?a=1&key=wrong&monkey=se+cret");
  EXPECT_EQ(refused.status, 401);
  EXPECT_NE(refused.head.find("WWW-Authenticate: Basic realm="), std::string::npos);

  ASSERT_EQ(get("/pump/7?a=1&key=se+cret&monkey=%41&k%65y=se+cret").status, 201);
  EXPECT_EQ(payloads().back(), "a=1&monkey=%41");
  EXPECT_EQ(last_header(kPathHeader), "/pump/7?a=1&monkey=%41");
  EXPECT_EQ(body_of(post("/pump/7?key=se%2Bcret", "a", kKeyOne))["key"].text(), "req:s:devices:pump-7:/pump/7:1");
  EXPECT_EQ(get("/pump/7?key=se+cret").status, 405);
}

TEST_F(HttpSourceTest, SuccessStatus204_HasNoBody_AndErrorsKeepTheirs) {
  start("success_status = 204");
  for (int attempt = 0; attempt < 2; ++attempt) {
    const HttpReply reply = post("/pump/7", "a", kKeyOne);
    EXPECT_EQ(reply.status, 204);
    EXPECT_EQ(reply.body, "");
  }
  EXPECT_EQ(body_of(post("/pump/7", "b", kKeyOne))["error"]["code"].text(), "conflict");
  EXPECT_EQ(post("/pump/7", "a", "Holdfast-Full-Response: 1\r\n").status, 201);
}

TEST_F(HttpSourceTest, SuccessStatus200_GivesOtlpClientsAnEmptyMessageOfTheirType) {
  start("success_status = 200\nsubject = \"fixed\"");
  const HttpReply binary = post("/v1/metrics", "a", "Content-Type: application/x-protobuf\r\n");
  EXPECT_EQ(binary.status, 200);
  EXPECT_EQ(binary.body, "");
  EXPECT_NE(binary.head.find("Content-Type: application/x-protobuf"), std::string::npos);
  EXPECT_EQ(post("/otlp/v1/logs", "{}", "Content-Type: application/json\r\n").body, "{}");
  const HttpReply other = post("/a", "a");
  EXPECT_EQ(other.status, 200);
  EXPECT_EQ(body_of(other)["key"].text(), stored().back().key);
}

TEST_F(HttpSourceTest, RemoteWrite2_GetsItsCounts_OnlyIfItIsValidAndStored) {
  start("success_status = 204");
  const std::string version2 = "Content-Type: application/x-protobuf;proto=io.prometheus.write.v2.Request\r\n";
  // One Snappy literal: a symbol, a series with two samples and an exemplar, and one with a sample and a histogram.
  const std::string body{0x10, 0x3c, 0x22, 0, 0x2a, 6, 0x12, 0, 0x12, 0, 0x22, 0, 0x2a, 4, 0x12, 0, 0x1a, 0};
  const HttpReply reply = post("/pump/7", body, version2 + std::string(kKeyOne));
  EXPECT_EQ(reply.status, 204);
  for (const char* count : {"Samples-Written: 3", "Histograms-Written: 1", "Exemplars-Written: 1"})
    EXPECT_NE(reply.head.find(std::string("X-Prometheus-Remote-Write-") + count), std::string::npos) << reply.head;
  EXPECT_EQ(payloads().back(), body);

  std::string other = body, bad_series = body;
  other[16] = 0x12;
  bad_series[7] = 9;
  for (const HttpReply& uncounted :
       {post("/pump/7", body, "Content-Type: application/x-protobuf\r\n"), post("/pump/7", body.substr(0, 9), version2),
        post("/pump/7", bad_series, version2), post("/pump/7", "\xff\xff\xff\xff\x0f", version2),
        post("/pump/7", other, version2 + std::string(kKeyOne))})
    EXPECT_EQ(uncounted.head.find("-Written"), std::string::npos) << uncounted.head;
}

TEST_F(HttpSourceTest, Path_IsStoredWheneverTheSubjectDoesNotImplyIt) {
  start();
  for (const char* path : {"/pump/a.b", "/pump/7/", "//pump/7", "/pump/a.b/c%20d", "/pump/%41", "/pump/a%2Fb"}) {
    const HttpReply reply = post(path, "a");
    EXPECT_TRUE(body_of(reply)["key"].text().starts_with("gen:s:")) << path;
    EXPECT_EQ(last_header(kPathHeader), path);
  }
  ASSERT_EQ(post("/pump/v1/write", "a").status, 201);
  EXPECT_EQ(last_header(kPathHeader), "none");
}

TEST(RequestSubject, SpacesAreEscaped_EmptySegmentsSkipped_AndTheRootIsTheSourcesName) {
  for (const auto& [pattern, path, subject] :
       std::vector<std::array<std::string, 3>>{{"{path}", "/logs/day%201.csv", "logs.day%201.csv"},
                                               {"{path}", "//pump///7//", "pump.7"},
                                               {"{path}", "/logs/.hidden..csv", "logs.hidden.csv"},
                                               {"{path}", "/", "devices"},
                                               {"plant.{path}.in", "//", "plant.devices.in"},
                                               {"plant{path}", "/", "plant"},
                                               {"plant{path}", "//7", "plant.7"}}) {
    const auto made = RequestSubject::parse(pattern).value_or(RequestSubject()).of_path(path, "devices");
    EXPECT_EQ(made ? *made : made.error().text, subject) << path;
  }
}

TEST_F(HttpSourceTest, Utf16Lines_AreConverted_OrRefusedWhole) {
  start("split = \"lines\"");
  // U+010A and U+0A00 contain the byte of a line feed.
  const std::u16string text = u"\uFEFFa,1\r\n\u0100\u0A00\u0100\u010A\U0001F69A\r\n\r\nlast\r\n";
  Texts expected;
  for (const std::string& body : {utf16(text, true), utf16(text, false)}) {
    EXPECT_EQ(post("/pump/7", body).status, 201);
    expected.insert(expected.end(), {"a,1", "\u0100\u0A00\u0100\u010A\U0001F69A", "last"});
  }
  for (const std::string& body :
       {utf16(text, true) + 'x', utf16(text + char16_t{0xd800}, true), utf16(text.substr(1), true),
        std::string("\xff\xfe\0\0z\0\0\0", 8), compressed("a\nb")})
    EXPECT_EQ(post("/pump/7", body).status, 415);
  EXPECT_EQ(payloads(), expected);
  const SourceStatus status = source_->status();
  ASSERT_EQ(status.alerts.size(), 1U) << "no warning about line endings";
  EXPECT_EQ(status.alerts[0].code, "source_requests_refused");
  EXPECT_EQ(status.refused_requests.at(0).count, 5U);
}

TEST_F(HttpSourceTest, ConvertedLines_DeclareUtf8_AndOthersKeepTheirCharset) {
  start("split = \"lines\"");
  const std::string body = utf16(u"\uFEFFa,1\r\n", true);
  EXPECT_EQ(post("/pump/7", body, "Content-Type: text/csv; Charset=\"UTF-16\"; header=absent\r\n").status, 201);
  EXPECT_EQ(last_header("Content-Type"), "text/csv; Charset=utf-8; header=absent");
  EXPECT_EQ(post("/pump/7", body, "Content-Type: text/csv;charset=utf-16le\r\n").status, 201);
  EXPECT_EQ(last_header("Content-Type"), "text/csv;charset=utf-8");
  EXPECT_EQ(post("/pump/7", "a,1", "Content-Type: text/csv; charset=latin1\r\n").status, 201);
  EXPECT_EQ(last_header("Content-Type"), "text/csv; charset=latin1");
}

TEST_F(HttpSourceTest, CrLineEndings_AreKept_AndDrawAWarning) {
  start("split = \"lines\"");
  EXPECT_NE(body_of(post("/pump/7", "a\rb\r"))["warning"].text().find("CR"), std::string::npos);
  EXPECT_EQ(payloads(), Texts{"a\rb"});
  EXPECT_EQ(source_->status().alerts.at(0).code, "source_line_endings");
}

TEST_F(HttpSourceTest, CompressedLines_AreSplit_AndLoseTheirEncoding) {
  start("split = \"lines\"\nmax_body_bytes = \"2MiB\"");
  const std::string gzipped = compressed("a\nb\n"), zstd = compressed("a\nb\n", Compression::zstd);
  const std::string raw = gzipped.substr(10, gzipped.size() - 18);
  Texts expected;
  for (const auto& [encoding, body] : std::vector<std::pair<std::string, std::string>>{
           {"gzip", gzipped},
           {"X-GZIP", compressed("a\n") + compressed("b")},
           {"deflate", raw},
           {"deflate", "\x78\x9c" + raw + std::string("\x02\x74\x00\xd8", 4)},
           {"zstd", compressed("a\n", Compression::zstd) + compressed("b", Compression::zstd)}}) {
    EXPECT_EQ(post("/pump/7", body, "Content-Encoding: " + encoding + "\r\n").status, 201) << encoding;
    EXPECT_EQ(last_header("Content-Encoding"), "none");
    expected.insert(expected.end(), {"a", "b"});
  }
  for (const std::string& body : Texts{"plain", gzipped.substr(0, gzipped.size() - 1), gzipped + "more", zstd})
    EXPECT_EQ(post("/pump/7", body, kGzip).status, 400);
  EXPECT_EQ(post("/pump/7", zstd.substr(0, zstd.size() - 1), "Content-Encoding: zstd\r\n").status, 400);
  std::string full = "full";
  full.resize(std::size_t{2} << 20, '\n');
  EXPECT_EQ(post("/pump/7", compressed(full + '\n'), kGzip).status, 413);
  EXPECT_EQ(post("/pump/7", compressed(full + '\n', Compression::zstd), "Content-Encoding: zstd\r\n").status, 413);
  EXPECT_EQ(post("/pump/7", compressed(full), kGzip).status, 201);
  expected.emplace_back("full");
  EXPECT_EQ(payloads(), expected);
}

TEST_F(HttpSourceTest, CompressedBodyWithoutSplit_IsStoredAsItCame_AndHasNoFields) {
  start();
  const std::string body = compressed(R"({"id":1})");
  EXPECT_EQ(post("/pump/7", body, kGzip).status, 201);
  EXPECT_EQ(payloads(), Texts{body});
  EXPECT_EQ(last_header("Content-Encoding"), "gzip");
  intake_ = std::make_unique<Intake>(
      *source_, *world_.spool, router_, dead_letters_,
      IntakeRules{"s", with_source("identity = { payload_field = \"id\" }").config.sources.at(0).identity}, progress_);
  const HttpReply reply = post("/pump/7", body, kGzip);
  EXPECT_EQ(reply.status, 422);
  EXPECT_NE(reply.body.find("compressed"), std::string::npos) << reply.body;
}

TEST(BodyExpander, ExpandedBytes_CountAgainstTheLimit_AndDelayNoSmallOrOversizedBody) {
  constexpr std::size_t kLarge = 60'000;
  const auto memory = std::make_shared<BodyMemory>();
  std::array<std::promise<Respond>, 3> handled;
  std::array<std::atomic<int>, 5> statuses{};
  BodyExpander expander({.listen = {}, .max_body_bytes = kLarge, .max_buffered_bytes = 100'000}, memory,
                        {.status = 503}, [&](const ServerRequest& request, Respond respond) {
                          handled.at(std::stoul(request.target)).set_value(std::move(respond));
                        });
  const auto add = [&](std::size_t number, std::size_t size) {
    expander.add({"POST", std::to_string(number), {{"Content-Encoding", "gzip"}}, gzip(Bytes(size))},
                 [&statuses, number](const ServerResponse& response) { statuses.at(number) = response.status; });
  };
  add(0, kLarge);
  const Respond first = handled[0].get_future().get();
  add(1, kLarge);
  add(3, kLarge + 1);
  add(2, 100);
  handled[2].get_future().wait();
  EXPECT_EQ(statuses[3], 413);
  EXPECT_EQ(memory->expanded, kLarge);
  auto second = handled[1].get_future();
  EXPECT_EQ(second.wait_for(0s), std::future_status::timeout);
  first({});
  const Respond last = second.get();
  add(4, kLarge);
  expander.stop();
  EXPECT_EQ(statuses[4], 503);
  last({});
  EXPECT_EQ(memory->expanded, 0U);
}

TEST(BodyExpander, ExpandedBytes_MakeTheServerWait) {
  const ServerHandlers handlers{.handle = [](const ServerRequest&, const Respond& respond) { respond({}); }};
  const auto server = HttpServer::start(
      {.listen = {"127.0.0.1", 0}, .max_body_bytes = 50'000, .max_buffered_bytes = 50'000, .timeout = 60s}, handlers);
  ASSERT_TRUE(server.ok());
  handlers.memory->expanded = 40'000;
  HttpConnection large((*server)->port()), small((*server)->port());
  large.send(post_request("/", std::string(20'000, 'x')));
  EXPECT_TRUE(stays([&] { return !large.has_input(); }, 200ms));
  handlers.memory->expanded = 0;
  EXPECT_EQ(small.exchange(post_request("/", "x")).status, 200);
  EXPECT_EQ(large.read().status, 200);
}

TEST(OriginCounter, StoppedClock_GivesDistinctOrderedOrigins_AcrossSourcesAndReloads) {
  OriginCounter first, second;
  const Origin a = first.next(5'000'700), b = second.next(5'000'700), c = first.next(5'000'700);
  EXPECT_EQ(b, (Origin{"", a.sequence + 1, 5'000'000}));
  EXPECT_EQ(c, (Origin{"", a.sequence + 2, 5'000'001}));
  EXPECT_EQ(OriginCounter().next(5'000'700), (Origin{"", a.sequence + 3, a.timestamp_ns}));
  EXPECT_EQ(first.next(6'999'999).timestamp_ns, 6'000'000);
}

// Each reading has its own commit, which is the most expensive case.
TEST(OriginCounter, Readings_CostUnderTwentyBytesInABundle) {
  Readings readings;
  OriginCounter origins;
  std::mt19937 jitter(1);
  std::vector<DueRecord> records(2000);
  std::vector<Delivery> deliveries;
  deliveries.reserve(records.size());
  std::int64_t now = 1'800'000'000'000'000'000;
  for (DueRecord& record : records) {
    const DemoReading reading = readings.next();
    now += 500'000 + static_cast<std::int64_t>(jitter() % 1'000'000);
    record.sequence = deliveries.size() + 1;
    record.accepted_wall_ns = now;
    record.envelope = {"devices",
                       reading.subject,
                       {{"Content-Type", "application/json"}},
                       Bytes(reading.payload.begin(), reading.payload.end()),
                       origins.next(now)};
    record.key = std::get<Identity>(identify({Strategy::request}, "s", record.envelope)).key;
    deliveries.push_back({&record, ""});
  }
  EXPECT_LT(encode_bundle({"s", "s"}, deliveries, true).size(), 20 * records.size());
}

TEST_F(HttpSourceTest, SplitRequest_IsOneCommit_WhateverTheBatch) {
  start("split = 'lines'\nbatch = 1");
  HttpConnection client(port_);
  client.send(post_request("/pump/7", "a\nb\nc"));
  ASSERT_EQ(*intake_->step(1h, 60s), IntakeRound::took);
  source_->pause(true);
  EXPECT_EQ(client.read().status, 201);
  EXPECT_EQ(payloads(), (Texts{"a", "b", "c"}));
}

TEST_F(HttpSourceTest, LongInfluxRequest_ListsOnlyItsRefusedLines) {
  start("split = 'influx'");
  std::string points;
  for (int i = 0; i < 10'000; ++i) points += "m v=1\n";
  EXPECT_EQ(body_of(post("/pump/7", points, kKeyOne))["records"].list().size(), 10'000U);
  const HttpReply reply = post("/pump/7", "m v=1\nm v=2\n" + points, kKeyOne);
  EXPECT_EQ(reply.status, 409);
  const Json body = body_of(reply);
  ASSERT_EQ(body["records"].list().size(), 1U);
  EXPECT_EQ(body["records"].list().front()["line"].count(), 2U);
}

TEST_F(HttpSourceTest, PauseInTheMiddleOfARequestBeyondOneCommit_Is503) {
  start("split = 'influx'\nbatch = 1");
  HttpConnection client(port_);
  std::string lines;
  for (int i = 0; i < 20'000; ++i) lines += "a\n";
  client.send(post_request("/pump/7", lines));
  ASSERT_EQ(*intake_->step(1h, 60s), IntakeRound::took);
  source_->pause(true);
  EXPECT_EQ(client.read().status, 503);
}

TEST_F(HttpSourceTest, PostWithoutALength_IsAcceptedOnlyWithAQueryAndNoSignOfABody) {
  start();
  for (const char* request :
       {"POST /pump/7 HTTP/1.1\r\n\r\n", "POST /pump/7? HTTP/1.1\r\n\r\n",
        "POST /pump/7?id=1 HTTP/1.1\r\nContent-Type: text/plain\r\n\r\n", "POST /pump/7?id=1 HTTP/1.0\r\n\r\n21.5"})
    EXPECT_EQ(exchange(request).status, 411) << request;
  EXPECT_EQ(exchange("POST /pump/7?id=1 HTTP/1.1\r\n\r\n").status, 201);
  EXPECT_EQ(exchange("POST /pump/7?at=10:00 today HTTP/1.0\n\n\n").status, 201);
  EXPECT_EQ(stored().size(), 2U);
}

TEST_F(HttpSourceTest, ClientThatLogsInAfterA401_RaisesNoAlert) {
  const std::string file = directory_ / "tokens";
  std::ofstream(file) << "pump secret\n";
  start("token_file = \"" + file + '"');
  EXPECT_EQ(post("/pump/7", "a").status, 401);
  EXPECT_EQ(source_->status().alerts.size(), 1U);
  EXPECT_EQ(post("/pump/7", "a", "Authorization: Basic cHVtcDpzZWNyZXQ=\r\n").status, 201);  // pump:secret
  EXPECT_TRUE(source_->status().alerts.empty());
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

SourceStatus reported(const RefusalTally& tally, Nanoseconds now) {
  SourceStatus status;
  tally.report(status, now);
  return status;
}

TEST(RefusalTally, RefusedData_RaisesAnAlertForTenMinutes) {
  RefusalTally tally(http_refusal_causes());
  tally.note({{"192.0.2.7", "camera"}, "too_large", 413, true}, 1h);
  tally.note({{"192.0.2.8", "camera"}, "too_large", 413, true}, 2h);
  const SourceStatus status = reported(tally, 2h + 9min);
  ASSERT_EQ(status.alerts.size(), 1U);
  EXPECT_TRUE(status.alerts[0].problem.starts_with("requests from camera (192.0.2.8) were refused because"));
  EXPECT_TRUE(status.alerts[0].action.starts_with("raise max_body_bytes"));
  EXPECT_FALSE(status.alerts[0].on_hold) << "a stranger must not make the source unready";
  EXPECT_TRUE(reported(tally, 2h + 10min).alerts.empty());
  EXPECT_EQ(reported(tally, 100h).refused_requests.at(0).producers.at(0).count, 2U);
}

TEST(RefusalTally, StrayRequests_RaiseNoAlert_AndAScanOnlyABriefOne) {
  RefusalTally tally(http_refusal_causes());
  const ServerRefusal stray{{"192.0.2.7"}, "method_not_allowed", 405};
  for (int day = 1; day <= 20; ++day) {
    tally.note(stray, day * 24h);
    tally.note({{"192.0.2.7"}, "timeout", 408, true}, day * 24h);
    EXPECT_TRUE(reported(tally, day * 24h).alerts.empty());
  }
  for (int i = 0; i < 1000; ++i) {
    tally.note(stray, 1000h);
    tally.note({{"192.0.2.7"}, "not_accepting", 503, true}, 1000h);
  }
  EXPECT_EQ(reported(tally, 1000h).alerts.size(), 1U);
  EXPECT_TRUE(reported(tally, 1000h + 1min).alerts.empty());
}

TEST(RefusalTally, LargeFleetThatKeepsFailing_RaisesAnAlert_AndIsCountedExactly) {
  RefusalTally tally(http_refusal_causes());
  Nanoseconds now = 1h;
  for (int round = 0; round < 10; ++round) {
    for (int device = 0; device < 200; ++device)
      tally.note({{"192.0.2." + std::to_string(device)}, "tls_handshake"}, now += 1s);
  }
  const SourceStatus status = reported(tally, now + 5min);
  ASSERT_EQ(status.alerts.size(), 1U);
  EXPECT_NE(status.alerts[0].problem.find(" and others "), std::string::npos);
  EXPECT_EQ(status.refused_requests.at(0).count, 2000U);
  EXPECT_EQ(status.refused_requests.at(0).producers.size(), RefusalTally::kReportedProducers);
}

TEST(RefusalTally, ManyStrangers_DoNotDisplaceAProducerWhoseDataIsRefused) {
  RefusalTally tally(http_refusal_causes());
  tally.note({{"192.0.2.7"}, "unauthorized", 401, true, true}, 1h);
  for (int i = 0; i < 1000; ++i) tally.note({{"2001:db8::" + std::to_string(i)}, "unauthorized", 401}, 1h + 1s);
  const SourceStatus status = reported(tally, 1h + 1s);
  EXPECT_TRUE(status.alerts.at(0).problem.starts_with("requests from 192.0.2.7 were"));
}

TEST(RefusalTally, ChallengeThatALoginAnswers_IsNoFault_ButAWrongTokenIs) {
  RefusalTally tally(http_refusal_causes());
  const ServerRefusal challenge{{"192.0.2.7"}, "unauthorized", 401, true};
  for (int i = 0; i < 2; ++i) tally.note(challenge, 1h);
  tally.note_basic_login("192.0.2.7", 1h + 1s);
  tally.note_basic_login("192.0.2.8", 1h + 1s);
  EXPECT_EQ(reported(tally, 1h + 1s).alerts.size(), 1U);
  tally.note_basic_login("192.0.2.7", 1h + 1s);
  EXPECT_TRUE(reported(tally, 1h + 1s).alerts.empty());

  tally.note({{"192.0.2.7"}, "unauthorized", 401, true, true}, 2h);
  tally.note_basic_login("192.0.2.7", 2h);
  tally.note(challenge, 2h + 5min);
  tally.note_basic_login("192.0.2.7", 2h + 5min);
  EXPECT_EQ(reported(tally, 2h + 9min).alerts.size(), 1U);
  EXPECT_TRUE(reported(tally, 2h + 10min).alerts.empty());
}

TEST(HttpSourceConfig, UnsafeOrContradictoryKeys_AreNamed) {
  EXPECT_TRUE(with_source("listen = \"0.0.0.0:8080\"\nanonymous = true").ok());
  const std::vector<std::pair<std::string, std::string>> cases{
      {"listen = \"0.0.0.0:8080\"", "source.token_file"},
      {"anonymous = true\ntoken_file = \"/t\"", "source.anonymous"},
      {"listen = \"nowhere\"", "source.listen"},
      {"subject = \"a.{query}\"", "source.subject"},
      {"subject = \"$JS.{path}\"", "source.subject"},
      {"success_status = 302", "source.success_status"},
      {"token_parameter = \"key=\"", "source.token_parameter"},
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

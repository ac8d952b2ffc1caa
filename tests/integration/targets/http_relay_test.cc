// `holdfast init --relay` between HTTP clients and a mock of their server.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <mutex>

#include "appliance/base/json.h"
#include "crypto/text.h"
#include "forwarder/encoding/compression.h"
#include "tests/integration/shell.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

class HttpRelay : public testing::Test {
 protected:
  void start() {
    shell_.init(fmt::format("box --relay --listen 127.0.0.1:{} --to {}", port_, server_.url("")));
    shell_.start();
  }
  HttpReply submit(const StubRequest& request) const {
    std::string text =
        fmt::format("{} {} HTTP/1.1\r\nContent-Length: {}\r\n", request.method, request.path, request.body.size());
    for (const auto& [name, value] : request.headers) text += fmt::format("{}: {}\r\n", name, value);
    return HttpConnection(port_).exchange(text + "\r\n" + request.body);
  }
  std::string output_of(const std::string& command) const {
    return shell_.run("holdfast " + command + " -c box/holdfast.toml").out;
  }
  bool counts(const char* what, std::uint64_t count) const {
    const auto status = [&] { return parse_json(output_of("status --json")).value_or(Json()); };
    return eventually([&] { return status()["accounting"][what].count() == count; }, kLimit, kPause);
  }
  StubRequest arrived_at(const std::string& path) {
    const std::lock_guard lock(mutex_);
    return arrived_[path];
  }

  std::mutex mutex_;
  std::map<std::string, StubRequest> arrived_;
  HttpStub server_{[this](const StubRequest& request) {
    const std::lock_guard lock(mutex_);
    arrived_[request.path] = request;
    return StubAnswer();
  }};
  const int port_ = free_port();
  Shell shell_;
};

TEST_F(HttpRelay, RequestsOfCommonClients_ArriveUnchanged_AfterAnOutageAndAKill) {
  const std::string packed(as_text(compress(as_bytes(std::string_view("{}\n{}\n")), Compression::gzip)));
  const std::vector<StubRequest> requests = {
      {"POST",
       "/api/7/envelope/",
       {{"content-type", "application/x-sentry-envelope"},
        {"content-encoding", "gzip"},
        {"x-sentry-auth", "Sentry sentry_key=abc, sentry_version=7, sentry_client=sentry.python/3.1.0"}},
       packed},
      {"POST",
       "/",
       {{"ce-specversion", "1.0"}, {"ce-id", "1"}, {"ce-source", "urn:pump%207"}, {"content-type", "application/json"}},
       "{}"},
      {"POST", "/events?tenant=a%2Fb", {{"content-type", "application/cloudevents+json"}}, R"({"id":"2"})"},
      {"POST", "/v1/traces", {{"content-type", "application/x-protobuf"}}, std::string(2'000'000, '\0')},
      {"POST", "/hook", {{"webhook-timestamp", "1700000000"}, {"webhook-signature", "v1,a+b/c="}}, "{}"},
      {"POST", "/$batch", {{"accept", "multipart/mixed"}, {"user-agent", "odata/4"}, {"cookie", "a=b"}}, "{}"},
      {"POST", "/logs-*/%FF", {{"x-api-key", "k"}}, "{}"},
      {"DELETE", "/pumps/5", {}, ""},
      {"DELETE", "/pumps/6?force=1", {}, ""},
      {"DELETE", "/pumps", {}, "[1]"},
      {"PUT", "/pumps/7.json", {}, "{}"},
      {"PATCH", "/pumps/8", {{"if-match", "\"3\""}}, "{}"}};
  server_.stop();
  ASSERT_NO_FATAL_FAILURE(start());
  shell_.expect_clean_check();
  for (StubRequest request : requests) {
    request.headers["authorization"] = "Bearer s3cret";
    const HttpReply reply = submit(request);
    EXPECT_EQ(reply.status, 200) << request.path;
    EXPECT_EQ(reply.body.empty(), request.path == "/v1/traces") << "an OTLP client decodes the response";
  }
  EXPECT_EQ(submit({"POST", "/$a/../b", {}, ""}).status, 400);
  EXPECT_EQ(submit({"GET", "/pumps/7", {}, ""}).status, 405);
  EXPECT_EQ(HttpConnection(port_).exchange("PATCH /pumps/7 HTTP/1.1\r\n\r\n").status, 411);
  shell_.stop();
  server_.start();
  shell_.start();
  ASSERT_TRUE(counts("delivered", requests.size()));
  for (const StubRequest& request : requests) {
    const StubRequest relayed = arrived_at(request.path);
    EXPECT_EQ(relayed.method, request.method) << request.path;
    EXPECT_TRUE(relayed.body == request.body) << request.path;
    for (const auto& [name, value] : request.headers) EXPECT_EQ(relayed.header(name), value);
    EXPECT_EQ(relayed.headers.contains("content-type"), request.headers.contains("content-type")) << request.path;
    EXPECT_EQ(relayed.header("authorization"), "Bearer s3cret");
  }
}

TEST_F(HttpRelay, OneIdempotencyKey_MergesOnlyTheRetriesOfOneProducer) {
  ASSERT_NO_FATAL_FAILURE(start());
  for (const std::string attempt : {"0", "1"}) {
    for (StubRequest request : std::vector<StubRequest>{{"POST", "/pay", {{"authorization", "Bearer a"}}, "{}"},
                                                        {"POST", "/pay", {{"authorization", "Bearer b"}}, "{}"},
                                                        {"POST", "/pay", {{"x-tenant", "a"}}, "{}"},
                                                        {"POST", "/pay", {{"x-tenant", "b"}}, "{}"},
                                                        {"DELETE", "/pay", {{"x-tenant", "b"}}, "{}"}}) {
      request.headers.insert({{"idempotency-key", "1"}, {"x-retry-count", attempt}, {"traceparent", attempt}});
      EXPECT_EQ(parse_json(submit(request).body).value_or(Json())["duplicate"].flag(), attempt == "1");
    }
  }
  ASSERT_TRUE(counts("delivered", 5));
  EXPECT_EQ(arrived_at("/pay").header("idempotency-key"), "1");
}

TEST_F(HttpRelay, ListenersToken_IsNotPassedOn_AndTheTargetsLoginWins) {
  const std::string token(32, 't');
  shell_.init(fmt::format("box --relay --listen 127.0.0.1:{} --to {}", port_, server_.url("")));
  shell_.ok("umask 77; echo pump " + token + " >box/devices.token; echo own >box/api.token");
  shell_.ok("sed -i 's/^#token_file = \"devices/token_file = \"devices/' box/holdfast.toml");
  shell_.start();
  submit({"POST", "/a", {{"authorization", "Bearer api"}, {"x-api-key", token}}, "{}"});
  submit(
      {"POST", "/b", {{"authorization", "Basic " + to_base64(as_bytes("pump:" + token))}, {"x-api-key", "api"}}, "{}"});
  ASSERT_TRUE(counts("delivered", 2));
  shell_.ok("sed -i s/^#bearer_file/bearer_file/ box/holdfast.toml && holdfast reload -c box/holdfast.toml");
  submit({"POST", "/c", {{"authorization", "Bearer api"}, {"x-api-key", token}, {"idempotency-key", "1"}}, "{}"});
  ASSERT_TRUE(counts("delivered", 3));
  for (const auto& [path, logins] : Replacements{{"/a", "Bearer api|"}, {"/b", "|api"}, {"/c", "Bearer own|"}})
    EXPECT_EQ(arrived_at(path).header("authorization") + '|' + arrived_at(path).header("x-api-key"), logins);
  EXPECT_TRUE(arrived_at("/c").header("idempotency-key").starts_with("req:"));
}

TEST_F(HttpRelay, Credentials_ReachNoOtherTargetAndNoOutput) {
  HttpStub api(
      [](const StubRequest& request) { return StubAnswer{401, {}, "bad " + request.header("authorization")}; });
  shell_.init(fmt::format("box --relay --listen 127.0.0.1:{} --to {}", port_, api.url("")));
  for (const std::string body : {"raw", "envelope"}) {
    std::ofstream(shell_ / "box/holdfast.toml", std::ios::app)
        << fmt::format("[[target]]\nname = '{0}'\ntype = 'http'\nbody = '{0}'\nurl = '{1}'\nkeep_headers = ['*']\n",
                       body, server_.url('/' + body));
  }
  shell_.start();
  const HttpReply reply =
      submit({"POST", "/a", {{"authorization", "Bearer s3cret"}, {"private-token", "s3cret"}, {"unit", "CHF"}}, "{}"});
  const auto is_answered = [&] {
    return !arrived_at("/raw").body.empty() && !arrived_at("/envelope").body.empty() &&
           output_of("spool list").find("bad ***") != std::string::npos;
  };
  ASSERT_TRUE(eventually(is_answered, kLimit, kPause));
  std::string shown = output_of("spool show --json " + parse_json(reply.body).value_or(Json())["id"].text());
  EXPECT_CONTAINS(shown, "CHF");
  shown += output_of("spool list") + output_of("status --json") + arrived_at("/envelope").body;
  for (const auto& [name, value] : arrived_at("/raw").headers) shown += value;
  EXPECT_EQ(shown.find("s3cret"), std::string::npos) << shown;
}

TEST_F(HttpRelay, DeleteOfAMissingResource_IsRejected) {
  server_.answer_with([](const StubRequest&) { return StubAnswer{404, {}, "gone"}; });
  ASSERT_NO_FATAL_FAILURE(start());
  ASSERT_EQ(HttpConnection(port_).exchange("DELETE /pumps/7 HTTP/1.1\r\n\r\n").status, 200);
  EXPECT_TRUE(eventually([&] { return output_of("spool list").find("rejected_by: api") != std::string::npos; }, kLimit,
                         kPause));
}

TEST_F(HttpRelay, Delete_IsNotSentWithAnotherMethod) {
  shell_.init(fmt::format("box --relay --listen 127.0.0.1:{} --to {}", port_, server_.url("")));
  shell_.ok("sed -i '/^..target..$/,$ s/^relay = true//' box/holdfast.toml");
  shell_.start();
  submit({"DELETE", "/pumps/7", {}, ""});
  submit({"POST", "/pumps/8", {}, "{}"});
  EXPECT_TRUE(eventually([&] { return output_of("status --json").find("set relay = true") != std::string::npos; },
                         kLimit, kPause));
  EXPECT_TRUE(counts("delivered", 1));
  EXPECT_EQ(arrived_at("/pumps/7").method, "");
}

TEST_F(HttpRelay, RecordKey_DependsOnTheUserAndOnTokens_ButNotOnAShortPassword) {
  ASSERT_NO_FATAL_FAILURE(start());
  const auto key_for = [&](const std::string& login) {
    const HttpReply reply = submit(
        {"POST", "/pay", {{"authorization", "Basic " + to_base64(as_bytes(login))}, {"idempotency-key", "1"}}, "{}"});
    return parse_json(reply.body).value_or(Json())["key"].text();
  };
  EXPECT_EQ(key_for("till:summer"), key_for("till:winter"));
  EXPECT_NE(key_for("till:summer"), key_for("pump:summer"));
  EXPECT_NE(key_for("api:" + std::string(20, 'a')), key_for("api:" + std::string(20, 'b')));
}

TEST_F(HttpRelay, Url_GetsEachVariableOnce) {
  for (const auto& [typed, written] : Replacements{{"", "{path}{query}"},
                                                   {"/otlp/", "/otlp/{path}{query}"},
                                                   {"/in?key=1", "/in{path}?key=1{query}"},
                                                   {"{path}", "{path}{query}"},
                                                   {"{query}", "{path}{query}"},
                                                   {"/{site}{path}{query}", "/{site}{path}{query}"}}) {
    const std::string output = shell_.init("box --relay --to " + shell_word(server_.url(typed)));
    EXPECT_EQ(output.find("--relay"), std::string::npos) << output;
    EXPECT_CONTAINS(file_text(shell_ / "box/holdfast.toml"), '"' + server_.url(written) + '"');
    fs::remove_all(shell_ / "box");
  }
}

TEST_F(HttpRelay, Init_KeepsTheOrder_OnlyForARelay) {
  EXPECT_CONTAINS(shell_.init("box --relay --to " + server_.url("")), "reads must still go to the API");
  EXPECT_CONTAINS(file_text(shell_ / "box/holdfast.toml"), "\nkeep_order = true");
  shell_.expect_clean_check();
  shell_.init("plain --to " + server_.url());
  EXPECT_EQ(file_text(shell_ / "plain/holdfast.toml").find("\nkeep_order"), std::string::npos);
}

TEST_F(HttpRelay, InitWithoutTheFlag_KeepsItsUrl_AndNamesTheFlag) {
  const std::string output = shell_.init("box --to " + server_.url());
  EXPECT_CONTAINS(output, "--relay");
  EXPECT_CONTAINS(file_text(shell_ / "box/holdfast.toml"), '"' + server_.url() + "{reading_query}\"");
  EXPECT_EQ(shell_.init("files --from ./drop --to " + server_.url()).find("--relay"), std::string::npos);
}

TEST_F(HttpRelay, OtherSourceOrTarget_IsRefused) {
  for (const std::string& options : Lines{"--to out", "--from ./drop --to " + server_.url(),
                                          "--listen mqtt://" + free_address() + " --to " + server_.url()}) {
    const ProgramAnswer answer = shell_.run("holdfast init box --relay " + options);
    EXPECT_EQ(answer.code, 2);
    EXPECT_CONTAINS(answer.err, "--relay passes on HTTP requests");
    EXPECT_TRUE(fs::is_empty(shell_.home()));
  }
}

TEST_F(HttpRelay, ExpiredSignature_IsExplainedBySpoolList_AlsoAfterASync) {
  server_.answer_with([](const StubRequest&) { return StubAnswer{401, {}, "timestamp too old"}; });
  ASSERT_NO_FATAL_FAILURE(start());
  ASSERT_EQ(submit({"POST", "/hook", {{"webhook-signature", "v1,a"}}, "{}"}).status, 200);
  const auto shows = [&](const char* command, const char* text) {
    return output_of(command).find(text) != std::string::npos;
  };
  EXPECT_TRUE(eventually([&] { return shows("spool list", "target_said: timestamp too old"); }, kLimit, kPause));
  EXPECT_TRUE(eventually([&] { return shows("status --json", "no login of its own"); }, kLimit, kPause));
  EXPECT_FALSE(shows("status --json", "too old"));
  EXPECT_FALSE(fs::exists(shell_ / "box/state/rejections.state"));
  shell_.stop();
  EXPECT_EQ(shell_.run("holdfast sync -c box/holdfast.toml").code, 75);
  EXPECT_TRUE(shows("spool list", "refused_by: api") && shows("spool list", "timestamp too old"));
  EXPECT_FALSE(shows("spool list", "rejected_by") || shows("status", "was rejected"));
}

// The receiver refuses three items of each export.
class OtlpRefusal : public HttpRelay, public testing::WithParamInterface<const char*> {
 protected:
  OtlpRefusal() {
    server_.answer_with([](const StubRequest&) { return StubAnswer{200, {}, "\n\x07\x08\x03\x12\x03old"}; });
  }
  static std::string reason() { return GetParam(); }
  static std::string logs() {
    return fmt::format(R"({{"logRecords":[{}]}})", reason() == "rejected" ? "{},{},{}" : "{},{},{},{}");
  }
};

INSTANTIATE_TEST_SUITE_P(Reasons, OtlpRefusal, testing::Values("partly_stored", "rejected"));

TEST_P(OtlpRefusal, GatewayWhoseOtherTargetFails_SendsTheRecordOnce_UntilItIsRequeued) {
  HttpStub other([seen = 0](const StubRequest&) mutable { return StubAnswer{++seen <= 2 ? 500 : 204, {}, ""}; });
  const std::string hub = free_address();
  shell_.ok(fmt::format("holdfast gateway init hub --listen {} --web {} --to {}", hub, free_address(),
                        server_.url("/v1/logs")));
  std::ofstream(shell_ / "hub/gateway.toml", std::ios::app)
      << fmt::format("[[target]]\nname = 'other'\ntype = 'http'\nurl = '{}'\n", other.url());
  shell_.init(
      fmt::format("box --site s --listen 127.0.0.1:{} --to http://{} --gateway-key hub/gateway.key.pub", port_, hub));
  shell_.ok("holdfast gateway add -c hub/gateway.toml \"$(cat box/device.key.pub)\" s '>'");
  shell_.start("holdfast gateway -c hub/gateway.toml");
  shell_.start();
  ASSERT_EQ(submit({"POST", "/logs", {}, logs()}).status, 201);
  ASSERT_TRUE(counts("quarantined", 1));
  EXPECT_EQ(other.requests(), 3);
  EXPECT_EQ(server_.requests(), 1);
  server_.answer_with([](const StubRequest&) { return StubAnswer(); });
  shell_.ok("holdfast quarantine requeue reason=" + reason() + " -c box/holdfast.toml");
  EXPECT_TRUE(counts("delivered", 1));
}

TEST_P(OtlpRefusal, Requests_AreQuarantined_WithoutARepeat) {
  ASSERT_NO_FATAL_FAILURE(start());
  for (int sent = 0; sent < 20; ++sent) ASSERT_EQ(submit({"POST", "/v1/logs", {}, logs()}).status, 200);
  ASSERT_TRUE(counts("quarantined", 20));
  EXPECT_EQ(server_.requests(), 20);
  const std::string list = output_of("quarantine list");
  EXPECT_CONTAINS(list, reason());
  EXPECT_EQ(list.find("partly_stored") == std::string::npos, reason() == "rejected");
  EXPECT_CONTAINS(list, "3 items were refused: old");
}

TEST_F(HttpRelay, HeadersThatConnectionNames_AreNotPassedOn_ExceptThoseThatHoldfastReads) {
  ASSERT_NO_FATAL_FAILURE(start());
  const StubRequest request{"POST",
                            "/orders",
                            {{"connection", "keep-alive, X-Hop,\tx-hop-token"},
                             {"Connection", "X-Other-Hop, Idempotency-Key, Content-Encoding"},
                             {"x-hop", "secret"},
                             {"x-hop-token", "secret"},
                             {"x-other-hop", "secret"},
                             {"x-hop-count", "2"},
                             {"content-encoding", "br"},
                             {"idempotency-key", "7"}},
                            "{}"};
  EXPECT_CONTAINS(submit(request).body, R"("duplicate":false)");
  EXPECT_CONTAINS(submit(request).body, R"("duplicate":true)");
  ASSERT_TRUE(counts("delivered", 1));
  const StubRequest relayed = arrived_at("/orders");
  for (const auto& [name, value] : relayed.headers) EXPECT_NE(value, "secret") << name;
  EXPECT_EQ(relayed.header("x-hop-count"), "2");
  EXPECT_EQ(relayed.header("content-encoding"), "br");
  EXPECT_EQ(relayed.header("idempotency-key"), "7");
}

// The mock stores the events before a bad one and responds with 400, as Splunk's HTTP Event Collector does.
TEST_F(HttpRelay, SplitLines_StoresTheEventsAroundABadOneOnce) {
  Texts events;
  server_.answer_with([&](const StubRequest& request) {
    const std::lock_guard lock(mutex_);
    std::istringstream lines(request.body);
    for (std::string line; std::getline(lines, line); events.insert(line)) {
      if (line == "{}") return StubAnswer{400, {}, R"({"text":"No data","code":5})"};
    }
    return StubAnswer{200, {}, R"({"text":"Success","code":0})"};
  });
  shell_.init(fmt::format("box --relay --listen 127.0.0.1:{} --to {}", port_, server_.url("")));
  shell_.ok("sed -i 's/^#split/split/' box/holdfast.toml");
  shell_.expect_clean_check();
  ASSERT_NO_FATAL_FAILURE(shell_.start());
  ASSERT_EQ(submit({"POST", "/services/collector", {}, "{\"event\":1}\n{}\n{\"event\":2}"}).status, 200);
  ASSERT_TRUE(counts("delivered", 2));
  ASSERT_TRUE(eventually(
      [&] {
        return output_of("spool list").find("No data") != std::string::npos ||
               output_of("quarantine list").find("No data") != std::string::npos;
      },
      kLimit, kPause));
  ASSERT_EQ(submit({"POST", "/services/collector", {}, "{\"event\":3}"}).status, 200);
  ASSERT_TRUE(counts("quarantined", 1) && counts("delivered", 3));
  const std::lock_guard lock(mutex_);
  EXPECT_EQ(events, (Texts{"{\"event\":1}", "{\"event\":2}", "{\"event\":3}"}));
}

TEST_F(HttpRelay, SplitInfluxRequest_KeepsItsRow_AndEveryValue) {
  shell_.init(fmt::format("box --listen 127.0.0.1:{} --to {}", port_, server_.url("/{key}")));
  shell_.ok(R"(sed -i 's/^#split/split/; s/^#body.*/body = "influx"/' box/holdfast.toml)");
  shell_.expect_clean_check();
  shell_.start();
  ASSERT_EQ(submit({"POST", "/write", {}, "m a=1\nm b=2\nm a=3\n"}).status, 201);
  ASSERT_EQ(submit({"POST", "/log", {}, "n a=1\nn b=2\n"}).status, 201);
  ASSERT_TRUE(counts("delivered", 5));
  std::map<std::string, std::string> times;
  const std::lock_guard lock(mutex_);
  for (const auto& [path, request] : arrived_) times[request.body.substr(0, 5)] = request.body.substr(6);
  EXPECT_EQ(times.at("m a=1"), times.at("m b=2"));
  EXPECT_LT(times.at("m a=1"), times.at("m a=3"));
  EXPECT_LT(times.at("n a=1"), times.at("n b=2"));
}

}  // namespace
}  // namespace holdfast

// What the clients and servers of known HTTP protocols need, with the settings that `init` writes, against a mock.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <mutex>

#include "appliance/base/json.h"
#include "tests/integration/shell.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

StubAnswer html_answer(std::string body) {
  return {200, {{"Content-Type", "text/html; charset=utf-8"}}, std::move(body)};
}

StubAnswer sign_in_page() {
  return html_answer("\n<!DOCTYPE html>\n<html><body>Please sign in</body></html>");
}

class HttpProtocols : public testing::Test {
 protected:
  void start(const std::string& options, const std::string& path = "") {
    shell_.init(fmt::format("box {} --listen 127.0.0.1:{} --to '{}'", options, port_, server_.url(path)));
    shell_.start();
  }
  // The device has `options`, and the hub has `hub_options`.
  void start_behind_hub(const std::string& hub_options, const std::string& options = "--relay") {
    const std::string hub = free_address();
    shell_.ok(fmt::format("holdfast gateway init hub {} --listen {} --web {}", hub_options, hub, free_address()));
    shell_.init(fmt::format("box {} --site s --listen 127.0.0.1:{} --to http://{} --gateway-key {}", options, port_,
                            hub, "hub/gateway.key.pub"));
    shell_.ok("holdfast gateway add -c hub/gateway.toml \"$(cat box/device.key.pub)\" s '>'");
    restart_with_hub();
  }
  void restart_with_hub() {
    shell_.stop();
    shell_.start("holdfast gateway -c hub/gateway.toml");
    shell_.start();
  }
  HttpReply submit(const std::string& method, const std::string& path, const std::string& body,
                   const std::string& headers = "") const {
    return HttpConnection(port_).exchange(
        fmt::format("{} {} HTTP/1.1\r\nContent-Length: {}\r\n{}\r\n{}", method, path, body.size(), headers, body));
  }
  void respond_with(StubAnswer answer) {
    const std::scoped_lock lock(mutex_);
    answer_ = std::move(answer);
    requests_.clear();
  }
  Lines requests() {
    const std::scoped_lock lock(mutex_);
    return requests_;
  }
  Json status(const std::string& config = "box") const {
    return parse_json(shell_.run("holdfast status --json -c " + config).out).value_or(Json());
  }
  std::uint64_t count(const char* what) const { return status()["accounting"][what].count(); }
  bool reaches(const char* what, std::uint64_t number, Nanoseconds limit = kLimit) const {
    return eventually([&] { return count(what) == number; }, limit, kPause);
  }
  bool reports(const std::string& text, const std::string& config = "box") const {
    return eventually([&] { return json_text(status(config)).find(text) != std::string::npos; }, kLimit, kPause);
  }

  std::mutex mutex_;
  StubAnswer answer_;
  Lines requests_;  // "METHOD PATH BODY"
  HttpStub server_{[this](const StubRequest& request) {
    if (request.method == "OPTIONS") return StubAnswer();
    const std::scoped_lock lock(mutex_);
    requests_.push_back(fmt::format("{} {} {}", request.method, request.path, request.body));
    return request.body == "delta" ? StubAnswer{500, {}, "invalid temporality"} : answer_;
  }};
  const int port_ = free_port();
  Shell shell_;
};

struct KnownProtocol {
  const char *name, *options, *server_path, *path, *headers;
  int success;
};

class SignInPage : public HttpProtocols, public testing::WithParamInterface<KnownProtocol> {};

TEST_P(SignInPage, ConfirmsNothing_AndTheRecordArrivesLater) {
  const KnownProtocol& protocol = GetParam();
  respond_with(sign_in_page());
  start(protocol.options, protocol.server_path);
  ASSERT_EQ(submit("POST", protocol.path, "m v=1", protocol.headers).status / 100, 2);
  ASSERT_TRUE(reports("the response is a web page")) << json_text(status());
  EXPECT_EQ(count("delivered"), 0U);
  respond_with({protocol.success, {}, ""});
  shell_.ok("holdfast sync -c box");
  EXPECT_TRUE(reaches("delivered", 1));
  EXPECT_EQ(requests().size(), 1U);
}

INSTANTIATE_TEST_SUITE_P(
    Protocols, SignInPage,
    testing::Values(KnownProtocol{"Influxdb", "--preset influxdb", "?db=a", "/pump", "", 204},
                    KnownProtocol{"PlainEndpoint", "", "/api/readings", "/pump", "", 200},
                    KnownProtocol{"WriteUrl", "", "/write?db=a", "/pump", "", 204},
                    KnownProtocol{"Otlp", "--preset otlp", "", "/v1/logs", "", 200},
                    KnownProtocol{"Prometheus", "--preset prometheus", "/push", "/metrics", "", 200},
                    KnownProtocol{"RelayedBulk", "--relay", "", "/logs/_bulk", "", 200},
                    KnownProtocol{"RelayedWrite", "--relay", "", "/api/v2/write?bucket=a", "", 204},
                    KnownProtocol{"RelayedRemoteWrite", "--relay", "", "/push",
                                  "X-Prometheus-Remote-Write-Version: 0.1.0\r\n", 204}),
    [](const auto& one) { return one.param.name; });

TEST_F(HttpProtocols, RelayedRequest_MayBeConfirmedWithAPage) {
  respond_with(html_answer("<html><p>Saved</p></html>"));
  start("--relay");
  ASSERT_EQ(submit("POST", "/save.php", "21.5").status / 100, 2);
  EXPECT_TRUE(reaches("delivered", 1));
}

TEST_F(HttpProtocols, Otlp_IsConfirmedByAFrameworksDefaultType_ButNotByAnUntypedPage) {
  start("--preset otlp");
  std::uint64_t sent = 0;
  // The last is a partial success with a warning, whose length is the code of '<'.
  for (const StubAnswer& answer : {html_answer(""), html_answer("OK\n"), html_answer(R"({"partialSuccess": {}})"),
                                   StubAnswer{200, {}, "\n<\x12:" + std::string(58, 'w')}}) {
    respond_with(answer);
    ASSERT_EQ(submit("POST", "/v1/logs", "{}").status, 200);
    ASSERT_TRUE(reaches("delivered", ++sent)) << answer.body;
  }
  respond_with({202, {}, "\xEF\xBB\xBF <HTML>"});
  ASSERT_EQ(submit("POST", "/v1/logs", "{}").status, 200);
  EXPECT_TRUE(reports("the response is a web page"));
  EXPECT_EQ(count("delivered"), sent);
}

TEST_F(HttpProtocols, InfluxWrite_NeedsStatus204_UnlessExpectIsSet) {
  respond_with({200, {}, "{}"});
  start("--preset influxdb", "/api/v2/?org=o&bucket=b");
  ASSERT_EQ(submit("POST", "/pump", "m v=1 5").status, 204);
  ASSERT_TRUE(reports("set expect = { statuses = [200] }")) << json_text(status());
  EXPECT_TRUE(requests().at(0).starts_with("POST /api/v2/write?org=o&bucket=b ")) << requests().at(0);
  EXPECT_EQ(count("delivered"), 0U);
  shell_.ok(R"(sed -i 's/^body = .*/&\nexpect = { statuses = [200] }/' box/holdfast.toml && holdfast reload -c box)");
  EXPECT_TRUE(reaches("delivered", 1));
}

TEST_F(HttpProtocols, PutOfAReading_IsWrittenToInfluxdbWithPost) {
  start("--preset influxdb", "/api/v3/write_lp?db=a");
  ASSERT_EQ(submit("PUT", "/pump", "21.5").status, 204);
  ASSERT_TRUE(reaches("delivered", 1));
  EXPECT_TRUE(requests().at(0).starts_with("POST /api/v3/write_lp?db=a&precision=nanosecond ")) << requests().at(0);
}

TEST_F(HttpProtocols, PutOfAReading_ReachesAPlainEndpoint) {
  start("", "/in");
  ASSERT_EQ(submit("PUT", "/pump?_=17", "21.5").status, 201);
  ASSERT_TRUE(reaches("delivered", 1));
  EXPECT_EQ(requests(), Lines{"POST /in 21.5"});
}

class HubWithoutRelay : public HttpProtocols, public testing::WithParamInterface<bool> {};

TEST_P(HubWithoutRelay, HoldsARequestWithAMethod_UntilItsTargetRelays) {
  const bool has_spool = GetParam();
  start_behind_hub((has_spool ? "--spool --to " : "--to ") + server_.url(""));
  ASSERT_EQ(submit("PUT", "/orders/7", "a").status, 200);
  ASSERT_EQ(submit("DELETE", "/orders/7", "").status, 200);
  ASSERT_TRUE(reports("set relay", has_spool ? "hub/gateway.toml" : "box")) << json_text(status());
  EXPECT_EQ(requests(), Lines());
  shell_.ok(R"(sed -i 's/{reading_query}"$/{path}{query}"\nrelay = true\nin_flight = 1/' hub/gateway.toml)");
  restart_with_hub();
  EXPECT_TRUE(eventually([&] { return requests().size() >= 2; }, kLimit, kPause));
  EXPECT_EQ(requests(), (Lines{"PUT /orders/7 a", "DELETE /orders/7 "}));
}

TEST_P(HubWithoutRelay, HoldsARelayedPost_UntilItsTargetRelays_OrTheHoldIsOff) {
  const bool has_spool = GetParam();
  start_behind_hub((has_spool ? "--spool --to " : "--to ") + server_.url(""));
  ASSERT_EQ(submit("POST", "/orders/7/pay", "a").status, 200);
  ASSERT_TRUE(reports("a relayed POST would lose", has_spool ? "hub/gateway.toml" : "box")) << json_text(status());
  EXPECT_EQ(requests(), Lines());
  shell_.ok(has_spool ? "sed -i /^hold_relayed_posts/d hub/gateway.toml"
                      : R"(sed -i 's/{reading_query}"$/{path}{query}"\nrelay = true/' hub/gateway.toml)");
  restart_with_hub();
  EXPECT_TRUE(eventually([&] { return !requests().empty(); }, kLimit, kPause));
  EXPECT_EQ(requests(), Lines{has_spool ? "POST / a" : "POST /orders/7/pay a"});
}

TEST_P(HubWithoutRelay, HoldsOnlyTheRequestsWithAQuery_UntilItIsIgnored) {
  const bool has_spool = GetParam();
  start_behind_hub((has_spool ? "--spool --to " : "--to ") + server_.url("/in"), "");
  shell_.ok("sed -i '/^url/s/{reading_query}//' hub/gateway.toml");
  restart_with_hub();
  for (int number = 0; number < 20; ++number)
    ASSERT_EQ(submit("POST", number % 2 == 0 ? "/weather?test=1" : "/weather", number % 2 == 0 ? "q" : "p").status,
              201);
  ASSERT_TRUE(reports("the request's query would be lost", has_spool ? "hub/gateway.toml" : "box"));
  EXPECT_TRUE(eventually([&] { return requests().size() >= 10; }, kLimit, kPause));
  EXPECT_EQ(requests(), Lines(10, "POST /in p"));
  shell_.ok("sed -i 's/^.gateway.$/&\\nignore_query = true/' hub/gateway.toml");
  restart_with_hub();
  EXPECT_TRUE(eventually([&] { return std::ranges::count(requests(), "POST /in q") == 10; }, kLimit, kPause));
}

INSTANTIATE_TEST_SUITE_P(Spool, HubWithoutRelay, testing::Bool());

TEST_F(HttpProtocols, Query_BecomesADirectoryOfRawFiles_UnlessItIsTooLong) {
  shell_.init(fmt::format("box --listen 127.0.0.1:{} --to out", port_));
  shell_.start();
  for (const char* query : {"", "?sensor=7&token=t&_=1", "?../../x", "?id=A%2F.", "?_=2"})
    ASSERT_EQ(submit("POST", std::string("/reading") + query, "21.5").status, 201);
  ASSERT_TRUE(reaches("delivered", 5));
  EXPECT_EQ(shell_.ok("find out -type f ! -name '.*' -printf '%h\\n' | LC_ALL=C sort"),
            "out/reading\nout/reading\nout/reading/%2e.%2f..%2fx=\nout/reading/id=%41%2F%2e\nout/reading/sensor=7\n");
  ASSERT_EQ(submit("POST", "/reading?id=" + std::string(200, '7'), "21.5").status, 201);
  EXPECT_TRUE(reports("the request's query would be lost"));
  EXPECT_EQ(count("delivered"), 5U);
}

TEST_F(HttpProtocols, Query_HoldsOtherRequestsOfItsSubject_OnlyWithKeepOrder) {
  shell_.init(fmt::format("box --listen 127.0.0.1:{} --to '{}'", port_, server_.url("/in")));
  shell_.ok(R"(sed -i '/^url/s/{reading_query}"$/"\nkeep_order = true/' box/holdfast.toml)");
  shell_.start();
  for (const char* path : {"/weather", "/weather?test=1", "/weather", "/other"})
    ASSERT_EQ(submit("POST", path, path).status, 201);
  ASSERT_TRUE(reports("the request's query would be lost") && reaches("delivered", 2));
  EXPECT_EQ(std::ranges::count(requests(), "POST /in /weather"), 1);
  shell_.ok("sed -i /^keep_order/d box/holdfast.toml && holdfast reload -c box");
  EXPECT_TRUE(reaches("delivered", 3) && reports("the request's query would be lost"));
  EXPECT_EQ(std::ranges::count(requests(), "POST /in /weather"), 2);
}

TEST_F(HttpProtocols, Method_WaitsAtRawFiles_AndIsStoredInJsonFiles) {
  start_behind_hub("--spool --to out");
  ASSERT_EQ(submit("POST", "/orders", "paid").status, 200);
  ASSERT_TRUE(eventually([&] { return shell_.run("grep -r paid out").code == 0; }, kLimit, kPause));
  ASSERT_EQ(submit("DELETE", "/orders/7", "").status, 200);
  ASSERT_TRUE(reports("the request's method DELETE would be lost", "hub/gateway.toml"));
  shell_.ok(R"(sed -i 's/^format = "raw"/format = "json"/; /^keep_file_names/d' hub/gateway.toml)");
  ASSERT_NO_FATAL_FAILURE(restart_with_hub());
  EXPECT_TRUE(eventually([&] { return shell_.run("grep -r DELETE out").code == 0; }, kLimit, kPause));
}

TEST_F(HttpProtocols, Method_WaitsForAColumn) {
  start_behind_hub("--spool --to postgres://user:secret@" + free_address() + "/plant");
  ASSERT_EQ(submit("DELETE", "/orders/7", "").status, 200);
  EXPECT_TRUE(reports("header:Holdfast-Method", "hub/gateway.toml")) << json_text(status("hub/gateway.toml"));
}

TEST_F(HttpProtocols, OtlpExportThatGets500_IsQuarantined_AndLaterOnesArriveInOrder) {
  respond_with({200, {}, ""});
  start("--preset otlp");
  Lines expected{"POST /v1/metrics delta"};
  ASSERT_EQ(submit("POST", "/v1/metrics", "delta").status, 200);
  for (int export_number = 0; export_number < 10; ++export_number) {
    ASSERT_EQ(submit("POST", "/v1/metrics", std::to_string(export_number)).status, 200);
    expected.push_back(fmt::format("POST /v1/metrics {}", export_number));
  }
  ASSERT_TRUE(reaches("delivered", 10, std::chrono::seconds(90)));  // Limit: rule D12 waits for 40 seconds
  Lines seen = requests();
  seen.erase(std::ranges::unique(seen).begin(), seen.end());
  EXPECT_EQ(seen, expected);
  EXPECT_TRUE(reaches("quarantined", 1));
  EXPECT_CONTAINS(shell_.run("holdfast quarantine list -c box").out, "invalid temporality");
}

class OtlpBehindHub : public HttpProtocols, public testing::WithParamInterface<bool> {};

TEST_P(OtlpBehindHub, ExportThatGets500_DoesNotStopLaterOnes) {
  respond_with({200, {}, ""});
  start_behind_hub((GetParam() ? "--preset otlp --spool --to " : "--preset otlp --to ") + server_.url(""),
                   "--preset otlp");
  for (const char* body : {"delta", "0", "1"}) ASSERT_EQ(submit("POST", "/v1/metrics", body).status, 200);
  const auto has_last = [&] { return std::ranges::count(requests(), "POST /v1/metrics 1") > 0; };
  // Limit: rule D12 waits for 40 seconds.
  ASSERT_TRUE(eventually(has_last, std::chrono::seconds(90), kPause));
  Lines seen = requests();
  seen.erase(std::ranges::unique(seen).begin(), seen.end());
  EXPECT_EQ(seen, (Lines{"POST /v1/metrics delta", "POST /v1/metrics 0", "POST /v1/metrics 1"}));
}

INSTANTIATE_TEST_SUITE_P(Spool, OtlpBehindHub, testing::Bool());

TEST_F(HttpProtocols, InfluxWriteOfManyPoints_IsStoredWhole_AlsoIfTheSpoolFillsInIt) {
  server_.stop();
  shell_.init(fmt::format("box --preset influxdb --listen 127.0.0.1:{} --to '{}'", port_, server_.url("?db=a")));
  shell_.ok(R"(sed -i 's/^max_records.*/max_records = 1000/' box/holdfast.toml)");
  shell_.start();
  std::string points;
  for (int point = 0; point < 12'000; ++point) points += fmt::format("m,well=1 v={0} {0}\n", point);
  EXPECT_EQ(submit("POST", "/write?db=a", points).status, 204);
  EXPECT_EQ(submit("POST", "/write?db=a", points).status, 503);
  EXPECT_EQ(count("taken"), 12'000U);
}

TEST_F(HttpProtocols, InfluxWriteBeyondOneCommit_IsStored) {
  server_.stop();
  start("--preset influxdb", "?db=a");
  std::string points;
  for (int point = 0; point < 20'000; ++point) points += fmt::format("m v=\"a\nb\" {}\r\n\n", point);
  EXPECT_EQ(submit("POST", "/write?db=a", points).status, 204);
  EXPECT_EQ(count("taken"), 20'000U);
}

TEST_F(HttpProtocols, VmagentsZstd_Gets415_SoThatItSendsSnappy) {
  start("--preset prometheus", "/api/v1/write");
  const std::string zstd = "Content-Encoding: zstd\r\n";
  EXPECT_EQ(submit("POST", "/api/v1/write", "a", zstd + "X-VictoriaMetrics-Remote-Write-Version: 1\r\n").status, 415);
  EXPECT_EQ(submit("POST", "/api/v1/write", "b", "Content-Encoding: snappy\r\n").status, 204);
  EXPECT_EQ(submit("POST", "/api/v1/write", "c", zstd).status, 204);
  ASSERT_TRUE(reaches("delivered", 2));
  EXPECT_EQ(requests(), (Lines{"POST /api/v1/write b", "POST /api/v1/write c"}));
  EXPECT_EQ(json_text(status()["attention"]).find("refused"), std::string::npos) << json_text(status());
}

TEST_F(HttpProtocols, ElasticsearchsClients_GetTheProductHeader) {
  start("--relay");
  const std::string product = "X-Elastic-Product: Elasticsearch";
  EXPECT_CONTAINS(submit("PUT", "/_bulk?refresh=true", "{}\n{}\n").head, product);
  EXPECT_CONTAINS(submit("POST", "/logs/_doc", "{}", "x-elastic-client-meta: es=9.0.0\r\n").head, product);
  EXPECT_EQ(submit("POST", "/orders", "{}").head.find(product), std::string::npos);
}

}  // namespace
}  // namespace holdfast

// What is particular to a gateway over HTTP: its listener, TLS, and real proxies.
#include <gtest/gtest.h>

#include <deque>
#include <random>

#include "forwarder/bundle/part.h"
#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/targets/gateway/gateway_target.h"
#include "tests/forwarder/delivered.h"
#include "tests/integration/gateway/gateway_scene.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/servers/web_proxies.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

std::string noise(std::size_t bytes, std::uint64_t seed = 1) {
  std::mt19937_64 random(seed);
  std::string text(bytes, '\0');
  std::ranges::generate(text, [&] { return static_cast<char>(random()); });
  return text;
}

std::string tls_keys(const CertificateAuthority::Pair& pair) {
  return fmt::format("tls_cert = '{}'\ntls_key = '{}'\n", pair.certificate, pair.key);
}

// The gateway delivers to `endpoint`, except for the subject "slow", whose target never answers.
class HttpGateway : public testing::Test {
 protected:
  HttpGateway() {
    write_key_pair(office.directory / "device.key", device.key);
    office.enroll(device.line());
  }

  void start(const std::string& keys = "") {
    const auto target = [](const char* name, const HttpStub& stub) {
      return fmt::format("[[target]]\nname = '{}'\ntype = 'http'\nurl = '{}'\n", name, stub.url());
    };
    gateway = std::make_unique<GatewayProgram>(
        office, url,
        target("in", endpoint) + target("slow", slow) + route({"slow"}, {"in", "slow"}) + route({">"}, {"in"}), keys);
    gateway->start();
  }
  GatewayTarget target_with(HttpGatewayOptions http) const {
    GatewayTargetOptions options;
    options.site = device.site;
    options.http = std::move(http);
    options.bundles.key_file = office.directory / "device.key";
    options.bundles.gateway_key = office.directory / "office.key.pub";
    return GatewayTarget(std::move(options));
  }
  // They do not compress.
  std::vector<DueRecord> records(std::size_t count, std::size_t bytes) {
    std::vector<DueRecord> made;
    made.reserve(count);
    while (made.size() < count) made.push_back(device.records({kSubject}, noise(bytes, device.sequence)).at(0));
    return made;
  }
  static std::string post(const TestDevice& sender, ByteView message) {
    return post_request(bundle_path(sender.key.public_key().id()), as_text(message));
  }
  std::string verdict(const TestDevice& sender, ByteView bundle, const HttpReply& reply, std::size_t count = 1) const {
    return fmt::format("{} {}", reply.status, sender.verdict(office.key, bundle, as_bytes(reply.body), count));
  }

  Office office;
  TestDevice device{"truck"};
  HttpStub endpoint, slow{[](const StubRequest&) { return StubAnswer{204, {}, "", 0s, Manner::hang}; }};
  const std::string url = new_gateway_url();
  const int port = port_of(url);
  std::unique_ptr<GatewayProgram> gateway;
};

TEST_F(HttpGateway, Requests_AreScreenedBeforeTheirBodiesAreRead) {
  start();
  TestDevice stranger{"stranger"};
  const Bytes own = device.seal(office.key, records(1, 10)), small = stranger.seal(office.key, {});
  const Bytes large = stranger.seal(office.key, stranger.records({kSubject}, noise(2000)));
  const auto exchange = [&](const std::string& request) { return HttpConnection(port).exchange(request); };
  const auto head_of = [](const std::string& request) { return request.substr(0, request.find("\r\n\r\n") + 4); };
  const std::string path = bundle_path(device.key.public_key().id());

  EXPECT_EQ(verdict(device, own, exchange(post_request("/any/prefix" + path, as_text(own)))), "200 delivered");
  EXPECT_EQ(verdict(stranger, large, exchange(head_of(post(stranger, large)))), "200 device_unknown");
  EXPECT_EQ(verdict(stranger, small, exchange(post(stranger, small))), "200 device_unknown");
  EXPECT_EQ(gateway->metric(R"(refusals_total{code="device_unknown"})"), 2);
  EXPECT_EQ(verdict(stranger, {}, exchange(post(stranger, Bytes(1024, '?')))), "200 not_a_bundle") << "it was handled";
  const std::string chunked = " HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n401\r\n";
  EXPECT_EQ(exchange("POST " + bundle_path(stranger.key.public_key().id()) + chunked).status, 413);
  EXPECT_EQ(exchange(post(stranger, own)).status, 400);
  EXPECT_EQ(exchange(post(device, large)).status, 400);
  EXPECT_EQ(exchange(head_of(post(device, Bytes(kMaxHttpMessageBytes + 1)))).status, 413);
  EXPECT_EQ(exchange("DELETE " + path + " HTTP/1.1\r\n\r\n").status, 405);
  EXPECT_EQ(exchange(post_request("/metrics", "")).status, 404);
  EXPECT_EQ(endpoint.requests(), 1);
}

TEST_F(HttpGateway, StalledUploadsUnderADevicesKeyId_AreLimited_AndDoNotLockItOut) {
  start();
  const Bytes bundle = device.seal(office.key, records(1, 100'000));
  const std::string request = post(device, bundle);
  std::deque<HttpConnection> stalled;
  while (stalled.size() < 3 * kMaxHttpRequests) stalled.emplace_back(port).send(request.substr(0, 50'000));
  const auto ended = [&] {
    return static_cast<std::size_t>(std::ranges::count_if(stalled, &HttpConnection::has_input));
  };
  EXPECT_TRUE(eventually([&] { return ended() == 2 * kMaxHttpRequests; })) << ended();
  EXPECT_EQ(verdict(device, bundle, HttpConnection(port).exchange(request)), "200 delivered");
}

TEST_F(HttpGateway, FiftySlowUploads_DelayNobody_AndFinish) {
  std::deque<TestDevice> fleet;
  std::string lines = device.line();
  while (fleet.size() < 50) lines += fleet.emplace_back(TestDevice{fmt::format("slow-{}", fleet.size())}).line();
  office.enroll(lines);
  start();
  const Bytes filler(960 << 10, '?');
  std::deque<HttpConnection> uploads;
  for (const TestDevice& sender : fleet) {
    const std::string request = post(sender, filler);
    uploads.emplace_back(port).send(std::string_view(request).substr(0, request.size() - 1));
  }
  const Bytes bundle = device.seal(office.key, records(1, 900'000));
  EXPECT_EQ(verdict(device, bundle, HttpConnection(port).exchange(post(device, bundle))), "200 delivered");
  for (HttpConnection& upload : uploads) EXPECT_EQ(upload.exchange("?").status, 200);
}

TEST_F(HttpGateway, AtAnswerWithin_OnlyUnfinishedRecordsGetARetry) {
  start("answer_within = '2s'\n");
  const Bytes bundle = device.seal(office.key, device.records({kSubject, "slow", kSubject}));
  EXPECT_EQ(verdict(device, bundle, HttpConnection(port).exchange(post(device, bundle)), 3),
            "200 delivered retry:in_progress delivered");
  EXPECT_EQ(endpoint.requests(), 3) << "one of the two targets of the second record has it";
  EXPECT_EQ(gateway->metric("bundles_in_progress"), 1);
  slow.stop();
  EXPECT_TRUE(gateway->reaches("bundles_in_progress", 0));
  EXPECT_TRUE(gateway->reaches("memory_bytes", 0));
}

TEST_F(HttpGateway, BothTransports_ServeAtOnce_AndEitherKeepsItReady) {
  NatsServer hub;
  start(gateway_keys(hub.url()));
  const auto send = [&](const std::string& to) {
    const Bytes bundle = device.seal(office.key, records(1, 10));
    return device.verdict(office.key, bundle, ask_gateway(to, device.key.public_key().id(), bundle), 1);
  };
  EXPECT_TRUE(eventually([&] { return send(hub.url()) == "delivered"; }));
  EXPECT_EQ(send(url), "delivered");
  hub.kill();
  EXPECT_TRUE(gateway->reaches(R"(alert{about="",code="not_subscribed"})", 1));
  EXPECT_EQ(gateway->get("/ready").status, 200);
  EXPECT_EQ(send(url), "delivered");
}

TEST_F(HttpGateway, DefaultNginx_PassesABacklogOfMegabytes_AndAddsLittle) {
  if (const std::string why = why_no_nginx(); !why.empty()) GTEST_SKIP() << why;
  const ReverseProxy nginx({port});
  const TcpRelay outside(nginx.port());
  GatewayTarget target = target_with({fmt::format("http://127.0.0.1:{}/holdfast", outside.port())});
  const Result<void> early = target.probe();
  ASSERT_FALSE(early.ok());
  EXPECT_STREQ(code_of(early.error()), kGatewayUnavailable);

  start();
  const std::size_t before = outside.bytes();
  ASSERT_TRUE(target.probe().ok());
  const Bytes empty = device.seal(office.key, {});
  const std::size_t receipt = ask_gateway(url, device.key.public_key().id(), empty).size();
  EXPECT_LE(outside.bytes() - before - empty.size() - receipt, 300U);

  EXPECT_EQ(deliver(target, records(60, 100'000)).count(OutcomeKind::delivered), 60U);
  EXPECT_FALSE(has(nginx.access_log(), "\" 413 "));

  // The gateway answers before nginx has passed the body on.
  office.enroll("");
  ASSERT_TRUE(gateway->reaches("enrolled_keys", 0));
  const Delivered revoked = deliver(target, records(2, 30'000));
  EXPECT_STREQ(revoked.outcomes.at(0).value_or(Outcome()).state, "device_unknown");
}

TEST_F(HttpGateway, NginxWithALowLimit_GetsSmallerBundles) {
  if (const std::string why = why_no_nginx(); !why.empty()) GTEST_SKIP() << why;
  start();
  const ReverseProxy nginx({port}, "client_max_body_size 16k;");
  GatewayTarget target = target_with({nginx.url()});
  EXPECT_EQ(deliver(target, records(200, 2000)).count(OutcomeKind::delivered), 200U);
  EXPECT_TRUE(has(nginx.access_log(), "\" 413 "));
}

TEST_F(HttpGateway, Tinyproxy_NeedsItsLogin_WithAndWithoutTls) {
  if (const std::string why = why_no_tinyproxy(); !why.empty()) GTEST_SKIP() << why;
  const ForwardProxy proxy;
  CertificateAuthority authority;
  for (const bool tls : {false, true}) {
    SCOPED_TRACE(tls);
    start(tls ? tls_keys(authority.issue("hub", "IP:127.0.0.1")) : "");
    HttpGatewayOptions http{fmt::format("{}://127.0.0.1:{}", tls ? "https" : "http", port)};
    http.client.proxy = proxy.url();
    http.client.tls_ca = authority.ca();
    const auto code = [&] {
      const Result<void> probed = target_with(http).probe();
      return std::string(probed.ok() ? "" : code_of(probed.error()));
    };
    EXPECT_EQ(code(), "proxy_refused");
    http.proxy_login_file = office.directory / "wrong.login";
    EXPECT_EQ(code(), "file_unusable");
    replace_file(http.proxy_login_file, "truck:wrong\n");
    EXPECT_EQ(code(), "proxy_refused");
    std::filesystem::remove(http.proxy_login_file);
    http.proxy_login_file = proxy.login_file();
    GatewayTarget target = target_with(http);
    EXPECT_EQ(deliver(target, records(40, 20'000)).count(OutcomeKind::delivered), 40U);
    gateway.reset();
    EXPECT_EQ(code(), "gateway_unavailable") << "an outage behind the proxy is no fault of the login";
  }
}

TEST(ProxyTunnel, ServerError_IsAnOutage_AndARefusalAFault) {
  for (const int status : {0, 403, 407, 500, 501, 502, 503, 504, 511}) {
    HttpResponse response;
    response.fault = HttpFault::proxy;
    response.proxy_status = status;
    const bool is_down = status >= 500 && status <= 504 && status != 501;
    EXPECT_STREQ(outcome_of_fault(response).value_or(Outcome()).state, is_down ? "unreachable" : "proxy_refused");
  }
}

TEST_F(HttpGateway, TargetThatAnswersEveryRecordWith503_IsNotUp_ButTheGatewayStaysReady) {
  const HttpStub busy{
      [](const StubRequest& request) { return StubAnswer{request.body == "good" ? 204 : 503, {}, ""}; }};
  gateway = std::make_unique<GatewayProgram>(
      office, url, fmt::format("[[target]]\nname = 'in'\ntype = 'http'\nurl = '{}'\n", busy.url()));
  gateway->start();
  const auto send = [&](const char* subject, const char* payload) {
    const Bytes bundle = device.seal(office.key, device.records({subject}, payload));
    EXPECT_EQ(HttpConnection(port).exchange(post(device, bundle)).status, 200);
    return gateway->metric("target_up{target=\"in\"}");
  };
  EXPECT_EQ(send("a", "refused"), 1) << "one record is no evidence";
  EXPECT_EQ(send("b", "refused"), 0);
  EXPECT_EQ(gateway->get("/ready").status, 200);
  EXPECT_EQ(send("c", "good"), 1);
}

TEST_F(HttpGateway, ReportOfAnEmptyBacklog_RemovesDeliveredParts_ButNoUnfinishedOnes) {
  start("parts_dir = 'parts'\n");
  const Channel channel = device.channel(office.key);
  const auto send = [&](ByteView message) {
    EXPECT_EQ(HttpConnection(port).exchange(post(device, message)).status, 200);
  };
  const std::vector<DueRecord> photos = records(2, 20'000);
  const SplitRecord whole({device.site, device.site}, photos[0]), half({device.site, device.site}, photos[1]);
  send(half.seal_part(channel, {0, kPartUnit}, false));
  send(whole.seal_part(channel, {0, whole.offer().size}, false));
  send(whole.seal_offer(channel));
  const auto finds = [&](const char* name) {
    return std::ranges::count(run_program({"find", office.directory / "parts", "-name", name}).out, '\n');
  };
  ASSERT_TRUE(eventually([&] { return finds("final") == 1; }, kPatience)) << gateway->log();
  BundleOrigin origin;
  origin.health = DeviceHealth();
  send(device.seal(office.key, {}, origin));
  EXPECT_TRUE(eventually([&] { return finds("*-*-*") == 2; }, kPatience)) << "one directory and its part";
  EXPECT_EQ(finds("final"), 0);
}

TEST_F(HttpGateway, RealDeviceOverTls_NamesAnUntrustedCertificate_Delivers_AndIsThenSilent) {
  CertificateAuthority authority;
  start(tls_keys(authority.issue("hub", "IP:127.0.0.1")));
  const TcpRelay link(port);
  const std::string secure = fmt::format("https://127.0.0.1:{}", link.port());
  Truck truck(office, secure, "truck-1");
  office.enroll(truck.identity.line());
  truck.publish(1, 50);
  truck.box.start();
  ASSERT_TRUE(truck.shows("certificate_refused"));
  ASSERT_EQ(truck.box.terminate(), 0);

  truck.box.configure(truck.setup(secure, "truck-1", fmt::format("tls_ca = '{}'", authority.ca())));
  truck.box.start();
  ASSERT_TRUE(taken(truck.box, 50) && truck.drains());
  EXPECT_EQ(endpoint.requests(), 50);
  ASSERT_EQ(truck.box.command({"sync"}).code, 0) << "it waits for the report that closes a delivery";
  const std::size_t bytes = link.bytes();
  // Limit: the wait is expected to expire.
  EXPECT_FALSE(eventually([&] { return link.bytes() != bytes; }, 1s));
}

}  // namespace
}  // namespace holdfast

// Several gateways, of which some are broken; and the NATS configurations of docs/guides/fleet/gateway-nats.md.
#include <gtest/gtest.h>

#include <atomic>
#include <future>

#include "forwarder/bundle/bundle_path.h"
#include "forwarder/bundle/roll_call.h"
#include "forwarder/targets/gateway/gateway_factory.h"
#include "tests/forwarder/delivered.h"
#include "tests/integration/gateway/gateway_pair.h"
#include "tests/support/gateway_requester.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/servers/nginx_server.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr const char* kSubject = "telemetry.a";
constexpr std::size_t kDevices = 4;
constexpr int kCalls = 8;  // if each went to either gateway, a fleet could hardly avoid the broken one by luck

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

// A device's gateway target without its forwarder, so that the test sees every attempt.
class Sender {
 public:
  Sender(TestDevice& device, const std::string& keys, Nanoseconds silence_limit = 15s) : device_(device) {
    Findings findings;
    GatewayTargetOptions options;
    const auto syntax = ConfigTable::parse(keys, findings, [&](ConfigTable& in) {
      options = GatewayTargetFactory(in, TargetContext{device.site, "office", {}}).options();
    });
    CHECK(!syntax && findings.errors().empty());
    options.silence_limit = silence_limit;
    target_ = std::make_unique<GatewayTarget>(std::move(options));
  }

  // Sends a new record. Returns "delivered", or the code of the failure.
  std::string send() {
    const Delivered delivered = deliver(*target_, device_.records({kSubject}));
    if (!delivered.result) return code_of(delivered.result.error());
    const Outcome outcome = delivered.outcomes.front().value_or(retry("unreported"));
    return is_accepted(outcome) ? "delivered" : outcome.state;
  }
  int failures_in(int calls) {
    int failures = 0;
    for (int call = 0; call < calls; ++call) failures += send() == "delivered" ? 0 : 1;
    return failures;
  }

 private:
  TestDevice& device_;
  std::unique_ptr<Target> target_;
};

std::unique_ptr<NatsConnection> connect_as(const GatewayPair& pair, const std::string& login) {
  NatsOptions options;
  options.url = pair.url(login);
  auto connection = NatsConnection::connect(options);
  CHECK(connection.ok());
  return *std::move(connection);
}

// The gateway that has received bundles, if only one has.
std::size_t chosen_of(GatewayPair& pair) {
  const bool first = pair[0].metric("bundles_total") > 0, second = pair[1].metric("bundles_total") > 0;
  EXPECT_NE(first, second);
  return first ? 0 : 1;
}

std::string http_target(const HttpStub& stub) {
  return fmt::format("[[target]]\nname = \"web\"\ntype = \"http\"\nurl = \"{}\"\n", stub.url());
}

class Failover : public testing::TestWithParam<Balancer> {
 protected:
  void SetUp() override {
    if (GetParam() != Balancer::nats && !why_no_nginx().empty()) GTEST_SKIP() << why_no_nginx();
  }

  // Of the device that had most.
  static int most_failures(GatewayPair& pair) {
    std::vector<std::future<int>> runs;
    runs.reserve(pair.devices().size());
    for (TestDevice& device : pair.devices()) {
      runs.push_back(
          std::async(std::launch::async, [&] { return Sender(device, pair.target_keys(device)).failures_in(kCalls); }));
    }
    int most = 0;
    for (std::future<int>& run : runs) most = std::max(most, run.get());
    return most;
  }
};

INSTANTIATE_TEST_SUITE_P(Balancers, Failover,
                         testing::Values(Balancer::nats, Balancer::nginx_round_robin, Balancer::nginx_hash),
                         [](const auto& each) { return balancer_name(each.param); });

TEST_P(Failover, GatewayWithoutItsTarget_WithAnOldDevicesFile_OrFrozen_CostsNoAttempt) {
  GatewayPair pair(GetParam(), kDevices);
  pair.start(0);
  pair.start_without_target(1);
  EXPECT_EQ(most_failures(pair), 0) << "without its target";
  pair[1].kill();
  pair[1].write_devices("");
  pair.start(1);
  EXPECT_EQ(most_failures(pair), 0) << "with an old devices file";
  pair[1].write_devices(pair.device_lines());
  ASSERT_TRUE(eventually([&] { return pair[1].metric("enrolled_keys") == kDevices; }));
  pair[1].freeze();
  EXPECT_EQ(most_failures(pair), 0) << "frozen";
  EXPECT_EQ(pair.stored(), 3 * kDevices * kCalls);
}

TEST_P(Failover, FaultThatOnlyARecordShows_CostsEachDeviceOneAttempt) {
  const HttpStub failing([](const StubRequest&) { return StubAnswer{500, {}, ""}; });
  GatewayPair pair(GetParam(), kDevices);
  pair[0].write_devices(pair.device_lines("other.>"));
  pair.start(0);
  pair.start(1);
  EXPECT_LE(most_failures(pair), 1) << "outdated subjects";
  pair[0].kill();
  pair[0].write_devices(pair.device_lines());
  pair.start(0, http_target(failing));
  EXPECT_LE(most_failures(pair), 1) << "a target that answers 500";
}

TEST_P(Failover, AllGatewaysBroken_ShowTheCause_AndGetEachAttemptOnce) {
  GatewayPair pair(GetParam(), 1);
  pair.start_without_target(0);
  pair.start_without_target(1);
  TestDevice& device = pair.devices().front();
  Sender sender(device, pair.target_keys(device));
  for (int call = 0; call < kCalls; ++call) EXPECT_EQ(sender.send(), "unreachable");
  EXPECT_EQ(pair[0].metric("bundles_total") + pair[1].metric("bundles_total"), kCalls);
  for (const std::size_t index : {0, 1}) pair[index].write_devices("");
  ASSERT_TRUE(eventually([&] { return pair[0].metric("enrolled_keys") + pair[1].metric("enrolled_keys") == 0; }));
  for (int call = 0; call < 2; ++call) EXPECT_EQ(sender.send(), "device_unknown");
}

TEST(FailoverOverHttp, Gateway_SaysWhetherItIsReady) {
  if (!why_no_nginx().empty()) GTEST_SKIP() << why_no_nginx();
  GatewayPair pair(Balancer::nginx_hash, 1);
  pair.start(0);
  pair.start_without_target(1);
  const std::string known = bundle_path(pair.devices().front().key.public_key().id());
  const auto status = [&](std::size_t index, const std::string& path) {
    return web_request(pair[index].http_port(), path).status;
  };
  EXPECT_EQ(status(0, "/v1/ready"), 204);
  EXPECT_EQ(status(0, known), 204);
  EXPECT_EQ(status(0, bundle_path({})), 403);
  EXPECT_EQ(status(1, "/v1/ready"), 503);
  EXPECT_EQ(status(1, known), 403);
}

TEST(FailoverOverNats, Device_KeepsToOneGateway_AlsoAfterItsRestart_AndLeavesItWhenItsTargetFails) {
  std::array<HttpStub, 2> receivers;
  GatewayPair pair(Balancer::nats, 1);
  for (const std::size_t index : {0, 1}) pair.start(index, http_target(receivers.at(index)));
  TestDevice& device = pair.devices().front();
  Sender sender(device, pair.target_keys(device));
  EXPECT_EQ(sender.failures_in(2 * kCalls), 0);
  const std::size_t chosen = chosen_of(pair);
  pair[chosen].kill();
  pair.start(chosen, http_target(receivers.at(chosen)));
  EXPECT_EQ(sender.failures_in(kCalls), 0);
  EXPECT_EQ(chosen_of(pair), chosen);
  receivers.at(chosen).stop();
  EXPECT_EQ(sender.failures_in(kCalls), 1);
  EXPECT_EQ(receivers.at(1 - chosen).requests(), kCalls - 1);
}

TEST(FailoverOverNats, GatewayThatFreezesAfterDelivering_IsLeftSoon_AndTheDuplicatesAreExpected) {
  const HttpStub hanging([](const StubRequest&) { return StubAnswer{200, {}, "", {}, Manner::hang}; });
  GatewayPair pair(Balancer::nats, 1);
  pair.start(0, pair.stream_target() + http_target(hanging));
  const int port = free_port();
  Appliance box(holdfast_binary(), pair.device_setup(pair.devices().front(), port));
  box.start();
  ASSERT_TRUE(eventually([&] { return pair[0].metric("bundles_total") > 0; }));
  pair.start(1);
  ASSERT_TRUE(eventually([&] { return web_request(port, "/").status != 0; }));
  ASSERT_EQ(HttpConnection(port).exchange(post_request("/telemetry/a", "1\n2\n3\n")).status, 201);
  ASSERT_TRUE(eventually([&] { return pair.stored() == 3; }));
  pair[0].freeze();
  // Limit: below the target's timeout.
  EXPECT_TRUE(eventually([&] { return box.target("office")["duplicates"].count() == 3; }, 12s, 50ms))
      << pretty_json_text(box.status());
  EXPECT_FALSE(has(pretty_json_text(box.status()), "\"code\": \"duplicate_unexpected\""));
  EXPECT_FALSE(box.log_has("duplicate_unexpected"));
  EXPECT_EQ(pair.stored(), 3U);
}

TEST(FailoverOverNats, GatewayLimitedToTheQueueGroup_LeavesAddressedBundlesAlone_AndWorksByItself) {
  const std::string users = with_replaced(GatewayPair::kUsers, "users: [",
                                          R"(users: [{ user: limited, password: p,
      permissions: { subscribe: ["holdfast.gateway holdfast-gateway", "_INBOX.>"] } }
      )");
  HttpStub limited_receiver, receiver;
  GatewayPair pair(Balancer::nats, 1, users);
  pair.start(0, http_target(limited_receiver), "limited:p");
  pair.start(1, http_target(receiver));
  ASSERT_TRUE(eventually([&] { return has(pair[0].log(), "devices cannot choose this gateway"); })) << pair[0].log();
  TestDevice& device = pair.devices().front();
  EXPECT_EQ(Sender(device, pair.target_keys(device)).failures_in(4 * kCalls), 0);
  EXPECT_EQ(limited_receiver.requests() + receiver.requests(), 4 * kCalls);
  pair[1].kill();
  EXPECT_EQ(Sender(device, pair.target_keys(device)).send(), "delivered");
}

TEST(GatewayAccounts, SlowReceipt_Arrives_AndKeepAlivesStayEmpty) {
  // Each part waits, so they run together.
  const auto sends = [](const std::string& accounts, Nanoseconds delay) {
    const HttpStub slow([delay](const StubRequest&) { return StubAnswer{StubAnswer().status, {}, "", delay}; });
    GatewayPair pair(Balancer::nats, 2, accounts);
    pair.start(0, http_target(slow));
    std::atomic<int> keep_alives = 0, receipts = 0;
    TestDevice& old = pair.devices().back();
    const Bytes bundle = old.seal(pair.key(), old.records({kSubject}));
    const auto connection = connect_as(pair, "truck-07:TRUCK_PASSWORD");
    const std::string inbox = connection->new_inbox();
    const auto count = [&](const NatsMessage& message) {
      if (message.payload().empty() && message.status() == 0) {
        ++keep_alives;
      } else if (old.verdict(pair.key(), bundle, message.payload(), 1) == "delivered") {
        ++receipts;
      }
    };
    CHECK(connection->subscribe(inbox, count).ok() && connection->publish(kGatewaySubject, inbox, {}, bundle).ok());
    TestDevice& device = pair.devices().front();
    EXPECT_EQ(Sender(device, pair.target_keys(device)).send(), "delivered");
    EXPECT_TRUE(eventually([&] { return receipts == 1; }));
    return keep_alives.load();
  };
  const std::string documented = documented_block("accounts {");
  auto by_default = std::async(std::launch::async, sends, with_replaced(documented, ", response_type: Stream", ""), 6s);
  EXPECT_GE(sends(documented, 12500ms), 1);
  EXPECT_EQ(by_default.get(), 0);
}

TEST(GatewayInboxPrefix, DocumentedHub_WorksWithTls_AndAUserGetsOnlyItsOwnReplies) {
  CertificateAuthority authority;
  const CertificateAuthority::Pair certificate = authority.issue("hub", "DNS:localhost");
  std::string hub = documented_block("authorization {");
  hub = with_replaced(hub.substr(hub.find("tls {")), "/etc/nats/hub.pem", '"' + certificate.certificate + '"');
  hub = with_replaced(hub, "/etc/nats/hub.key", '"' + certificate.key + '"');
  // The gateway's own connections, to the subject, the fleet bucket and the target, must keep to their prefix too.
  hub = with_replaced(hub, "  ]\n",
                      R"({ user: narrow, password: p,
      permissions: { subscribe: ["holdfast.gateway", "_INBOX.hub.>"] } } ])"
                      "\n");
  const NatsServer server({.extra = hub});
  const std::string address = fmt::format("localhost:{}", server.port());
  const TemporaryDirectory files;
  const std::string init = with_replaced(documented_block("holdfast init scratch"), "hub.example:4222", address);
  const ProgramAnswer created =
      run_program({"/bin/sh", "-c",
                   fmt::format("cd '{}' && SSL_CERT_FILE='{}' '{}' {}", files.path(), authority.ca(), holdfast_binary(),
                               init.substr(init.find("init")))});
  ASSERT_EQ(created.code, 0) << created.out << created.err;

  const KeyPair key = new_key_pair();
  TestDevice device{"truck-07"};
  write_key_pair(files / "office.key", key);
  write_key_pair(files / "device.key", device.key);
  replace_file(files / "devices", device.line());
  replace_file(files / "password", "TRUCK_PASSWORD");
  const std::string ca = fmt::format("tls_ca = \"{}\"\n", authority.ca());
  const std::string narrow = fmt::format("url = \"tls://narrow:p@{}\"\ninbox_prefix = \"_INBOX.hub\"\n{}", address, ca);
  const int port = free_port();
  replace_file(files / "gateway.toml",
               fmt::format("[gateway]\n{0}key_files = [\"office.key\"]\ndevices = \"devices\"\n[web]\nlisten = "
                           "\"127.0.0.1:{1}\"\n[[target]]\nname = \"hub\"\ntype = \"nats\"\n{0}",
                           narrow, port));
  Program gateway;
  gateway.start({holdfast_binary(), "gateway", "--config", files / "gateway.toml"}, {files / "log", files / "log"});
  ASSERT_TRUE(eventually([&] { return web_request(port, "/ready").status == 200; })) << file_text(files / "log");

  std::string keys = with_replaced(documented_block("inbox_prefix ="), "hub.example:4222", address);
  keys = with_replaced(keys, "/etc/holdfast/nats.password", files / "password");
  keys +=
      fmt::format("{}gateway_key = \"{}\"\nkey_file = \"{}\"\n", ca, files / "office.key.pub", files / "device.key");
  EXPECT_EQ(Sender(device, keys).send(), "delivered") << file_text(files / "log");
  EXPECT_FALSE(has(file_text(server.log_file()), "Subscription Violation - User \"narrow\", Subject \"_INBOX"));
  for (const char* foreign : {"_INBOX.truck-08", "_INBOX"})
    EXPECT_EQ(Sender(device, with_replaced(keys, "_INBOX.truck-07", foreign)).send(), "gateway_not_permitted");
}

TEST(GatewayInboxPrefix, PrefixToWhichAGatewayWouldNotReply_IsAnError) {
  for (const char* prefix : {"", "replies", "_INBOX.", "_INBOX.*", "_INBOX.>", "_INBOX.a b"}) {
    Findings findings;
    const std::string keys =
        fmt::format("url = \"hub\"\ngateway_key = \"/a\"\nkey_file = \"/b\"\ninbox_prefix = \"{}\"", prefix);
    EXPECT_FALSE(ConfigTable::parse(keys, findings, [](ConfigTable& in) {
      const GatewayTargetFactory factory(in, TargetContext{"truck-07", "office", {}});
    }));
    ASSERT_EQ(findings.errors().size(), 1U) << prefix;
    EXPECT_TRUE(has(findings.errors().front().text, "begins with _INBOX")) << findings.errors().front().text;
  }
}

// --- The rules, on a simulated clock

constexpr GatewayInstance kFirst{1}, kSecond{2};
constexpr Nanoseconds kStart = 100h;

TEST(RollCall, Vectors_GiveTheirResults) {
  const RollCall call{RollCall::Purpose::check, GatewayInstance{0x04030201}, {1, 1, 1, 1, 1, 1, 1, 1}, {}};
  const std::string vectors = file_text(source_dir() + "/forwarder/bundle/vectors.txt");
  EXPECT_TRUE(has(vectors, "roll call ok " + to_hex(encode_roll_call(call)) + '\n'));
  EXPECT_TRUE(has(vectors, "roll answer ok " + to_hex(encode_roll_answer({call.current, true})) + '\n'));
  EXPECT_TRUE(has(vectors, "roll addressed ok " + to_hex(address_message(call.current, as_bytes("HFNO\1"))) + '\n'));
  std::istringstream lines(vectors);
  int checked = 0;
  for (std::string line; std::getline(lines, line);) {
    std::string kind, name, expected, hex;
    if (!(std::istringstream(line) >> kind >> name >> expected >> hex) || kind != "roll") continue;
    Bytes bytes;
    for (std::size_t at = 0; at < hex.size(); at += 2)
      bytes.push_back(static_cast<std::uint8_t>(std::stoi(hex.substr(at, 2), nullptr, 16)));
    EXPECT_EQ(read_roll_call(bytes) || read_roll_answer(bytes) || read_addressed(bytes), expected == "ok") << name;
    ++checked;
  }
  EXPECT_GE(checked, 8);
}

TEST(RollCall, BetterGateway_AnswersFirst) {
  ASSERT_TRUE(init_crypto());
  const auto delay = [](RollCall::Purpose purpose, GatewayInstance own, Readiness readiness) {
    return answer_delay({purpose, kFirst}, own, readiness);
  };
  using enum RollCall::Purpose;
  const std::array best_first{delay(choose, kFirst, Readiness::ready), delay(choose, kSecond, Readiness::ready),
                              delay(choose, kFirst, Readiness::failing), delay(choose, kSecond, Readiness::failing),
                              delay(choose, kFirst, Readiness::keys_unknown)};
  for (std::size_t rank = 1; rank < best_first.size(); ++rank)
    EXPECT_GT(best_first.at(rank), best_first.at(rank - 1) + 150ms) << rank;
  EXPECT_EQ(delay(check, kFirst, Readiness::failing), 0s);
  EXPECT_GE(delay(check, kSecond, Readiness::ready), 1s);
}

// In an hour in which an attempt fails every second.
int roll_calls_in_an_outage(const std::function<void(GatewayChoice&, Nanoseconds)>& reply) {
  GatewayChoice choice;
  int calls = 0;
  for (Nanoseconds now = kStart; now < kStart + 1h; now += 1s) {
    if (!choice.should_choose(now > kStart, now)) continue;
    ++calls;
    choice.begin(RollCall::Purpose::choose, now);
    reply(choice, now);
  }
  return calls;
}

TEST(GatewayChoice, Outage_CostsAboutOneRollCallAMinute_AndNoneWithoutAGateway) {
  EXPECT_LE(roll_calls_in_an_outage([](GatewayChoice& one, Nanoseconds now) { one.note_answer({kFirst}, now); }), 66);
  EXPECT_LE(roll_calls_in_an_outage([](GatewayChoice&, Nanoseconds) {}), 66);
  EXPECT_EQ(roll_calls_in_an_outage([](GatewayChoice& one, Nanoseconds) { one.note_no_gateway(); }), 1);
}

TEST(GatewayChoice, SlowTarget_SoonCausesNoMoreChecks) {
  GatewayChoice choice;
  choice.begin(RollCall::Purpose::choose, kStart);
  ASSERT_TRUE(choice.note_answer({kFirst, true}, kStart));
  int checks = 0;
  for (Nanoseconds now = kStart; now < kStart + 5min; now += 250ms) {
    if (!choice.should_check(now - now % 5s, now)) continue;
    ++checks;
    choice.begin(RollCall::Purpose::check, now);
    choice.note_answer({kFirst, true}, now);
  }
  EXPECT_EQ(checks, 3);
  EXPECT_FALSE(choice.should_choose(false, kStart + 24h));
  EXPECT_TRUE(choice.should_check(kStart + 24h, kStart + 24h + 1s));
}

}  // namespace
}  // namespace holdfast

// A target's "duplicate" removes a record only if it proves that the target has it (D16).
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/integration/gateway/gateway_scene.h"
#include "tests/support/net/nats_socket.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

using ReasonList = std::vector<std::string>;

// Every device has the same site, and its producer chooses the ids.
struct TwinDevice {
  const int port = free_port();
  Appliance box{holdfast_binary(), {""}};

  explicit TwinDevice(const std::string& target) {
    configure(target);
    box.start();
  }
  void configure(const std::string& target) {
    box.configure(
        {fmt::format("[[source]]\nname = 'in'\ntype = 'nats'\nlisten = '127.0.0.1:{}'\nstream = 'T'\n{}", port, target),
         "keep_delivered = '1d'"});
  }
  // The ids 1 to 3, or none.
  void send(const std::string& payload, const std::string& subject = kSubject, bool has_ids = true) const {
    NatsSocket producer(port);
    ASSERT_EQ(producer.log_in(), "PONG");
    for (int id = 1; id <= 3; ++id) {
      const std::string header = has_ids ? fmt::format("Nats-Msg-Id: {}\r\n", id) : "";
      ASSERT_TRUE(producer.request(subject, payload, header).starts_with(R"({"stream")"));
    }
  }
  testing::AssertionResult ends_with(std::uint64_t removed, const ReasonList& quarantined) {
    const auto has_ended = [&] {
      const Json totals = box.status()["accounting"];
      return totals["in_custody"].count() == 0 && totals["delivered"].count() == removed &&
             quarantine_reasons(box) == quarantined;
    };
    if (eventually(has_ended)) return testing::AssertionSuccess();
    return testing::AssertionFailure() << json_text(box.status()) << box.log();
  }
  testing::AssertionResult keeps_all() { return ends_with(0, ReasonList(3, "conflict")); }
  void requeue() const {
    const ProgramAnswer answer = box.command({"quarantine", "requeue", "all"});
    ASSERT_EQ(answer.code, 0) << answer.err;
  }
};

class ReusedKeys : public testing::Test {
 protected:
  void make_stream(const std::string& settings = "") {
    ask("CREATE", R"({"name":"HUB","subjects":["telemetry.>"],"duplicate_window":3600000000000)" + settings + '}');
  }
  void ask(const std::string& verb, const std::string& request = "") {
    const auto reply = client_.connection().request("$JS.API.STREAM." + verb + ".HUB", request, kPatience);
    ASSERT_TRUE(reply.ok() && !parse_api_error(reply->payload));
  }
  std::string target(const std::string& more = "") const { return nats_target("hub", hub_.url(), more); }
  void deliver_first() {
    make_stream();
    TwinDevice first(target());
    first.send("first");
    ASSERT_TRUE(first.ends_with(3, {}));
  }

  NatsServer hub_;
  JetStreamClient client_{hub_.url()};
};

TEST_F(ReusedKeys, OtherPayload_IsQuarantined_UntilTheStreamTakesIt) {
  deliver_first();
  TwinDevice second(target());
  second.send("second");
  ASSERT_TRUE(second.keeps_all());
  second.requeue();
  ASSERT_TRUE(second.keeps_all());
  ask("PURGE");  // nothing is left to compare with
  second.requeue();
  ASSERT_TRUE(second.keeps_all());
  EXPECT_FALSE(needs_attention(second.box, "duplicate_unexpected"));

  client_.delete_stream(kHubStream);
  make_stream();
  second.requeue();
  EXPECT_TRUE(second.ends_with(3, {}));
  EXPECT_EQ(client_.read_all(kHubStream).at(2).payload, "second");
}

TEST_F(ReusedKeys, OtherPayload_IsQuarantined_AlsoIfItMayHaveBeenSentBefore) {
  deliver_first();
  TwinDevice second(nats_target("hub", fmt::format("nats://127.0.0.1:{}", free_port())));
  second.send("second");
  second.box.kill9();
  ASSERT_TRUE(std::filesystem::remove(second.box.state() + "/sent-hub.state"));
  second.configure(target());
  second.box.start();
  EXPECT_TRUE(second.keeps_all());
}

TEST_F(ReusedKeys, OtherSubject_IsQuarantined) {
  deliver_first();
  TwinDevice second(target());
  second.send("first", "telemetry.other");
  EXPECT_TRUE(second.keeps_all());
}

TEST_F(ReusedKeys, ResendThroughAnotherSpool_RaisesNothing) {
  deliver_first();
  TwinDevice second(target());
  second.send("first");
  EXPECT_TRUE(second.ends_with(3, {}));
  EXPECT_FALSE(needs_attention(second.box, "duplicate_unexpected"));
}

TEST_F(ReusedKeys, WithSkip_TheRecordsAreDropped_WithAnAlert) {
  deliver_first();
  TwinDevice second(target("on_existing = 'skip'"));
  second.send("second");
  EXPECT_TRUE(second.ends_with(3, {}));
  EXPECT_TRUE(eventually([&] { return needs_attention(second.box, "duplicate_unexpected"); }));
}

TEST_F(ReusedKeys, BehindAGateway_TheDeviceKeepsThem_UnlessTheHubSkips) {
  deliver_first();
  for (const std::string situation : {"compared", "purged", "skipped"}) {
    SCOPED_TRACE(situation);
    if (situation == "purged") ask("PURGE");
    const Office office;
    const TestDevice identity{"test"};
    office.enroll(identity.line());
    write_key_pair(office.directory / "device.key", identity.key);
    replace_file(office.directory / "office.pub", office.key.public_key().text());
    const std::string url = new_gateway_url();
    GatewayProgram gateway(office, url, target(situation == "skipped" ? "on_existing = 'skip'" : ""));
    gateway.start();
    TwinDevice second(
        fmt::format("[[target]]\nname = 'office'\ntype = 'gateway'\nurl = '{}'\ngateway_key = '{}'\nkey_file = '{}'\n",
                    url, office.directory / "office.pub", office.directory / "device.key"));
    second.send("second");
    if (situation == "skipped") {
      EXPECT_TRUE(second.ends_with(3, {}));
      continue;
    }
    ASSERT_TRUE(second.keeps_all()) << gateway.log();
    second.requeue();
    EXPECT_TRUE(second.keeps_all());
  }
}

TEST_F(ReusedKeys, RefillOfAPurgedStream_IsDoneOnlyIfTheMessagesAreThere) {
  make_stream();
  TwinDevice device(target());
  device.send("reading", kSubject, false);
  ASSERT_TRUE(device.ends_with(3, {}));
  const auto refill_ends_as = [&](const std::string& state) {
    const ProgramAnswer started =
        device.box.command({"refill", "start", "--target", "hub", "--since", "1h", "--allow-repeats"});
    EXPECT_EQ(started.code, 0) << started.err;
    const auto list = [&] { return device.box.command({"refill", "list"}).out; };
    EXPECT_TRUE(eventually([&] { return has(list(), state); })) << list();
  };
  refill_ends_as("done");
  ask("PURGE");
  refill_ends_as("incomplete");
  EXPECT_EQ(quarantine_reasons(device.box), ReasonList(3, "rejected"));

  client_.delete_stream(kHubStream);
  make_stream();
  device.requeue();
  EXPECT_TRUE(eventually([&] { return client_.stream(kHubStream).messages == 3; }));
}

TEST_F(ReusedKeys, Replay_FailsForWhatTheStreamLacks) {
  deliver_first();
  for (const std::string payload : {"first", "second"}) {
    const TemporaryDirectory archive;
    TwinDevice device(file_target("archive", archive.path(), "format = 'ndjson'"));
    device.send(payload);
    ASSERT_TRUE(device.ends_with(3, {}));
    ASSERT_EQ(device.box.terminate(), 0);
    device.configure(target());
    const auto replay = [&] { return device.box.command({"replay", "--target", "hub", archive.path()}); };
    const ProgramAnswer answer = replay();
    EXPECT_EQ(answer.code, payload == "first" ? 0 : 1) << answer.out << answer.err;
    if (payload == "first") continue;
    EXPECT_TRUE(has(answer.err, "another payload")) << answer.err;
    ask("PURGE");
    EXPECT_TRUE(has(replay().err, "duplicate_window"));
  }
}

std::string http_target_at(const HttpStub& server) {
  return fmt::format("[[target]]\nname = 'api'\ntype = 'http'\nurl = '{}'\nduplicate_on = {{ statuses = [409] }}\n",
                     server.url());
}

TEST(ReusedKeysOverHttp, AreQuarantined_AlsoAfterARequeueAndARestart) {
  HttpStub server([](const StubRequest&) { return StubAnswer{409, {}, ""}; });
  TwinDevice device(http_target_at(server));
  device.send("sale");
  ASSERT_TRUE(device.keeps_all());
  ASSERT_EQ(device.box.terminate(), 0);
  device.requeue();
  device.box.start();
  ASSERT_TRUE(device.keeps_all());
  EXPECT_EQ(server.requests(), 6);

  // Nobody else can have a key that holdfast has drawn.
  device.send("reading", kSubject, false);
  EXPECT_TRUE(device.ends_with(3, ReasonList(3, "conflict")));
}

TEST(ReusedKeysOverHttp, RepeatAfterACrash_RaisesNothing) {
  HttpStub server([](const StubRequest&) { return StubAnswer{.headers = {}, .body = "", .manner = Manner::hang}; });
  TwinDevice device(http_target_at(server));
  device.send("sale");
  ASSERT_TRUE(eventually([&] { return server.requests() > 0; }));
  device.box.kill9();
  server.answer_with([](const StubRequest&) { return StubAnswer{409, {}, ""}; });
  device.box.start();
  EXPECT_TRUE(device.ends_with(3, {}));
  EXPECT_FALSE(needs_attention(device.box, "duplicate_unexpected"));
}

}  // namespace
}  // namespace holdfast

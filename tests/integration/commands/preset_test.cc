// `--preset` in `init`, `gateway init` and `add`, against a mock. tests/integration/examples/recipes_test.cc has the
// real clients and servers. Nothing here or there runs InfluxDB 2, whose requests follow its documentation.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <atomic>
#include <mutex>

#include "appliance/base/json.h"
#include "forwarder/encoding/compression.h"
#include "tests/integration/shell.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/pattern.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

class PresetOption : public testing::Test {
 protected:
  std::string server_url(const std::string& login, const std::string& rest) const {
    return shell_word(fmt::format("http://{}127.0.0.1:{}{}", login, server_.port(), rest));
  }
  std::string listen(const char* host = "127.0.0.1") const { return fmt::format(" --listen {}:{}", host, port_); }
  int post(const std::string& path, const std::string& body, const std::string& headers = "") const {
    return HttpConnection(port_).exchange(post_request(path, body, headers)).status;
  }
  void expect_requests(const Texts& expected) {
    const auto seen = [&] {
      const std::scoped_lock lock(mutex_);
      return seen_;
    };
    eventually([&] { return seen().size() >= expected.size(); }, kLimit, kPause);
    EXPECT_EQ(seen(), expected);
  }

  std::mutex mutex_;
  Texts seen_;  // "PATH|AUTHORIZATION|BODY"
  HttpStub server_{[this](const StubRequest& request) {
    const std::scoped_lock lock(mutex_);
    const bool is_packed = request.header("content-encoding") == "gzip";
    const std::string body =
        is_packed ? std::string(as_text(gunzip(as_bytes(request.body), 1000).value_or(Bytes()))) : request.body;
    if (request.method == "POST")
      seen_.insert(fmt::format("{}|{}|{}", request.path, request.header("authorization"), body));
    return StubAnswer();
  }};
  const int port_ = free_port();
  Shell shell_;
};

TEST_F(PresetOption, InfluxdbToken_GoesToAFile_AndOnlyMessagesWithoutAQueryGoToTheBucket) {
  const std::string output = shell_.init("box --preset influxdb --to " +
                                         server_url("t0ken==@", "/db/?org=farm&bucket=barn") + listen("0.0.0.0"));
  EXPECT_EQ((output + shell_.ok("cat box/holdfast.toml box/devices.token")).find("t0ken"), std::string::npos);
  shell_.start();
  const std::string token = shell_.ok("tr -d '\\n' <box/devices.token");
  const std::string login = "Authorization: Token " + token + "\r\n";
  EXPECT_EQ(post("/api/v2/write?org=o&bucket=own&precision=s", "m a=1 5", login), 204);
  EXPECT_EQ(post("/write?db=old&u=me&p=" + token, "m a=2 6"), 204);
  EXPECT_EQ(post("/pump/7", "m a=3 7", login), 204);
  EXPECT_EQ(post("/write?db=old&u=me&p=t0ken%3D%3D", "m a=4 8"), 401);
  expect_requests({"/db/api/v2/write?org=o&bucket=own&precision=s|Token t0ken==|m a=1 5\n",
                   "/db/write?db=old|Token t0ken==|m a=2 6\n",
                   "/db/api/v2/write?org=farm&bucket=barn|Token t0ken==|m a=3 7\n"});
}

TEST_F(PresetOption, Influxdb_KeepsPointsAndJsonWhole_AndPassesOnNothingButWrites) {
  shell_.init("box --site s --time-field t --preset influxdb --to " + server_url("u:p@", "?db=boat") + listen());
  shell_.start();
  EXPECT_EQ(post("/write?db=a&u=root&p=stale", "m s=\"x\ny\" 1\r\nm s=\"z\" 2\nm s=\"\\\"\n\" 3"), 204);
  EXPECT_EQ(post("/barn?id=3", "{\n \"v\": [\n 1,\n 2\n ],\n \"t\": 1790000000\n}\n"), 204);
  EXPECT_EQ(post("/query?q=DROP+DATABASE+boat", ""), 403);
  EXPECT_EQ(post("/old/query?q=DROP+DATABASE+boat", ""), 204);
  expect_requests({"/write?db=a|Basic dTpw|m s=\"x\ny\" 1", "/write?db=a|Basic dTpw|m s=\"z\" 2\n",
                   "/write?db=a|Basic dTpw|m s=\"\\\"\n\" 3",
                   "/write?db=boat|Basic dTpw|barn,site=s,subject=barn,id=3 v_0=1,v_1=2,t=1790000000 "
                   "1790000000000879289\n"});
  // The statement is only a reading without the time.
  EXPECT_TRUE(eventually(
      [&] { return shell_.run("holdfast quarantine list -c box").out.find("bad_time") != std::string::npos; }));
  EXPECT_CONTAINS(
      shell_.ok(R"(printf '{"v":"a=","t":1790000000}\n{"v":"b","t":1790000001}' | holdfast preview a -c box)"),
      "1790000001000");
}

TEST_F(PresetOption, InfluxBodyWithoutADefaultPath_LeavesJsonForOtherPathsUnchanged) {
  shell_.init("box --site s --time-field t --preset influxdb --to " + server_url("", "?db=boat") + listen());
  shell_.ok("sed -i /^default_path/d box/holdfast.toml");
  shell_.start();
  for (const char* path : {"/api/v1/import", "/write?db=a"}) EXPECT_EQ(post(path, R"({"t":1790000000,"v":1})"), 204);
  expect_requests({"/api/v1/import||{\"t\":1790000000,\"v\":1}\n",
                   "/write?db=a||write,site=s,subject=write t=1790000000,v=1 1790000000000049842\n"});
}

TEST_F(PresetOption, TimeField_IsReadInItsZone_AndIsNamedIfItIsMissing) {
  const std::string to = " --preset influxdb --to 'https://a.example?db=a'";
  EXPECT_CONTAINS(shell_.init("plain" + to), "(--time-field)");
  EXPECT_CONTAINS(shell_.init("unzoned --time-field Time" + to), "until their zone is set (--time-zone)");
  shell_.init("box --time-field Time --time-zone Europe/Berlin" + to);
  const std::string preview = R"(printf '{"Time":"2027-01-04T13:01:00","w":5}' | holdfast preview plug -c )";
  EXPECT_CONTAINS(shell_.ok(preview + "box"), ",w=5 1799064060000");
  EXPECT_CONTAINS(shell_.run(preview + "unzoned").out, "no_time_zone");
}

TEST_F(PresetOption, InfluxdbWithoutALogin_PassesOnThatOfEachClient) {
  shell_.init("box --preset influxdb --to " + server_url("", "/write?db=boat") + listen());
  shell_.expect_clean_check();
  shell_.start();
  EXPECT_EQ(post("/write?db=a", "m a=1 5", "Authorization: Basic dTpw\r\n"), 204);
  EXPECT_EQ(post("/write?db=b&u=me&p=mine", "m a=2 6"), 204);
  expect_requests({"/write?db=a|Basic dTpw|m a=1 5\n", "/write?db=b&u=me&p=mine||m a=2 6\n"});
}

TEST_F(PresetOption, WithAGateway_TheDeviceGetsTheSource_AndTheHubTheTarget) {
  const std::string hub = free_address();
  const std::string output =
      shell_.ok(fmt::format("holdfast gateway init hub --preset influxdb --listen {} --web {} --to {}", hub,
                            free_address(), server_url("u:p@", "?db=boat")));
  EXPECT_TRUE(has_match(output, "holdfast init box .* --preset influxdb\n")) << output;
  shell_.init(
      fmt::format("box --site s --preset influxdb --to http://{} --gateway-key hub/gateway.key.pub{}", hub, listen()));
  shell_.ok("holdfast gateway add -c hub/gateway.toml \"$(cat box/device.key.pub)\" s '>'");
  shell_.start("holdfast gateway -c hub/gateway.toml");
  shell_.start();
  EXPECT_EQ(post("/write?db=own&precision=s", "m a=1 5"), 204);
  EXPECT_EQ(post("/pump", "m a=2 6"), 204);
  expect_requests({"/write?db=own&precision=s|Basic dTpw|m a=1 5\n", "/write?db=boat|Basic dTpw|m a=2 6\n"});
}

TEST_F(PresetOption, Order_IsKeptWhereRecordsWait) {
  const std::string to = " --preset prometheus --to https://metrics.example/api/v1/write";
  EXPECT_CONTAINS(shell_.init("box" + to), "out_of_order_time_window");
  shell_.expect_clean_check();
  shell_.ok("holdfast gateway init stateless" + to + " && holdfast gateway init hub --spool" + to);
  shell_.init("van --preset prometheus --to https://hub.example --gateway-key hub/gateway.key.pub");
  for (const char* file : {"box/holdfast.toml", "van/holdfast.toml", "hub/gateway.toml"})
    EXPECT_CONTAINS(file_text(shell_ / file), "\nkeep_order = true");
  EXPECT_EQ(file_text(shell_ / "stateless/gateway.toml").find("\nkeep_order"), std::string::npos);
  EXPECT_CONTAINS(file_text(shell_ / "van/holdfast.toml"), "\nproducers_retry = true");
}

TEST_F(PresetOption, Add_GivesADeviceBothEndsOfAProtocol) {
  shell_.init("box --to out");
  shell_.start();
  const std::string command = "holdfast add -c box --preset otlp --to " + server_url("", "/otel/v1/traces") + listen();
  EXPECT_CONTAINS(shell_.ok(command), fmt::format("OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:{} ", port_));
  EXPECT_CONTAINS(shell_.ok(command), "has these settings already");
  EXPECT_EQ(post("/v1/logs", "{}"), 200);
  expect_requests({"/otel/v1/logs||{}"});
  EXPECT_EQ(files_below(shell_ / "out"), Texts());
}

TEST_F(PresetOption, Relay_CanBeReplacedByAPreset_WithItsBacklog) {
  server_.stop();
  EXPECT_CONTAINS(shell_.init("box --relay --to " + server_url("", "") + listen()), "Send your clients' writes to");
  shell_.start();
  EXPECT_EQ(post("/write?db=a", "m a=1 5"), 200);
  shell_.ok("holdfast add -c box --replace api --preset influxdb --to " + server_url("", "?db=boat"));
  server_.start();
  shell_.ok("holdfast target kick api -c box");
  expect_requests({"/write?db=a||m a=1 5\n"});
}

TEST_F(PresetOption, AddTime_DatesAJsonMessage_AndIsNamedIfItIsMissing) {
  EXPECT_CONTAINS(shell_.init("plain --to mqtts://broker.example"), "(--add-time or --preset)");
  EXPECT_EQ(shell_.ok("echo {} | holdfast preview a -c plain").find("seen"), std::string::npos);
  EXPECT_EQ(shell_.init("box --add-time seen --to https://api.example/in").find("--add-time"), std::string::npos);
  shell_.expect_clean_check();
  EXPECT_TRUE(has_match(shell_.ok("printf {} | holdfast preview a -c box"), R"("seen":"20\d\d-)"));
}

// Mosquitto stands in for ThingsBoard. Only the token's user may use the topic.
TEST_F(PresetOption, Thingsboard_GetsEachValueWithItsTimeOfReceipt_AfterAnOutageAndAKill) {
  if (shell_.run("command -v mosquitto_sub").code != 0) GTEST_SKIP() << "mosquitto-clients is not installed";
  Mosquitto broker({.acl = "user t0ken\ntopic readwrite v1/devices/me/telemetry\n", .persistence = true});
  const std::string read = fmt::format(
      "mosquitto_sub -h 127.0.0.1 -p {} -u t0ken -i reader -c -q 1 -t v1/devices/me/telemetry ", broker.port());
  shell_.ok(read + "-E");
  broker.stop();
  const std::string output =
      shell_.init(fmt::format("box --preset thingsboard --to mqtt://t0ken@127.0.0.1:{}{}", broker.port(), listen()));
  EXPECT_EQ((output + file_text(shell_ / "box/holdfast.toml")).find("t0ken"), std::string::npos);
  shell_.expect_clean_check();
  shell_.start();
  const auto now = [] {
    return static_cast<std::uint64_t>(system_clock().wall().since_1970 / std::chrono::milliseconds(1));
  };
  const std::uint64_t before = now();
  ASSERT_EQ(post("/pump/7", R"({"temp":21.5})"), 201);
  const std::uint64_t after = now();
  shell_.stop();
  broker.start();
  shell_.start();
  const Json message = parse_json(shell_.ok(read + "-C 1")).value_or(Json());
  EXPECT_EQ(json_text(message["values"]), json_text(*parse_json(R"({"pump/7/temp":21.5})")));
  EXPECT_TRUE(message["ts"].count() >= before && message["ts"].count() <= after) << json_text(message);
}

TEST_F(PresetOption, Thingsboard_NamesValuesAfterTheirTopic_UnlessThereIsOnlyOne) {
  const std::string options = " --preset thingsboard --to mqtt://t0ken@127.0.0.1:1 --from mqtt://127.0.0.1:2 --topics ";
  shell_.init("one" + options + "barn/climate");
  shell_.init("all" + options + "+/climate");
  shell_.ok(R"(echo '{"temp":4}' >object && echo 4 >number)");
  EXPECT_CONTAINS(shell_.ok("holdfast preview barn.climate object -c one"), R"({"temp":4})");
  EXPECT_CONTAINS(shell_.ok("holdfast preview barn.climate object -c all"), R"({"barn/climate/temp":4})");
  shell_.init("any --preset thingsboard --to mqtt://t0ken@127.0.0.1:1" + listen());
  EXPECT_CONTAINS(shell_.ok("holdfast preview api.v1.T0KEN.telemetry object -c any"), R"({"temp":4})");
  EXPECT_CONTAINS(shell_.ok("holdfast preview barn.climate number -c all"), R"({"barn.climate":4})");
}

// The refusals imitate those of InfluxDB 1.6 and 3.
TEST_F(PresetOption, RefusedLabel_IsNamedWithItsKey_WhichFreesTheRecord) {
  struct Case {
    std::string form, refused, error, stored;
  };
  constexpr const char* kRefusals = "holdfast spool list -c box; holdfast quarantine list -c box";
  const std::string clash = "invalid column type for column 'id', expected iox::column_type::";
  for (const Case& one :
       std::vector<Case>{{"field", ",id=3",
                          R"(partial write: max-values-per-tag limit exceeded (2/2): measurement=\"pump\" tag=\"id\")",
                          R"(pump.7 rpm=9,id_str="3" )"},
                         {"renamed", ",id=3", clash + "field::float, got iox::column_type::tag", "pump.7,id_=3 rpm=9 "},
                         {"tag", " id=4", clash + "tag, got iox::column_type::field::float", "pump.8 id_=4 "}}) {
    std::atomic<bool> is_stored = false;
    const HttpStub server([&](const StubRequest& request) {
      StubAnswer answer;
      if (request.body.find(one.refused) != std::string::npos) {
        answer.status = 400;
        answer.body = R"({"error":")" + one.error + R"("})";
      } else if (request.body.find(one.stored) != std::string::npos) {
        is_stored = true;
      }
      return answer;
    });
    shell_.ok("rm -rf box");
    shell_.init(fmt::format("box --preset influxdb --to 'http://127.0.0.1:{}?db=a'{}", server.port(), listen()));
    shell_.ok("sed -i /^compression/d box/holdfast.toml");
    shell_.start();
    ASSERT_EQ(post("/pump/7?id=3", R"({"rpm":9})"), 204);
    ASSERT_EQ(post("/pump/8", R"({"id":4})"), 204);
    const std::string key = fmt::format(R"(point.labels.NAME = "{}")", one.form);
    const auto is_named = [&] { return shell_.run(kRefusals).out.find(key) != std::string::npos; };
    ASSERT_TRUE(eventually(is_named, kLimit, kPause)) << shell_.run(kRefusals).out;
    shell_.ok(fmt::format(R"(sed -i '/^body = /a point.labels.id = "{}"' box/holdfast.toml)", one.form));
    shell_.ok("holdfast reload -c box");
    (void)shell_.run("holdfast quarantine requeue all -c box");  // unless it is still queued
    EXPECT_TRUE(eventually([&] { return is_stored.load(); }, kLimit, kPause)) << one.form;
    shell_.stop();
  }
}

TEST_F(PresetOption, PresetThatCannotApply_IsRefused_AndLeavesNothing) {
  for (const auto& [options, complaint] : Replacements{
           {"--preset graphite --to https://a.example", "must be one of influxdb, otlp"},
           {"--preset thingsboard --to https://a.example", "needs an mqtt://"},
           {"--preset thingsboard --to mqtts://a.example", "has no access token"},
           {"--preset thingsboard --to mqtts://secret@a.example --topic a", "fixed one"},
           {"--preset thingsboard --to mqtts://secret@a.example --add-time t", "--add-time needs"},
           {"--to out --add-time t", "--add-time needs"},
           {"--to https://a.example --add-time value", "--add-time cannot be used"},
           {"--preset otlp --to out", "needs an http://"},
           {"--preset otlp --to 'https://a.example{path}'", "takes no variables"},
           {"--preset prometheus --to https://a.example/", "whole remote write URL"},
           {"--preset influxdb --to https://a.example --from mqtt://127.0.0.1", "names no database"},
           {"--preset influxdb --to 'https://a.example?org=farm'", "names no database"},
           {"--preset influxdb --to 'https://a.example?db=a&u=me&p=secret'", "password in its query"},
       }) {
    const ProgramAnswer answer = shell_.run("holdfast init box " + options);
    EXPECT_EQ(answer.code, 2) << options;
    EXPECT_CONTAINS(answer.err, complaint);
    EXPECT_EQ(answer.err.find("secret"), std::string::npos) << answer.err;
    EXPECT_TRUE(fs::is_empty(shell_.home())) << options;
  }
}

TEST_F(PresetOption, DefaultPath_MustBeAPath_AndNeedsAUrlWithTheQuery) {
  shell_.init("box --preset influxdb --to 'https://a.example?db=a'");
  for (const char* edit : {"s,\"/write,\"write,", "s,db=a,db={site},", "s,{query},,"}) {
    const ProgramAnswer answer =
        shell_.run(fmt::format("cd box && sed '{}' holdfast.toml > e.toml && holdfast check -c e.toml", edit));
    EXPECT_EQ(answer.code, 2) << edit;
    EXPECT_CONTAINS(answer.err, "target.default_path");
  }
}

}  // namespace
}  // namespace holdfast

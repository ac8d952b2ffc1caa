// The program against real ClickHouse, InfluxDB, VictoriaMetrics and MinIO servers, and against mocks of other
// endpoints. The settings under test are read from the examples in docs/reference/targets/http.md.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "crypto/digest.h"
#include "crypto/text.h"
#include "forwarder/encoding/compression.h"
#include "forwarder/targets/s3/s3_bucket.h"
#include "tests/integration/certify/certify_scene.h"
#include "tests/integration/scene.h"
#include "tests/support/pattern.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Texts = std::vector<std::string>;

testing::AssertionResult contains(const std::string& text, std::string_view part) {
  return testing::AssertionResult(text.find(part) != std::string::npos) << text;
}

// The first TOML block under a heading.
std::string documented_settings(const std::string& heading) {
  constexpr std::string_view kFence = "```toml\n";
  const std::string page = file_text(source_dir() + "/docs/reference/targets/http.md");
  const std::size_t fence = page.find(kFence, page.find("### " + heading));
  CHECK(fence != std::string::npos);
  const std::size_t begin = fence + kFence.size();
  return page.substr(begin, page.find("```", begin) - begin);
}

std::string http_target(const std::string& url, const std::string& more = "") {
  return fmt::format("[[target]]\nname = 'up'\ntype = 'http'\nurl = '{}'\ntimeout = '3s'\n{}\n", url, more);
}

HttpResponse send(HttpRequest request) {
  HttpClientOptions options;
  options.https_only = false;
  const auto response = HttpClient(options).exchange(std::move(request));
  return response.ok() ? *response : HttpResponse();
}

class Endpoint : public testing::Test {
 protected:
  Endpoint() { JetStreamClient(edge_.url()).make_stream(kEdgeStream, {"telemetry.>"}); }

  void start_server(const Texts& argv, const std::string& ready_path, const Texts& environment = {}) {
    const std::string log = directory_ / "server.log";
    server_.start(argv, {log, log}, environment);
    const auto ready = [&] { return request("GET", ready_path).status / 100 == 2; };
    ASSERT_TRUE(eventually([&] { return !server_.running() || ready(); }, kPatience, 100ms) && ready())
        << file_text(log);
  }
  std::string address() const { return fmt::format("127.0.0.1:{}", port_); }
  std::string url(const std::string& path) const { return "http://" + address() + path; }
  HttpResponse request(const char* method, const std::string& path, std::string_view body = "") const {
    return send({0, method, url(path), {}, as_bytes(body)});
  }
  std::string write(const std::string& name, const std::string& text) const {
    std::ofstream(directory_ / name) << text;
    return directory_ / name;
  }

  Appliance& run(const std::string& target) {
    box_.emplace(holdfast_binary(), ApplianceSetup{nats_source(edge_.url(), kEdgeStream) + target});
    box_->start();
    return *box_;
  }
  void publish(const std::string& payload, const std::vector<Header>& headers = {}) {
    JetStreamClient(edge_.url()).publish(kSubject, payload, headers);
  }
  testing::AssertionResult shows_code(const std::string& code) {
    const bool shown = eventually([&] { return box_->target("up")["code"].text() == code; }, kPatience, 50ms);
    return testing::AssertionResult(shown) << pretty_json_text(box_->target("up"));
  }
  // A rejection becomes final once a later record is accepted.
  void expect_quarantine_after(const std::string& good_payload, const Texts& reasons) {
    ASSERT_TRUE(shows_code("rejected_unproven"));
    publish(good_payload);
    EXPECT_TRUE(eventually([&] { return quarantine_reasons(*box_) == reasons; }, kPatience, 50ms));
    EXPECT_TRUE(shows_code(""));
  }
  // The source has no subjects and there is no route, as in a first configuration.
  Certified certify(const std::string& target, const std::string& payload = "") {
    Texts arguments{"--target", "up"};
    if (!payload.empty()) arguments.insert(arguments.end(), {"--payload", write("payload", payload)});
    return Configuration(nats_source(edge_.url(), kEdgeStream) + target).certify(arguments);
  }

  const TemporaryDirectory directory_;
  NatsServer edge_;
  const int port_ = free_port();
  Program server_;
  std::optional<Appliance> box_;
};

void expect_no_claim_about_copies(const Certified& certified) {
  EXPECT_EQ(certified.with("passed"), Texts{}) << certified;
  EXPECT_TRUE(contains(certified.property("repeat")["reason"].text(), "probably stored twice")) << certified;
  EXPECT_TRUE(contains(certified.property("delivery")["reason"].text(), "not verified"));
  for (const char* claim : {"one copy", "stored once", "exactly once"})
    EXPECT_FALSE(contains(pretty_json_text(certified.answer), claim)) << claim;
}

TEST_F(Endpoint, CertifyWithoutASubject_UsesOneOfTheSourceStream) {
  const Certified certified = certify(file_target("up", directory_.path()));
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.answer["subject"].text(), "telemetry.certify");
}

TEST_F(Endpoint, RetryAfter_HoldsBackRecordsThatArriveLater) {
  HttpStub stub([](const StubRequest&) { return StubAnswer{429, {{"Retry-After", "600"}}, ""}; });
  Appliance& box = run(http_target(stub.url()));
  publish("first");
  ASSERT_TRUE(shows_code("throttled"));
  EXPECT_TRUE(contains(box.target("up")["detail"].text(), "HTTP 429"));
  publish("second");
  ASSERT_TRUE(taken(box, 2));
  EXPECT_TRUE(stays([&] { return stub.requests() == 1; }, 2s));
  stub.answer_with([](const StubRequest&) { return StubAnswer(); });
  EXPECT_EQ(box.command({"target", "kick", "up"}).code, 0);
  EXPECT_TRUE(delivered(box, 2));
}

TEST_F(Endpoint, IdleAndUnreachable_IsReported_WithoutARequest) {
  HttpStub stub;
  stub.stop();
  Appliance& box = run(http_target(stub.url()));
  EXPECT_TRUE(eventually([&] { return !box.target("up")["last_error"].text().empty(); }, kPatience));
  EXPECT_TRUE(needs_attention(box, "target_not_reached"));
  stub.start();
  EXPECT_TRUE(eventually([&] { return box.status()["attention"].list().empty(); }, kPatience));
  EXPECT_TRUE(contains(box.command({"status"}).out, "not verified"));
  EXPECT_EQ(stub.requests(), 0);
}

TEST_F(Endpoint, ConflictAfterALostResponse_IsADeclaredDuplicate) {
  HttpStub stub([stored = false](const StubRequest&) mutable {
    return StubAnswer{409, {}, "", 0s, std::exchange(stored, true) ? Manner::whole : Manner::close_unanswered};
  });
  Appliance& box = run(http_target(stub.url(), documented_settings("409")));
  publish("once");
  EXPECT_TRUE(delivered(box, 1));
}

TEST_F(Endpoint, OversizedHeader_IsQuarantined) {
  HttpStub stub([](const StubRequest& request) {
    return StubAnswer{request.headers.contains("holdfast-header-trace") ? 431 : 204, {}, ""};
  });
  run(http_target(stub.url()));
  publish("bad", {{"Trace", std::string(20'000, 'x')}});
  expect_quarantine_after("good", {"oversize"});
}

TEST_F(Endpoint, BulkErrorsBehind200_AreNotDelivered) {
  HttpStub stub([](const StubRequest& request) {
    if (request.header("authorization") != "ApiKey s3cret") return StubAnswer{401, {}, ""};
    return StubAnswer{200,
                      {},
                      fmt::format(R"({{"took":1,"errors":{},"items":[{{"index":{{"status":{}}}}}]}})",
                                  request.body != "201", request.body)};
  });
  const std::string login = fmt::format("header_files = {{ Authorization = '{}' }}", write("key", "ApiKey s3cret\n"));
  Appliance& box = run(http_target(stub.url(), documented_settings("Elasticsearch") + login));
  publish("400");
  expect_quarantine_after("201", {"rejected"});
  publish("429");
  EXPECT_TRUE(shows_code("unexpected_answer"));
  EXPECT_FALSE(box.log_has("s3cret"));
}

class ClickHouse : public Endpoint {
 protected:
  void SetUp() override {
    constexpr const char* kProgram = "/usr/sbin/clickhouse-server";
    if (::access(kProgram, X_OK) != 0) GTEST_SKIP() << kProgram << " is not installed";
    const std::string config = fmt::format(R"(<yandex>
      <logger><console>1</console><level>warning</level></logger>
      <listen_host>127.0.0.1</listen_host><http_port>{}</http_port>
      <path>{}/</path><mark_cache_size>1048576</mark_cache_size><timezone>UTC</timezone>
      <profiles><default/></profiles><quotas><default/></quotas>
      <users><default>
        <password/><networks><ip>127.0.0.1</ip></networks><profile>default</profile><quota>default</quota>
      </default></users>
    </yandex>)",
                                           port_, directory_.path());
    ASSERT_NO_FATAL_FAILURE(start_server({kProgram, "--config-file=" + write("config.xml", config)}, "/ping"));
    ASSERT_EQ(query("CREATE TABLE t (v Int32) ENGINE = MergeTree ORDER BY v"), "");
  }
  std::string query(std::string_view sql) const { return request("POST", "/", sql).body; }
  std::string target() const {
    return http_target(url("/?query=INSERT%20INTO%20t%20FORMAT%20JSONEachRow"), documented_settings("ClickHouse"));
  }
};

TEST_F(ClickHouse, WrongTypeAndUnknownField_AreQuarantined) {
  run(target());
  publish(R"({"v":"text"})");
  expect_quarantine_after(R"({"v":1})", {"rejected"});
  publish(R"({"other":1})");
  expect_quarantine_after(R"({"v":2})", {"rejected", "rejected"});
  EXPECT_EQ(query("SELECT DISTINCT v FROM t ORDER BY v"), "1\n2\n");
}

TEST_F(ClickHouse, Certify_WarnsThatRepeatsAreStoredTwice) {
  const Certified certified = certify(target(), R"({"v":1})");
  expect_no_claim_about_copies(certified);
  EXPECT_GT(std::stoull(query("SELECT count() FROM t")), certified.answer["records"].count());
}

using InfluxDb = Endpoint;

TEST_F(InfluxDb, CertifyNeedsNoPayload_AndABadLineIsQuarantined) {
  constexpr const char* kProgram = "/usr/bin/influxd";
  if (::access(kProgram, X_OK) != 0) GTEST_SKIP() << kProgram << " is not installed";
  // Debian's build has its own name for the reporting switch.
  const std::string config = fmt::format(
      "reporting-disabled = true\nreporting-enabled = false\nbind-address = '127.0.0.1:{0}'\n"
      "[meta]\ndir = '{1}/meta'\n[data]\ndir = '{1}/data'\nwal-dir = '{1}/wal'\n"
      "[monitor]\nstore-enabled = false\n[http]\nbind-address = '{2}'\n",
      free_port(), directory_.path(), address());
  ASSERT_NO_FATAL_FAILURE(start_server({kProgram, "-config", write("influxdb.conf", config)}, "/ping"));
  ASSERT_EQ(request("POST", "/query?q=CREATE+DATABASE+d").status, 200);
  const std::string target = http_target(url("/write?db=d"));
  const Certified certified = certify(target);
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_TRUE(contains(request("GET", "/query?db=d&q=SHOW+FIELD+KEYS").body, "holdfast_certification_str"));
  run(target);
  publish("m v=1,w=malformed");
  expect_quarantine_after("m v=21.5 1", {"rejected"});
  EXPECT_TRUE(contains(request("GET", "/query?db=d&q=SELECT+v+FROM+m").body, "21.5"));
}

using VictoriaMetrics = Endpoint;

TEST_F(VictoriaMetrics, ConfirmsWhatItDrops_AndCertifyClaimsNoCopy) {
  constexpr const char* kProgram = "/usr/bin/victoria-metrics";
  if (::access(kProgram, X_OK) != 0) GTEST_SKIP() << kProgram << " is not installed";
  ASSERT_NO_FATAL_FAILURE(
      start_server({kProgram, "-httpListenAddr=" + address(), "-storageDataPath=" + directory_ / "data"}, "/health"));
  expect_no_claim_about_copies(certify(http_target(url("/write")), "m v=1"));
  for (const char* line : {"m v=1", "m v=1 1000000000"}) {
    EXPECT_EQ(request("POST", "/write", line).status, 204) << line;
  }
  // Debian 12 has version 1.79, which lacks this flag, and Debian 13 has 1.112.
  const ProgramAnswer help = run_program({kProgram, "-help"});
  const bool rejects_bad_lines = contains(help.out + help.err, "-influx.forceStreamMode");
  EXPECT_EQ(request("POST", "/write", "malformed").status, rejects_bad_lines ? 400 : 204);
}

class Minio : public Endpoint {
 protected:
  void SetUp() override {
    const char* program = std::getenv("HOLDFAST_MINIO");
    if (program == nullptr) GTEST_SKIP() << "HOLDFAST_MINIO is not set";
    start_server({program, "server", "--address", address(), "--certs-dir", directory_ / "certs", directory_ / "data"},
                 "/minio/health/cluster",
                 {"MINIO_ROOT_USER=" + login_.access_key, "MINIO_ROOT_PASSWORD=" + login_.secret, "MINIO_UPDATE=off",
                  "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off"});
  }
  bool make_bucket(const std::vector<Header>& headers = {}) const {
    S3Bucket bucket({url(""), "records"}, system_clock());
    const HttpRequest create = bucket.request("PUT", "", login_, headers, {}, to_hex(sha256(ByteView())));
    return eventually([&] { return send(create).status == 200; }, kPatience, 100ms);
  }
  std::string target(const std::string& more = "") const {
    const std::string credentials =
        write("credentials", fmt::format("[default]\naws_access_key_id = {}\naws_secret_access_key = {}\n",
                                         login_.access_key, login_.secret));
    return fmt::format(
        "[[target]]\nname = 'up'\ntype = 's3'\nendpoint = '{}'\nbucket = 'records'\n"
        "credentials_file = '{}'\ntimeout = '5s'\n{}\n",
        url(""), credentials, more);
  }

  const S3Credentials login_{"tester", "test-password", ""};
};

TEST_F(Minio, EncryptionWithoutAKeyService_IsSettingRefused) {
  ASSERT_TRUE(make_bucket());
  for (const std::string more : {"", "conditional = 'if_supported'", "on_existing = 'replace'"}) {
    Appliance& box = run(target("encryption = 'AES256'\n" + more));
    publish("record");
    EXPECT_TRUE(shows_code("setting_refused"));
    EXPECT_TRUE(
        contains(box.target("up")["detail"].text(), "HTTP 501 NotImplemented, the store refuses the encryption"));
  }
}

TEST_F(Minio, PlainBucket_IsSafe) {
  ASSERT_TRUE(make_bucket());
  const Certified certified = certify(target());
  EXPECT_EQ(certified.answer["safety"].text(), "safe") << certified;
  EXPECT_FALSE(certified.answer["may_be_left"].flag());
}

TEST_F(Minio, Batches_AreSafeWhileThePlansLast) {
  ASSERT_TRUE(make_bucket());
  const Certified certified = certify(target("format = 'batches'"));
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.with("conditional"), Texts{"plans"}) << certified;
}

// DuckDB reads a copy of the bucket, because it refuses conda-forge's unsigned build of its S3 extension.
TEST_F(Minio, DuckDbReadsBatches_AlsoWithTheGuidesQuery) {
  const char* duckdb = std::getenv("HOLDFAST_DUCKDB");
  if (duckdb == nullptr) GTEST_SKIP() << "HOLDFAST_DUCKDB is not set";
  ASSERT_TRUE(make_bucket());
  for (int n = 1; n <= 100; ++n) publish(fmt::format("{{\n \"n\": {},\n \"depth\": {}.5\n}}", n, n), {{"Unit", "m"}});
  publish("not JSON");
  publish("\xff");
  Appliance& box = run(target("format = 'batches'\nbatch = 40\ngather = '1s'"));
  ASSERT_TRUE(eventually([&] { return box.status()["accounting"]["delivered"].count() == 102; }));

  S3Bucket bucket({url(""), "records"}, system_clock());
  const std::string listing = send(bucket.request("GET", "", login_)).body;
  const std::string key("<Key>([^<]+)</Key>");
  for (const PatternMatch& match : all_matches(listing, key)) {
    const std::string& name = match[1];
    const HttpResponse object = send(bucket.request("GET", name, login_));
    EXPECT_FALSE(object.header("Content-Encoding"));
    std::filesystem::create_directories(std::filesystem::path(directory_ / ("copy/" + name)).parent_path());
    write("copy/" + name, object.body);
  }
  const std::string query =
      "SELECT count(*), count(DISTINCT key), sum(payload.depth), max(payload_text), max(payload_base64), "
      "bool_and(date = time::TIMESTAMP::DATE) FROM '" +
      directory_ / "copy/*/*.ndjson.gz'";
  const ProgramAnswer answer = run_program({duckdb, "-list", "-noheader", "-c", query});
  EXPECT_EQ(answer.out, "102|102|5100.0|not JSON|/w==|true\n") << answer.err;

  // Types that are guessed from the first objects would round the last value.
  std::filesystem::create_directories(directory_ / "lake/date=2026-03-01");
  for (int n = 10; n <= 50; ++n) {
    const std::string line =
        fmt::format(R"({{"time":"2026-03-01T12:00:00.123456789Z","payload":{{"depth":{}}}}})", n < 50 ? "0" : "0.4");
    write(fmt::format("lake/date=2026-03-01/{}.ndjson.gz", n), std::string(as_text(gzip(as_bytes(line)))));
  }
  const std::string guide = file_text(source_dir() + "/docs/guides/batches.md");
  const std::size_t begin = guide.find("SELECT time");
  const std::string documented =
      replace_matches(guide.substr(begin, guide.find(';', begin) - begin), "/srv", directory_.path());
  const ProgramAnswer sum =
      run_program({duckdb, "-list", "-noheader", "-c", "SELECT count(time), sum(depth) FROM (" + documented + ')'});
  EXPECT_EQ(sum.out, "41|0.4\n") << sum.err;
}

TEST_F(Minio, CertifyWithObjectLock_ReportsRemainingVersions) {
  ASSERT_TRUE(make_bucket({{"x-amz-bucket-object-lock-enabled", "true"}}));
  const Certified certified = certify(target());
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_TRUE(certified.answer["may_be_left"].flag());
  EXPECT_TRUE(contains(certified.property("removal")["reason"].text(), "versions remain"));
}

}  // namespace
}  // namespace holdfast

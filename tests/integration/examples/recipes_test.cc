// Runs the blocks of docs/guides/recipes.md across an outage of the server, and its presets across a kill too. Only
// ports and paths are replaced, and the sending Prometheus gets something to scrape and small batches.
// Servers are found on PATH, so other versions can be tried.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <bit>
#include <filesystem>
#include <fstream>
#include <random>
#include <sstream>

#include "crypto/digest.h"
#include "forwarder/encoding/compression.h"
#include "tests/support/appliance.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/temporary_directory.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Texts = std::vector<std::string>;

constexpr Nanoseconds kPause = 50ms;
constexpr const char* kPython = "/usr/bin/python3";  // the one that sees Debian's modules

std::string replaced(std::string text, std::string_view from, std::string_view to) {
  for (std::size_t at = text.find(from); at != std::string::npos; at = text.find(from, at + to.size()))
    text.replace(at, from.size(), to);
  return text;
}

bool has_program(const std::string& name) {
  return run_program({"sh", "-c", "command -v " + name}).code == 0;
}

bool has_python_module(const std::string& name) {
  return run_program({kPython, "-c", fmt::format("import importlib.util as u; assert u.find_spec('{}')", name)}).code ==
         0;
}

// A server on loopback that keeps its port and its files across a restart.
class Server {
 public:
  void define(Texts command, std::string ready_path) {
    command_ = std::move(command);
    ready_path_ = std::move(ready_path);
  }
  void start() {
    program_.start(command_, {directory / "log", directory / "log"});
    const auto is_ready = [&] { return web_request(port, ready_path_).status / 100 == 2; };
    ASSERT_TRUE(eventually([&] { return !program_.running() || is_ready(); }, kPatience, kPause) && program_.running())
        << file_text(directory / "log");
  }
  void stop() {
    program_.signal(SIGTERM);
    ASSERT_TRUE(program_.wait(kPatience).has_value());
  }
  std::string address() const { return fmt::format("127.0.0.1:{}", port); }

  const TemporaryDirectory directory;
  const int port = free_port();

 private:
  Texts command_;
  std::string ready_path_;
  Program program_;
};

class Recipe : public testing::Test {
 protected:
  // `init_options` are those of a recipe that has a preset in place of TOML.
  explicit Recipe(const std::string& heading, std::string init_options = "") : init_options_(std::move(init_options)) {
    const std::string page = file_text(source_dir() + "/docs/guides/recipes.md") +
                             file_text(source_dir() + "/packaging/examples/recipes/README.md");
    const std::size_t begin = page.find("\n## " + heading + '\n');
    CHECK(begin != std::string::npos);
    section_ = page.substr(begin, page.find("\n## ", begin + 1) - begin);
    section_ = replaced(section_, "8080", std::to_string(port_));
    section_ = replaced(section_, "/etc/holdfast", files_.path());
    write("tokens", "pump-7 YOUR-OWN-LONG-TOKEN\n");
  }

  // The recipe's n-th block in this language, apart from holdfast's own commands.
  std::string block(const std::string& language, int n = 0) const {
    const std::string fence = "```" + language + '\n';
    std::size_t begin = 0;
    while (n >= 0) {
      begin = section_.find(fence, begin);
      CHECK(begin != std::string::npos);
      begin += fence.size();
      if (!std::string_view(section_).substr(begin).starts_with("holdfast ")) --n;
    }
    return section_.substr(begin, section_.find("```", begin) - begin);
  }

  void write(const std::string& name, const std::string& text) const {
    std::ofstream(files_ / name, std::ios::binary) << text;
    std::filesystem::permissions(files_ / name, std::filesystem::perms(0600));
  }

  // The sources and targets that `init` writes.
  std::string preset_tables() const {
    const std::string directory = files_ / "box";
    const ProgramAnswer made =
        run_program({"sh", "-c", fmt::format(R"("$0" init "$1" --listen {}:{} {})", listen_host_, port_, init_options_),
                     holdfast_binary(), directory});
    EXPECT_EQ(made.code, 0) << made.err;
    std::string text = file_text(directory + "/holdfast.toml");
    text = text.substr(0, text.find("[web]\n")).substr(text.find("\n[[source]]"));
    return replaced(replaced(text, "_file = \"", "_file = \"" + directory + '/'), R"(name = "api")",
                    R"(name = "server")");
  }

  std::string listener_token() const { return replaced(file_text(files_ / "box/devices.token"), "\n", ""); }

  // `server` takes the place of the server's address on the page.
  void start_holdfast(const std::string& server, const std::string& removed_key = "") {
    std::string tables = init_options_.empty() ? block("toml") : preset_tables();
    if (!removed_key.empty()) tables.insert(tables.find('\n' + removed_key + " = ") + 1, "#");
    const std::size_t begin = tables.find("127.0.0.1:", tables.find("\nurl = "));
    tables.replace(begin, tables.find_first_of("/{", begin) - begin, server);
    box_.configure({tables, "journal_bytes = \"4MiB\""});
    const ProgramAnswer checked = box_.command({"check"});
    ASSERT_EQ(checked.code, 0) << checked.out << checked.err;
    box_.start();
    ASSERT_TRUE(comes_true([&] { return web_request(port_, "/", {}, "HEAD").status != 0; }));
  }

  // Runs a client once.
  void send(const std::string& language, int n = 0) {
    const Texts command = language == "python" ? Texts{kPython, "-c", block(language, n)}
                                               : Texts{"sh", "-c", "cd \"$0\" && " + block(language, n), files_.path()};
    const ProgramAnswer answer = run_program(command);
    ASSERT_EQ(answer.code, 0) << block(language, n) << answer.out << answer.err;
  }

  // Calls `produce` once while the server is up and twice while it is down, and waits for the delivery.
  template <typename AnyServer>
  void across_an_outage(AnyServer& server, const std::function<void()>& produce) {
    ASSERT_NO_FATAL_FAILURE(produce());
    ASSERT_TRUE(comes_true([&] { return target("delivered") > 0; }));
    ASSERT_NO_FATAL_FAILURE(server.stop());
    const std::uint64_t failed = target("failed_tries");
    ASSERT_NO_FATAL_FAILURE(produce());
    ASSERT_NO_FATAL_FAILURE(produce());
    ASSERT_TRUE(comes_true([&] { return target("failed_tries") > failed && target("waiting_records") >= 2; }));
    const std::uint64_t taken = box_.status()["accounting"]["taken"].count();
    if (kills_) {
      box_.kill9();
      box_.start();
    }
    ASSERT_NO_FATAL_FAILURE(server.start());
    box_.ask("target kick", Json::Fields{{"target", "server"}});
    ASSERT_TRUE(comes_true([&] { return delivered() >= taken; }));
    EXPECT_EQ(box_.status()["accounting"]["quarantined"].count(), 0u);
  }

  testing::AssertionResult comes_true(const std::function<bool()>& condition) {
    if (eventually(condition, kPatience, kPause)) return testing::AssertionSuccess();
    return testing::AssertionFailure() << json_text(box_.status()) << '\n' << box_.log();
  }
  std::uint64_t target(const char* counter) { return box_.target("server")[counter].count(); }

  std::uint64_t delivered() { return box_.status()["accounting"]["delivered"].count(); }

  bool kills_ = false;  // holdfast, during the outage
  std::string listen_host_ = "127.0.0.1";
  Server server_;
  const int port_ = free_port();
  Appliance box_{holdfast_binary(), {}};

 private:
  const std::string init_options_;
  const TemporaryDirectory files_;
  std::string section_;
};

void define_prometheus(Server& server, const std::string& configuration, const std::string& flag) {
  std::ofstream(server.directory / "config.yml") << configuration;
  server.define({"prometheus", "--config.file", server.directory / "config.yml", "--storage.tsdb.path",
                 server.directory / "data", "--web.listen-address", server.address(), flag},
                "/-/ready");
}

// The times and values of the metric `level`.
Texts prometheus_samples(const Server& server) {
  const Json answer = parse_json(web_request(server.port, "/api/v1/query?query=level%5B1h%5D").body).value_or(Json());
  Texts found;
  for (const Json& series : answer["data"]["result"].list())
    std::ranges::transform(series["values"].list(), std::back_inserter(found), json_text);
  return found;
}

class RemoteWrite : public Recipe {
 protected:
  RemoteWrite() : Recipe("Prometheus remote write", "--preset prometheus --to http://127.0.0.1:9090/api/v1/write") {}

  // `settings` are further keys of the sender's remote_write entry.
  void expect_every_sample(const std::string& server_configuration, const std::string& settings = "");
  static bool has_prometheus_3() {
    if (!has_program("prometheus")) return false;
    const ProgramAnswer version = run_program({"prometheus", "--version"});
    return (version.out + version.err).find("version 2.") == std::string::npos;
  }
};

// Prometheus rejects a sample that is older than the newest of its series.
TEST_F(RemoteWrite, PrometheusStoresEverySample) {
  expect_every_sample("");
}

// Without the window, it also rejects the requests that are repeated after the kill.
TEST_F(RemoteWrite, WithTheWindowThatInitNames_PrometheusStoresEverySample_AcrossAKill) {
  kills_ = true;
  expect_every_sample("storage: {tsdb: {out_of_order_time_window: 1h}}");
}

TEST_F(RemoteWrite, Version2_PrometheusStoresEverySample_AcrossAKill) {
  if (!has_prometheus_3()) GTEST_SKIP() << "needs Prometheus 3; run tests/interop/run.sh prometheus";
  kills_ = true;
  expect_every_sample("storage: {tsdb: {out_of_order_time_window: 1h}}",
                      "    protobuf_message: io.prometheus.write.v2.Request");
}

void RemoteWrite::expect_every_sample(const std::string& server_configuration, const std::string& settings) {
  if (!has_program("prometheus")) GTEST_SKIP() << "prometheus is not installed";
  const HttpStub exporter([level = 0](const StubRequest&) mutable {
    return StubAnswer{200, {{"Content-Type", "text/plain; version=0.0.4"}}, fmt::format("level {}\n", ++level)};
  });
  // With a request for each sample, the outage leaves a hundred requests that could overtake each other.
  const std::string configuration = block("yaml") + settings +
                                    fmt::format(R"(
    write_relabel_configs: [{{source_labels: [__name__], regex: level, action: keep}}]
    queue_config: {{max_samples_per_send: 1, max_shards: 1}}
scrape_configs:
  - job_name: tank
    scrape_interval: 50ms
    static_configs: [{{targets: ["127.0.0.1:{}"]}}]
)",
                                                exporter.port());
  Server sender;
  define_prometheus(sender, configuration, "--log.level=info");
  define_prometheus(server_, server_configuration, "--web.enable-remote-write-receiver");
  ASSERT_NO_FATAL_FAILURE(sender.start());
  ASSERT_NO_FATAL_FAILURE(server_.start());
  ASSERT_NO_FATAL_FAILURE(start_holdfast(server_.address()));

  const auto records = [&] { return target("delivered") + target("waiting_records"); };
  ASSERT_NO_FATAL_FAILURE(across_an_outage(server_, [&] {
    const std::uint64_t wanted = records() + (target("delivered") == 0 ? 5 : 50);
    ASSERT_TRUE(comes_true([&] { return records() >= wanted; }));
  }));

  const Texts scraped = prometheus_samples(sender);
  ASSERT_GE(scraped.size(), 100u);
  EXPECT_TRUE(comes_true([&] { return prometheus_samples(server_).size() >= scraped.size(); }));
  Texts stored = prometheus_samples(server_);
  stored.resize(scraped.size());
  EXPECT_EQ(stored, scraped);
  const std::string metrics = web_request(sender.port, "/metrics").body;
  const std::size_t failed = metrics.find("\nprometheus_remote_storage_samples_failed_total{");
  ASSERT_NE(failed, std::string::npos);
  EXPECT_EQ(metrics.substr(metrics.find("} ", failed), 4), "} 0\n");
  fmt::print("{} samples, {} requests\n", scraped.size(), records());
}

std::int64_t unix_seconds() {
  return system_clock().wall().since_1970 / 1s;
}

void define_victoria_metrics(Server& server, Texts flags = {}) {
  // It would otherwise store a point twice that is repeated after a kill.
  flags.insert(flags.begin(), {"victoria-metrics", "-dedup.minScrapeInterval=1ms",
                               "-httpListenAddr=" + server.address(), "-storageDataPath=" + server.directory / "data"});
  server.define(std::move(flags), "/health");
}

// The values of a metric from the Unix time `since` until now, sorted.
Texts victoria_metrics_values(const Server& server, const std::string& metric, std::int64_t since,
                              const std::vector<Header>& login = {}) {
  web_request(server.port, "/internal/force_flush", login);
  const std::string path =
      fmt::format("/api/v1/export/csv?format=__value__&match={}&start={}&end={}", metric, since, unix_seconds() + 1);
  std::istringstream lines(web_request(server.port, path, login).body);
  Texts values;
  for (std::string line; std::getline(lines, line);) values.push_back(line);
  std::ranges::sort(values);
  return values;
}

class LineProtocol : public Recipe {
 protected:
  LineProtocol() : Recipe("InfluxDB clients", "--preset influxdb --to 'http://writer:secret@127.0.0.1:8086?db=plant'") {
    kills_ = true;
  }

  void SetUp() override {
    if (!has_python_module("influxdb")) GTEST_SKIP() << "python3-influxdb is not installed";
  }

  void start_influxdb();
  HttpResponse query(const std::string& text) const {
    return web_request(server_.port, "/query?db=plant&q=" + replaced(text, " ", "+"), login_, "POST");
  }

  void start_victoria_metrics(const std::string& removed_key = "") {
    define_victoria_metrics(server_, {"-httpAuth.username=writer", "-httpAuth.password=secret"});
    ASSERT_NO_FATAL_FAILURE(server_.start());
    start_holdfast(server_.address(), removed_key);
  }

  // Only points with a time during this test count. A wrong precision puts a point decades away.
  void expect_speeds(const Texts& expected) {
    const auto stored = [&] { return victoria_metrics_values(server_, "pump_speed", began_, login_); };
    EXPECT_TRUE(comes_true([&] { return stored().size() >= expected.size(); }));
    EXPECT_EQ(stored(), expected);
  }

  const std::vector<Header> login_{{"Authorization", "Basic d3JpdGVyOnNlY3JldA=="}};  // writer:secret
  const std::int64_t began_ = unix_seconds();
};

void LineProtocol::start_influxdb() {
  // Debian's build has its own name for the reporting switch.
  std::ofstream(server_.directory / "influxdb.conf") << fmt::format(
      "reporting-disabled = true\nreporting-enabled = false\nbind-address = '127.0.0.1:{0}'\n"
      "[meta]\ndir = '{1}/meta'\n[data]\ndir = '{1}/data'\nwal-dir = '{1}/wal'\n"
      "[monitor]\nstore-enabled = false\n[http]\nbind-address = '{2}'\nauth-enabled = true\n",
      free_port(), server_.directory.path(), server_.address());
  server_.define({"influxd", "-config", server_.directory / "influxdb.conf"}, "/ping");
  ASSERT_NO_FATAL_FAILURE(server_.start());
  ASSERT_EQ(query("CREATE USER writer WITH PASSWORD 'secret' WITH ALL PRIVILEGES").status, 200);
  ASSERT_EQ(query("CREATE DATABASE plant").status, 200);
  start_holdfast(server_.address());
}

// The first request is like those of Node-RED's InfluxDB node, which has its login in the query.
TEST_F(LineProtocol, ClientsOnOtherHosts_UseTheTokenAndKeepTheirDatabase_AndPointsTheirTimeOfReceipt) {
  if (!has_program("influxd")) GTEST_SKIP() << "influxdb is not installed";
  listen_host_ = "0.0.0.0";
  ASSERT_NO_FATAL_FAILURE(start_influxdb());
  ASSERT_EQ(query("CREATE DATABASE boat").status, 200);
  const auto now = [] { return static_cast<std::uint64_t>(system_clock().wall().since_1970 / 1ms); };
  std::vector<std::pair<std::uint64_t, std::uint64_t>> sent_between;
  ASSERT_NO_FATAL_FAILURE(across_an_outage(server_, [&] {
    const std::string point = fmt::format("battery volts={}i", sent_between.size());
    const std::uint64_t before = now();
    const std::string token = listener_token();
    for (const std::string& path :
         {"/write?db=boat&p=" + token + "&precision=n&rp=&u=writer", std::string("/pump/7")}) {
      const std::string login = path[1] == 'w' ? "" : "Authorization: Bearer " + token + "\r\n";
      ASSERT_EQ(HttpConnection(port_).exchange(post_request(path, point, login)).status, 204);
    }
    const std::uint64_t after = sent_between.emplace_back(before, now()).second;
    ASSERT_TRUE(eventually([&] { return now() > after; }));
  }));
  for (const char* database : {"boat", "plant"}) {
    const Json volts =
        parse_json(query(fmt::format("SELECT volts FROM {}..battery&epoch=ms", database)).body).value_or(Json());
    const Json::List& points = volts["results"].list().at(0)["series"].list().at(0)["values"].list();
    ASSERT_EQ(points.size(), sent_between.size()) << database;
    for (const Json& point : points) {
      const auto [before, after] = sent_between.at(point.list().at(1).count());
      EXPECT_TRUE(point.list()[0].count() >= before && point.list()[0].count() <= after) << json_text(point);
    }
  }
}

// A request to /v1?n=N or /v2?n=N makes Node-RED write that level with its client for that version of InfluxDB.
void define_node_red(Server& node_red, const std::string& modules, int holdfast_port, const std::string& token) {
  std::ofstream(node_red.directory / "settings.js") << fmt::format(
      "module.exports = {{uiHost: '127.0.0.1', uiPort: {}, httpAdminRoot: false, credentialSecret: false, "
      "telemetry: {{enabled: false}}, flowFile: 'flows.json', nodesDir: '{}/node-red-contrib-influxdb'}}",
      node_red.port, modules);
  std::ofstream(node_red.directory / "flows_cred.json")
      << fmt::format(R"({{"v1": {0}, "v2": {0}}})", R"({"username": "writer", "password": ")" + token + "\"}");
  std::ofstream(node_red.directory / "flows.json") << replaced(R"js([
    {"id": "t", "type": "tab"},
    {"id": "v1", "type": "influxdb", "influxdbVersion": "1.x", "protocol": "http", "hostname": "127.0.0.1",
     "port": "PORT", "database": "plant"},
    {"id": "v2", "type": "influxdb", "influxdbVersion": "1.8-flux", "url": "http://127.0.0.1:PORT", "timeout": "60"},
    {"id": "ready", "z": "t", "type": "http in", "url": "/ready", "method": "get", "wires": [["reply"]]},
    {"id": "in1", "z": "t", "type": "http in", "url": "/v1", "method": "get", "wires": [["point", "reply"]]},
    {"id": "in2", "z": "t", "type": "http in", "url": "/v2", "method": "get", "wires": [["point", "reply"]]},
    {"id": "reply", "z": "t", "type": "http response"},
    {"id": "point", "z": "t", "type": "function", "outputs": 2, "wires": [["out1"], ["out2"]],
     "func": "const p = {payload: {level: +msg.payload.n}}; return msg.req.path == '/v1' ? [p, null] : [null, p]"},
    {"id": "out1", "z": "t", "type": "influxdb out", "influxdb": "v1", "measurement": "tank"},
    {"id": "out2", "z": "t", "type": "influxdb out", "influxdb": "v2", "measurement": "tank", "database": "plant",
     "precisionV18FluxV20": "ms"}])js",
                                                               "PORT", std::to_string(holdfast_port));
  node_red.define({"node", modules + "/node-red/red.js", "--userDir", node_red.directory.path()}, "/ready");
}

class NodeRed : public LineProtocol {
 protected:
  void SetUp() override {
    if (modules_ == nullptr) GTEST_SKIP() << "needs the real program; run tests/interop/run.sh node-red";
    listen_host_ = "0.0.0.0";
  }

  void write_levels(const char* client) {
    Server node_red;
    define_node_red(node_red, modules_, port_, listener_token());
    ASSERT_NO_FATAL_FAILURE(node_red.start());
    const auto now = [] { return static_cast<std::uint64_t>(system_clock().wall().since_1970 / 1ms); };
    ASSERT_NO_FATAL_FAILURE(across_an_outage(server_, [&] {
      const std::uint64_t before = now(), level = sent_between_.size();
      ASSERT_EQ(web_request(node_red.port, fmt::format("/{}?n={}", client, level)).status, 200);
      ASSERT_TRUE(comes_true([&] { return box_.status()["accounting"]["taken"].count() == level + 1; }));
      sent_between_.emplace_back(before, now());
    }));
    const std::string log = file_text(node_red.directory / "log");
    EXPECT_EQ(log.find("[error]"), std::string::npos) << log;
  }

  void expect_time(const Json& level, const Json& unix_ms) const {
    const auto [before, after] = sent_between_.at(level.count());
    EXPECT_TRUE(unix_ms.count() >= before && unix_ms.count() <= after) << json_text(level) << ' ' << json_text(unix_ms);
  }

 private:
  const char* const modules_ = std::getenv("HOLDFAST_NODE_MODULES");
  std::vector<std::pair<std::uint64_t, std::uint64_t>> sent_between_;
};

TEST_F(NodeRed, Version1Client_PointsKeepTheirValuesAndTimes) {
  ASSERT_NO_FATAL_FAILURE(start_influxdb());
  ASSERT_NO_FATAL_FAILURE(write_levels("v1"));
  const Json levels = parse_json(query("SELECT level FROM tank&epoch=ms").body).value_or(Json());
  const Json::List& points = levels["results"].list().at(0)["series"].list().at(0)["values"].list();
  EXPECT_EQ(points.size(), 3U);
  for (const Json& point : points) expect_time(point.list().at(1), point.list().at(0));
}

// InfluxDB 1.6 lacks the path that this client uses.
TEST_F(NodeRed, Version2Client_PointsKeepTheirValuesAndTimes) {
  ASSERT_NO_FATAL_FAILURE(start_victoria_metrics());
  ASSERT_NO_FATAL_FAILURE(write_levels("v2"));
  ASSERT_TRUE(comes_true([&] { return victoria_metrics_values(server_, "tank_level", began_, login_).size() == 3; }));
  const std::string path =
      fmt::format("/api/v1/export/csv?format=__value__,__timestamp__:unix_ms&match=tank_level&start={}&end={}", began_,
                  unix_seconds() + 1);
  std::istringstream lines(web_request(server_.port, path, login_).body);
  std::size_t points = 0;
  for (std::string line; std::getline(lines, line); ++points) {
    const Json point = parse_json('[' + line + ']').value_or(Json());
    expect_time(point.list().at(0), point.list().at(1));
  }
  EXPECT_EQ(points, 3U);
}

TEST_F(LineProtocol, InfluxDbStoresEveryPointAtItsTime) {
  if (!has_program("influxd")) GTEST_SKIP() << "influxdb is not installed";
  ASSERT_NO_FATAL_FAILURE(start_influxdb());
  ASSERT_NO_FATAL_FAILURE(across_an_outage(server_, [&] { send("python"); }));
  const std::string body = query(fmt::format("SELECT speed FROM pump WHERE time %3E= {}s", began_)).body;
  const Json answer = parse_json(body).value_or(Json());
  EXPECT_EQ(answer["results"].list().at(0)["series"].list().at(0)["values"].list().size(), 3u) << body;

  // Points without a time, which wait and then share a request.
  ASSERT_EQ(box_.command({"target", "hold", "server"}).code, 0);
  const auto now = [] { return static_cast<std::uint64_t>(system_clock().wall().since_1970 / 1ms); };
  std::vector<std::pair<std::uint64_t, std::uint64_t>> sent_between;
  for (int level = 0; level < 30; ++level) {
    const std::uint64_t before = now();
    const std::string request = post_request("/write?db=plant&precision=ms", fmt::format("tank level={}i", level),
                                             "Authorization: Token YOUR-OWN-LONG-TOKEN\r\n");
    ASSERT_EQ(HttpConnection(port_).exchange(request).status, 204);
    const std::uint64_t after = sent_between.emplace_back(before, now()).second;
    ASSERT_TRUE(eventually([&] { return now() > after; }));
  }
  ASSERT_EQ(box_.command({"target", "resume", "server"}).code, 0);
  ASSERT_TRUE(comes_true([&] { return delivered() >= 33; }));
  const Json levels = parse_json(query("SELECT level FROM tank&epoch=ms").body).value_or(Json());
  const Json::List& points = levels["results"].list().at(0)["series"].list().at(0)["values"].list();
  ASSERT_EQ(points.size(), sent_between.size());
  for (const Json& point : points) {
    const auto [before, after] = sent_between.at(point.list().at(1).count());
    EXPECT_TRUE(point.list()[0].count() >= before && point.list()[0].count() <= after) << json_text(point);
  }
}

TEST_F(LineProtocol, VictoriaMetricsStoresPlainAndCompressedRequests) {
  if (!has_program("victoria-metrics")) GTEST_SKIP() << "victoria-metrics is not installed";
  ASSERT_NO_FATAL_FAILURE(start_victoria_metrics());
  ASSERT_NO_FATAL_FAILURE(across_an_outage(server_, [&] {
    send("python");
    send("sh");
  }));
  expect_speeds({"1", "1", "1", "3", "3", "3"});
}

TEST_F(LineProtocol, WithoutSplit_VictoriaMetricsCanDecodeACompressedRequest) {
  if (!has_program("victoria-metrics")) GTEST_SKIP() << "victoria-metrics is not installed";
  ASSERT_NO_FATAL_FAILURE(start_victoria_metrics("split"));
  ASSERT_NO_FATAL_FAILURE(across_an_outage(server_, [&] { send("sh"); }));
  expect_speeds(Texts(3, "3"));
}

TEST_F(LineProtocol, VictoriaMetricsStoresThePointsOfAVersion2Client) {
  if (!has_program("victoria-metrics")) GTEST_SKIP() << "victoria-metrics is not installed";
  if (!has_python_module("influxdb_client")) GTEST_SKIP() << "python3-influxdb-client (Debian 13) is not installed";
  ASSERT_NO_FATAL_FAILURE(start_victoria_metrics());
  ASSERT_NO_FATAL_FAILURE(across_an_outage(server_, [&] { send("python", 1); }));
  expect_speeds(Texts(3, "2"));
}

// Protocol Buffers fields with a number below 16: one of less than 128 bytes, and one of 64 bits.
std::string short_field(int number, const std::string& bytes) {
  return std::string{static_cast<char>(number << 3 | 2), static_cast<char>(bytes.size())} + bytes;
}
std::string fixed_field(int number, std::uint64_t value) {
  std::string field{static_cast<char>(number << 3 | 1)};
  for (int shift = 0; shift < 64; shift += 8) field += static_cast<char>(value >> shift);
  return field;
}

std::string remote_write_sample(std::int64_t unix_ms, double level) {
  std::string sample = fixed_field(1, std::bit_cast<std::uint64_t>(level)) + '\x10';
  for (; unix_ms >= 128; unix_ms /= 128) sample += static_cast<char>(unix_ms % 128 + 128);
  return sample + static_cast<char>(unix_ms);
}

// Of at most 60 bytes.
std::string snappy_literal(const std::string& message) {
  return std::string{static_cast<char>(message.size()), static_cast<char>((message.size() - 1) * 4)} + message;
}

std::string remote_write_request(std::int64_t unix_ms, double level) {
  const std::string name = short_field(1, "__name__") + short_field(2, "level");
  return snappy_literal(short_field(1, short_field(1, name) + short_field(2, remote_write_sample(unix_ms, level))));
}

// As after a crash, the server already has the oldest records, and rejects all but the last of them.
TEST_F(RemoteWrite, RunOfRejectedRepeats_IsPassedByOneSync) {
  if (!has_program("prometheus")) GTEST_SKIP() << "prometheus is not installed";
  constexpr int kRejected = 100, kSamples = kRejected + 20;
  define_prometheus(server_, "", "--web.enable-remote-write-receiver");
  ASSERT_NO_FATAL_FAILURE(server_.start());
  ASSERT_NO_FATAL_FAILURE(start_holdfast(server_.address()));
  ASSERT_EQ(box_.command({"target", "hold", "server"}).code, 0);
  const std::int64_t first_ms = (unix_seconds() - 60) * 1000;
  for (int level = 0; level < kSamples; ++level) {
    const std::string request = post_request("/api/v1/write", remote_write_request(first_ms + level, level),
                                             "Content-Type: application/x-protobuf\r\nContent-Encoding: snappy\r\n");
    ASSERT_EQ(HttpConnection(port_).exchange(request).status, 204);
    if (level > kRejected) continue;
    ASSERT_EQ(HttpConnection(server_.port).exchange(request).status, 204);
  }
  const Nanoseconds began = system_clock().monotonic();
  ASSERT_EQ(box_.command({"target", "resume", "server"}).code, 0);
  const ProgramAnswer synced = box_.command({"sync"});
  EXPECT_EQ(prometheus_samples(server_).size(), kSamples) << synced.out << synced.err;
  ASSERT_TRUE(comes_true([&] { return box_.status()["accounting"]["quarantined"].count() == kRejected; }));
  fmt::print("{} rejected repeats took {} ms\n", kRejected, (system_clock().monotonic() - began) / 1ms);
}

// Prometheus 2 answers 204, and stores nothing.
TEST_F(RemoteWrite, Version2_WaitsForAServerThatKnowsIt) {
  if (!has_program("prometheus")) GTEST_SKIP() << "prometheus is not installed";
  define_prometheus(server_, "", "--web.enable-remote-write-receiver");
  ASSERT_NO_FATAL_FAILURE(server_.start());
  ASSERT_NO_FATAL_FAILURE(start_holdfast(server_.address()));
  const std::string series = short_field(1, "\x01\x02") + short_field(2, remote_write_sample(unix_seconds() * 1000, 7));
  const std::string body = snappy_literal(short_field(4, "") + short_field(4, "__name__") + short_field(4, "level") +
                                          short_field(5, series));
  const char* const headers =
      "Content-Type: application/x-protobuf;proto=io.prometheus.write.v2.Request\r\nContent-Encoding: snappy\r\n";
  ASSERT_EQ(HttpConnection(port_).exchange(post_request("/api/v1/write", body, headers)).status, 204);
  if (has_prometheus_3()) {
    ASSERT_TRUE(comes_true([&] { return delivered() == 1; }));
    EXPECT_EQ(prometheus_samples(server_).size(), 1U);
    return;
  }
  ASSERT_TRUE(comes_true([&] { return box_.command({"status"}).out.find("upgrade the server") != std::string::npos; }));
  EXPECT_NE(box_.command({"status", "--json"}).out.find("If it does store them, set expect"), std::string::npos);
  EXPECT_EQ(prometheus_samples(server_).size(), 0U);
  EXPECT_EQ(target("waiting_records"), 1U);
}

class Otlp : public Recipe {
 protected:
  Otlp() : Recipe("OTLP over HTTP", "--preset otlp --to http://127.0.0.1:4318") { kills_ = true; }

  // An ExportMetricsServiceRequest with one point of the gauge `level`, which counts from 0, a second apart.
  void send_point() {
    constexpr int kResourceMetrics = 1, kScopeMetrics = 2, kMetrics = 2, kName = 1, kGauge = 5, kDataPoints = 1;
    constexpr int kTimeUnixNano = 3, kAsInt = 6;
    const std::string point =
        fixed_field(kTimeUnixNano, (began_ + sent_.size()) * 1'000'000'000) + fixed_field(kAsInt, sent_.size());
    const std::string metric = short_field(kName, "level") + short_field(kGauge, short_field(kDataPoints, point));
    sent_.push_back(short_field(kResourceMetrics, short_field(kScopeMetrics, short_field(kMetrics, metric))));
    write("metrics.pb", sent_.back());
    send("sh");
  }

  const std::int64_t began_ = unix_seconds() - 60;
  Texts sent_;
};

TEST_F(Otlp, AMockGetsThePathTheTypeAndTheEncoding) {
  Texts received;
  HttpStub mock([&](const StubRequest& request) {
    EXPECT_EQ(request.method + ' ' + request.path, "POST /v1/metrics");
    EXPECT_EQ(request.header("content-type"), "application/x-protobuf");
    EXPECT_EQ(request.header("content-encoding"), "gzip");
    received.emplace_back(as_text(gunzip(as_bytes(request.body), 1000).value_or(Bytes())));
    return StubAnswer{200, {}, ""};
  });
  ASSERT_NO_FATAL_FAILURE(start_holdfast(fmt::format("127.0.0.1:{}", mock.port())));
  ASSERT_NO_FATAL_FAILURE(across_an_outage(mock, [&] { send_point(); }));
  mock.stop();
  // The kill can repeat the first request.
  received.erase(std::unique(received.begin(), received.end()), received.end());
  EXPECT_EQ(received, sent_);
}

TEST_F(Otlp, VictoriaMetricsStoresEveryPoint) {
  if (run_program({"sh", "-c", "victoria-metrics -help 2>&1 | grep -e -opentelemetry"}).code != 0)
    GTEST_SKIP() << "no victoria-metrics with an OTLP receiver (Debian 13) is installed";
  define_victoria_metrics(server_);
  ASSERT_NO_FATAL_FAILURE(server_.start());
  ASSERT_NO_FATAL_FAILURE(start_holdfast(server_.address() + "/opentelemetry"));
  ASSERT_NO_FATAL_FAILURE(across_an_outage(server_, [&] { send_point(); }));
  const auto stored = [&] { return victoria_metrics_values(server_, "level", began_); };
  EXPECT_TRUE(comes_true([&] { return stored().size() >= sent_.size(); }));
  EXPECT_EQ(stored(), (Texts{"0", "1", "2"}));
}

// Logs each request as Werkzeug has parsed it.
constexpr const char* kWebApplication = R"(
import hashlib, sys
from werkzeug import Request, Response, run_simple

@Request.application
def application(request):
    if request.path != "/ready":
        files = {name: (file.filename, hashlib.sha256(file.read()).hexdigest()) for name, file in request.files.items()}
        with open(sys.argv[2], "a") as log:
            print(request.method, request.path, request.args.to_dict(), request.form.to_dict(), files, file=log)
    return Response("success")

run_simple("127.0.0.1", int(sys.argv[1]), application)
)";

class WebApplication : public Recipe {
 protected:
  using Recipe::Recipe;

  void SetUp() override {
    if (!has_python_module("werkzeug")) GTEST_SKIP() << "python3-werkzeug is not installed";
  }

  void expect_every_request_as(const std::string& line) {
    const std::string log = server_.directory / "requests";
    server_.define({kPython, "-c", kWebApplication, std::to_string(server_.port), log}, "/ready");
    ASSERT_NO_FATAL_FAILURE(server_.start());
    ASSERT_NO_FATAL_FAILURE(start_holdfast(server_.address()));
    ASSERT_NO_FATAL_FAILURE(across_an_outage(server_, [&] { send("sh"); }));
    EXPECT_EQ(file_text(log), fmt::format("{0}\n{0}\n{0}\n", line));
  }
};

class Multipart : public WebApplication {
 protected:
  Multipart() : WebApplication("Multipart upload") {}
};

TEST_F(Multipart, TheServerParsesEveryUpload) {
  std::string photo(2'000'000, ' ');  // above the default `max_body_bytes`
  std::ranges::generate(photo, [random = std::mt19937(1)]() mutable { return static_cast<char>(random()); });
  write("IMG_001.jpg", photo);
  expect_every_request_as("POST /upload.php {'album': 'Site 1'} {'camera': 'gate'} {'photo': ('IMG_001.jpg', '" +
                          to_hex(sha256(as_bytes(photo))) + "')}");
}

class GetLogger : public WebApplication {
 protected:
  GetLogger() : WebApplication("A logger that can only send a GET") {}
};

TEST_F(GetLogger, TheServerGetsTheQueryWithoutTheToken) {
  expect_every_request_as("GET /weather/update {'tempf': '61.1', 'dateutc': '2026-03-01 12:00:00'} {} {}");
}

}  // namespace
}  // namespace holdfast

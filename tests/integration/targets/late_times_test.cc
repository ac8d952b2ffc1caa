// JSON readings that wait through an outage and a kill, with their values and times at a real InfluxDB or Mosquitto.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <mutex>

#include "appliance/base/json.h"
#include "forwarder/encoding/compression.h"
#include "forwarder/encoding/utc_time.h"
#include "tests/integration/shell.h"
#include "tests/support/appliance.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

std::uint64_t wall_milliseconds() {
  return static_cast<std::uint64_t>(system_clock().wall().since_1970 / 1ms);
}

class LateTimes : public testing::Test {
 protected:
  void start(const std::string& tables) {
    box_.configure({fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n{}", port_, tables)});
    box_.start();
  }
  void post(const std::string& path, const std::string& body, const std::string& headers = "") const {
    EXPECT_EQ(HttpConnection(port_).exchange(post_request(path, body, headers)).status / 100, 2) << body;
  }
  // Notes when the reading {"n":NUMBER} was received.
  void post_reading() {
    const std::uint64_t before = wall_milliseconds();
    post("/barn/7", fmt::format(R"({{"n":{}}})", received_.size()));
    const std::uint64_t after = received_.emplace_back(before, wall_milliseconds()).second;
    ASSERT_TRUE(eventually([&] { return wall_milliseconds() > after; }));
  }
  void expect_time_of_receipt(std::uint64_t number, std::uint64_t milliseconds) const {
    ASSERT_LT(number, received_.size());
    EXPECT_GE(milliseconds, received_[number].first);
    EXPECT_LE(milliseconds, received_[number].second);
  }
  std::uint64_t count(const char* counter) { return box_.status()["accounting"][counter].count(); }
  void settle(std::uint64_t records) {
    const auto is_done = [&] {
      box_.ask("target kick", Json::Fields{{"target", "up"}});
      return count("delivered") + count("quarantined") >= records;
    };
    ASSERT_TRUE(eventually(is_done, kPatience, kPause)) << json_text(box_.status()) << box_.log();
  }
  std::string preview(const std::string& payload) const {
    std::ofstream(files_ / "sample") << payload;
    return box_.command({"preview", "--source", "in", "barn.7", files_ / "sample"}).out;
  }

  const TemporaryDirectory files_;
  const int port_ = free_port();
  Appliance box_{holdfast_binary(), {}};
  std::vector<std::pair<std::uint64_t, std::uint64_t>> received_;
};

TEST_F(LateTimes, MosquittosSubscriber_GetsTheTimeOfReceipt) {
  Mosquitto broker({.persistence = true});
  const MosquittoSub subscriber(broker.port(), {"-V", "5", "-q", "1", "-c", "-i", "reader", "-t", "#"}, "%p");
  start(
      fmt::format("[[target]]\nname = 'up'\ntype = 'mqtt'\nurl = '{}'\n"
                  "add_time = {{ field = 'ts', format = 'unix_ms', wrap = 'values' }}\n",
                  broker.url()));
  EXPECT_CONTAINS(preview("21.5"), R"(,"values":{"barn.7":21.5}})");
  broker.stop();
  for (int i = 0; i < 5; ++i) post_reading();
  post("/barn/door", "open");
  box_.kill9();
  box_.start();
  broker.start();
  ASSERT_NO_FATAL_FAILURE(settle(6));
  std::set<std::uint64_t> numbers;
  for (const std::string& message : subscriber.wait_for(6)) {
    const Json json = parse_json(message).value_or(Json());
    if (json["values"]["barn.door"].text() == "open") continue;
    expect_time_of_receipt(*numbers.insert(json["values"]["n"].count()).first, json["ts"].count());
  }
  EXPECT_EQ(numbers.size(), 5U);
}

TEST_F(LateTimes, CompressedLines_HaveTheSameBytesInEachAttempt) {
  std::mutex mutex;
  std::map<std::string, int> attempts;  // by line
  std::atomic<int> status = 503;
  const HttpStub server([&](const StubRequest& request) {
    const std::scoped_lock lock(mutex);
    std::istringstream lines(std::string(as_text(gunzip(as_bytes(request.body), 10'000).value_or(Bytes()))));
    for (std::string line; std::getline(lines, line);) ++attempts[line];
    StubAnswer answer;
    answer.status = status;
    return answer;
  });
  start(
      fmt::format("[[target]]\nname = 'up'\ntype = 'http'\nurl = 'http://127.0.0.1:{}'\nbody = 'lines'\nbatch = 10\n"
                  "compression = 'gzip'\nadd_time = {{ field = 'time' }}\n",
                  server.port()));
  EXPECT_CONTAINS(preview("{}"), R"({"time":"20)");
  post_reading();
  ASSERT_TRUE(eventually([&] { return box_.target("up")["failed_tries"].count() > 0; }, kPatience, kPause));
  post_reading();
  const std::uint64_t before = wall_milliseconds();
  post("/barn/7", std::string(as_text(compress(as_bytes(R"({"n":2})"), Compression::gzip))),
       "Content-Encoding: gzip\r\n");
  received_.emplace_back(before, wall_milliseconds());
  box_.kill9();
  status = 200;
  box_.start();
  ASSERT_NO_FATAL_FAILURE(settle(3));
  const std::scoped_lock lock(mutex);
  EXPECT_EQ(attempts.size(), 3U);
  for (const auto& [line, times] : attempts) {
    const Json json = parse_json(line).value_or(Json());
    expect_time_of_receipt(json["n"].count(), parse_time(json["time"].text()).value_or(0) / 1'000'000);
    EXPECT_TRUE(json["n"].count() > 0 || times > 1);
  }
}

class InfluxPoints : public LateTimes {
 protected:
  static constexpr const char* kInfluxd = "/usr/bin/influxd";

  void SetUp() override {
    if (::access(kInfluxd, X_OK) != 0) GTEST_SKIP() << kInfluxd << " is not installed";
    // Debian's build has its own name for the reporting switch.
    std::ofstream(files_ / "influxdb.conf") << fmt::format(
        "reporting-disabled = true\nreporting-enabled = false\nbind-address = '{0}'\n"
        "[meta]\ndir = '{1}/meta'\n[data]\ndir = '{1}/data'\nwal-dir = '{1}/wal'\n"
        "[monitor]\nstore-enabled = false\n[http]\nbind-address = '127.0.0.1:{2}'\n",
        free_address(), files_.path(), influx_port_);
    ASSERT_NO_FATAL_FAILURE(start_influxdb());
    ASSERT_EQ(web_request(influx_port_, "/query?q=CREATE+DATABASE+d", {}, "POST").status, 200);
  }
  void start_influxdb() {
    influxd_.start({kInfluxd, "-config", files_ / "influxdb.conf"}, {files_ / "log", files_ / "log"});
    ASSERT_TRUE(eventually([&] { return web_request(influx_port_, "/ping").status == 204; }, kPatience, kPause));
  }
  std::string influx_url() const { return fmt::format("http://127.0.0.1:{}", influx_port_); }
  std::string target(const std::string& name = "up") const {
    return fmt::format(
        "[[target]]\nname = '{}'\ntype = 'http'\nurl = '{}/write?db=d&precision=h'\nbody = 'influx'\nbatch = 1000\n"
        "compression = 'gzip'\n",
        name, influx_url());
  }
  // Each row by the names of its columns, with the time in milliseconds.
  Json::List rows(const std::string& query) const {
    const std::string path = "/query?db=d&epoch=ms&q=" + replaced(query, {{" ", "+"}});
    const Json answer = parse_json(web_request(influx_port_, path).body).value_or(Json());
    Json::List found;
    for (const Json& series : answer["results"].list().at(0)["series"].list()) {
      for (const Json& values : series["values"].list()) {
        Json& row = found.emplace_back(Json::Fields{});
        for (std::size_t i = 0; i < values.list().size(); ++i)
          row.set(series["columns"].list().at(i).text(), values.list()[i]);
      }
    }
    return found;
  }

  const int influx_port_ = free_port();
  Program influxd_;
};

// The second target repeats every point.
TEST_F(InfluxPoints, ReadingsFromABrokerAndRowsOfAFile_ArriveOnceEach_WithTheirTimes) {
  const Mosquitto broker;
  fs::create_directory(files_ / "in");
  start(fmt::format(
      "[[source]]\nname = 'files'\ntype = 'directory'\ndirectory = '{}'\nsubject = 'rows'\nsplit = 'lines'\n"
      "ready = 'renamed'\n"
      "[[source]]\nname = 'broker'\ntype = 'mqtt'\nurl = '{}'\ntopics = ['plug/#']\n{}{}",
      files_ / "in", broker.url(), target(), target("again")));
  EXPECT_CONTAINS(preview(R"({"t":21})"), "barn,site=test,subject=barn.7 t=21 ");
  post_reading();
  ASSERT_NO_FATAL_FAILURE(settle(1));
  influxd_.signal(SIGTERM);
  ASSERT_TRUE(influxd_.wait(kPatience).has_value());

  for (int i = 0; i < 10; ++i) post_reading();
  std::string lines;
  for (int i = 1; i <= 2000; ++i) lines += fmt::format("{}\n", i);
  for (const char* name : {"a", "b"}) {
    std::ofstream(files_ / name) << lines;
    fs::last_write_time(files_ / name, fs::last_write_time(files_ / "influxdb.conf"));
    fs::rename(files_ / name, files_ / "in/" + name);
  }
  ASSERT_TRUE(eventually([&] { return broker.log().find("plug/#") != std::string::npos; }, kPatience, kPause));
  ASSERT_EQ(mosquitto_pub(broker.port(), {"-q", "1", "-t", "plug/a", "-l"}, "21\n21.5\n21\n"), 0);
  constexpr std::uint64_t kRecords = 11 + 4000 + 3;
  ASSERT_TRUE(eventually([&] { return count("taken") >= kRecords; }, kPatience, kPause)) << box_.log();
  box_.kill9();
  box_.start();
  ASSERT_NO_FATAL_FAILURE(start_influxdb());
  box_.ask("target kick", Json::Fields{{"target", "again"}});
  ASSERT_NO_FATAL_FAILURE(settle(kRecords));

  EXPECT_EQ(count("quarantined"), 0U);
  const Json::List readings = rows("SELECT n FROM barn");
  EXPECT_EQ(readings.size(), 11U);
  for (const Json& row : readings) expect_time_of_receipt(row["n"].count(), row["time"].count());
  const Json of_files = rows("SELECT count(value), sum(value) FROM rows").at(0);
  EXPECT_EQ(of_files["count"].count(), 4000U);
  EXPECT_EQ(of_files["sum"].count(), 2000U * 2001);
  EXPECT_EQ(json_text(rows("SELECT sum(value) FROM plug").at(0)["sum"]), "63.5");
}

// The URLs imply the body, and the second target repeats every point.
TEST_F(InfluxPoints, LinesWithoutATime_ArriveOnceEach_AndShareTheirRows) {
  std::string tables, lines;
  for (int i = 1; i <= 100; ++i) lines += fmt::format("level,well=1 m={0}\nlevel,well=1 n={0}\n", i);
  for (const std::string kind : {"split", "whole", "followed"}) {
    fs::create_directory(files_ / kind);
    tables += fmt::format("[[source]]\nname = '{}'\ntype = 'directory'\ndirectory = '{}'\n{}{}", kind, files_ / kind,
                          kind == "whole" ? "" : "split = 'lines'\n",
                          kind == "followed" ? "follow = true\n" : "ready = 'renamed'\n");
    for (const char* name : {"/a", "/b"}) {
      std::ofstream(files_ / kind + name) << replaced(lines, {{"level", kind + (kind == "followed" ? name + 1 : "")}});
      fs::last_write_time(files_ / kind + name, fs::last_write_time(files_ / "influxdb.conf"));
    }
  }
  for (const char* name : {"up", "again"})
    tables += fmt::format("[[target]]\nname = '{}'\ntype = 'http'\nurl = '{}/write?db=d&precision=s'\nbatch = 500\n",
                          name, influx_url());
  start(tables);
  for (int i = 1; i <= 10; ++i) post("/write?precision=s", fmt::format("posted m={0}\nown m=1 {0}", i));
  ASSERT_NO_FATAL_FAILURE(settle(400 + 2 + 400 + 10));
  const auto count_of = [&](const std::string& from) {
    return rows("SELECT count(m) FROM " + from).at(0)["count"].count();
  };
  EXPECT_EQ(count_of("split WHERE m%3Dn"), 200U);
  EXPECT_EQ(count_of("whole WHERE m%3Dn"), 200U);
  EXPECT_EQ(count_of("followeda") + count_of("followedb"), 200U);
  EXPECT_EQ(count_of("posted"), 10U);
  EXPECT_EQ(rows("SELECT last(m) FROM posted").at(0)["last"].count(), 10U);
  EXPECT_EQ(rows("SELECT last(m) FROM own").at(0)["time"].count(), 10'000U);
}

TEST_F(InfluxPoints, ReplayOfAnExport_GivesTheSamePoint_WithItsOwnTime) {
  start("time = 'field:t'\n" + target());
  ASSERT_EQ(box_.command({"target", "hold", "up"}).code, 0);
  post("/barn?pen=3", R"({"t":1700000000,"n":1})");
  ASSERT_EQ(box_.command({"spool", "export", "--output", files_ / "export"}).code, 0);
  const ProgramAnswer replay = box_.command({"replay", "--target", "up", files_ / "export"});
  ASSERT_EQ(replay.code, 0) << replay.err;
  EXPECT_EQ(rows("SELECT n, pen FROM barn").at(0)["time"].count(), 1'700'000'000'000U);
  ASSERT_EQ(box_.command({"target", "resume", "up"}).code, 0);
  ASSERT_NO_FATAL_FAILURE(settle(1));
  EXPECT_EQ(rows("SELECT n FROM barn").size(), 1U);
}

TEST_F(InfluxPoints, ReplayOfAnArchive_GivesTheSamePoints_WithTheirQuery) {
  const TemporaryDirectory archive;
  start(target() + "point = { time = 'field:t' }\n" +
        fmt::format("[[target]]\nname = 'copy'\ntype = 'file'\ndirectory = '{}'\nformat = 'ndjson'\n", archive.path()));
  for (const char* path : {"/barn?pen=3", "/barn?pen=4", "/barn"}) post(path, R"({"t":1700000000,"n":1})");
  ASSERT_EQ(box_.command({"sync"}).code, 0);
  ASSERT_EQ(rows("SELECT n FROM barn").size(), 3U);
  const ProgramAnswer replay = box_.command({"replay", "--target", "up", archive.path()});
  ASSERT_EQ(replay.code, 0) << replay.err;
  EXPECT_EQ(rows("SELECT n FROM barn").size(), 3U);
}

TEST_F(InfluxPoints, ReplayOfJsonFiles_GivesTheSamePoints_WithoutAnOwnTime) {
  const TemporaryDirectory files;
  start(target() +
        fmt::format("[[target]]\nname = 'copy'\ntype = 'file'\ndirectory = '{}'\nformat = 'json'\n", files.path()));
  for (const char* payload : {R"({"n":1})", R"({"n":0})", R"({"n":1})"}) post("/barn", payload);
  ASSERT_EQ(box_.command({"sync"}).code, 0);
  ASSERT_EQ(rows("SELECT n FROM barn").size(), 3U);
  const ProgramAnswer replay = box_.command({"replay", "--target", "up", files.path()});
  ASSERT_EQ(replay.code, 0) << replay.err;
  EXPECT_EQ(rows("SELECT n FROM barn").size(), 3U);
}

TEST_F(InfluxPoints, AwkwardNamesAndStrings_AreStored_AndOnlyUnusableMessagesAreQuarantined) {
  start(target() + "point = { measurement = 'field:m', tags = { id = 'field:id' } }\n");
  const Lines texts{"a b,c=d", "q\"q", "\"",  "x=\"y",    "#",       "C:\\dir",
                    "end\\",   "\\\"", "\\ ", "a\nb\r\n", "\u00b0C", "\\\\"};
  const Lines names{"a b,c=d", "q\"q",  "\"",   "x=\"y",       "#",       "C:\\dir",
                    "end%5C",  "%5C\"", "%5C ", "a%0Ab%0D%0A", "\u00b0C", "%5C%5C"};
  for (const char* unusable : {R"({"a":1})", R"({"m":"m","a":})"}) post("/a", unusable);
  for (std::size_t i = 0; i < texts.size(); ++i) {
    const std::string text = json_text(Json(texts[i]));
    post("/a", fmt::format(R"({{"m":{0},"id":{0},"n":{1},{0}:7,"time":true,"":[1E+2],"z":{0}}})", text, i));
  }
  post("/a", "plain v=1 5");
  ASSERT_NO_FATAL_FAILURE(settle(texts.size() + 3));
  EXPECT_EQ(count("quarantined"), 2U);
  EXPECT_EQ(rows("SELECT v FROM plain").at(0)["time"].count(), 5U * 3'600'000);
  std::size_t stored = 0;
  for (const Json& row : rows("SELECT * FROM /.*/")) {
    if (row["n"].is_null()) continue;
    const std::size_t i = row["n"].count();
    EXPECT_EQ(row["id"].text(), names.at(i));
    const std::string text = replaced(texts.at(i), {{"\n", "\\n"}});
    EXPECT_EQ(row[names.at(i)].count(), 7U) << json_text(row);
    EXPECT_EQ(row["z_str"].text(), text);
    EXPECT_TRUE(row["time_bool"].flag() && row["_0"].count() == 100) << json_text(row);
    ++stored;
  }
  EXPECT_EQ(stored, texts.size());
}

TEST_F(InfluxPoints, WordsAndChangingTypes_NeverConflict) {
  start(target());
  const Lines payloads{R"({"n":1,"value":"B"})",
                       R"({"n":2,"value":1})",
                       R"({"n":3,"value":true})",
                       "ON",
                       "false",
                       "online",
                       R"({"n":4,"value":nan})",
                       R"({"n":5,"value_str":6,"id":8944501234567890123})"};
  for (const std::string& payload : payloads) post("/barn/7", payload);
  ASSERT_NO_FATAL_FAILURE(settle(payloads.size()));
  EXPECT_EQ(count("quarantined"), 0U);
  const Json sums = rows("SELECT sum(n), sum(value), count(value_str), count(value_bool) FROM barn").at(0);
  EXPECT_EQ(sums["sum"].count(), 15U);
  EXPECT_EQ(sums["sum_1"].count(), 2U);
  EXPECT_EQ(sums["count"].count(), 3U);
  EXPECT_EQ(sums["count_1"].count(), 2U);
  EXPECT_EQ(rows("SELECT id_str FROM barn").at(0)["id_str"].text(), "8944501234567890123");
}

// Release 0.7.0 gave text and booleans the plain name, and may have stored a record that is still queued.
TEST_F(InfluxPoints, PointOfAnEarlierRelease_IsNeitherDoubledNorRefused) {
  start(target() + "point = { time = 'field:ts' }\n");
  const std::string earlier = R"(barn,site=test,subject=barn.7 n=1,door="open",ok=true 1790000000000001000)";
  ASSERT_EQ(HttpConnection(influx_port_).exchange(post_request("/write?db=d", earlier)).status, 204);
  post("/barn/7", R"({"ts":1790000000.000001,"n":1,"door":"open","ok":true})");
  post("/barn/7", R"({"ts":1790000001,"n":2,"door":false,"ok":"yes"})");
  ASSERT_NO_FATAL_FAILURE(settle(2));
  EXPECT_EQ(count("quarantined"), 0U);
  const Json::List stored = rows("SELECT * FROM barn");
  ASSERT_EQ(stored.size(), 2U);
  EXPECT_EQ(stored[0]["door"].text() + stored[0]["door_str"].text() + stored[1]["ok_str"].text(), "openopenyes");

  // The server keeps a field's type until its next shard, so this record stays on the device.
  post("/barn/7", R"({"ts":1790000002,"door":1})");
  post("/barn/7", R"({"ts":1791000000,"door":1})");
  ASSERT_NO_FATAL_FAILURE(settle(4));
  EXPECT_EQ(count("quarantined"), 1U);
}

TEST_F(LateTimes, AtVictoriaMetrics_NoNameOrTextDividesAPoint) {
  constexpr const char* kProgram = "/usr/bin/victoria-metrics";
  if (::access(kProgram, X_OK) != 0) GTEST_SKIP() << kProgram << " is not installed";
  const int port = free_port();
  Program server;
  server.start({kProgram, fmt::format("-httpListenAddr=127.0.0.1:{}", port), "-storageDataPath=" + files_ / "data"},
               {files_ / "log", files_ / "log"});
  ASSERT_TRUE(eventually([&] { return web_request(port, "/health").status == 200; }, kPatience, kPause));
  start(
      fmt::format("[[target]]\nname = 'up'\ntype = 'http'\nurl = 'http://127.0.0.1:{}/write'\nbody = 'influx'\n"
                  "batch = 1000\npoint = {{ tags = {{ id = 'field:id' }} }}\n",
                  port));
  const Lines texts{
      "hot\nrestarting", "see\nboiler pressure=99\n", "\"", "5\" a,b=1", "x=\"y", "end\\", "\\\"", "\\\\", "\r",
      "\u00b0C ,="};
  for (const std::string& text : texts)
    post("/barn", fmt::format(R"({{"id":{0},{0}:1,"note":{0},"n":2}})", json_text(Json(text))));
  post("/pump", "ON");
  ASSERT_NO_FATAL_FAILURE(settle(texts.size() + 1));
  const auto stored = [&](const std::string& match, const std::string& value) {
    web_request(port, "/internal/force_flush");
    std::istringstream lines(web_request(port, "/api/v1/export/csv?format=__value__&match=" + match).body);
    std::size_t points = 0;
    for (std::string line; std::getline(lines, line);) points += value.empty() || line == value ? 1U : 0U;
    return points;
  };
  const std::string all = "%7B__name__!%3D%22%22%7D";
  EXPECT_TRUE(eventually([&] { return stored(all, "") == (3 * texts.size()) + 2; }, kPatience, kPause));
  EXPECT_EQ(stored("barn_n", "2"), texts.size());
  EXPECT_EQ(stored(all, "1"), texts.size() + 1);
  EXPECT_EQ(stored("pump_value", "1"), 1U);
}

TEST_F(InfluxPoints, BehindAGateway_EachDeviceHasItsOwnSeries) {
  Shell shell;
  const std::string hub = free_address();
  shell.ok(fmt::format("holdfast gateway init hub --preset influxdb --listen {} --web {} --to '{}?db=d'", hub,
                       free_address(), influx_url()));
  const std::map<std::string, int> devices{{"boat", free_port()}, {"van", free_port()}};
  for (const auto& [site, port] : devices) {
    shell.init(fmt::format("{0} --site {0} --to http://{1} --gateway-key hub/gateway.key.pub --listen 127.0.0.1:{2}",
                           site, hub, port));
    shell.ok(fmt::format("holdfast gateway add -c hub/gateway.toml \"$(cat {0}/device.key.pub)\" {0} '>'", site));
  }
  shell.start("holdfast gateway -c hub/gateway.toml");
  for (const auto& [site, port] : devices) {
    shell.start("holdfast run -c " + site);
    const std::uint64_t before = wall_milliseconds();
    const std::string reading = fmt::format(R"({{"n":{}}})", received_.size());
    ASSERT_EQ(HttpConnection(port).exchange(post_request("/barn", reading)).status, 201);
    received_.emplace_back(before, wall_milliseconds());
  }
  ASSERT_TRUE(eventually([&] { return rows("SELECT * FROM barn").size() == 2; }, kPatience, kPause));
  for (const Json& row : rows("SELECT * FROM barn"))
    expect_time_of_receipt(row["site"].text() == "boat" ? 0 : 1, row["time"].count());
}

}  // namespace
}  // namespace holdfast

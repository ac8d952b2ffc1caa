// `holdfast tail`, and `--kept` of the spool's commands, on a device and at a gateway.
#include <list>

#include "forwarder/settings/quantity.h"
#include "tests/integration/gateway/custody_scene.h"
#include "tests/integration/sync_device.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"

namespace holdfast {
namespace {

using TailLines = std::vector<std::string>;

TailLines lines_in(const std::string& text) {
  TailLines lines;
  for (std::size_t at = 0, end = 0; (end = text.find('\n', at)) != std::string::npos; at = end + 1)
    lines.push_back(text.substr(at, end - at));
  return lines;
}

// `script` is for sh, where $tail is the command. The constructor returns when the service knows the reader.
class RunningTail {
 public:
  explicit RunningTail(const std::string& config, const std::string& script = "exec $tail") {
    program.start({"/bin/sh", "-c", script}, {files_ / "out", files_ / "err"},
                  {fmt::format("tail={} tail -c {}", holdfast_binary(), config)});
    EXPECT_TRUE(eventually([&] { return !program.running() || has(err(), "waiting for new messages"); }));
    EXPECT_TRUE(program.running()) << err();
  }

  std::string out() const { return file_text(files_ / "out"); }
  std::string err() const { return file_text(files_ / "err"); }
  // Waits for so many. A line that begins with a time is returned without it.
  TailLines lines(std::size_t count) {
    EXPECT_TRUE(eventually([&] { return lines_in(out()).size() >= count || !program.running(); }));
    TailLines lines = lines_in(out());
    for (std::string& line : lines) line.erase(0, line.starts_with("20") ? line.find("Z ") + 2 : 0);
    return lines;
  }

  Program program;

 private:
  const TemporaryDirectory files_;
};

class WatchedDevice : public testing::Test {
 protected:
  void SetUp() override {
    configure();
    box_.start();
  }

  // The target "down" never responds.
  void configure(const std::string& keep = "keep_delivered = '1d'", bool trusts_clock = true) {
    ApplianceSetup setup{
        fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\nsplit = 'lines'\n", port_) +
            api_.table() +
            fmt::format("[[target]]\nname = 'down'\ntype = 'http'\nurl = 'http://127.0.0.1:{}/write?db=farm'\n"
                        "body = 'influx'\n[[route]]\nsubjects = ['debug.>']\nignore = true\n",
                        free_port()) +
            route({"pump.>"}, {"api"}) + route({"both.>"}, {"api", "down"}),
        "journal_bytes = '4MiB'\n" + keep};
    setup.appliance = trusts_clock ? "trust_clock = true" : "";
    box_.configure(setup);
  }
  void post(const std::string& path, const std::string& body, const std::string& headers = "") const {
    const std::string request = post_request(path, body, headers);
    ASSERT_TRUE(eventually([&] { return HttpConnection(port_).exchange(request).status != 0; }));
  }
  static std::string numbers(int count) {
    std::string body;
    for (int number = 1; number <= count; ++number) body += fmt::format("{}\n", number);
    return body;
  }

  const int port_ = free_port();
  SyncEndpoint api_;
  Appliance box_{holdfast_binary(), {}};
};

using Tail = WatchedDevice;

TEST_F(Tail, NewMessages_AreShownWithTheirFate_AcrossAReload) {
  post("/pump/7", "earlier");
  RunningTail all(box_.config_file()), some(box_.config_file(), "exec $tail 'debug/#' '*.8'");
  post("/pump/7", "21.5");
  post("/debug/x", "noise");
  ASSERT_EQ(box_.command({"reload"}).code, 0);
  post("/pmup/8", "22");
  EXPECT_EQ(all.lines(3),
            (TailLines{"pump.7 21.5", "debug.x [ignored by its route] noise", "pmup.8 [quarantined: no_route] 22"}));
  EXPECT_EQ(some.lines(2), (TailLines{"debug.x [ignored by its route] noise", "pmup.8 [quarantined: no_route] 22"}));
  EXPECT_EQ(lines_in(all.err()).size(), 1U) << all.err();
}

TEST_F(Tail, JsonAndTarget_ShowTheRecordAndItsPoint_WithoutCredentials) {
  RunningTail json(box_.config_file(), "exec $tail --json --target down");
  RunningTail text(box_.config_file(), "exec $tail --target down");
  post("/both/1?token=hunter2hunter2", R"({"level":3.5})", "X-Api-Key: hunter2hunter2\r\n");
  post("/pump/7?level=4&api_key=hunter2hunter2", "");
  const Json record = parse_json(json.lines(2).at(0)).value();
  const Json stored = box_.ask("spool show", Json::Fields{{"id", record["id"]}});
  for (const char* field : {"sequence", "key", "site", "source", "subject", "headers", "payload_text"})
    EXPECT_EQ(json_text(record[field]), json_text(stored[field])) << field;
  const std::string point = record["preview"]["targets"].list().at(0)["request"]["body"].text();
  EXPECT_TRUE(has(point, "level=3.5")) << json.out();
  EXPECT_TRUE(eventually([&] { return has(text.out(), " pump.7 "); }));
  EXPECT_TRUE(has(text.out(), point.substr(0, point.find('\n')))) << text.out();
  EXPECT_TRUE(has(text.out(), " pump.7 level=4\n  not routed to this target\n")) << text.out();
  EXPECT_FALSE(has(json.out() + text.out(), "hunter2"));
}

TEST_F(Tail, Target_FollowsAReload_AndMasksWhatSpoolShowMasks) {
  const auto configure_as = [&](const std::string& name, const std::string& path) {
    box_.configure({fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n[[target]]\n"
                                "name = '{}'\ntype = 'http'\nurl = 'http://127.0.0.1:{}/{}?code=hunter2&{{query}}'\n",
                                port_, name, free_port(), path),
                    "journal_bytes = '4MiB'"});
    const ProgramAnswer reloaded = box_.command({"reload"});
    ASSERT_EQ(reloaded.code, 0) << reloaded.err;
  };
  configure_as("api", "first");
  RunningTail tail(box_.config_file(), "exec $tail --target api");
  configure_as("api", "second");
  post("/pump/7?code=E17&jwt=hunter2hunter2", "1");
  EXPECT_TRUE(eventually([&] { return has(tail.out(), "code=E17"); }));
  EXPECT_TRUE(has(tail.out(), "/second?code=***&code=E17") && !has(tail.out(), "hunter2")) << tail.out();
  ASSERT_EQ(box_.command({"spool", "discard", "all", "--reason", "test"}).code, 0);
  configure_as("other", "third");
  EXPECT_EQ(tail.program.wait(), 2);
  EXPECT_TRUE(has(tail.err(), "target \"api\" not found")) << tail.err();
}

TEST_F(Tail, ServiceThatIsStarting_IsAwaited) {
  ASSERT_EQ(box_.terminate(), 0);
  const TemporaryDirectory files;
  Program tail;
  tail.start({holdfast_binary(), "tail", "-c", box_.config_file()}, {files / "out", files / "err"}, {});
  box_.start();
  EXPECT_TRUE(eventually([&] { return !file_text(files / "err").empty(); }));
  EXPECT_TRUE(has(file_text(files / "err"), "waiting for new messages")) << file_text(files / "err");
}

TEST_F(Tail, StoppedReader_DelaysNothing_AndCountsWhatItMissed) {
  constexpr std::size_t kMessages = 20'000;
  RunningTail tail(box_.config_file());
  tail.program.freeze();
  for (std::size_t posted = 0; posted < kMessages; posted += 1000) post("/debug/x", numbers(1000));
  EXPECT_EQ(box_.command({"reload"}).code, 0);
  tail.program.thaw();
  ASSERT_TRUE(eventually([&] { return lines_in(tail.err()).size() == 2; }));
  std::string count = tail.err().substr(tail.err().find("missed ") + 7);
  std::erase(count, ',');
  EXPECT_EQ(std::stoul(count) + lines_in(tail.out()).size(), kMessages) << tail.err();
  post("/pump/7", "later");
  EXPECT_TRUE(eventually([&] { return tail.out().ends_with(" pump.7 later\n"); }));
}

TEST_F(Tail, EightReaders_BlockNoCommand_AndOneThatEndsMakesWay) {
  std::list<RunningTail> readers;
  while (readers.size() < 8) readers.emplace_back(box_.config_file());
  EXPECT_TRUE(exits_saying(box_.command({"audit"}), 0, "Audit passed"));
  EXPECT_TRUE(exits_saying(box_.command({"reload"}), 0, "reloaded"));
  readers.front().program.signal(SIGINT);
  EXPECT_EQ(readers.front().program.wait(), 0);
  readers.pop_front();
  readers.emplace_back(box_.config_file());
  post("/pump/7", "1");
  for (RunningTail& reader : readers) EXPECT_EQ(reader.lines(1), TailLines{"pump.7 1"});
}

TEST_F(Tail, ClosedPipe_EndsItWithoutAnotherMessage) {
  RunningTail tail(box_.config_file(), "{ $tail; echo \"code $?\" >&2; } | head -1");
  post("/pump/7", "1");
  EXPECT_EQ(tail.program.wait(), 0);
  EXPECT_EQ(tail.lines(1), TailLines{"pump.7 1"});
  EXPECT_EQ(lines_in(tail.err()).at(1), "code 0");
}

TEST_F(Tail, StoppedService_EndsIt_AndARestartIsReported) {
  RunningTail running(box_.config_file()), frozen(box_.config_file());
  frozen.program.freeze();
  ASSERT_EQ(box_.terminate(), 0);
  EXPECT_EQ(running.program.wait(), 75);
  EXPECT_EQ(lines_in(running.err()).at(1), "holdfast: the service has stopped");
  EXPECT_TRUE(exits_saying(box_.command({"tail"}), 75, "not running"));
  box_.start();
  frozen.program.thaw();
  ASSERT_TRUE(eventually([&] { return has(frozen.err(), "may have been missed"); }));
  post("/pump/7", "1");
  EXPECT_EQ(frozen.lines(1), TailLines{"pump.7 1"});
}

TEST_F(Tail, WrongArgument_IsNamed) {
  EXPECT_TRUE(exits_saying(box_.command({"tail", "a/#/b"}), 2, "\"a/#/b\" is invalid"));
  EXPECT_TRUE(exits_saying(box_.command({"tail", "--target", "db"}), 2, "target \"db\" not found"));
}

TEST(TailAtGateway, EachLine_HasItsSite_AndSoHasAKeptRecord) {
  CustodyScene hub;
  hub.start(hub.warehouse.table(), "keep_delivered = '1d'");
  ASSERT_TRUE(eventually([&] { return !hub.status().is_null(); }));
  RunningTail tail(hub.gateway.config_file());
  ASSERT_TRUE(hub.takes(hub.truck, 1, "pump.7") && hub.takes(hub.other, 1, "pump.8"));
  const TailLines lines = tail.lines(2);
  EXPECT_TRUE(lines.at(0).starts_with("truck-1 pump.7 ") && lines.at(1).starts_with("truck-2 pump.8 ")) << tail.out();
  ASSERT_TRUE(eventually([&] { return hub.count("delivered") == 2; }));
  const ProgramAnswer kept = hub.command({"spool", "list", "--kept", "site=truck-2"});
  EXPECT_TRUE(exits_saying(kept, 0, "pump.8") && !has(kept.out, "pump.7")) << kept.out << kept.err;
}

class KeptRecords : public WatchedDevice {
 protected:
  Json::List list(TailLines words = {}) const {
    words.insert(words.begin(), {"spool", "list", "--kept", "--json"});
    const ProgramAnswer answer = box_.command(words);
    EXPECT_EQ(answer.code, 0) << answer.err;
    return parse_json(answer.out).value_or(Json())["records"].list();
  }
  bool has_delivered(std::uint64_t count) {
    return eventually([&] { return box_.status()["accounting"]["delivered"].count() == count; });
  }
  static std::string now_text(Nanoseconds later = {}) {
    return wall_text((system_clock().wall().since_1970 + later).count());
  }
};

TEST_F(KeptRecords, OnlyDeliveredRecords_AreFound_WithAndWithoutTheService) {
  post("/both/1", "discarded");
  ASSERT_EQ(box_.command({"spool", "discard", "all", "--reason", "test"}).code, 0);
  post("/pump/7?token=hunter2hunter2", "21.5");
  post("/both/1", "queued");
  post("/other", "quarantined");
  post("/pump/8", numbers(30));
  ASSERT_TRUE(has_delivered(31));
  for (const bool is_running : {true, false}) {
    SCOPED_TRACE(is_running);
    ASSERT_TRUE(is_running || box_.terminate() == 0);
    const Json::List all = list();
    ASSERT_EQ(all.size(), 31U);
    const std::string id = all[0]["id"].text(), sequence = std::to_string(all[0]["sequence"].count());
    for (const std::string& filter : {"id=" + id, "sequence=" + sequence, std::string("subject=*.7")})
      EXPECT_EQ(list({filter}).size(), 1U) << filter;
    EXPECT_EQ(list({"target=api", "--limit", "7"}).size(), 7U);
    EXPECT_EQ(list({"--after", sequence}).size(), 30U);
    EXPECT_TRUE(list({"target=down"}).empty());
    EXPECT_EQ(box_.command({"spool", "show", id.substr(0, 8), "--kept", "--raw"}).out, "21.5");
    EXPECT_TRUE(exits_saying(box_.command({"spool", "show", id}), 1, "--kept"));
    EXPECT_TRUE(exits_saying(box_.command({"spool", "show", std::string(16, '0'), "--kept"}), 1, "not found"));
    const ProgramAnswer shown = box_.command({"spool", "show", id, "--kept"});
    const ProgramAnswer exported = box_.command({"spool", "export", "--kept"});
    EXPECT_TRUE(exits_saying(shown, 0, "delivered by"));
    EXPECT_TRUE(exits_saying(exported, 0, "31 records exported"));
    EXPECT_EQ(parse_json(lines_in(exported.out).at(30)).value()["payload_text"].text(), "30");
    EXPECT_FALSE(has(shown.out + exported.out, "hunter2"));
  }
}

TEST_F(KeptRecords, TimeOfDelivery_FollowsTheOutage_AndSurvivesARestart) {
  post("/pump/7", "1");
  ASSERT_TRUE(eventually([&] { return has_delivered(1) && !list().at(0)["delivered_by"].is_null(); }));
  const std::string first = list().at(0)["delivered_by"].text();
  ASSERT_EQ(box_.command({"target", "hold", "api"}).code, 0);
  post("/pump/7", "2");
  const std::string resumed = now_text(std::chrono::seconds(2));
  ASSERT_TRUE(eventually([&] { return now_text() >= resumed; }));
  ASSERT_EQ(box_.command({"target", "resume", "api"}).code, 0);
  ASSERT_TRUE(has_delivered(2));
  ASSERT_EQ(box_.terminate(), 0);
  const std::string stopped = now_text(std::chrono::seconds(2));  // times are rounded up
  box_.start();
  const Json::List records = list();
  EXPECT_EQ(records.at(0)["delivered_by"].text(), first);
  EXPECT_GE(records.at(1)["delivered_by"].text(), resumed);
  EXPECT_LE(records.at(1)["delivered_by"].text(), stopped);
}

TEST_F(KeptRecords, TimeOfDelivery_IsKnownWithTheMachinesOwnClock) {
  ASSERT_EQ(box_.terminate(), 0);
  configure("keep_delivered = '1d'", false);
  box_.start();
  post("/pump/7", "1");
  ASSERT_TRUE(eventually([&] { return has_delivered(1) && !list().at(0)["delivered_by"].is_null(); }));
  const Json record = list().at(0);
  EXPECT_GE(record["delivered_by"].text(), record["accepted"].text());
  ASSERT_EQ(box_.terminate(), 0);
  EXPECT_EQ(list().at(0)["delivered_by"].text(), record["delivered_by"].text());
}

TEST_F(KeptRecords, MqttTopicAsSubject_GetsItsSpelling) {
  post("/pump/7", "1");
  ASSERT_TRUE(has_delivered(1));
  EXPECT_TRUE(exits_saying(box_.command({"spool", "list", "--kept", "subject=pump/7"}), 2, "'subject=pump.7'"));
  EXPECT_TRUE(exits_saying(box_.command({"spool", "export", "--kept", "subject=pump/+"}), 2, "'subject=pump.*'"));
  EXPECT_TRUE(exits_saying(box_.command({"spool", "list", "subject=pump/#"}), 2, "'subject=pump.>'"));
  EXPECT_TRUE(list({"subject=pump.8"}).empty());
}

TEST_F(KeptRecords, SpoolThatKeepsNothing_NamesTheKey) {
  configure("");
  ASSERT_EQ(box_.command({"reload"}).code, 0);
  EXPECT_TRUE(exits_saying(box_.command({"spool", "list", "--kept"}), 2, "keep_delivered"));
}

}  // namespace
}  // namespace holdfast

// The real program on a device that boots in 1970, and learns the time from the kernel, a step or its target.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <fstream>
#include <mutex>

#include "forwarder/encoding/utc_time.h"
#include "forwarder/uplink/local_time.h"
#include "tests/integration/gateway/gateway_scene.h"
#include "tests/support/device_clock.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/servers/nginx_server.h"
#include "tests/support/servers/s3_stub.h"
#include "tests/support/status_alerts.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class TrueTimes : public testing::Test {
 protected:
  std::string http_target(const std::string& url = "") const {
    return fmt::format("[[target]]\nname = \"hub\"\ntype = \"http\"\nbody = \"envelope\"\nurl = \"{}\"\n",
                       url.empty() ? endpoint.url() : url);
  }
  // Without a URL, it delivers only by stick.
  std::string gateway_target(const std::string& url) const {
    const TestDevice device{"test"};
    write_key_pair(office.directory / "device.key", device.key);
    replace_file(office.directory / "hub.pub", office.key.public_key().text());
    office.enroll(device.line());
    return fmt::format("[[target]]\nname = \"hub\"\ntype = \"gateway\"\ngateway_key = \"{}\"\nkey_file = \"{}\"\n{}\n",
                       office.directory / "hub.pub", office.directory / "device.key",
                       url.empty() ? "" : "url = \"" + url + '"');
  }

  void start(const std::string& target, const std::string& keys = "clock_wait = \"1h\"") {
    const std::string source =
        fmt::format("[[source]]\nname = \"in\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\n", port);
    box.configure(
        {.tables = source + target + route({"alarm"}, {"hub"}) + "priority = \"urgent\"\n" + route({">"}, {"hub"}),
         .spool = "journal_bytes = \"4MiB\"",
         .appliance = keys});
    box.launch(clock.environment());
    ASSERT_TRUE(eventually([&] { return !box.status().is_null() && web_request(port, "/").status != 0; }));
  }
  ProgramAnswer run(std::vector<std::string> words) const {
    words.insert(words.begin(), holdfast_binary());
    words.insert(words.end(), {"--config", box.config_file()});
    return run_program(clock.command(words));
  }
  void post(const std::string& subject) {
    posted_[subject].first = system_clock().wall().since_1970;
    ASSERT_EQ(HttpConnection(port).exchange(post_request('/' + subject, "21.5")).status, 201);
    posted_[subject].second = system_clock().wall().since_1970;
  }

  std::vector<StubRequest> requests(const std::string& subject) {
    const std::lock_guard lock(mutex_);
    return requests_[subject];
  }
  bool drains() {
    box.ask("target kick", Json::Fields{{"target", "hub"}});
    return eventually([&] { return box.target("hub")["waiting_records"].count() == 0; });
  }
  bool waits_for_clock() {
    return eventually([&] { return box.target("hub")["link"]["wait"].text() == "clock"; });
  }
  bool is_true(const std::string& subject, std::optional<std::int64_t> time_ns) const {
    const Nanoseconds time(time_ns.value_or(0));
    return time > posted_.at(subject).first - 2s && time < posted_.at(subject).second + 2s;
  }
  void expect_true_times(const std::string& subject, const std::string& mark = "trusted") {
    ASSERT_FALSE(requests(subject).empty()) << subject;
    const StubRequest last = requests(subject).back();
    EXPECT_TRUE(has(last.body, fmt::format(R"("clock":"{}")", mark))) << last.body;
    EXPECT_TRUE(is_true(subject, (*parse_json(last.body))["timestamp_ns"].count())) << last.body;
    EXPECT_TRUE(is_true(subject, parse_time(last.header("holdfast-accepted-at"))));
  }
  void expect_1970(const std::string& subject) {
    ASSERT_FALSE(requests(subject).empty()) << subject;
    for (const StubRequest& request : requests(subject)) {
      EXPECT_TRUE(has(request.body, R"("clock":"untrusted")")) << request.body;
      EXPECT_TRUE(request.header("holdfast-accepted-at").starts_with("1970-"));
    }
  }

 private:
  StubAnswer respond(const StubRequest& request) {
    const std::lock_guard lock(mutex_);
    StubAnswer answer;
    answer.status = status;
    if (request.method == "OPTIONS") answer.headers = date_headers;
    if (const auto body = parse_json(request.body)) requests_[(*body)["subject"].text()].push_back(request);
    return answer;
  }

  std::mutex mutex_;
  std::map<std::string, std::vector<StubRequest>> requests_;
  std::map<std::string, std::pair<Nanoseconds, Nanoseconds>> posted_;

 protected:
  std::atomic<int> status = 204;
  std::vector<std::pair<std::string, std::string>> date_headers;  // changed only while the endpoint is stopped
  HttpStub endpoint{[this](const StubRequest& request) { return respond(request); }};
  const int port = free_port();
  Office office;
  DeviceClock clock;
  Appliance box{holdfast_binary(), {}};
};

TEST_F(TrueTimes, ReadingWaitsForChrony_AndAnAlarmDoesNot) {
  endpoint.stop();
  start(http_target());
  post("reading");
  ASSERT_TRUE(eventually([&] { return box.target("hub")["state"].text() == "holding"; }));
  endpoint.start();
  ASSERT_TRUE(waits_for_clock());
  EXPECT_EQ(json_text(alerts_except_slow_disk(box.status())), "[]");
  post("alarm");
  ASSERT_TRUE(eventually([&] { return has(pretty_json_text(box.status()["attention"]), "clock_unset"); }));
  expect_1970("alarm");
  EXPECT_TRUE(requests("reading").empty());
  clock.set(0s, DeviceClock::Kernel::chrony);
  ASSERT_TRUE(eventually([&] { return !requests("reading").empty(); }));
  expect_true_times("reading");
}

TEST_F(TrueTimes, Sync_CorrectsTheRecordsOfAKilledService) {
  endpoint.stop();
  start(http_target());
  post("reading");
  box.kill9();
  endpoint.start();
  const ProgramAnswer early = run({"sync", "--timeout", "1s"});
  EXPECT_EQ(early.code, 75) << early.out << early.err;
  clock.synchronise();
  EXPECT_EQ(run({"sync"}).code, 0);
  expect_true_times("reading");
}

TEST_F(TrueTimes, LaterBoot_CorrectsOnlyTheBootsThatLearnedTheTime) {
  endpoint.stop();
  start(http_target());
  post("known");
  const auto has_small_age = [&] {
    const Json age = box.status()["backlog"]["oldest_age_s"];
    return !age.is_null() && age.number() < 600;
  };
  EXPECT_TRUE(has_small_age());
  clock.synchronise();
  EXPECT_TRUE(has_small_age());
  box.kill9();
  clock.boot();
  start(http_target());
  post("unknown");
  box.kill9();
  clock.boot();

  const Json::List listed = (*parse_json(run({"spool", "list", "--json"}).out))["records"].list();
  ASSERT_EQ(listed.size(), 2U);
  EXPECT_FALSE(listed[0]["accepted"].text().starts_with("1970"));
  EXPECT_TRUE(listed[1]["accepted"].text().starts_with("1970"));
  const std::string& id = listed[0]["id"].text();
  for (const auto& printed : {run({"spool", "show", id, "--json"}), run({"spool", "export", "id=" + id})}) {
    const auto record = parse_json(printed.out);
    ASSERT_TRUE(record) << printed.out << printed.err;
    EXPECT_TRUE(is_true("known", (*record)["stream_time_ns"].count())) << printed.out;
    EXPECT_EQ((*record)["accepted"].text(), listed[0]["accepted"].text());
    EXPECT_EQ((*record)["clock"].text(), "trusted");
  }
  endpoint.start();
  const ProgramAnswer synced = run({"sync"});
  EXPECT_EQ(synced.code, 0);
  EXPECT_TRUE(has(synced.out + synced.err, "before 2020")) << synced.err;
  expect_true_times("known");
  expect_1970("unknown");
}

TEST_F(TrueTimes, AttemptThatMayHaveBeenStored_KeepsItsTime_AndARefusedOneDoesNot) {
  for (const int failure : {502, 503}) {
    const std::string subject = fmt::format("reading{}", failure);
    clock.boot();
    status = failure;
    start(http_target(), "clock_wait = \"100ms\"");
    post(subject);
    ASSERT_TRUE(eventually([&] { return !requests(subject).empty(); }));
    ASSERT_EQ(box.terminate(), 0);
    clock.synchronise();
    status = 204;
    EXPECT_EQ(run({"sync"}).code, 0);
    failure == 502 ? expect_1970(subject) : expect_true_times(subject);
    EXPECT_EQ(requests(subject).front().header("idempotency-key"), requests(subject).back().header("idempotency-key"));
  }
}

TEST_F(TrueTimes, TrustClock_TakesADateThatWasSetWithoutNtp) {
  start(http_target(), "trust_clock = true\nclock_wait = \"1h\"");
  post("before");
  ASSERT_TRUE(waits_for_clock());
  clock.set(0s, DeviceClock::Kernel::unsynchronised);
  post("after");
  ASSERT_TRUE(drains());
  expect_true_times("before");
  expect_true_times("after");
}

TEST_F(TrueTimes, ClockThatIsSetWithoutNtp_CorrectsAReadingAndAFile_InALaterBoot) {
  const TemporaryDirectory drop, out;
  const std::string tables = fmt::format(
      "[[source]]\nname = 'drop'\ntype = 'directory'\ndirectory = '{}'\nsubject = 'photo'\nquiet = '100ms'\n"
      "[[target]]\nname = 'out'\ntype = 'file'\nformat = 'raw'\nlayout = 'path'\ndirectory = '{}'\n{}{}",
      drop.path(), out.path(), route({"photo"}, {"out"}), http_target());
  endpoint.stop();
  const auto booted = system_clock().wall().since_1970;
  clock.boot();
  start(tables);
  post("reading");
  std::ofstream(drop / ".a.jpg") << "photo";
  const std::array<timespec, 2> at_boot{timespec{10, 0}, timespec{10, 0}};  // what DeviceClock::boot() has set
  ASSERT_EQ(::utimensat(AT_FDCWD, (drop / ".a.jpg").c_str(), at_boot.data(), 0), 0);
  clock.set(0s, DeviceClock::Kernel::unsynchronised);
  std::filesystem::rename(drop / ".a.jpg", drop / "a.jpg");
  ASSERT_TRUE(eventually([&] { return box.target("out")["delivered"].count() == 1; })) << json_text(box.status());
  Nanoseconds modified{0};
  for (const auto& file : std::filesystem::recursive_directory_iterator(out.path())) {
    if (file.path().filename() != "a.jpg") continue;
    struct stat facts{};
    ASSERT_EQ(::stat(file.path().c_str(), &facts), 0);
    modified = std::chrono::seconds(facts.st_mtime);
  }
  EXPECT_LT(std::chrono::abs(modified - booted), 3s);
  box.kill9();
  clock.boot();
  endpoint.start();
  EXPECT_EQ(run({"sync"}).code, 0);
  expect_true_times("reading", "untrusted");
}

TEST_F(TrueTimes, StepToAStaleDate_YieldsToNtp) {
  endpoint.stop();
  start(http_target());
  post("reading");
  clock.set(-72h, DeviceClock::Kernel::unsynchronised);
  ASSERT_TRUE(eventually([&] { return !has(run({"spool", "list", "--json"}).out, "1970-"); }));
  box.kill9();
  clock.synchronise();
  endpoint.start();
  EXPECT_EQ(run({"sync"}).code, 0);
  expect_true_times("reading");
}

TEST_F(TrueTimes, DateOfAnHttpTarget_CountsOverTls_OrBefore2020) {
  if (!why_no_nginx().empty()) GTEST_SKIP() << why_no_nginx();
  CertificateAuthority authority;
  const auto pair = authority.issue("server", "IP:127.0.0.1");
  const std::string pass = fmt::format("proxy_pass {};", endpoint.url(""));
  const NginxServer plain({.answer = pass}), tls({.certificate = pair.certificate, .key = pair.key, .answer = pass});
  const auto deliver = [&](const std::string& subject, const std::string& target, std::optional<Nanoseconds> error) {
    clock.boot();
    if (error) clock.set(*error, DeviceClock::Kernel::unsynchronised);
    start(target, "clock_wait = \"100ms\"");
    post(subject);
    EXPECT_TRUE(eventually([&] { return !requests(subject).empty(); }) && drains());
    EXPECT_EQ(box.terminate(), 0);
  };
  const auto kept_its_error = [&](const std::string& subject, Nanoseconds error) {
    return is_true(subject,
                   parse_time(requests(subject).at(0).header("holdfast-accepted-at")).value_or(0) - error.count());
  };
  const std::string verified = http_target(tls.url()) + fmt::format("tls_ca = '{}'\n", authority.ca());
  deliver("unset", http_target(plain.url()), std::nullopt);
  expect_true_times("unset", "untrusted");
  deliver("fast", verified, 72h);  // a slow clock would refuse the new certificate
  expect_true_times("fast", "untrusted");
  deliver("plain", http_target(plain.url()), 72h);
  EXPECT_TRUE(kept_its_error("plain", 72h));
  deliver("close", verified, 20s);
  EXPECT_TRUE(kept_its_error("close", 20s));
}

TEST_F(TrueTimes, DateOfACachedResponse_IsIgnored) {
  endpoint.stop();
  date_headers = {{"Date", "Sun, 01 Mar 2026 10:00:00 GMT"}, {"Age", "86400"}};
  endpoint.start();
  start(http_target(), "clock_wait = \"100ms\"");
  post("reading");
  ASSERT_TRUE(eventually([&] { return !requests("reading").empty(); }));
  expect_1970("reading");
}

TEST_F(TrueTimes, DateOfAnObjectStore_CorrectsTheFirstObject) {
  S3Stub store;
  const TemporaryDirectory files;
  std::ofstream(files / "s3") << "[default]\naws_access_key_id = AKIDEXAMPLE\naws_secret_access_key = secret\n";
  std::filesystem::permissions(files / "s3", std::filesystem::perms::owner_read);
  start(fmt::format("[[target]]\nname = 'hub'\ntype = 's3'\nendpoint = '{}'\nbucket = '{}'\ncredentials_file = '{}'\n"
                    "format = 'json'\n",
                    store.url(), store.bucket(), files / "s3"),
        "clock_wait = \"100ms\"");
  post("reading");
  ASSERT_TRUE(eventually([&] { return !store.objects().empty(); })) << json_text(box.status());
  const std::string object = store.objects().begin()->second.content;
  EXPECT_TRUE(is_true("reading", parse_json(object).value_or(Json())["timestamp_ns"].count())) << object;
}

TEST_F(TrueTimes, Gateway_TellsTheTimeOnlyIfItKnowsIt) {
  const NatsServer hub;
  for (const Transport transport : {Transport::http, Transport::nats}) {
    const std::string url = gateway_url(transport, hub), subject = url.substr(0, 4);
    std::filesystem::remove(office.directory / "device.key");
    const std::string target = gateway_target(url);
    DeviceClock gateway_clock;
    gateway_clock.set(0s, DeviceClock::Kernel::unsynchronised);
    GatewayProgram gateway(office, url, http_target());
    gateway.launch(gateway_clock.environment());
    ASSERT_TRUE(eventually([&] { return gateway.get("/ready").status == 200; })) << gateway.log();
    clock.boot();
    start(target);
    post(subject);
    ASSERT_TRUE(waits_for_clock());
    box.kill9();
    gateway.program.kill();
    gateway_clock.synchronise();
    gateway.launch(gateway_clock.environment());
    ASSERT_TRUE(eventually([&] { return gateway.get("/ready").status == 200; })) << gateway.log();
    EXPECT_EQ(run({"sync"}).code, 0);
    expect_true_times(subject);
  }
}

// The device's days pass on the gateway's clock.
TEST_F(TrueTimes, SpentBudget_EveryBootAsksForTheTime_AndSyncDeliversOnceItHasRenewed) {
  const std::string url = new_gateway_url();
  DeviceClock gateway_clock;
  // Noon in the machine's zone, so that no day ends during the test.
  const Nanoseconds now = system_clock().wall().since_1970, noon = 12h - (now + utc_offset_at(now)) % 24h;
  gateway_clock.set(noon, DeviceClock::Kernel::synchronised);
  const std::string target = gateway_target(url) +
                             "uplinks = ['cell']\ncompress = false\n"
                             "[[uplink]]\nname = 'cell'\nbudget = '100kB/day'\nkeep_for_urgent = '0%'\n";
  GatewayProgram gateway(office, url, http_target());
  gateway.launch(gateway_clock.environment());
  ASSERT_TRUE(eventually([&] { return gateway.get("/ready").status == 200; })) << gateway.log();
  start(target);
  HttpConnection producer(port);
  for (int reading = 0; reading < 120; ++reading)
    ASSERT_EQ(producer.exchange(post_request("/reading", std::string(1300, 'x'))).status, 201);
  EXPECT_EQ(run({"sync"}).code, 75);
  box.kill9();
  const std::size_t first_day = requests("reading").size();
  ASSERT_GT(first_day, 0U);

  clock.boot();
  EXPECT_EQ(run({"sync"}).code, 75);
  EXPECT_TRUE(has(run({"status", "--json"}).out, "true_time"));
  EXPECT_LT(requests("reading").size(), first_day + 10) << "the same day has no second budget";

  gateway_clock.set(noon + 24h, DeviceClock::Kernel::synchronised);
  clock.boot();
  EXPECT_EQ(run({"sync"}).code, 75);
  EXPECT_GT(requests("reading").size(), first_day + 30) << "after a boot in 1970";

  gateway_clock.set(noon + 48h, DeviceClock::Kernel::synchronised);
  clock.boot();
  clock.set(noon + 24h, DeviceClock::Kernel::unsynchronised);
  const ProgramAnswer last = run({"sync"});
  EXPECT_EQ(last.code, 0) << last.out << last.err;
  EXPECT_EQ(requests("reading").size(), 120U) << "with the clock of the last shutdown";
}

TEST_F(TrueTimes, Stick_CarriesCorrectedTimes_ButNoSecondTime) {
  const TemporaryDirectory lost, stick;
  for (const std::string& path : {lost.path(), stick.path()})
    ASSERT_EQ(run_program({holdfast_binary(), "carry", "prepare", path}).code, 0);
  start(gateway_target(""));
  post("early");
  ASSERT_EQ(run({"carry", "load", lost.path()}).code, 0);
  post("late");
  box.kill9();
  clock.synchronise();
  ASSERT_EQ(run({"carry", "load", stick.path(), "--again"}).code, 0);
  const GatewayProgram gateway(office, new_gateway_url(), http_target());
  EXPECT_EQ(run_program({holdfast_binary(), "carry", "unload", stick.path(), "--config", gateway.config_file()}).code,
            0);
  expect_1970("early");
  expect_true_times("late");
  ASSERT_EQ(run({"carry", "load", stick.path()}).code, 0);
  EXPECT_TRUE((*parse_json(run({"spool", "list", "--json"}).out))["records"].list().empty());
}

}  // namespace
}  // namespace holdfast

// A device's health report, the fleet bucket on real servers, and the views of it.
#include "appliance/fleet/fleet_view.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <regex>
#include <set>

#include "appliance/fleet/contact_queue.h"
#include "appliance/fleet/fleet_reader.h"
#include "appliance/fleet/fleet_service.h"
#include "appliance/fleet/fleet_text.h"
#include "appliance/fleet/fleet_web.h"
#include "appliance/status/device_report.h"
#include "forwarder/bundle/health_report.h"
#include "forwarder/encoding/utc_time.h"
#include "tests/support/paths.h"
#include "tests/support/program.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_cluster.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Texts = std::vector<std::string>;

const Nanoseconds kNoon(parse_time("2026-03-02T12:00:00Z").value_or(0));  // a Monday

struct BundleFactory : TargetFactory {
  void validate(const TargetConfig&, SourceList, Findings&) const override {}
  void check_environment(const KeyLines&, Findings&) const override {}
  std::unique_ptr<Target> create() const override { return nullptr; }
  CertifiedTarget for_certification(const std::string&) const override { return {}; }
  bool uses_network() const override { return has_url; }
  bool has_url = true;
};

class DeviceReport : public testing::Test {
 protected:
  DeviceReport() {
    ::setenv("TZ", "UTC", 1);
    target.name = "office";
    target.factory = factory;
    status.version = "1.2.3";
    status.uptime = 1h;
    status.wall = {kNoon, true};
    status.spool.targets.emplace_back().name = "office";
  }
  void add_uplink(const std::string& name, const Texts& hours = {}, std::uint64_t budget = 0) {
    target.uplinks.push_back(name);
    UplinkConfig& config = uplinks.emplace_back();
    UplinkStatus& uplink = status.uplinks.emplace_back();
    config.name = uplink.name = name;
    uplink.targets = {"office"};
    if (!hours.empty()) config.hours = *Schedule::parse(hours);
    if (budget == 0) return;
    config.budget.emplace().bytes = budget;
    uplink.budget = BudgetStatus{budget, 0, budget, budget / 5, {}, 20 * 24h};
  }
  DeviceHealth report(ReportPath path = ReportPath::network) { return device_report(status, target, uplinks, path); }
  std::optional<std::chrono::seconds> next() { return report().next_contact_in; }

  std::shared_ptr<BundleFactory> factory = std::make_shared<BundleFactory>();
  TargetConfig target;
  std::vector<UplinkConfig> uplinks;
  ApplianceStatus status;
};

TEST_F(DeviceReport, HasTheTargetsBacklog_AndOnlyAlertsThatCanBeTrue) {
  add_uplink("lte", {}, 1'000'000);
  status.spool.targets[0].waiting_records = 7;
  status.spool.targets[0].waiting_bytes = 700;
  status.spool.targets[0].oldest_accepted_wall_ns = (kNoon - 90s).count();
  status.spool.targets[0].active = status.spool.slow_disk = true;
  status.spool.quarantined = 2;
  status.spool.disk_bytes = 4096;
  status.spool.free_bytes = 8192;
  status.sources.resize(2);
  for (SourceView& source : status.sources) source.status.state = SourceState::connecting;
  ForwarderStatus& forwarder = status.targets.emplace_back().status;
  forwarder.target = "office";
  forwarder.state = ForwarderState::holding;
  forwarder.window.standing = StandingKind::cut_off;

  const Texts codes{"source_not_connected", "slow_disk", "quarantine"};
  EXPECT_EQ(report(), (DeviceHealth{"1.2.3", 7, 700, 90s, 2, 4096, 8192, 1'000'000, 1'000'000, 26h + 5min, codes}));
  EXPECT_EQ(report(ReportPath::stick).holds.at(1), "target_on_hold");
  status.uptime = 1s;
  EXPECT_EQ(report().holds, (Texts{"slow_disk", "quarantine"}));
  status.spool.targets[0].oldest_accepted_wall_ns = 1;
  EXPECT_EQ(report().oldest_age, std::nullopt) << "the clock was not set then";
}

TEST_F(DeviceReport, TellsAnOutageFromAFault) {
  status.spool.targets[0].active = true;
  ForwarderStatus& other = status.targets.emplace_back().status;
  other.target = "archive";
  EXPECT_EQ(reported_health(report()), Health::ok);
  other.state = ForwarderState::waiting;
  other.link.wait = LinkWait::no_route;
  EXPECT_EQ(reported_health(report()), Health::waiting);
  other.state = ForwarderState::holding;
  other.window.standing = StandingKind::cut_off;
  other.window.code = "unreachable";
  EXPECT_EQ(reported_health(report()), Health::waiting);
  EXPECT_EQ(decode_health(encode_health(report())), report());
  other.window.code = "credentials_refused";
  EXPECT_EQ(reported_health(report()), Health::attention);

  other.target = "office";
  EXPECT_EQ(reported_health(report()), Health::ok) << "the report's arrival disproves it";
  other.window.stuck = 1;
  other.window.costliest = FailingRecord{{}, "no_answer", 1, 3, 3, 1h, true};
  EXPECT_EQ(report().holds, Texts{"target_on_hold"});
}

TEST_F(DeviceReport, NextContact_AllowsForHoursBudgetAndClock) {
  EXPECT_EQ(next(), 25h + 5min);
  add_uplink("depot");
  EXPECT_EQ(next(), 25h + 5min);
  add_uplink("night", {"22:00-06:00"});
  EXPECT_EQ(next(), 35h + 10min) << "Tuesday 22:10, and an hour";
  add_uplink("weekend", {"sat,sun"}, 10'000'000);
  EXPECT_EQ(next(), 4 * 24h + 13h + 10min);

  // The budget renews on a Sunday at noon.
  const auto after_renewal = 20 * 24h + 1h + 5min;
  status.spool.targets[0].waiting_bytes = 9'500'000;
  EXPECT_EQ(next(), after_renewal) << "the backlog may spend the budget";
  status.spool.targets[0].waiting_bytes = 0;
  status.uplinks[2].budget = BudgetStatus{10'000'000, 9'900'000, 100'000, 0, {}, 20 * 24h};
  EXPECT_EQ(next(), after_renewal);
  status.uplinks[2].budget = BudgetStatus{10'000'000, 9'900'000, 100'000, 0, {}, 21 * 24h};
  EXPECT_EQ(next(), 25 * 24h + 13h + 10min) << "the Saturday after the renewal";

  status.uplinks[2].reason = UplinkReason::operator_closed;
  status.uplinks[1].needs_clock = true;
  EXPECT_EQ(next(), 8 * 24h + 1h + 5min);
  status.uplinks[0].reason = status.uplinks[1].reason = UplinkReason::operator_closed;
  EXPECT_EQ(next(), std::nullopt);
  target.uplinks.clear();
  factory->has_url = false;
  EXPECT_EQ(next(), std::nullopt);
}

FleetMember member(std::size_t number, std::string site = {}) {
  FleetMember made{{}, site.empty() ? fmt::format("site-{}", number) : std::move(site)};
  for (std::size_t byte = 0; byte < 4; ++byte)
    made.key.bytes.at(byte) = static_cast<std::uint8_t>(number >> (8 * byte));
  return made;
}

DeviceHealth health_of(std::uint64_t backlog, std::optional<std::chrono::seconds> next = 25h, const Texts& holds = {}) {
  return {"1.2.3", backlog, 100 * backlog, std::chrono::seconds(backlog), 1, 4096, 8192, 1000, 0, next, holds};
}

Texts sites_of(const FleetView& view) {
  Texts sites;
  for (const FleetRow& row : view.rows) sites.push_back(row.site);
  return sites;
}

class FleetViews : public testing::Test {
 protected:
  void store(const FleetMember& device, Nanoseconds ago, std::optional<DeviceHealth> health) {
    const FleetContact contact{device.site, kNoon - ago, std::move(health)};
    apply_fleet_value(entries, fleet_key(device.key.fingerprint(), contact), fleet_value(contact));
  }
  FleetMember enrol(std::string site = {}) { return members.emplace_back(member(members.size(), std::move(site))); }

  std::vector<FleetMember> members;
  FleetEntries entries;
};

TEST_F(FleetViews, WorstComeFirst_AndADeviceIsLateByItsOwnAnnouncement) {
  store(enrol("idle"), 25h, health_of(0));
  store(enrol("stick"), 400 * 24h, health_of(5, std::nullopt));
  store(enrol("weekly"), 100h, health_of(9, 170h));
  enrol("new");
  store(enrol("held"), 1h, health_of(1, 25h, {"lane_on_hold"}));
  store(enrol("late"), 25h + 1s, health_of(2));
  store(enrol("later"), 3h, health_of(0, 1h));
  store(enrol("heard"), 30h, health_of(3));
  store(members.back(), 1h, std::nullopt);
  store(member(99, "revoked"), 99h, health_of(1000));

  const FleetView view = make_fleet_view(members, entries, kNoon);
  EXPECT_EQ(sites_of(view), (Texts{"later", "late", "held", "new", "weekly", "stick", "heard", "idle"}));
  EXPECT_EQ(fleet_summary(view.totals), "8 devices: 2 late, 1 needs attention, 1 never seen, 4 ok");
  EXPECT_EQ(view.totals.backlog_records, 20U);
  EXPECT_EQ(view.rows[6].health, health_of(3));
  EXPECT_EQ(sites_of(make_fleet_view(members, entries, kNoon, 2)), (Texts{"later", "late"}));

  const Json answer = fleet_answer(view);
  const Json& heard = answer["devices"].list().at(6);
  EXPECT_EQ(parse_time(heard["last_contact"].text()), (kNoon - 1h).count());
  EXPECT_EQ(parse_time(heard["reported_at"].text()), (kNoon - 30h).count());
  EXPECT_EQ(parse_time(heard["expected_by"].text()), (kNoon + 24h).count());
  EXPECT_TRUE(answer["devices"].list().at(3)["backlog_records"].is_null());

  FleetView single = view;
  single.totals.backlog_records = 1;
  single.totals.backlog_bytes = 330;
  EXPECT_NE(fleet_section(single).source().find("1 record (330 B) was queued"), std::string::npos);
  const std::string metrics = fleet_metrics(view);
  EXPECT_EQ(metric_value(metrics, "holdfast_fleet_devices{state=\"late\"}"), 2);
  const std::string labels = fmt::format("{{fingerprint=\"{}\",site=\"later\"}}", view.rows[0].fingerprint);
  EXPECT_EQ(metric_value(metrics, "holdfast_fleet_device_contact_age_seconds" + labels), 3 * 3600);
  const std::string manual = file_text(source_dir() + "/docs/fleet.md");
  const std::regex family("# TYPE (\\w+)");
  for (std::sregex_iterator name(metrics.begin(), metrics.end(), family); name != std::sregex_iterator(); ++name)
    EXPECT_NE(manual.find((*name)[1].str() + '`'), std::string::npos) << (*name)[1];
  for (const auto& [field, value] : heard.fields())
    EXPECT_NE(manual.find('`' + field + '`'), std::string::npos) << field;
}

TEST_F(FleetViews, DeviceInAnOutage_IsWaiting_AndKeepsItsJsonState) {
  DeviceHealth outage = health_of(9, 25h, {"target_on_hold"});
  outage.waiting = true;
  store(enrol("outage"), 1h, outage);
  store(enrol("fault"), 1h, health_of(1, 25h, {"target_on_hold"}));
  const FleetView view = make_fleet_view(members, entries, kNoon);
  EXPECT_EQ(sites_of(view), (Texts{"fault", "outage"}));
  EXPECT_EQ(fleet_summary(view.totals), "2 devices: 1 needs attention, 1 waiting");
  EXPECT_EQ(fleet_state_text(view.rows.at(0), kNoon), "needs attention");
  EXPECT_NE(fleet_section(view).source().find("badge waiting\">waiting<"), std::string::npos);
  const Json row = fleet_answer(view)["devices"].list().at(1);
  EXPECT_EQ(row["state"].text(), "alert");
  EXPECT_EQ(row["health"].text(), "waiting");
  EXPECT_EQ(metric_value(fleet_metrics(view), R"(holdfast_fleet_unhealthy_devices{state="waiting"})"), 1);
}

TEST_F(FleetViews, ExtremeReports_StayTextAndBounded) {
  DeviceHealth health = health_of(1, 1s, Texts(12, "<script>\x1b" + std::string(50, '"')));
  health.version = "<b>\n";
  health.backlog_records = health.backlog_bytes = UINT64_MAX;
  health.oldest_age = std::chrono::seconds(INT64_MAX);
  for (int count = 0; count < 200; ++count) store(enrol("<i>\"\\" + std::string(59, '&')), 1h, health);
  const FleetView view = make_fleet_view(members, entries, kNoon, kWorstDevices);
  EXPECT_EQ(view.totals.backlog_records, UINT64_MAX);
  const std::string page = fleet_section(view).source();
  EXPECT_LE(page.size(), 32U << 10);
  EXPECT_NE(page.find("&lt;script&gt;?&quot;"), std::string::npos);
  EXPECT_NE(page.find("version &lt;b&gt;?"), std::string::npos);
  EXPECT_EQ(page.find("<i>"), std::string::npos);
  EXPECT_NE(page.find(" more."), std::string::npos);
  const std::string metrics = fleet_metrics(view);
  EXPECT_NE(metrics.find(R"(site="<i>\"\\&)"), std::string::npos);
  EXPECT_LT(std::ranges::count(metrics, '\n'), 8 * kWorstDevices + 20);

  const std::string key = "report." + members[0].key.fingerprint();
  for (const char* value : {"", "[]", "{", R"({"at":"2261-01-01T00:00:00Z"})"}) {
    store(members[0], 1h, health);
    apply_fleet_value(entries, key, value);
    EXPECT_EQ(entries.size(), 199U) << value;
  }
}

TEST(ContactQueue, CoalescesWrites_AndKeepsTheNewestValue) {
  ContactQueue queue;
  queue.add("a", {"site", kNoon, health_of(1)});
  queue.add("a", {"site", kNoon + 1s, health_of(2)});
  for (int second = 2; second <= 60; ++second) queue.add("a", {"site", kNoon + std::chrono::seconds(second)});
  std::vector<BucketWrite> writes = queue.take(10);
  ASSERT_EQ(writes.size(), 1U);
  EXPECT_EQ(writes[0].contact.health, health_of(2));

  queue.add("a", {"site", kNoon + 61s});
  queue.add("a", {"site", kNoon + 62s, health_of(3)});
  queue.put_back(writes[0]);
  writes = queue.take(10);
  ASSERT_EQ(writes.size(), 2U);
  EXPECT_EQ(writes[0].key, "contact.a");
  EXPECT_EQ(writes[1].contact.health, health_of(3));
}

class FleetBucket : public testing::Test {
 protected:
  static FleetOptions options_for(const std::string& url, bool follow = true) {
    NatsOptions server;
    server.url = url;
    return {server, "fleet", follow};
  }
  static void report(FleetService& gateway, const FleetMember& device, const std::optional<DeviceHealth>& health) {
    gateway.note_bundle(device.key, device.site, health);
  }
  static Json stream_config(const std::string& url) {
    const auto reply = JetStreamClient(url).connection().request(stream_info_subject("KV_fleet"), "", 5s);
    return reply ? parse_json(reply->payload).value_or(Json())["config"] : Json();
  }
  bool shows(const FleetService& gateway, std::uint64_t backlog) {
    return eventually([&] { return gateway.view(members).totals.backlog_records == backlog; }, 60s, 50ms);
  }

  Log log{LogLevel::error, LogFormat::text};
  std::vector<FleetMember> members{member(0), member(1)};
};

TEST_F(FleetBucket, EveryGateway_SeesTheWholeFleet_AcrossARestartOfTheServer) {
  NatsServer server;
  EXPECT_EQ(FleetReader::open(options_for(server.url()).server, "fleet").error().kind, ErrorKind::not_found);
  FleetService first(options_for(server.url()), log), second(options_for(server.url()), log);
  ASSERT_TRUE(eventually([&] { return first.view(members).current; }));
  EXPECT_EQ(first.view(members).totals.never_seen, 2U);
  EXPECT_EQ(stream_config(server.url())["max_msgs_per_subject"].count(), 1U);

  report(first, members[0], health_of(1));
  report(second, members[1], health_of(10));
  EXPECT_TRUE(shows(first, 11) && shows(second, 11));
  for (int bundle = 0; bundle < 1000; ++bundle) report(second, members[0], std::nullopt);
  EXPECT_TRUE(eventually([&] {
    const FleetRow row = first.view(members).rows.at(1);
    return row.last_contact > row.reported_at && row.health == health_of(1);
  }));
  EXPECT_EQ(JetStreamClient(server.url()).stream("KV_fleet").last_sequence, 3U);

  server.stop();
  report(first, members[0], health_of(2));
  EXPECT_TRUE(eventually([&] { return !first.problem().empty() && !second.view(members).current; }));
  EXPECT_EQ(second.view(members).totals.backlog_records, 11U);
  server.start();
  EXPECT_TRUE(shows(second, 12));
  EXPECT_TRUE(eventually([&] { return first.problem().empty() && second.problem().empty(); }));

  JetStreamClient(server.url()).delete_stream("KV_fleet");
  report(first, members[0], health_of(3));
  EXPECT_TRUE(eventually([&] {
    const auto reader = FleetReader::open(options_for(server.url()).server, "fleet");
    return reader && (*reader)->view(members, kNoon).totals.backlog_records == 3;
  }));
}

// More than the server sends before it waits for flow control.
TEST_F(FleetBucket, LargeFleet_IsReadCompletely) {
  const NatsServer server;
  while (members.size() < 4000) members.push_back(member(members.size()));
  FleetService gateway(options_for(server.url(), false), log);
  for (const FleetMember& device : members) report(gateway, device, health_of(1, 25h, Texts(8, std::string(40, 'x'))));
  ASSERT_TRUE(eventually([&] { return !stream_config(server.url()).is_null(); }));
  JetStreamClient client(server.url());
  ASSERT_TRUE(eventually([&] { return client.stream("KV_fleet").messages == members.size(); }, 60s, 50ms));
  const auto reader = FleetReader::open(options_for(server.url()).server, "fleet");
  ASSERT_TRUE(reader) << reader.error().text;
  EXPECT_EQ((*reader)->view(members, kNoon, 1).totals.alert, members.size());
}

TEST_F(FleetBucket, MissingPermissionOrJetStream_RaisesAnAlert) {
  const NatsServer server({.extra = R"(authorization { users = [
    {user: all, password: p, permissions: {publish: ["$KV.fleet.>", "$JS.API.STREAM.INFO.KV_fleet",
      "$JS.API.STREAM.CREATE.KV_fleet", "$JS.API.CONSUMER.CREATE.KV_fleet", "$JS.FC.KV_fleet.>"],
      subscribe: "_INBOX.>"}}
    {user: api, password: p, permissions: {publish: "$JS.>"}}
    {user: put, password: p, permissions: {publish: "$KV.>"}}]})"});
  const auto as = [&](const char* user) { return fmt::format("nats://{}:p@127.0.0.1:{}", user, server.port()); };
  const auto reports = [](const FleetService& gateway, const char* text) {
    return eventually([&] { return gateway.problem().find(text) != std::string::npos; });
  };
  FleetService put(options_for(as("put")), log);
  report(put, members[0], health_of(1));
  EXPECT_TRUE(reports(put, "it does not exist")) << put.problem();

  // One after the other, because the server can refuse one of two concurrent requests to create the bucket.
  const FleetService all(options_for(as("all")), log);
  EXPECT_TRUE(shows(all, 1));
  FleetService api(options_for(as("api")), log);
  report(api, members[1], health_of(10));
  EXPECT_TRUE(reports(api, "may not publish to $KV.fleet.>")) << api.problem();
  EXPECT_TRUE(shows(all, 1));
  EXPECT_EQ(all.problem(), "");
  EXPECT_TRUE(reports(put, "may not publish to $JS.API.CONSUMER.CREATE.KV_fleet")) << put.problem();
  EXPECT_FALSE(put.view(members).known);

  const NatsServer plain({.jetstream = false});
  const FleetService without(options_for(plain.url()), log);
  EXPECT_TRUE(reports(without, "JetStream")) << without.problem();
}

TEST_F(FleetBucket, OnACluster_IsReplicated) {
  NatsCluster cluster;
  cluster.make_stream({.name = "READY", .subjects = {"ready"}});
  FleetService gateway(options_for(cluster.url()), log);
  report(gateway, members[0], health_of(1));
  ASSERT_TRUE(shows(gateway, 1)) << gateway.problem();
  Json config;
  ASSERT_TRUE(eventually([&] {
    config = stream_config(cluster.url());
    return !config.is_null();
  }));
  EXPECT_EQ(config["num_replicas"].count(), 3U);
}

}  // namespace
}  // namespace holdfast

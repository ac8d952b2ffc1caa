// A device's health report, the fleet bucket on real servers, and the views of it.
#include "appliance/gateway/fleet/fleet_view.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <set>
#include <thread>

#include "appliance/gateway/fleet/contact_queue.h"
#include "appliance/gateway/fleet/fleet_file.h"
#include "appliance/gateway/fleet/fleet_monitor.h"
#include "appliance/gateway/fleet/fleet_service.h"
#include "appliance/gateway/fleet/fleet_text.h"
#include "appliance/gateway/fleet/fleet_web.h"
#include "appliance/gateway/fleet_notes.h"
#include "appliance/gateway/status/gateway_assessment.h"
#include "appliance/gateway/status/gateway_page.h"
#include "appliance/intake/sources/directory/files/blocked_files.h"
#include "appliance/service/status/device_report.h"
#include "crypto/text.h"
#include "forwarder/bundle/health_report.h"
#include "forwarder/encoding/utc_time.h"
#include "tests/support/paths.h"
#include "tests/support/pattern.h"
#include "tests/support/program.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_cluster.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

std::string problem_of(FleetService& service) {
  return service.alert().value_or(Alert()).problem;
}

using namespace std::chrono_literals;

std::string assessed_page(const GatewayStatus& status, const FleetView& fleet, const GatewayDetails& details) {
  return gateway_page("hub", assess_gateway(status, fleet), fleet, details);
}
using Texts = std::vector<std::string>;

const Nanoseconds kNoon(parse_time("2026-03-02T12:00:00Z").value_or(0));  // a Monday

struct BundleFactory : TargetFactory {
  void validate(const TargetConfig&, SourceList, Findings&) const override {}
  void check_environment(const KeyLines&, Findings&) const override {}
  std::unique_ptr<Target> create() const override { return nullptr; }
  CertifiedTarget for_certification(const std::string&) const override { return {}; }
  void remove_url() { traits_.uses_network = false; }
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

TEST_F(DeviceReport, EqualLossOfALaterRun_ChangesTheDigest) {
  const auto digest_of_run = [this](std::uint64_t series) {
    Alert loss{"source_input_refused", "in", "it has missed the data of 1 refused request"};
    loss.tally = {series, 1};
    status.losses = std::vector{loss};
    return report().totals.value_or(SpoolTotals()).loss_digest;
  };
  const std::uint16_t first = digest_of_run(1);
  EXPECT_EQ(digest_of_run(1), first);
  EXPECT_NE(digest_of_run(3), first);
}

TEST_F(DeviceReport, Digest_ChangesWithAFurtherSilence_ButNotWhenAnEarlierOnesAlertEnds) {
  const auto digest_of = [this](const std::vector<std::uint64_t>& ends) {
    status.losses.emplace();
    for (const std::uint64_t end : ends)
      status.losses->emplace_back(Alert{"source_was_silent", "in" + std::to_string(end), "silent"}).tally = {end, 1};
    return report().totals.value_or(SpoolTotals()).loss_digest;
  };
  EXPECT_NE(digest_of({1}), digest_of({}));
  EXPECT_NE(digest_of({1, 3}), digest_of({1}));
  EXPECT_EQ(digest_of({3}), digest_of({1, 3}));
}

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
  DeviceHealth levels = report();
  levels.totals.reset();
  EXPECT_EQ(levels, (DeviceHealth{"1.2.3", 7, 700, 90s, 2, 4096, 8192, 1'000'000, 1'000'000, 26h + 5min, codes}));
  EXPECT_EQ(report(ReportPath::stick).holds.at(1), "target_on_hold");
  status.uptime = 1s;
  EXPECT_EQ(report().holds, (Texts{"slow_disk", "quarantine"}));
  status.spool.targets[0].oldest_accepted_wall_ns = 1;
  EXPECT_EQ(report().oldest_age, std::nullopt) << "the clock was not set then";
}

TEST_F(DeviceReport, IsPartial_WhileASourceCannotReadItsInput) {
  const auto is_partial = [&] { return report().totals.value_or(SpoolTotals()).is_partial; };
  status.uptime = 1s;
  SourceStatus& source = status.sources.emplace_back().status;
  EXPECT_FALSE(is_partial()) << "its first connection";
  source.why = "connection refused";
  EXPECT_TRUE(is_partial());
  source.why.clear();
  source.state = SourceState::flowing;
  source.alerts = {{"source_not_connected", "", "cannot fetch messages from the hub", "", Health::waiting}};
  EXPECT_FALSE(is_partial());
  for (const Alert& warning : {not_a_file_alert("two.log", 1, false), changing_file_alert("photo.jpg", 1, 5s),
                               unfinished_line_alert("one.log", 1, 1h)}) {
    source.alerts = {warning};
    EXPECT_TRUE(is_partial()) << warning.text();
  }
  source.alerts = {{"source_not_permitted", "", "the broker refused a filter", "", Health::attention, true}};
  EXPECT_TRUE(is_partial());
  source.alerts = {{"source_state_unsaved", "", "cannot save the list of claimed files", "", Health::attention, false}};
  EXPECT_FALSE(is_partial());
  source.alerts.clear();
  status.sources[0].hung = true;
  EXPECT_TRUE(is_partial());
}

TEST_F(DeviceReport, AlertThatLeavesTheDeviceOk_IsLeftOut) {
  Alert& alert = status.sources.emplace_back().status.alerts.emplace_back(Alert{"source_position_damaged", "", "rows"});
  EXPECT_EQ(std::ranges::count(report().holds, "source_position_damaged"), 1);
  alert.severity = Health::ok;
  EXPECT_EQ(std::ranges::count(report().holds, "source_position_damaged"), 0);
}

TEST_F(DeviceReport, IsPartial_WhileTheIndexIsRebuilt_ButNotAfterAnOrdinaryStart) {
  status.spool.reconciling = true;
  EXPECT_FALSE(report().totals.value_or(SpoolTotals()).is_partial);
  status.spool.rebuilding = true;
  EXPECT_TRUE(report().totals.value_or(SpoolTotals()).is_partial);
}

TEST_F(DeviceReport, UrgentWaitForBudget_IsReportedOnlyByStick) {
  add_uplink("lte", {}, 1'000'000);
  status.uplinks[0].state = UplinkState::closed;
  status.uplinks[0].reason = UplinkReason::budget_spent;
  status.spool.targets[0].active = true;
  status.spool.targets[0].waiting_records = 1;
  ForwarderStatus& forwarder = status.targets.emplace_back().status;
  forwarder.target = "office";
  forwarder.state = ForwarderState::waiting;
  forwarder.link.uplinks = {"lte"};
  forwarder.link.wait = LinkWait::closed;
  forwarder.link.urgent_waits = true;
  EXPECT_EQ(report().holds, Texts{});
  EXPECT_EQ(report(ReportPath::stick).holds, Texts{"urgent_waits_for_budget"});
}

TEST_F(DeviceReport, HasAStampAndQuarantineReasons_AfterTheFieldsOfEarlierReleases) {
  DeviceHealth levels = report();
  levels.totals.reset();
  const Bytes earlier = encode_health(levels);
  const TemporaryDirectory directory;
  std::filesystem::create_directory(directory / "spool");
  status.spool_directory = directory / "spool";
  status.spool.boot = 3;
  status.spool.next_sequence = 77;
  status.monotonic = 5s;
  status.wall.trusted = false;
  status.spool.quarantined_by_reason = {{Reason::oversize, 2}, {Reason::rejected, 1}};
  DeviceHealth health = report();
  EXPECT_TRUE(std::exchange(health.totals, std::nullopt).has_value());
  const ReportStamp stamp = health.stamp.value_or(ReportStamp());
  EXPECT_NE(stamp.spool, kUnknownSpool);
  EXPECT_EQ(stamp, (ReportStamp{stamp.spool, 3, 5000, 77}));
  const Bytes encoded = encode_health(health);
  EXPECT_EQ(decode_health(encoded), health);
  ASSERT_TRUE(as_text(encoded).starts_with(as_text(earlier)));
  for (std::size_t size = earlier.size(); size < encoded.size(); ++size) {
    const DeviceHealth cut = decode_health(ByteView(encoded).first(size)).value_or(DeviceHealth());
    EXPECT_TRUE(cut.version == "1.2.3" && cut.quarantine_reasons.empty()) << size;
  }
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
  factory->remove_url();
  EXPECT_EQ(next(), std::nullopt);
}

TEST_F(DeviceReport, SettledRecords_AreNoBacklog_EvenBeforeTheIndexIsUpdated) {
  TargetStatus& queue = status.spool.targets.at(0);
  queue.waiting_records = queue.settling_records = 164;
  queue.waiting_bytes = 9000;
  EXPECT_EQ(report().backlog_records, 0U);
  EXPECT_EQ(report().backlog_bytes, 0U);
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

TEST_F(FleetViews, StreamedAnswer_IsTheSameText_InSmallPieces) {
  for (const std::size_t devices : {0U, 1U, 200U}) {
    while (members.size() < devices) store(enrol(), 1h, health_of(3));
    const FleetView view = make_fleet_view(members, entries, kNoon);
    std::string text;
    stream_fleet_answer(view, [&](std::string_view piece) {
      EXPECT_LT(piece.size(), 65'536U);
      text += piece;
    });
    EXPECT_EQ(text, pretty_json_text(fleet_answer(view))) << devices;
  }
}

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
  const std::string manual = file_text(source_dir() + "/docs/reference/fleet-reference.md");
  const std::string family("# TYPE (\\w+)");
  for (const PatternMatch& name : all_matches(metrics, family))
    EXPECT_NE(manual.find(name[1] + '`'), std::string::npos) << name[1];
  const std::string json_page = file_text(source_dir() + "/docs/reference/json.md");
  for (const auto& [field, value] : heard.fields())
    EXPECT_NE(json_page.find('`' + field + '`'), std::string::npos) << field;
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
  FleetView view = make_fleet_view(members, entries, kNoon);
  view.rows.resize(kWorstDevices);
  EXPECT_EQ(view.totals.backlog_records, UINT64_MAX);
  const std::string page = fleet_section(view).source();
  EXPECT_LE(page.size(), 32U << 10);
  EXPECT_NE(page.find("&lt;script&gt;?&quot;"), std::string::npos);
  EXPECT_NE(page.find("version &lt;b&gt;?"), std::string::npos);
  EXPECT_EQ(page.find("<i>"), std::string::npos);
  EXPECT_NE(page.find(" more."), std::string::npos);
  const std::string metrics = fleet_metrics(view);
  EXPECT_NE(metrics.find(R"(site="<i>\"\\&)"), std::string::npos);
  EXPECT_LT(std::ranges::count(metrics, '\n'), 9 * kWorstDevices + 80);

  const std::string key = "report." + members[0].key.fingerprint();
  for (const char* value : {"", "[]", "{", R"({"at":"2261-01-01T00:00:00Z"})"}) {
    store(members[0], 1h, health);
    apply_fleet_value(entries, key, value);
    EXPECT_EQ(entries.size(), 199U) << value;
  }
}

TEST_F(FleetViews, ValuesOfAnEarlierRelease_AreRead) {
  const std::string fingerprint = enrol("old").key.fingerprint();
  apply_fleet_value(entries, "report." + fingerprint,
                    R"({"site":"old","at":"2026-03-02T11:00:00.000000000Z","version":"0.1.0","backlog_records":4,)"
                    R"("backlog_bytes":40,"oldest_age_seconds":null,"health":"ok","holds":[],"quarantined":2,)"
                    R"("disk_bytes":1,"disk_free_bytes":2,"budget_bytes":null,"budget_left_bytes":null,)"
                    R"("next_contact_seconds":90300})");
  apply_fleet_value(entries, "contact." + fingerprint, R"({"site":"old","at":"2026-03-02T11:30:00.000000000Z"})");
  const Json answer = fleet_answer(make_fleet_view(members, entries, kNoon));
  const Json& row = answer["devices"].list().at(0);
  EXPECT_EQ(row["state"].text(), "ok");
  EXPECT_EQ(row["backlog_records"].count(), 4U);
  EXPECT_EQ(parse_time(row["last_contact"].text()), (kNoon - 30min).count());
  EXPECT_EQ(answer["gateway_keys"]["unknown"].count(), 1U);
}

TEST_F(FleetViews, LateAfter_AppliesByKindAndBySite) {
  ASSERT_TRUE(init_crypto());
  const auto config_with = [](const std::string& keys) {
    return parse_gateway_config("[gateway]\nkey_files = [\"k\"]\ndevices = \"d\"\n" + keys +
                                    "\n[[target]]\nname = \"out\"\ntype = \"file\"\ndirectory = \"/srv/out\"\n",
                                "/srv/hub");
  };
  std::string lines;
  for (const char* site : {"truck", "stick", "ship-1", "ship-slow-2"})
    lines += fmt::format("{} {} >\n", KeyPair::random().public_key().text(), site);
  const DeviceTable table = DeviceTable::parse(lines);
  for (const FleetMember& device : fleet_members(table, {}))
    store(device, 2h, device.site == "stick" ? health_of(0, std::nullopt) : health_of(0));
  const auto late_with = [&](const std::string& keys) {
    const LoadedGatewayConfig loaded = config_with(keys);
    EXPECT_TRUE(loaded.ok()) << keys;
    FleetView view = make_fleet_view(fleet_members(table, loaded.config.fleet), entries, kNoon);
    view.rows.resize(view.totals.late);
    return sites_of(view);
  };
  EXPECT_EQ(late_with(""), Texts());
  EXPECT_EQ(late_with("late_after = '1h'"), (Texts{"ship-1", "ship-slow-2", "stick", "truck"}));
  EXPECT_EQ(late_with("stick_late_after = '1h'"), Texts{"stick"});
  EXPECT_EQ(late_with("late_after = '1h'\nstick_late_after = '7d'\nlate_after_by_site = {'ship-*' = '1d'}"),
            Texts{"truck"});
  EXPECT_EQ(late_with("late_after_by_site = {'ship-*' = '5m', 'ship-slow-*' = '1d'}"), Texts{"ship-1"});
  for (const char* wrong :
       {"late_after = '0'", "late_after_by_site = {a = 'soon'}", "fleet_file = 'f'\nfleet_bucket = 'b'"})
    EXPECT_FALSE(config_with(wrong).ok()) << wrong;

  EXPECT_EQ(fleet_options(config_with("late_after = '20s'").config).contact_every, 5s);
  const GatewayConfig plain = config_with("").config;
  EXPECT_EQ(fleet_options(plain).place.file, plain.state_dir + "/fleet.db");
  EXPECT_TRUE(fleet_options(config_with("url = 'hub:4222'").config).place.server);
  EXPECT_FALSE(fleet_options(config_with("url = 'hub:4222'\nfleet_file = 'f'").config).place.server);
}

TEST_F(FleetViews, Metrics_NameEveryDeviceThatIsNotOk) {
  for (std::size_t count = 0; count < kMostDevicesWithMetrics + 5; ++count) store(enrol(), 26h, health_of(0));
  store(enrol("fine"), 1h, health_of(7));
  const std::string metrics = fleet_metrics(make_fleet_view(members, entries, kNoon));
  const auto series = [&](const std::string& name) {
    std::size_t count = 0;
    for (std::size_t at = 0; (at = metrics.find('\n' + name + '{', at)) != std::string::npos; ++at) ++count;
    return count;
  };
  EXPECT_EQ(series("holdfast_fleet_device_problem"), kMostDevicesWithMetrics + 5);
  EXPECT_EQ(series("holdfast_fleet_device_late"), kMostDevicesWithMetrics);
  EXPECT_EQ(metric_value(metrics, "holdfast_fleet_oldest_age_seconds"), 7);
}

TEST_F(FleetViews, GatewayPage_SaysWhatIsWrong_WithoutCodes_AndShowsTheFleetFirst) {
  GatewayStatus status;
  status.requests.receiving = true;
  const FleetMember truck = enrol("truck-07");
  store(truck, 1h, health_of(0));
  GatewayDetails details;
  details.refusals.push_back({"site_refused", false, truck.key.id(), truck.site, "correct `site`", 3});
  const auto page = [&] {
    const std::string html = assessed_page(status, make_fleet_view(members, entries, kNoon), details);
    return html.substr(html.find("<main"));
  };
  const auto has = [&](const char* text) { return page().find(text) != std::string::npos; };
  EXPECT_TRUE(has("</svg>All is well</h1>") && has("truck-07</b><span class=\"badge ok\">ended<")) << page();
  EXPECT_LT(page().find("id=\"fleet\""), page().find("id=\"figures\""));
  EXPECT_LT(page().find("id=\"fleet\""), page().find("id=\"refusals\""));

  FleetContact refusal{truck.site, kNoon - 1s};
  refusal.refused = "site_refused";
  apply_fleet_value(entries, fleet_key(truck.key.fingerprint(), refusal), fleet_value(refusal));
  EXPECT_TRUE(has("Needs attention</h1>") && has("Records of device truck-07 are refused") && has("What to do:"));
  DeviceHealth faulty = health_of(3, 25h, {"lane_on_hold", "quarantine", "a_new_code"});
  faulty.quarantine_reasons = {{Reason::no_route, 1}};
  store(enrol("pump"), 1h, faulty);
  status.targets.push_back({"out", true});
  status.targets[0].holds.push_back({"no_stream"});
  status.targets[0].code = "credentials_refused";
  status.targets[0].failure = {
      "credentials_refused", fmt::format("HTTP 401, {}", code_text("credentials_refused")), {401}};
  EXPECT_TRUE(has("<p>Target out: authentication failed (HTTP 401).</p>") && has("Backlog unknown")) << page();
  details.pending_claims = 2;
  EXPECT_TRUE(has("In quarantine: 1 (without a matching route).") && has("2 devices ask to be enrolled")) << page();
  EXPECT_EQ(page().find_first_of("_`"), std::string::npos) << page();

  for (int count = 0; count < 100; ++count) {
    store(enrol(std::string(64, '&')), 30h, faulty);
    status.targets.push_back(status.targets.front());
    details.refusals.push_back(details.refusals.front());
    status.targets.push_back({std::string(64, 'x')});
  }
  EXPECT_LT(assessed_page(status, make_fleet_view(members, entries, kNoon), details).size(), 50U << 10);
}

TEST_F(FleetViews, GatewayPage_GroupsDevicesUnderTheirTarget_AndStillShowsOtherFaults) {
  GatewayStatus status;
  status.requests.receiving = true;
  status.targets = {{"warehouse"}, {"webhook"}};
  RelayTargetStatus& webhook = status.targets[1];
  webhook.holds = {{"rejected_unproven"}};
  webhook.accepts_nothing = true;
  webhook.progress.since_success = 40s;
  store(enrol("pump"), 1min, health_of(0, 25h, {"slow_disk"}));
  for (const auto& [trucks, count] : {std::pair{5U, "5"}, {1000U, "1,000"}}) {
    while (members.size() <= trucks) {
      const FleetMember truck = enrol(fmt::format("truck-{}", members.size()));
      store(truck, 1min, health_of(1, 25h, {"target_on_hold"}));
      webhook.progress.lacking[truck.key.id()] = 1;
    }
    const std::string page = assessed_page(status, make_fleet_view(members, entries, kNoon), {});
    for (const std::string& text : Texts{fmt::format("{} devices wait for target webhook", count),
                                         fmt::format("Last success 40 s ago · lacks at least {} records", count),
                                         fmt::format("1 needs attention, {} waiting", count),
                                         "Target webhook: ", "Device pump reports a fault", "<b>pump</b>"})
      EXPECT_NE(page.find(text), std::string::npos) << text << page;
    EXPECT_EQ(page.find("<b>truck-"), std::string::npos) << page;
    EXPECT_EQ(page.find("has not taken records"), std::string::npos) << "the target's alert has the cause";
    EXPECT_LT(page.find("id=\"targets\""), page.find("id=\"fleet\""));
    EXPECT_LT(page.size(), 16U << 10);
  }
}

TEST_F(FleetViews, GatewayPage_ShowsThePresentFaultOfADeviceFirst_AlsoUnderAFormerCode) {
  store(enrol("pump"), 1min, health_of(0, 25h, {"records_evicted", "source_no_stream"}));
  FleetView view = make_fleet_view(members, entries, kNoon);
  view.rows.at(0).balance.losses.push_back({.kind = LossKind::gone, .records = 50});
  const std::string page = assessed_page({}, view, {});
  EXPECT_NE(page.find("<span>The device reports: a source is blocked; records were dropped"), std::string::npos)
      << page;
}

TEST_F(FleetViews, LateAlert_BeginsWhenTheFirstDeviceWasDue_EvenBeforeTheGatewayStarted) {
  store(enrol("pump"), 30h, health_of(0, 25h, {}));
  store(enrol("truck"), 27h, health_of(0, 25h, {}));
  GatewayStatus status;
  status.uptime = 1min;
  const Alert late = assess_gateway(status, make_fleet_view(members, entries, kNoon)).alerts.at(0);
  EXPECT_EQ(late.code, "devices_late");
  EXPECT_EQ(late.age(status.uptime), 5h);
}

TEST_F(FleetViews, SpoolAdvice_FollowsEveryFault) {
  GatewayStatus status;
  status.targets = {{"warehouse", true}, {"copy", false}};
  for (RelayTargetStatus& target : status.targets) {
    target.code = "unreachable";
    target.progress.failing_for = 2min;
  }
  const std::vector<Alert> alerts = assess_gateway(status, {}).alerts;
  ASSERT_EQ(alerts.size(), 3U);
  EXPECT_EQ(alerts[0].safety, "devices keep their records until every required target has them");
  EXPECT_EQ(alerts[2].code, "spool_advised");
}

TEST_F(FleetViews, GatewayPage_OmitsTheRefusalsOfAKeyThatHasBeenEnrolledSince) {
  GatewayDetails details;
  details.refusals.push_back({"device_unknown", false, enrol().key.id(), "", "", 3});
  EXPECT_NE(assessed_page({}, {}, details).find("id=\"refusals\""), std::string::npos);
  EXPECT_EQ(assessed_page({}, make_fleet_view(members, entries, kNoon), details).find("id=\"refusals\""),
            std::string::npos);
}

TEST_F(FleetViews, GatewayPage_WaitsForATarget_OnlyIfOneFails) {
  GatewayStatus status;
  status.requests.receiving = true;
  const auto has = [&](const char* text) {
    return assessed_page(status, make_fleet_view(members, entries, kNoon), {}).find(text) != std::string::npos;
  };
  status.alerts.push_back({AlertCode::of_target("unreachable"), "out", "no connection", "", Health::waiting});
  EXPECT_TRUE(has("Waiting for a target</h1>"));
  status.alerts.clear();
  const FleetMember truck = enrol("truck");
  FleetContact refusal{truck.site, kNoon - 1s};
  refusal.refused = "gateway_busy";
  apply_fleet_value(entries, fleet_key(truck.key.fingerprint(), refusal), fleet_value(refusal));
  EXPECT_TRUE(has("Waiting</h1>"));
}

TEST_F(FleetViews, GatewayPage_GivesReasonsInWords_AndTheBudgetInTheDevicesUnits) {
  GatewayStatus status;
  status.requests.receiving = true;
  const FleetMember barge = enrol("barge");
  DeviceHealth health = health_of(0, 26h, {"quarantine"});
  health.quarantine_reasons = {{Reason::oversize, 1}};
  health.budget_left = 31'400'000;
  store(barge, 1h, health);
  GatewayDetails details;
  details.refusals.push_back({"rejected", true, barge.key.id(), barge.site, "", 3});
  const std::string page = assessed_page(status, make_fleet_view(members, entries, kNoon), details);
  for (const char* text : {"barge reports a fault (records are in quarantine)", "1 (too large for a target)",
                           "Rejected as invalid for a target. 3 times, counting each attempt", "31.4 MB of budget left",
                           "next within 1\u00a0d\u00a01\u00a0h"})
    EXPECT_NE(page.find(text), std::string::npos) << text << page;
  for (std::uint16_t number = 1; number < 256; ++number) {
    const auto reason = static_cast<Reason>(number);
    const bool exists = reason_from_text(reason_text(reason)) == reason;
    EXPECT_EQ(reason_phrase(reason) != reason_phrase(Reason::none), exists) << number;
  }
}

TEST_F(FleetViews, Parts_AreNotAwaitedFromADeviceThatHasNothingQueued_OrIsNotEnrolled) {
  const FleetMember empty = enrol(), busy = enrol(), silent = enrol();
  store(empty, 1min, health_of(0));
  store(busy, 1min, health_of(1));
  const FleetView view = make_fleet_view(members, entries, kNoon);
  const PartCache::IsAwaited is_awaited = awaited_parts(view);
  EXPECT_FALSE(is_awaited(to_hex(empty.key.id()), 2min));
  EXPECT_TRUE(is_awaited(to_hex(empty.key.id()), 1min)) << "the report is no later than the part";
  EXPECT_TRUE(is_awaited(to_hex(busy.key.id()), 2min) && is_awaited(to_hex(silent.key.id()), 2min));
  EXPECT_FALSE(is_awaited(to_hex(member(9).key.id()), 0s));
}

TEST(FleetStoreAlert, WhileNatsIsDown_GivesNoAdviceAboutJetStream) {
  const Alert bucket{"fleet_bucket", "", "cannot write", "check JetStream"};
  std::vector<RequestServer::State> transports{{"nats", "not_subscribed", true, true, ""}};
  EXPECT_EQ(fleet_store_alert(bucket, transports).text(), bucket.text());
  transports[0] = {"nats", "not_subscribed", true, false, "cannot connect"};
  const Alert alert = fleet_store_alert(bucket, transports);
  EXPECT_EQ(alert.code, "fleet_bucket");
  EXPECT_EQ(alert.action, "restore the connection to that server");
}

TEST(RefusalLog, UnknownKeys_DoNotDisplaceEnrolledDevices) {
  Log log{LogLevel::error, LogFormat::text};
  RefusalLog refusals(log);
  refusals.note_rejected(Reason::oversize, KeyId{1}, "truck", 2);
  refusals.note_rejected(Reason::oversize, KeyId{1}, "truck", 3);
  for (std::uint8_t key = 2; key < 200; ++key) refusals.note("device_unknown", KeyId{key}, "");
  const std::vector<RecentRefusal> recent = refusals.recent();
  ASSERT_EQ(recent.size(), 6U);
  EXPECT_TRUE(recent[0].site == "truck" && recent[0].code == "oversize" && recent[0].count == 5);
}

// One device, with a store that shows each value at once.
class FleetUpdates : public testing::Test {
 protected:
  static DeviceHealth stamped(std::uint64_t backlog, std::uint64_t run, std::uint64_t at_ms, std::uint32_t spool = 1) {
    DeviceHealth health = health_of(backlog);
    health.stamp = ReportStamp{spool, run, at_ms, 1000};
    return health;
  }
  FleetEvent event() {
    now += 1ms;
    const auto found = entries.find(fingerprint);
    return {fingerprint, device.site, now, found == entries.end() ? FleetEntry() : found->second};
  }
  void keep(const FleetUpdater::Values& values) {
    writes += values.size();
    for (const FleetContact& value : values)
      apply_fleet_value(entries, fleet_key(fingerprint, value), fleet_value(value));
  }
  void restart(bool by_stick = false) { updater = std::make_unique<FleetUpdater>(by_stick, 1min); }
  void contact(const std::optional<DeviceHealth>& health = {}, const std::string& key = "") {
    keep(updater->contact(event(), health, key));
  }
  void unload(const DeviceHealth& health, const std::string& key = "") {
    now += 1h;
    restart(true);
    contact(health, key);
  }
  void conclude(std::string_view subject, std::size_t count, std::string_view code = "", std::uint64_t sequence = 1) {
    keep(updater->outcomes(event(), std::vector(count, FleetOutcome{subject, sequence, code})));
  }
  void refuse(const char* code, bool authentic, std::string_view unknown_key = {}) {
    keep(updater->refusal(event(), code, authentic, unknown_key));
  }
  FleetView view() const { return make_fleet_view({&device, 1}, entries, now); }
  bool page_has(const char* text) const { return fleet_section(view()).source().find(text) != std::string::npos; }
  FleetRow row() const { return view().rows.at(0); }
  std::uint64_t backlog() const { return row().health.value_or(DeviceHealth()).backlog_records; }

  const FleetMember device = member(0);
  const std::string fingerprint = device.key.fingerprint();
  FleetEntries entries;
  Nanoseconds now = kNoon;
  std::size_t writes = 0;
  std::unique_ptr<FleetUpdater> updater = std::make_unique<FleetUpdater>(false, 1min);
};

TEST_F(FleetUpdates, Contacts_AreStoredOnceAMinute_OrWhenTheKeyChanges) {
  contact(health_of(0), "aa");
  for (int second = 1; second < 60; ++second, now += 1s) contact({}, "aa");
  EXPECT_EQ(writes, 1U);
  now += 2s;
  contact();
  EXPECT_EQ(row().gateway_key, "aa");
  contact({}, "bb");
  EXPECT_EQ(writes, 3U);
  EXPECT_EQ(row().gateway_key, "bb");
}

TEST_F(FleetUpdates, Refusal_IsNoContact_AndEndsWithTheNextOne_EvenAfterARestart) {
  refuse("site_refused", true);
  EXPECT_EQ(row().state, FleetState::alert);
  contact(health_of(0));
  EXPECT_EQ(row().state, FleetState::ok);
  refuse("site_refused", true);
  refuse("bundle_altered", false);
  EXPECT_EQ(row().refused, Texts{"site_refused"});
  EXPECT_EQ(fleet_state_text(row(), now), "needs attention");
  now += 26h;
  refuse("site_refused", true);
  EXPECT_EQ(row().state, FleetState::late);
  restart();
  now -= 5s;  // another gateway's clock
  contact();
  EXPECT_EQ(row().state, FleetState::ok);
}

TEST_F(FleetUpdates, ForgedRefusals_CostFewWrites_AndDoNotHideContacts) {
  for (int round = 0; round < 1000; ++round) {
    refuse(round % 2 == 0 ? "bundle_altered" : "gateway_key_unknown", false);
    if (round == 0) {
      EXPECT_EQ(row().refused, Texts{"bundle_altered"}) << "it has made no contact yet";
    }
    if (round % 10 != 0) continue;
    contact();
    ASSERT_EQ(row().state, FleetState::ok);
  }
  EXPECT_LE(writes, 7U);
}

TEST_F(FleetUpdates, ForgedRefusals_DoNotMarkADeviceWhoseBundlesArrive) {
  for (int minute = 0; minute < 60; ++minute, now += 1min) {
    if (minute % 4 == 0) contact(health_of(0), "aa");
    refuse("bundle_altered", false);
    refuse("gateway_key_unknown", false, "bb");
    ASSERT_EQ(row().state, FleetState::ok) << minute;
  }
  for (int time = 0; time < 3; ++time) {
    now += 3h;
    refuse("bundle_altered", false);
    EXPECT_EQ(row().state, FleetState::ok) << "an idle device, and a single message";
  }
}

TEST_F(FleetUpdates, UnauthenticRefusal_Counts_IfItLasts_OrTheDevicesKeyWasRemoved) {
  contact(health_of(0), "aa");
  for (int minute = 0; minute <= 5; ++minute, now += 1min) refuse("gateway_key_unknown", false, "bb");
  EXPECT_EQ(row().refused, Texts{"gateway_key_unknown"});
  contact();
  EXPECT_EQ(row().state, FleetState::ok);
  refuse("gateway_key_unknown", false, "aa");
  EXPECT_EQ(row().refused, Texts{"gateway_key_unknown"});
}

TEST_F(FleetUpdates, BacklogBytes_FallByWhatWasDelivered_AndTheOldestRecordAges) {
  DeviceHealth health = stamped(11, 1, 1);
  health.backlog_bytes = (6U << 20) + 11 * 200;
  contact(health);
  keep(updater->outcomes(event(), std::vector(10, FleetOutcome{"reading", 1, "", 100})));
  EXPECT_TRUE(page_has("1 record (at most 6.0 MiB) was queued")) << fleet_section(view()).source();
  now += 3h;
  EXPECT_TRUE(page_has("1 queued, oldest 3\u00a0h"));
  keep(updater->outcomes(event(), std::vector(1, FleetOutcome{"photo", 1, "", 6U << 20, true})));
  EXPECT_EQ(backlog(), 1U) << "a rejected record may still be queued";
  keep(updater->outcomes(event(), std::vector(1, FleetOutcome{"photo", 1, "", 6U << 20})));
  EXPECT_EQ(view().totals.backlog_bytes, 0U);

  health.stamp = ReportStamp{1, 1, 2, 1000};
  contact(health);
  keep(updater->outcomes(event(), std::vector(1, FleetOutcome{"photo", 1, "", 6U << 20})));
  EXPECT_EQ(view().totals.backlog_bytes, 11U * 200);
}

TEST_F(FleetUpdates, DeviceThatMayUseAnotherGateway_IsUnknown) {
  contact();
  EXPECT_EQ(fleet_summary(view().totals), "1 device: 1 unknown") << "its report went elsewhere";
  DeviceHealth health = health_of(1, 25h, {"target_on_hold"});
  health.budget_bytes.reset();
  contact(health);
  conclude("a", 1, "server_error");
  now += 1h;
  EXPECT_EQ(row().refused, Texts{"server_error"}) << "a record that keeps failing may wait so long";
  now += 6min;
  EXPECT_EQ(fleet_state_text(row(), now), "unknown");
  EXPECT_TRUE(fleet_alerts(view()).empty() && page_has("Backlog unknown") && page_has("another gateway"));
  EXPECT_EQ(fleet_answer(view())["devices"].list().at(0)["unconfirmed"].list().at(0).text(), "server_error");

  contact(health_of(4000));
  now += 2h;
  EXPECT_EQ(row().refused, Texts{"server_error"}) << "a device with a budget retries later";
}

TEST_F(FleetUpdates, Hold_LastsUntilItsSubjectIsSettled) {
  contact(health_of(10, 25h, {"lane_on_hold"}));
  conclude("photo", 4, "subject_forbidden");
  conclude("log", 1, "unreachable");
  conclude("reading", 5);
  now += 2min;
  contact();
  EXPECT_EQ(row().refused, (Texts{"subject_forbidden", "unreachable"}));
  EXPECT_EQ(backlog(), 5U);
  restart();
  conclude("photo", 4);
  EXPECT_EQ(row().refused, Texts{"unreachable"});
  conclude("log", 1);
  EXPECT_EQ(row().state, FleetState::ok) << "the report's lane_on_hold has ended too";
  EXPECT_EQ(backlog(), 0U);

  for (int subject = 0; subject < 50; ++subject) conclude(std::to_string(subject), 1, "unreachable");
  EXPECT_EQ(fleet_state_text(row(), now), "waiting");
  conclude("another", 1, "no_stream");
  EXPECT_EQ(row().refused, (Texts{"unreachable", "no_stream"}));
}

TEST_F(FleetUpdates, FaultOfAHubTarget_LeavesTheDeviceWaiting_UnlessItHasItsOwn) {
  contact(health_of(1, 25h, {"target_on_hold"}));
  conclude("a", 1, "credentials_refused");
  EXPECT_EQ(fleet_state_text(row(), now), "waiting");
  EXPECT_EQ(fleet_summary(view().totals), "1 device: 1 waiting");
  EXPECT_EQ(fleet_alerts(view()).at(0).severity, Health::attention);
  now += 2min;
  contact(health_of(1, 25h, {"target_on_hold", "slow_disk"}));
  EXPECT_EQ(fleet_state_text(row(), now), "needs attention");
}

TEST_F(FleetUpdates, RecordThatTwoTargetsLack_ShowsBothFaults_UntilEachEnds) {
  contact(health_of(1));
  const std::vector<HubFault> faults{{"db", "unreachable"}, {"webhook", "credentials_refused"}};
  const FleetOutcome outcome{.subject = "a", .sequence = 1, .code = "credentials_refused", .hub_faults = faults};
  keep(updater->outcomes(event(), {&outcome, 1}));
  EXPECT_EQ(row().refused, (Texts{"credentials_refused", "unreachable"}));
  conclude("a", 1, "credentials_refused");
  EXPECT_EQ(row().refused, Texts{"credentials_refused"});
  conclude("a", 1);
  EXPECT_EQ(row().refused, Texts{});
}

TEST_F(FleetUpdates, Hold_EndsWhenAReportShowsThatItsRecordsAreGone) {
  conclude("photo", 1, "no_stream");
  now += 1h;
  contact(health_of(4000));
  EXPECT_EQ(row().refused, Texts{"no_stream"});
  contact(health_of(30));
  EXPECT_EQ(row().refused, Texts());
}

TEST_F(FleetUpdates, Backlog_FallsWithItsOwnRecords_AndAStickOnlyMarksThem) {
  contact(stamped(10, 1, 1));
  conclude("a", 6);
  conclude("a", 20, "", 1000);
  EXPECT_EQ(backlog(), 4U);
  conclude("a", 9);
  EXPECT_EQ(backlog(), 0U);
  EXPECT_EQ(row().health.value_or(health_of(1)).oldest_age, std::nullopt);

  unload(stamped(7, 1, 2));
  conclude("a", 2, "no_answer");
  conclude("a", 5);
  EXPECT_EQ(row().refused, Texts{"no_answer"});
  EXPECT_EQ(std::pair(backlog(), row().unloaded), (std::pair<std::uint64_t, std::uint64_t>(7, 5)));
  const auto seen = row().last_contact.value_or(now);
  unload(stamped(7, 1, 2));
  conclude("a", 7);
  EXPECT_EQ(row().state, FleetState::ok);
  EXPECT_EQ(row().unloaded, 7U);
  EXPECT_LT(row().last_contact, seen + 1s) << "the same stick is no new contact";
}

TEST_F(FleetUpdates, FailedUnload_NamesTheStick_WhileNewRecordsPass_UntilTheNextUnload) {
  unload(stamped(11, 1, 1));
  conclude("a", 11, "server_error", 11);
  restart();
  conclude("a", 1, "server_error", 12);
  conclude("a", 1, "", 12);
  contact(stamped(11, 1, 2));
  now += 14h;
  const std::vector<Alert> alerts = fleet_alerts(view());
  ASSERT_EQ(alerts.size(), 1U);
  EXPECT_EQ(alerts[0].code, kDevicesHeld);
  EXPECT_EQ(alerts[0].text(),
            "records of device site-0 are still on a stick, because a target did not take them. Once the target works, "
            "unload the stick again with `holdfast carry unload`.");
  GatewayStatus status;
  status.requests.receiving = true;
  status.alerts.push_back({AlertCode::of_target("server_error"), "out", "records are held", "", Health::waiting});
  EXPECT_NE(assessed_page(status, view(), {}).find("unload the stick again"), std::string::npos);

  unload(stamped(11, 1, 1));
  conclude("a", 11, "", 11);
  EXPECT_EQ(row().state, FleetState::ok);
  EXPECT_TRUE(page_has("Nothing queued · 11 unloaded from a stick")) << fleet_section(view()).source();
}

TEST_F(FleetUpdates, HoldOnAStick_PassesToTheLink_WhenThatSendsTheSameRecords) {
  unload(stamped(2, 1, 1));
  conclude("a", 2, "subject_forbidden", 11);
  EXPECT_TRUE(fleet_alerts(view()).at(0).action.ends_with(", then unload the stick again"));
  restart();
  conclude("a", 2, "server_error", 11);
  const FleetView held = view();
  EXPECT_EQ(fleet_alerts(held, {{held.rows.data(), {"out"}}}).at(0).action,
            "repair the target, and the records are sent again");
  conclude("a", 2, "", 11);
  EXPECT_EQ(row().state, FleetState::ok);
}

TEST_F(FleetUpdates, HoldThatOutlastsTheFailure_SuggestsAKick_InsteadOfARepair) {
  contact(stamped(2, 1, 1));
  conclude("a", 2, "unreachable");
  GatewayStatus status;
  status.requests.receiving = true;
  status.targets.push_back({"out"});
  EXPECT_EQ(relay_health(status.targets[0]), Health::ok);
  const std::string page = assessed_page(status, view(), {});
  EXPECT_NE(page.find("<code>holdfast target kick NAME</code>"), std::string::npos) << page;
  for (const char* text : {"epair the target", "Waiting for a target"})
    EXPECT_EQ(page.find(text), std::string::npos) << page;
  const auto only_alert = [&] {
    const std::vector<Alert> alerts = assess_gateway(status, view()).alerts;
    return alerts.size() == 1 ? std::string(alerts[0].code) : "";
  };
  status.targets[0].code = "unreachable";
  EXPECT_EQ(only_alert(), "unreachable");
  status.targets[0].code = "";
  status.targets[0].holds.push_back({"no_stream"});
  EXPECT_EQ(only_alert(), "no_stream");
}

TEST_F(FleetUpdates, OlderStick_SubtractsOnlyWhatALaterReportStillCounts) {
  std::uint64_t at_ms = 1;
  const auto unloaded = [&](bool has_budget, bool has_clock, Nanoseconds age, bool urgent = false) {
    DeviceHealth health = stamped(60, 1, ++at_ms);
    const auto wall = std::chrono::floor<std::chrono::seconds>(now);
    if (has_clock) health.stamp = ReportStamp{1, 1, at_ms, 1000, wall};
    if (!has_budget) health.budget_bytes = health.budget_left = std::nullopt;
    restart();
    contact(health);
    unload(stamped(5, 1, 1));
    keep(updater->outcomes(event(), std::vector(5, FleetOutcome{"a", 1, "", 10, false, urgent, wall - age})));
    EXPECT_EQ(backlog(), 60U);
    return row().unloaded;
  };
  EXPECT_EQ(unloaded(false, true, 60s), 5U);
  EXPECT_EQ(unloaded(true, true, 70s), 0U) << "they are older than the backlog";
  EXPECT_EQ(unloaded(true, true, 60s, true), 0U) << "urgent records also go by link";
  EXPECT_EQ(unloaded(true, false, 70s), 5U);
  EXPECT_EQ(unloaded(false, false, 60s), 0U);
}

TEST_F(FleetUpdates, OlderReport_DoesNotReplaceANewerOne_WhateverTheDevicesClock) {
  DeviceHealth newer = stamped(2, 5, 100), older = stamped(1, 4, 900);
  newer.holds = {"slow_disk"};
  older.stamp = ReportStamp{1, 4, 900, 1000, std::chrono::floor<std::chrono::seconds>(kNoon + 9000h)};
  unload(newer, "bb");
  const auto seen = row().last_contact;
  for (const DeviceHealth& stale : {older, stamped(1, 5, 99), health_of(1)}) {
    unload(stale, "aa");
    contact({}, "aa");
    EXPECT_TRUE(row().health == newer && row().last_contact == seen && row().gateway_key == "bb");
  }
  restart();
  contact(stamped(3, 5, 101));
  contact(newer);
  EXPECT_EQ(backlog(), 3U);
}

TEST_F(FleetUpdates, ReplacedOrRestoredCard_IsHeard) {
  unload(stamped(1, 50, 1));
  unload(stamped(2, 1, 1, 2));
  EXPECT_EQ(backlog(), 2U);
  unload(stamped(9, 50, 2));
  EXPECT_EQ(backlog(), 2U) << "a stick from the former card";
  unload(stamped(3, 9, 1, 2));
  DeviceHealth restored = health_of(4);
  restored.stamp = ReportStamp{2, 2, 1, 1000, std::chrono::floor<std::chrono::seconds>(now + 30min)};
  unload(restored);
  EXPECT_EQ(backlog(), 4U);
  restart();
  now += 11min;
  contact(stamped(5, 1, 1, 2));
  EXPECT_EQ(backlog(), 5U);
}

class FleetFiles : public testing::Test {
 protected:
  Result<void> write(FleetFile& file, std::size_t device, std::uint64_t backlog) const {
    const FleetContact report{"site", kNoon, health_of(backlog)};
    const BucketWrite one{fleet_key(members.at(device).key.fingerprint(), report), report};
    return file.append({&one, 1});
  }
  std::uint64_t stored_backlog() const {
    const auto view = read_fleet_store({{}, "", path}, members);
    return view ? view->totals.backlog_records : UINT64_MAX;
  }

  TemporaryDirectory directory;
  const std::string path = directory / "state/fleet.db";
  const std::vector<FleetMember> members{member(0), member(1)};
};

TEST_F(FleetFiles, TwoWriters_LoseNothing_AndTheFileStaysSmall) {
  EXPECT_EQ(FleetFile(path).read().error().kind, ErrorKind::not_found);
  const auto writer = [this](std::size_t device) {
    FleetFile file(path);
    for (std::uint64_t backlog = 1; backlog <= 600; ++backlog) {
      ASSERT_TRUE(eventually([&] { return write(file, device, backlog).ok(); }));
    }
  };
  std::jthread other(writer, std::size_t{1});
  writer(0);
  other.join();
  EXPECT_EQ(stored_backlog(), 1200U);
  EXPECT_LT(std::ranges::count(file_text(path), '\n'), 300);
}

using SharedLosses = FleetFiles;

TEST_F(SharedLosses, CountsOfTwoWriters_AddUp_AlsoAfterARetry) {
  const std::string device(32, 'a');
  FleetFile gateway_file(path), unload_file(path);
  FleetUpdater gateway(false, Nanoseconds(1)), unload(true, Nanoseconds(1));
  Nanoseconds at = std::chrono::seconds(1'800'000'000);
  const auto count = [&](FleetUpdater& updater, const FleetFile& file, std::uint64_t records) {
    at += std::chrono::seconds(1);
    updater.count_untrusted({device, "truck", at, file.find(device)}, records);
    return updater.take_losses().value_or(BucketWrite());
  };
  const auto total = [&] { return gateway_file.find(device).balance.losses.at(0).records; };
  ASSERT_TRUE(gateway_file.append(std::vector{count(gateway, gateway_file, 16)}));
  ASSERT_TRUE(unload_file.append(std::vector{count(unload, unload_file, 42)}));
  ASSERT_TRUE(gateway_file.append(std::vector{count(gateway, gateway_file, 1)}));
  EXPECT_EQ(total(), 59U);
  ASSERT_TRUE(gateway_file.append(std::vector{count(gateway, gateway_file, 1)}));
  EXPECT_EQ(total(), 60U);

  ContactQueue queue;
  const BucketWrite failed = count(gateway, gateway_file, 5);
  for (int i = 0; i < 30; ++i) queue.add(count(gateway, gateway_file, 1));
  queue.put_back(failed);
  ASSERT_TRUE(unload_file.append(std::vector{count(unload, unload_file, 5)}));
  ASSERT_TRUE(gateway_file.append(queue.take(1)));
  EXPECT_EQ(total(), 100U);
}

TEST_F(SharedLosses, DifferentLossesSurvive_AndRemovedOrLoweredOnesStaySo) {
  const auto loss = [](LossKind kind, std::uint64_t reading) {
    return SiteLoss{kind, 1, reading, Nanoseconds(1), Nanoseconds(2), "", 9, Nanoseconds(2)};
  };
  const SiteLoss gone = loss(LossKind::gone, 9), lowered = loss(LossKind::gone, 3);
  const SiteLoss removed = loss(LossKind::former_spool, 9);
  const SiteLoss absent = loss(LossKind::absent_hub, 9), untrusted = loss(LossKind::untrusted_time, 9);
  const SiteLosses base{gone, removed}, one{lowered, absent}, other{gone, removed, untrusted};
  SiteLosses merged = one;
  merge_losses(merged, {base, other}, {});
  EXPECT_EQ(merged, (SiteLosses{lowered, absent, untrusted}));
  merged = other;
  merge_losses(merged, {base, one}, {});
  EXPECT_EQ(merged, (SiteLosses{lowered, untrusted, absent}));
}

TEST_F(FleetFiles, FileThatIsCutAnywhere_KeepsItsWholeLines_AndIsRepaired) {
  FleetFile first(path);
  ASSERT_TRUE(write(first, 0, 1));
  const std::size_t one_line = file_text(path).size();
  ASSERT_TRUE(write(first, 0, 2));
  const std::string whole = file_text(path);
  for (std::size_t size = 0; size < whole.size(); size += 7) {
    std::ofstream(path) << whole.substr(0, size) << std::string(size < one_line ? 0 : size % 3, '\0');
    FleetFile next(path);
    ASSERT_TRUE(write(next, 1, 10)) << size;
    EXPECT_EQ(stored_backlog(), size < one_line ? 10U : 11U) << size;
  }
}

TEST_F(FleetFiles, OtherFile_IsNotChanged_AndRaisesAnAlert_WhileTheViewGoesOn) {
  std::filesystem::create_directory(directory / "state");
  std::ofstream(path) << "precious\n";
  Log log{LogLevel::error, LogFormat::text};
  FleetService gateway({{{}, "", path}}, log);
  gateway.note_bundle(members[0].key, "site", health_of(5));
  ASSERT_TRUE(eventually([&] { return gateway.view(members).totals.backlog_records == 5; }));
  ASSERT_TRUE(eventually([&] { return problem_of(gateway).find("not a fleet file") != std::string::npos; }));
  EXPECT_EQ(file_text(path), "precious\n");
  std::filesystem::remove(path);
  EXPECT_TRUE(eventually([&] { return stored_backlog() == 5 && problem_of(gateway).empty(); }));
}

TEST_F(FleetFiles, WhatRootCreates_BelongsToTheOwnerOfTheDirectory) {
  if (::geteuid() != 0) GTEST_SKIP() << "needs root";
  ASSERT_EQ(::chown((directory / ".").c_str(), 4321, 4321), 0);
  FleetFile file(path);
  ASSERT_TRUE(write(file, 0, 1));
  for (const std::string& made : {directory / "state", path}) {
    struct stat facts{};
    EXPECT_TRUE(::stat(made.c_str(), &facts) == 0 && facts.st_uid == 4321) << made;
  }
}

TEST(ContactQueue, CoalescesWrites_AndKeepsTheNewestValue) {
  ContactQueue queue;
  queue.add("a", {"site", kNoon, health_of(1)});
  queue.add("a", {"site", kNoon + 1s, health_of(2)});
  std::vector<BucketWrite> writes = queue.take(10);
  ASSERT_EQ(writes.size(), 1U);
  EXPECT_EQ(writes[0].contact.health.copy(), health_of(2));

  queue.add("a", {"site", kNoon + 61s});
  queue.add("a", {"site", kNoon + 62s, health_of(3)});
  queue.put_back(writes[0]);
  writes = queue.take(10);
  ASSERT_EQ(writes.size(), 2U);
  EXPECT_EQ(writes[0].key, "contact.a");
  EXPECT_EQ(writes[1].contact.health.copy(), health_of(3));
}

class FleetBucket : public testing::Test {
 protected:
  static NatsOptions server_at(const std::string& url) {
    NatsOptions server;
    server.url = url;
    return server;
  }
  static FleetOptions options_for(const std::string& url, bool follow = true) {
    return {{server_at(url), "fleet"}, follow};
  }
  static void report(FleetService& gateway, const FleetMember& device, const std::optional<DeviceHealth>& health) {
    gateway.note_bundle(device.key, device.site, health);
  }
  static Json stream_config(const std::string& url) {
    const auto reply = JetStreamClient(url).connection().request(stream_info_subject("KV_fleet"), "", 5s);
    return reply ? parse_json(reply->payload).value_or(Json())["config"] : Json();
  }
  bool shows(const FleetService& gateway, std::uint64_t backlog) {
    return eventually([&] { return gateway.view(members).totals.backlog_records == backlog; }, kPatience, 50ms);
  }

  Log log{LogLevel::error, LogFormat::text};
  std::vector<FleetMember> members{member(0), member(1)};
};

TEST_F(FleetBucket, EveryGateway_SeesTheWholeFleet_AcrossARestartOfTheServer) {
  NatsServer server;
  EXPECT_EQ(FleetReader::open(server_at(server.url()), "fleet").error().kind, ErrorKind::not_found);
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
  EXPECT_TRUE(eventually([&] { return !problem_of(first).empty() && !second.view(members).current; }));
  EXPECT_EQ(second.view(members).totals.backlog_records, 11U);
  server.start();
  EXPECT_TRUE(shows(second, 12));
  EXPECT_TRUE(eventually([&] { return problem_of(first).empty() && problem_of(second).empty(); }));

  JetStreamClient(server.url()).delete_stream("KV_fleet");
  report(first, members[0], health_of(3));
  EXPECT_TRUE(eventually([&] {
    const auto reader = FleetReader::open(server_at(server.url()), "fleet");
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
  ASSERT_TRUE(eventually([&] { return client.stream("KV_fleet").messages == members.size(); }, kPatience, 50ms));
  const auto reader = FleetReader::open(server_at(server.url()), "fleet");
  ASSERT_TRUE(reader) << reader.error().text;
  EXPECT_EQ((*reader)->view(members, kNoon).totals.alert, members.size());
}

// nats-server 2.9 then counts too many pending values, and sends no idle heartbeat.
TEST_F(FleetBucket, ValuesThatKeepBeingReplaced_DoNotProlongTheRead) {
  constexpr std::uint64_t kKeys = 10'000, kStride = 7919;
  const NatsServer server;
  FleetService gateway(options_for(server.url(), false), log);
  ASSERT_TRUE(eventually([&] { return !stream_config(server.url()).is_null(); }));
  JetStreamClient client(server.url());
  const auto key = [](std::uint64_t number) { return fmt::format("$KV.fleet.other.{}", number % kKeys); };
  const std::string value(400, 'x');
  for (std::uint64_t number = 0; number < kKeys; ++number)
    ASSERT_TRUE(client.connection().publish(key(number), "", {}, as_bytes(value)));
  ASSERT_TRUE(eventually([&] { return client.stream("KV_fleet").messages == kKeys; }, kPatience, 50ms));
  report(gateway, members[0], health_of(7));
  ASSERT_TRUE(eventually([&] { return client.stream("KV_fleet").messages > kKeys; }, kPatience, 50ms));

  std::atomic<std::uint64_t> replaced = 0;
  const std::jthread writer([&](const std::stop_token& stop) {
    const auto replace_until_stopped = [&] {
      EXPECT_TRUE(client.connection().request(key(++replaced * kStride), value, 20s));
      return stop.stop_requested();
    };
    // Limit: ends the writer, so that a read which waits for it fails.
    EXPECT_TRUE(eventually(replace_until_stopped, 60s, 1ms)) << "a read waits for the writes to end";
  });
  ASSERT_TRUE(eventually([&] { return replaced > 100; }));
  for (int read = 0; read < 5; ++read) {
    const auto reader = FleetReader::open(server_at(server.url()), "fleet");
    ASSERT_TRUE(reader) << reader.error().text;
    EXPECT_EQ((*reader)->view(members, kNoon).totals.backlog_records, 7U);
  }
}

TEST_F(FleetBucket, MissingPermissionOrJetStream_RaisesAnAlert) {
  const NatsServer server({.extra = R"(authorization { users = [
    {user: all, password: p, permissions: {publish: ["$KV.fleet.>", "$JS.API.STREAM.INFO.KV_fleet",
      "$JS.API.STREAM.CREATE.KV_fleet", "$JS.API.CONSUMER.CREATE.KV_fleet", "$JS.FC.KV_fleet.>"],
      subscribe: "_INBOX.>"}}
    {user: api, password: p, permissions: {publish: "$JS.>"}}
    {user: put, password: p, permissions: {publish: "$KV.>"}}]})"});
  const auto as = [&](const char* user) { return fmt::format("nats://{}:p@127.0.0.1:{}", user, server.port()); };
  const auto reports = [](FleetService& gateway, const char* text) {
    return eventually([&] { return problem_of(gateway).find(text) != std::string::npos; });
  };
  FleetService put(options_for(as("put")), log);
  report(put, members[0], health_of(1));
  EXPECT_TRUE(reports(put, "it does not exist")) << problem_of(put);

  // One after the other, because the server can refuse one of two concurrent requests to create the bucket.
  FleetService all(options_for(as("all")), log);
  EXPECT_TRUE(shows(all, 1));
  FleetService api(options_for(as("api")), log);
  report(api, members[1], health_of(10));
  EXPECT_TRUE(reports(api, "may not publish to $KV.fleet.>")) << problem_of(api);
  EXPECT_TRUE(shows(all, 1));
  EXPECT_EQ(problem_of(all), "");
  EXPECT_TRUE(reports(put, "may not publish to $JS.API.CONSUMER.CREATE.KV_fleet")) << problem_of(put);
  EXPECT_FALSE(put.view(members).known);

  const NatsServer plain({.jetstream = false});
  FleetService without(options_for(plain.url()), log);
  EXPECT_TRUE(reports(without, "JetStream")) << problem_of(without);
}

TEST_F(FleetBucket, OnACluster_IsReplicated) {
  NatsCluster cluster;
  cluster.make_stream({.name = "READY", .subjects = {"ready"}});
  FleetService gateway(options_for(cluster.url()), log);
  report(gateway, members[0], health_of(1));
  ASSERT_TRUE(shows(gateway, 1)) << problem_of(gateway);
  Json config;
  ASSERT_TRUE(eventually([&] {
    config = stream_config(cluster.url());
    return !config.is_null();
  }));
  EXPECT_EQ(config["num_replicas"].count(), 3U);
}

}  // namespace
}  // namespace holdfast

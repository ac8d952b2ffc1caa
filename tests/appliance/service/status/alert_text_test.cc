// Prints every alert with sample values, and checks their form and the gateway's views.
#include <gtest/gtest.h>

#include <fstream>
#include <iostream>
#include <set>
#include <sstream>

#include "appliance/base/alert_texts.h"
#include "appliance/base/http/certificate_watch.h"
#include "appliance/gateway/custody/site_shares.h"
#include "appliance/gateway/fleet/balance_text.h"
#include "appliance/gateway/outbox/outbox_directory.h"
#include "appliance/gateway/outbox/outbox_summary.h"
#include "appliance/gateway/status/gateway_answer.h"
#include "appliance/gateway/status/gateway_assessment.h"
#include "appliance/gateway/status/gateway_losses.h"
#include "appliance/gateway/status/gateway_page.h"
#include "appliance/gateway/status/gateway_web.h"
#include "appliance/intake/rows/line_splitter.h"
#include "appliance/intake/sources/directory/files/blocked_files.h"
#include "appliance/intake/sources/directory/files/lost_files.h"
#include "appliance/intake/sources/directory/files/unstored_claims.h"
#include "appliance/intake/sources/http/http_source.h"
#include "appliance/intake/sources/mqtt/listener/listener_client.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber_health.h"
#include "appliance/intake/sources/nats/consumer_fit.h"
#include "appliance/intake/sources/nats/listener/nats_peer.h"
#include "appliance/intake/sources/nats/removal_watch.h"
#include "appliance/intake/sources/nats/source_health.h"
#include "appliance/service/carry/carry_service.h"
#include "appliance/service/notify/notifier.h"
#include "appliance/service/status/appliance_status.h"
#include "appliance/service/status/loss_alerts.h"
#include "appliance/service/status/source_silences.h"
#include "appliance/service/status/watch.h"
#include "appliance/service/subjects/subject_views.h"
#include "appliance/service/web/health.h"
#include "tests/appliance/gateway/outbox/downlink_world.h"
#include "tests/support/net/certificates.h"
#include "tests/support/sim/simulated_file_system.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

std::set<std::string_view> check_short_parts(const std::vector<Alert>& alerts) {
  std::set<std::string_view> codes;
  for (const Alert& alert : alerts) {
    codes.insert(alert.code);
    for (const std::string& part : {alert.problem, alert.safety, alert.action})
      EXPECT_TRUE(!part.empty() && part.size() <= 130 && part.find(';') == std::string::npos) << alert.text();
  }
  return codes;
}

void add_samples(std::vector<Alert>& all, const std::vector<Alert>& more) {
  all.insert(all.end(), more.begin(), more.end());
}

std::vector<Alert> device_samples() {
  ApplianceStatus status;
  SpoolStatus& spool = status.spool;
  status.config_changed = spool.slow_disk = spool.unsafe_file_system = spool.site_changed = true;
  status.clock.misdated = 25;
  status.feature_faults = {notify_failed_alert("message", "the server responded with HTTP 404", false)};
  status.refills.push_back({.id = 1, .targets = {"archive"}, .state = RefillState::incomplete});
  spool.repaired_packs = 2;
  spool.relinked_names = 480;
  spool.slowest_sync = 2400ms;
  spool.quarantined = spool.totals.lost = spool.totals.expired = spool.totals.evicted = 25;
  spool.pressure.kind = PressureKind::max_records;
  for (const bool active : {true, false}) {
    TargetStatus& target = spool.targets.emplace_back();
    target.name = active ? "archive" : "old";
    target.active = active;
    target.waiting_records = target.may_lag = target.left_without = target.duplicates_unexpected = 7;
    target.unreadable_records = active ? 3 : 0;
  }
  for (const auto& [state, why] : {std::pair{SourceState::connecting, ""},
                                   {SourceState::connecting, "connection refused"},
                                   {SourceState::no_stream, "stream EDGE does not exist"},
                                   {SourceState::held, "/srv/drop is missing"},
                                   {SourceState::flowing, "max_deliver is 2"}}) {
    SourceStatus& source = status.sources.emplace_back().status;
    source.name = "sensors";
    source.state = state;
    source.why = why;
  }
  status.sources[0].hung = status.sources[0].declined_recently = true;
  status.sources[1].shut_out = 3;
  status.uplinks.emplace_back().name = "satellite";
  status.uplinks[0].needs_clock = true;
  std::vector<Alert> alerts = attentions(status);
  ApplianceStatus filling;
  filling.max_records = 100;
  filling.spool.in_custody = 90;
  filling.full_in = 3h;
  add_samples(alerts, health_report(filling, 1min).issues);
  return alerts;
}

void add_directory_samples(SourceStatus& source) {
  add_samples(source.alerts, {changing_file_alert("snapshot.jpg", 1, 30s), damaged_position_alert()});
  add_samples(source.alerts, {unfinished_line_alert("monday.csv", 2, 24h), repeated_rows_alert("export.csv")});
  BlockedFiles blocked;
  blocked.note_too_large(".holdfast/1/video.mp4", 90'000'000);
  blocked.note_error("b.jpg", "read", {ErrorKind::invalid, "Permission denied"});
  DirectoryOptions options;
  options.split_lines = true;
  add_samples(source.alerts, BlockedFiles::alerts({&blocked}, options));
  SimulatedFileSystem files;
  LossNotice replaced(files, replaced_files_notice("in"));
  for (const char* detail : {"/a.log", "/b.log"}) replaced.add(detail);
  EXPECT_TRUE(replaced.sync().ok());
  report_replaced_files(replaced, source);
  UnstoredClaims claims(files, "in");
  claims.add(".holdfast/1/a.jpg");
  claims.note_vanished(".holdfast/1/a.jpg");
  files.set_capacity(0, 0);
  claims.save(0s);
  claims.report(source);
}

void add_mqtt_samples(SourceStatus& source) {
  SubscriberHealth health({"sensors/#"}, "truck-07");
  health.note_suback(0, MqttReason::not_authorized);
  health.note_disconnected({ErrorKind::unavailable, "closed"}, MqttReason::session_taken_over, 0s);
  health.note_saved(Error{ErrorKind::full, "No space left on device"});
  health.note_dropped(Qos0Loss::too_large, 0s);
  health.note_message("sensors/a", 0, 0s);
  health.report(source, 0s);
  const TemporaryDirectory state;
  SessionLosses sessions(state.path(), "in");
  for (const auto loss : {SubscriberSession::Loss::forgotten, SubscriberSession::Loss::abandoned}) {
    sessions.note(loss);
    sessions.report(source);
    std::string& action = source.alerts.back().action;
    action.replace(action.find(state.path()), state.path().size(), "/var/lib/holdfast");
  }
}

void add_nats_samples(SourceStatus& source) {
  for (const char* totals : {"40 0 EDGE", "0 40 EDGE", "1 39 EDGE"}) {
    SimulatedFileSystem files;
    LossNotice notice(files, removed_messages_notice("in"));
    notice.add(totals);
    EXPECT_TRUE(notice.sync().ok());
    report_removed_messages(notice, source);
  }
  NatsSourceOptions options;
  StreamInfo stream;
  stream.name = options.stream = "EDGE";
  options.stall_after = 0s;
  ConsumerInfo consumer;
  consumer.pending = 25;
  consumer.config.name = "holdfast";
  consumer.config.inactive_threshold = 1h;
  SourceHealth health(options);
  health.note_bound(expiry_warning(consumer.config, stream, options.cli()), "give each site its own `consumer` name");
  health.stall().observe(consumer, {});
  add_samples(source.alerts, health.alerts("holdfast", consumer, true));
  health.note_denial("$JS.ACK.EDGE");
  source.alerts.push_back(health.alerts("holdfast", consumer, false).front());
}

void add_downlink_samples(SourceStatus& source) {
  DownlinkWorld world;
  EXPECT_TRUE(world.send(hub_message("a")) && world.exchange(0));
  world.inbox->note_wait(DownlinkWait::budget, "");
  add_samples(source.alerts, world.inbox->status().alerts);
  world.inbox->note_reply({}, world.device.clock.monotonic(), {.next_bytes = 0});
  world.inbox->note_wait(DownlinkWait::failure, "connection refused");
  add_samples(source.alerts, world.inbox->status().alerts);
}

std::vector<Alert> outbox_samples() {
  const TemporaryDirectory state;
  SimulatedClock clock;
  EXPECT_TRUE(create_outbox_directory(state.path()).ok());
  const auto files = open_outbox_directory(state.path());
  EXPECT_TRUE(Outbox(**files, clock, 0s).send(std::vector<std::string>{"pump"}, hub_message("a")).ok());
  std::ofstream(outbox_path(state.path()) + '/' + site_file_name("buoy")) << "damaged";
  clock.advance(2h);
  OutboxSummary summary(state.path(), clock);
  summary.refresh();
  return summary.alerts();
}

std::vector<Alert> silence_samples() {
  SimulatedFileSystem files;
  std::vector<SourceConfig> sources(1);
  sources[0].name = sources[0].id = "in";
  sources[0].expect_every = 10min;
  EXPECT_TRUE(SourceStateFile(files, "in+silence", "silence").save({"3600000"}).ok());
  SourceSilences silences(files, sources);
  std::vector<Alert> alerts = silences.alerts();
  ApplianceStatus status;
  status.sources.emplace_back().status.name = "in";
  status.sources[0].last_received = status.monotonic;
  alerts.push_back(with_source_label(silences.note(status).at(0)));
  const std::vector<Expectation> rules{{{"gauge"}, 15min}};
  SubjectList subjects(rules);
  subjects.find_or_add("", "gauge")->is_overdue = true;
  alerts.push_back(subject_alerts(subjects).at(0));
  return alerts;
}

std::vector<Alert> source_samples() {
  ApplianceStatus status;
  SourceStatus& source = status.sources.emplace_back().status;
  source.name = "in";
  source.alerts = {line_endings_alert(), source_loop_alert(25, "give the target another `subject`")};
  source.missed = {1, 60, "holdfast could not accept data, and no retry followed"};
  add_directory_samples(source);
  add_mqtt_samples(source);
  add_nats_samples(source);
  add_downlink_samples(source);
  for (const auto causes : {http_refusal_causes(), listener_refusal_causes(), nats_listener_refusal_causes()}) {
    RefusalTally tally(causes);
    for (const RefusalCause& cause : causes) {
      for (int request = 0; request < 25; ++request) tally.note({{"192.0.2.7"}, cause.code, 0, true}, 0s);
    }
    tally.report(source, 0s);
  }
  CertificateAuthority authority;
  for (const int days : {13, -1}) {
    const auto pair = authority.issue("listener", "DNS:localhost", days);
    if (const auto alert = CertificateWatch(pair.certificate, pair.key).alert()) source.alerts.push_back(*alert);
  }
  status.silent_sources = silence_samples();
  return attentions(status);
}

std::vector<Alert> uplink_and_stick_samples() {
  ApplianceStatus status;
  UplinkStatus& uplink = status.uplinks.emplace_back();
  uplink.name = "satellite";
  uplink.state_error = "an error of the uplink";
  BudgetStatus& budget = uplink.budget.emplace();
  budget.bytes = budget.spent = 5'000'000;
  budget.wasted = 3'000'000;
  budget.renews_in = 5h;
  ForwarderStatus& target = status.targets.emplace_back().status;
  target.target = "office";
  target.state = ForwarderState::waiting;
  target.link.uplinks = {uplink.name};
  target.link.wait = LinkWait::budget;
  status.carry_alerts = {not_carried_alert({"office", 1, {}, ""}, 2)};
  std::vector<Alert> alerts = attentions(status);
  budget.wasted = 0;
  uplink.state = UplinkState::closed;
  uplink.reason = UplinkReason::budget_spent;
  target.link.urgent_waits = true;
  TargetStatus& queue = status.spool.targets.emplace_back();
  queue.name = target.target;
  queue.active = true;
  queue.waiting_records = 3;
  add_samples(alerts, attentions(status));
  return alerts;
}

ApplianceStatus with_failing_targets() {
  ApplianceStatus status;
  const auto add = [&](const char* name, ForwarderState state) -> ForwarderStatus& {
    TargetStatus& queue = status.spool.targets.emplace_back();
    ForwarderStatus& target = status.targets.emplace_back().status;
    target.target = queue.name = name;
    target.state = state;
    queue.active = true;
    queue.waiting_records = 25;
    return target;
  };
  add("office", ForwarderState::flowing).window.causes = {
      {.code = "unreachable", .relayed = true, .partly_delivered = true, .hub_target = "db", .lanes = 1},
      {.code = "credentials_refused", .relayed = true, .partly_delivered = true, .hub_target = "webhook", .lanes = 1}};
  add("depot", ForwarderState::holding).window.causes = {
      {.code = "unreachable", .holds_all = true},
      {.code = "credentials_refused", .relayed = true, .hub_target = "webhook", .is_last_known = true}};
  WindowStatus& rejecting = add("api", ForwarderState::holding).window;
  rejecting.code = kRejectedUnproven;
  rejecting.apart = 2;
  for (const char* code : {"unreachable", "no_stream"}) {
    ForwarderStatus& target = add("hub", ForwarderState::idle);
    target.reached = false;
    target.contact_code = code;
  }
  ForwarderStatus& paused = add("archive", ForwarderState::held_by_operator);
  paused.link.record_exceeds_budget = status.targets.back().hung = true;
  for (const char* code : {"column_never_filled", "storage", "replicas"})
    paused.retention.push_back({Risk::weak, code, "a finding of the target"});
  return status;
}

std::vector<Alert> gateway_samples() {
  GatewayStatus status;
  status.alerts = {transport_alert("not_listening", "the address is in use", false),
                   transport_alert("not_subscribed", "connection refused", false),
                   unusable_file_alert("cannot read gateway.key"),
                   bad_lines_alert(2, 17),
                   no_devices_alert(),
                   site_over_share_alert({"truck-07"}),
                   unstored_claims_alert("No space left on device"),
                   restart_needed_alert("gateway.listen"),
                   shared_key_site_alert(3, "truck-07", "truck-08", "image"),
                   fleet_outdated_alert("fleet_file", "cannot write the fleet file"),
                   fleet_outdated_alert("fleet_bucket", "cannot read the fleet bucket")};
  return assess_gateway(status, {}).alerts;
}

GatewayStatus with_failing_relay() {
  GatewayStatus status;
  status.targets = {{"db", true}, {"webhook", false}, {"archive", true}};
  status.targets[0].code = "unreachable";
  status.targets[0].holds = {{"no_stream"}};
  status.targets[1].holds = {{"server_error"}};
  status.targets[0].progress.failing_for = status.targets[2].progress.delay = 1min;
  status.alerts = {records_dropped_alert("webhook", 20)};
  FleetView fleet;
  FleetRow& truck = fleet.rows.emplace_back();
  truck.site = "truck-07";
  truck.state = FleetState::late;
  truck.refused = {"subject_forbidden", "unreachable"};
  truck.health.emplace().holds = {"records_evicted"};
  return assess_gateway(status, fleet);
}

std::vector<Alert> balance_samples() {
  FleetView fleet;
  FleetRow& truck = fleet.rows.emplace_back();
  truck.site = "truck-07";
  for (const LossKind kind : {LossKind::gone, LossKind::unaccounted, LossKind::untrusted_time})
    truck.balance.losses.push_back({.kind = kind, .from = 1'800'000'000s, .until = 1'800'090'000s, .records = 50});
  truck.balance.losses.push_back({.kind = LossKind::device_alert, .code = "source_file_lost"});
  std::vector<Alert> alerts = balance_alerts(fleet);
  alerts.push_back(untrusted_gateway_clock_alert());
  return alerts;
}

TEST(AlertText, EveryAlert_HasASample_InShortSentences) {
  // They quote an error or a finding that ends in its remedy.
  const std::set<std::string_view> quoting{"uplink_state", "column_never_filled", "target_at_risk"};
  std::set<std::string_view> codes;
  for (const auto& samples :
       {device_samples(), source_samples(), attentions(with_failing_targets()), uplink_and_stick_samples(),
        gateway_samples(), with_failing_relay().alerts, balance_samples(), outbox_samples()}) {
    for (const Alert& alert : samples) {
      codes.insert(alert.code);
      const std::string text = alert.text();
      std::cout << alert.code << ": " << text << '\n';
      EXPECT_TRUE(!alert.safety.empty() && text.find(';') == std::string::npos) << text;
      EXPECT_TRUE(!alert.action.empty() || quoting.contains(alert.code)) << text;
      std::istringstream sentences(text);
      for (std::string sentence; std::getline(sentences, sentence, '.');) EXPECT_LE(sentence.size(), 130U) << text;
    }
  }
  for (const AlertType& type : kAlertTypes) EXPECT_TRUE(codes.contains(type.code)) << "add a sample of " << type.code;
}

TEST(AlertText, DeviceAlerts_HaveThreeShortParts) {
  EXPECT_FALSE(check_short_parts(device_samples()).empty());
}

TEST(AlertText, LastKnownFaultOfAHub_NeedsAttention_BesideTheOutageOfTheLink) {
  std::vector<Alert> alerts = attentions(with_failing_targets());
  std::erase_if(alerts, [](const Alert& alert) { return alert.about != "depot"; });
  ASSERT_EQ(alerts.size(), 2U);
  EXPECT_EQ(alerts[0].severity, Health::waiting);
  EXPECT_EQ(alerts[1].severity, Health::attention);
  EXPECT_NE(alerts[1].problem.find("last contact. The gateway's target webhook failed"), std::string::npos);
}

TEST(AlertText, GatewayAlerts_HaveThreeShortParts_AndNoneHidesAnother) {
  const GatewayStatus status = with_failing_relay();
  const std::set<std::string_view> expected{"unreachable",  "no_stream",    "server_error",           "devices_refused",
                                            "devices_held", "devices_late", "devices_need_attention", "records_dropped",
                                            "spool_advised"};
  EXPECT_EQ(check_short_parts(status.alerts), expected);
  EXPECT_EQ(relay_health(status.targets[0]), Health::attention);
}

TEST(AlertText, EachGatewayAlert_IsInTheStatusTheLogThePageAndTheMetrics) {
  for (const AlertType& type : kAlertTypes) {
    if (type.group != AlertGroup::gateway && type.code != "config_changed") continue;
    SCOPED_TRACE(type.code);
    GatewayStatus raised;
    raised.requests.receiving = true;
    raised.uptime = 5min;
    raised.targets = {{"db", true}};
    raised.targets[0].code = "unreachable";
    raised.alerts = {{AlertCode::find(type.code), "", "cause", "remedy", Health::attention, false, "safety", 0s}};
    const GatewayStatus status = assess_gateway(raised, {});
    const Json answer = gateway_status_answer(status, "hub");
    EXPECT_EQ(answer["health"].text(), "attention");
    EXPECT_EQ(answer["attention"].list().at(0)["text"].text(), "cause. Safety. Remedy.");
    EXPECT_EQ(Watch(0s).look(0s, status.alerts).began.at(0).code, type.code);
    const std::string page = gateway_page("hub", status, {}, {});
    for (const char* text : {"Needs attention</h1>", "Cause. This began 5", "Safety.", "Remedy.", "Target db: "})
      EXPECT_NE(page.find(text), std::string::npos) << text;
    EXPECT_NE(gateway_metrics("hub", status).find("code=\"" + std::string(type.code) + "\"} 1"), std::string::npos);
  }
}

}  // namespace
}  // namespace holdfast

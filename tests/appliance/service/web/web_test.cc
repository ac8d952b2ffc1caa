// The status page, the metrics and the health checks, for statuses that the test supplies.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <set>
#include <tuple>

#include "appliance/base/progress.h"
#include "appliance/cli/client/report.h"
#include "appliance/cli/demo/child_process.h"
#include "appliance/intake/sources/directory/files/blocked_files.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/status/status_answer.h"
#include "appliance/service/web/metrics.h"
#include "appliance/service/web/read_only_server.h"
#include "appliance/service/web/status_page.h"
#include "appliance/service/web/web_service.h"
#include "forwarder/settings/quantity.h"
#include "tests/support/net/free_port.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/pattern.h"
#include "tests/support/program.h"
#include "tests/support/temporary_directory.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr Nanoseconds kNow = 1'800'000'000s;

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

void add_source(ApplianceStatus& status, const std::string& name) {
  SourceView& source = status.sources.emplace_back();
  source.status.name = name;
  source.status.state = SourceState::flowing;
}

void add_target(ApplianceStatus& status, const std::string& name) {
  status.targets.emplace_back().status.target = name;
  TargetStatus& queue = status.spool.targets.emplace_back();
  queue.name = name;
  queue.active = true;
}

ApplianceStatus healthy() {
  ApplianceStatus status;
  status.running = true;
  status.version = "1.2.3";
  status.site = status.configured_site = "pump-7";
  status.wall = {kNow, true};
  status.monotonic = status.uptime = 5h;
  status.max_bytes = 10 * kGiB;
  status.max_records = 10'000'000;
  status.spool.disk_bytes = kGiB;
  status.spool.free_bytes = 100 * kGiB;
  add_source(status, "devices");
  add_target(status, "hub");
  return status;
}

// The target has been failing for two hours.
ApplianceStatus failing(const char* code) {
  ApplianceStatus status = healthy();
  ForwarderStatus& target = status.targets[0].status;
  target.state = ForwarderState::holding;
  target.since = status.monotonic - 2h;
  target.window.standing = StandingKind::cut_off;
  target.window.code = code;
  status.spool.in_custody = status.spool.targets[0].waiting_records = 1'234'567;
  status.spool.targets[0].oldest_accepted_wall_ns = (kNow - 2h).count();
  status.full_in = 18h;
  return status;
}

// The target has never been contacted, and has records for an uplink that opens in two hours.
ApplianceStatus waiting_for_uplink(LinkWait wait = LinkWait::closed) {
  ApplianceStatus status = healthy();
  ForwarderStatus& target = status.targets[0].status;
  target.state = ForwarderState::waiting;
  target.reached = false;
  target.link.uplinks = {"satellite"};
  target.link.wait = wait;
  status.spool.in_custody = status.spool.targets[0].waiting_records = 500;
  UplinkStatus& uplink = status.uplinks.emplace_back();
  uplink.name = "satellite";
  uplink.state = UplinkState::closed;
  uplink.reason = UplinkReason::outside_hours;
  uplink.changes_in = 2h;
  uplink.budget = BudgetStatus{300'000'000, 120'000'000, 180'000'000, 60'000'000, {}, 48h};
  uplink.total_bytes = 7000;
  uplink.backlog_records = 500;
  uplink.drained_in = 3h;
  return status;
}

HealthReport assessed(const ApplianceStatus& status) {
  return health_report(status, 0s);
}

std::string page_of(const ApplianceStatus& status, const BacklogHistory& history = {}, const std::string& query = "") {
  return render_status_page(status, assessed(status), history, query);
}

std::string metrics_of(const ApplianceStatus& status) {
  return render_metrics(status, assessed(status));
}

// The backlog grows by one record every second.
BacklogHistory ramp(std::chrono::seconds length, std::chrono::seconds step = 1s) {
  BacklogHistory history;
  history.add(0s, 0);
  for (auto at = step; at <= length; at += step) history.add(step, at.count());
  return history;
}

std::string status_text_of(const ApplianceStatus& status) {
  return replace_matches(report_text("status", status_answer(status)), "\\s+", " ");
}

// `status`, its JSON, the page and the metrics all show this state.
void expect_everywhere(const ApplianceStatus& status, Health health) {
  const std::string text = status_text_of(status);
  SCOPED_TRACE(text);
  const auto index = static_cast<std::size_t>(health);
  EXPECT_EQ(assess(status).health, health);
  EXPECT_TRUE(has(text, std::array{"pump-7: OK ", "pump-7: WAITING ", "pump-7: NEEDS ATTENTION "}.at(index)));
  EXPECT_TRUE(
      has(page_of(status), std::array{"</svg>All is well", "</svg>Waiting", "</svg>Needs attention"}.at(index)));
  EXPECT_EQ(status_answer(status)["health"].text(), health_name(health));
  EXPECT_EQ(metric_value(metrics_of(status), fmt::format("holdfast_health{{state=\"{}\"}}", health_name(health))), 1);
}

// The same, and the target's row and metric agree.
void expect_target_everywhere(const ApplianceStatus& status, Health health) {
  expect_everywhere(status, health);
  EXPECT_TRUE(has(status_text_of(status), fmt::format("targets hub {} ", health_text(health))));
  EXPECT_TRUE(has(page_of(status),
                  fmt::format("<b>hub</b><span class=\"badge {}\">{}<", health_name(health), health_text(health))));
  EXPECT_EQ(metric_value(metrics_of(status), R"(holdfast_target_blocked{target="hub"})"),
            health == Health::attention ? 1 : 0);
}

// A photo has failed five times, and is tried again in 12 minutes.
ApplianceStatus with_failing_record(ApplianceStatus status, const char* code, bool others_accepted = false) {
  FailingRecord record{{}, code, 2'000'000, 5, 10'000'000, status.monotonic + 12min, others_accepted};
  record.id.bytes[0] = 0xab;
  status.targets[0].status.window.stuck = 1;
  status.targets[0].status.window.costliest = record;
  return status;
}

TEST(Health, OutageAndFault_HaveTheSameWordEverywhere_AndTheSameExitStatus) {
  expect_everywhere(healthy(), Health::ok);
  for (const ForwarderState state : {ForwarderState::holding, ForwarderState::retrying, ForwarderState::flowing}) {
    for (const StandingKind standing : {StandingKind::cut_off, StandingKind::doubted}) {
      for (const auto& [code, health] :
           {std::pair("no_gateway", Health::waiting), std::pair("device_unknown", Health::attention)}) {
        ApplianceStatus status = failing(code);
        status.targets[0].status.state = state;
        status.targets[0].status.window.standing = standing;
        expect_target_everywhere(status, health);
        const Json answer = status_answer(status);
        EXPECT_TRUE(answer["on_hold"].flag());
        const Json& alert = answer["attention"].list().at(0);
        EXPECT_EQ(alert["code"].text(), "target_on_hold");
        EXPECT_EQ(alert["text"].text(), alert["problem"].text() + ". " + as_sentence(alert["safety"].text()) + ' ' +
                                            as_sentence(alert["action"].text()));
      }
    }
  }
}

TEST(Health, RowsThatAreSentAgain_AreShown_ButNeedNoAttention) {
  ApplianceStatus status = healthy();
  status.sources[0].status.alerts = {repeated_rows_alert("sales.csv")};
  expect_everywhere(status, Health::ok);
  EXPECT_TRUE(has(status_text_of(status), "sales.csv") && has(page_of(status), "sales.csv"));
  status.sources[0].status.alerts = {damaged_position_alert()};
  expect_everywhere(status, Health::attention);
}

TEST(Health, ConfiguredWait_IsOk_ButALinkThatIsDownIsAnOutage) {
  for (const LinkWait wait : {LinkWait::closed, LinkWait::gathering, LinkWait::budget, LinkWait::stick})
    expect_everywhere(waiting_for_uplink(wait), Health::ok);
  expect_target_everywhere(waiting_for_uplink(LinkWait::no_route), Health::waiting);
  ApplianceStatus status = waiting_for_uplink();
  status.uplinks[0].reason = UplinkReason::link_down;
  expect_target_everywhere(status, Health::waiting);
  EXPECT_TRUE(has(status_text_of(status), "WAITING - uplink satellite is down"));
  EXPECT_TRUE(status_answer(status)["good"].flag()) << "it is no alert";
  status.targets[0].status.state = ForwarderState::idle;
  status.spool.in_custody = status.spool.targets[0].waiting_records = 0;
  expect_everywhere(status, Health::ok);
}

TEST(Health, RecordThatKeepsFailing_IsNamedInEveryState) {
  for (const ForwarderState state : {ForwarderState::idle, ForwarderState::flowing, ForwarderState::retrying,
                                     ForwarderState::holding, ForwarderState::waiting}) {
    SCOPED_TRACE(forwarder_state_text(state));
    ApplianceStatus base = state == ForwarderState::waiting ? waiting_for_uplink(LinkWait::gathering) : healthy();
    base.targets[0].status.state = state;
    base.targets[0].status.reached = true;
    ApplianceStatus status = with_failing_record(base, "no_answer");
    expect_target_everywhere(status, Health::waiting);
    const std::vector<Alert> alerts = attentions(status);
    ASSERT_EQ(alerts.size(), 1U);
    EXPECT_EQ(alerts[0].code, "target_on_hold");
    for (const char* part :
         {"(no_answer)", "Record ab00000000000000 (2 MB) has failed 5 times", "cost of 10 MB",
          "next retry is in 12 min", "`holdfast target kick hub`", "discard id=ab00000000000000 target=hub"})
      EXPECT_TRUE(has(alerts[0].text(), part)) << alerts[0].text();

    expect_target_everywhere(with_failing_record(base, "no_answer", true), Health::attention);
    expect_target_everywhere(with_failing_record(base, "raised"), Health::attention);
    status.targets[0].status.window.costliest = FailingRecord{{}, "no_answer", 1, 3, 3, std::nullopt, false};
    expect_target_everywhere(status, Health::attention);
    EXPECT_TRUE(has(status_text_of(status), "waits for the next budget period"));
    EXPECT_EQ(status_answer(status)["targets"].list().at(0)["costliest_record"]["attempts"].count(), 3U);
  }
}

TEST(Health, FailingRecordDuringAnotherFailure_SharesItsAlert_WithTheWorseSeverity) {
  const ApplianceStatus status = with_failing_record(failing("credentials_refused"), "no_answer");
  expect_target_everywhere(status, Health::attention);
  ASSERT_EQ(attentions(status).size(), 1U);
  EXPECT_TRUE(has(attentions(status)[0].problem, "(credentials_refused). It has accepted nothing"));
  EXPECT_TRUE(has(attentions(status)[0].problem, "5 times (no_answer)"));
  expect_target_everywhere(with_failing_record(failing("unreachable"), "no_answer"), Health::waiting);
  expect_target_everywhere(with_failing_record(failing("unreachable"), "no_answer", true), Health::attention);
}

TEST(Health, RejectOn_IsSuggestedOnlyForResponsesThatConcernTheRecords) {
  const auto suggests = [](ApplianceStatus status, bool has_key = true) {
    if (has_key) status.targets[0].rejectable_codes = {"in_progress", "server_error"};
    return has(attentions(status).at(0).action, "reject_on");
  };
  EXPECT_TRUE(suggests(with_failing_record(healthy(), "in_progress", true)));
  EXPECT_FALSE(suggests(with_failing_record(healthy(), "in_progress", true), false));
  EXPECT_FALSE(suggests(with_failing_record(healthy(), "no_answer", true)));
  EXPECT_FALSE(suggests(with_failing_record(failing("server_error"), "server_error")));
  ApplianceStatus lane = healthy();
  lane.targets[0].status.window.lanes_held = 1;
  lane.targets[0].status.window.code = "server_error";
  EXPECT_TRUE(suggests(lane));
}

TEST(Health, LaneAlert_TellsRefusedSubjectsFromKeepOrderAndFromTheLink) {
  ApplianceStatus status = healthy();
  WindowStatus& window = status.targets[0].status.window;
  window.code = "no_stream";
  window.lanes_held = 3;
  window.subjects_blocked = 2;
  expect_target_everywhere(status, Health::attention);
  EXPECT_TRUE(has(status_text_of(status), "refuses 1 subject and has 2 subjects waiting behind a failed record"));
  window.lanes_held = 2;
  EXPECT_TRUE(has(status_text_of(status), "It has 2 subjects waiting behind a failed record because of keep_order"));
  window.code = "no_subscriber";
  EXPECT_TRUE(has(status_text_of(status), "refuses 2 subjects"));
  EXPECT_FALSE(has(status_text_of(status), "keep_order"));
  window.subjects_blocked = 0;
  window.code = "no_answer";
  expect_target_everywhere(status, Health::waiting);
  TargetStatus& queue = status.spool.targets[0];
  queue.waiting_records = 1000;
  queue.waiting_bytes = 200'000;
  EXPECT_TRUE(has(status_text_of(status), "does not receive some records.")) << "they are small";
  queue.waiting_records = 2;
  EXPECT_TRUE(has(status_text_of(status), "does not receive some subjects or large records"));
  status.targets[0].status.state = ForwarderState::holding;
  EXPECT_EQ(assessed(status).issues.at(0).code, "lane_on_hold") << "it has the cause";
}

TEST(Health, OnlyUnreadTopics_RaiseOneAlert) {
  ApplianceStatus status = healthy();
  ForwarderStatus& target = status.targets[0].status;
  target.state = ForwarderState::holding;
  target.window.code = "no_subscriber";
  target.window.lanes_held = 2;
  const std::vector<Alert> alerts = attentions(status);
  ASSERT_EQ(alerts.size(), 1U);
  EXPECT_EQ(alerts[0].code, "lane_on_hold");
  expect_target_everywhere(status, Health::attention);
}

// The gateway has reported that it cannot reach its own target.
ApplianceStatus failing_behind_gateway(ApplianceStatus status) {
  WindowStatus& window = status.targets[0].status.window;
  window.lanes_held = 1;
  window.causes = {{.code = "unreachable", .relayed = true, .hub_target = "broker", .records = 20, .lanes = 1}};
  return status;
}

TEST(Health, EachFailureBehindAGateway_HasItsOwnAlert_AndTheWorstDecides) {
  ApplianceStatus status = failing_behind_gateway(healthy());
  status.targets[0].login_files = {"/etc/holdfast/nats.token"};  // not the login that was refused
  expect_target_everywhere(status, Health::waiting);
  status.targets[0].status.window.causes.push_back({.code = "credentials_refused",
                                                    .response = {401},
                                                    .relayed = true,
                                                    .hub_target = "api",
                                                    .records = 5,
                                                    .lanes = 1});
  expect_target_everywhere(status, Health::attention);
  ASSERT_EQ(attentions(status).size(), 2U);
  EXPECT_TRUE(has(attentions(status)[0].text(), "target broker fails: connection failed or lost (unreachable)"));
  EXPECT_EQ(attentions(status)[1].text(),
            "target hub: the fault is at the hub, and nothing needs doing on this device. The gateway's target api "
            "fails: HTTP 401, authentication failed (credentials_refused). It has not accepted 5 records. 5 records "
            "are safe in the spool. At the hub: check the credentials.");
}

TEST(Health, FailureFromBeforeTheUplinkWentDown_IsShownAsPast) {
  ApplianceStatus status = failing_behind_gateway(waiting_for_uplink());
  status.uplinks[0].reason = UplinkReason::link_down;
  EXPECT_TRUE(
      attentions(status).at(0).problem.starts_with("target hub waits for its uplink. Its last failure was at the hub"));
}

TEST(Health, Kick_IsSuggestedOnce_AndOnlyDuringABackoff) {
  for (const StandingKind standing : {StandingKind::good, StandingKind::cut_off}) {
    for (const std::size_t lanes : {0U, 1U}) {
      ApplianceStatus status = failing("unreachable");
      ForwarderStatus& target = status.targets[0].status;
      target.window.standing = standing;
      target.window.lanes_held = lanes;
      target.next_attempt = status.monotonic;
      EXPECT_FALSE(has(status_text_of(status), "kick"));
      target.next_attempt = status.monotonic + 40s;
      const std::string text = status_text_of(status);
      EXPECT_TRUE(has(text, "`holdfast target kick hub`")) << text;
      EXPECT_EQ(text.find("kick"), text.rfind("kick")) << text;
    }
  }
}

TEST(Health, FaultAtTheHub_SuggestsAKickOnThisDevice) {
  ApplianceStatus status = failing_behind_gateway(healthy());
  status.targets[0].status.next_attempt = status.monotonic + 40s;
  const std::string action = attentions(status).at(0).action;
  EXPECT_TRUE(action.ends_with("in 40 s, or at once after `holdfast target kick hub` on this device")) << action;
}

TEST(Health, FailureWithoutADelivery_IsOkOnlyIfItIsShortAndTheTargetWasNotCutOff) {
  for (const ForwarderState state : {ForwarderState::retrying, ForwarderState::flowing}) {
    SCOPED_TRACE(forwarder_state_text(state));
    ApplianceStatus status = healthy();
    ForwarderStatus& target = status.targets[0].status;
    target.state = state;
    target.since = status.monotonic - 1s;
    target.last_delivered = status.monotonic - 4h;
    target.window.code = "server_error";
    target.window.failed_flights = 2;
    target.window.refused = 1;
    target.window.causes = {{.code = "server_error", .since = target.since, .records = 1}};
    EXPECT_TRUE(attentions(status).empty());
    target.was_cut_off = true;
    EXPECT_EQ(attentions(status).at(0).code, "target_on_hold");
    target.was_cut_off = false;
    target.window.causes[0].since = status.monotonic - 30s;
    EXPECT_EQ(attentions(status).at(0).code, "target_on_hold");
    target.last_delivered = status.monotonic - 5s;
    EXPECT_TRUE(attentions(status).empty());
  }
}

TEST(Health, WarningsAlone_ExplainTheExitStatus) {
  ApplianceStatus status = healthy();
  EXPECT_FALSE(has(status_text_of(status), "exit status"));
  status.config_changed = true;
  expect_everywhere(status, Health::attention);
  EXPECT_TRUE(has(status_text_of(status), "If a reload was refused, fix the errors"));
  EXPECT_TRUE(has(status_text_of(status), "(only warnings, so the exit status is 0)"));
  status.spool.totals.lost = 1;
  EXPECT_FALSE(has(status_text_of(status), "exit status"));
}

TEST(Health, WaitForABudgetThatFailuresSpent_NeedsAttention) {
  for (const LinkWait wait : {LinkWait::budget, LinkWait::closed}) {
    ApplianceStatus status = waiting_for_uplink(wait);
    const auto waste = [&](std::uint64_t bytes) {
      status.uplinks[0].budget = BudgetStatus{10'000'000, 8'000'000, 2'000'000, 2'000'000, {}, 48h, bytes};
    };
    status.uplinks[0].reason = UplinkReason::budget_spent;
    waste(1'600'000);
    expect_everywhere(status, Health::ok);
    EXPECT_TRUE(has(status_text_of(status), "1.6 MB was spent on failed attempts"));
    waste(7'350'000);
    expect_target_everywhere(status, Health::attention);
    const Json answer = status_answer(status);
    EXPECT_EQ(answer["attention"].list().at(0)["code"].text(), "budget_wasted");
    EXPECT_FALSE(answer["on_hold"].flag());
    EXPECT_EQ(answer["uplinks"].list().at(0)["budget"]["wasted_bytes"].count(), 7'350'000U);
    EXPECT_EQ(metric_value(metrics_of(status), R"(holdfast_uplink_wasted_bytes{uplink="satellite"})"), 7'350'000);
    status.targets[0].status.link.wait = LinkWait::gathering;
    expect_everywhere(status, Health::ok);
  }
}

TEST(Health, Expiry_NeedsAttentionUntilTheLossStoreEndsIt) {
  ApplianceStatus status = waiting_for_uplink();
  status.spool.totals.expired = 50;
  expect_everywhere(status, Health::attention);
  EXPECT_EQ(attentions(status).at(0).code, "records_expired");
  EXPECT_TRUE(status_answer(status)["on_hold"].flag());
  status.losses.emplace();
  expect_everywhere(status, Health::ok);
}

TEST(Health, ProducerThatAFullQuarantineTurnedAway_IsAWarning) {
  ApplianceStatus status = healthy();
  status.sources[0].declined_recently = true;
  EXPECT_EQ(attentions(status).at(0).code, "quarantine_full");
  EXPECT_FALSE(status_answer(status)["on_hold"].flag());
  EXPECT_TRUE(assessed(status).not_ready.empty());
}

TEST(Page, SaysWhetherTheRecordsAreSafe) {
  ApplianceStatus status = failing("credentials_refused");
  const std::string page = page_of(status);
  EXPECT_TRUE(has(page,
                  "</h1><p class=\"safety\">1,234,567 queued records are safe on this device.</p>"
                  "<ul><li><p>Target hub: authentication failed"));
  EXPECT_EQ(page.find(" safe "), page.rfind(" safe ")) << "it says so once";
  ApplianceStatus hub = status;
  hub.is_gateway = true;
  EXPECT_TRUE(has(page_of(hub), "safe on this gateway."));
  EXPECT_TRUE(has(page_of(hub), "Commands for this gateway may need"));
  status.expires = true;
  EXPECT_TRUE(has(page_of(status), "safe on this device, unless expire_after passes."));
  status.spool.targets[0].optional = true;
  EXPECT_TRUE(has(page_of(status), "unless expire_after passes or an optional target reaches its backlog limit."));
  status.spool.targets[0].optional = false;
  status.spool.unsafe_file_system = true;
  EXPECT_TRUE(has(page_of(status), "Records are at risk. The backlog is 1,234,567 records."));
  status.spool.targets[0].duplicates_unexpected = 1;
  EXPECT_TRUE(has(page_of(status), "Some records were dropped or may be lost."));
  EXPECT_FALSE(has(page_of(status), " safe on"));
}

TEST(Page, KeepsWhatAnAlertSaysAboutUnstoredMessages_ButSaysItOnce) {
  ApplianceStatus status = healthy();
  status.sources[0].declined_recently = true;
  status.sources.push_back(status.sources[0]);
  status.sources.back().status.name = "second";
  const std::string page = page_of(status);
  EXPECT_TRUE(has(page, "Source second: the quarantine was full"));
  EXPECT_TRUE(has(page, "They were not stored."));
  EXPECT_EQ(page.find("They were not stored."), page.rfind("They were not stored."));
}

TEST(Page, Repairs_WarnOfAFailingDisk_InEveryView) {
  ApplianceStatus status = healthy();
  status.spool.relinked_names = 480;
  EXPECT_EQ(attentions(status).at(0).problem, "the spool has restored 480 missing file names");
  status.spool.relinked_names = 0;
  status.spool.index_was_damaged = true;
  EXPECT_EQ(attentions(status).at(0).problem, "the spool has rebuilt its damaged index");
  status.spool.index_was_damaged = false;
  status.spool.relinked_names = 480;
  status.spool.repaired_packs = 1;
  const Json answer = status_answer(status);
  EXPECT_EQ(answer["attention"].list().at(0)["code"].text(), "spool_repaired");
  EXPECT_EQ(answer["disk"]["repaired_packs"].count(), 1U);
  EXPECT_EQ(answer["disk"]["relinked_names"].count(), 480U);
  EXPECT_TRUE(has(report_text("status", answer), "repaired 1 damaged pack"));
  EXPECT_TRUE(has(page_of(status), "repaired 1 damaged pack and restored 480 missing file names"));
  EXPECT_TRUE(has(page_of(status), "replace the disk"));
  const std::string metrics = render_metrics(status, assessed(status));
  EXPECT_TRUE(has(metrics, "holdfast_spool_repaired_packs_total 1\n"));
  EXPECT_TRUE(has(metrics, "holdfast_spool_relinked_names_total 480\n"));
  EXPECT_TRUE(assessed(status).not_ready.empty());
}

TEST(Page, ShowsTheLastMessageAndDelivery_AndTheTargetsAboveTheChart) {
  ApplianceStatus status = healthy();
  EXPECT_TRUE(has(page_of(status), "Last delivered</dt><dd><b>Not yet"));
  add_target(status, "archive");
  status.sources[0].last_received = status.monotonic - 3s;
  status.targets[0].status.last_delivered = status.monotonic - 2h;
  status.targets[1].status.last_delivered = status.monotonic - 5min;
  status.targets[0].type = "http";
  status.targets[0].address = "https://hub.example:443";
  const std::string page = page_of(status);
  for (const char* part :
       {"Last received</dt><dd><b>3 s ago</b><small>from devices",
        "Last delivered</dt><dd><b>5 min ago</b><small>to archive", "http · https://hub.example:443"})
    EXPECT_TRUE(has(page, part)) << part;
  EXPECT_LT(page.find("id=\"targets\""), page.find("id=\"history\""));
}

TEST(Page, Addresses_HaveNoLoginAndNoPath) {
  const LoadedConfig loaded = parse_config(R"(
    appliance = { site = "s" }
    spool = { key_file = "/k" }
    source = [{ name = "a", type = "nats", url = "tls://pump:secret@edge.example", stream = "S" },
              { name = "b", type = "http", listen = "127.0.0.1:8080" }]
    target = [{ name = "c", type = "http", url = "https://api.example/hooks/secret?key=secret" },
              { name = "d", type = "nats", url = "tls://secret@one.example,tls://secret@two.example:4223" },
              { name = "e", type = "file", directory = "/srv/out" },
              { name = "f", type = "s3", endpoint = "https://s3.example", bucket = "data", credentials_file = "/c" }]
  )");
  ASSERT_TRUE(loaded.ok()) << loaded.errors.front().text;
  std::vector<std::string> addresses;
  addresses.reserve(loaded.config.sources.size() + loaded.config.targets.size());
  for (const SourceConfig& source : loaded.config.sources) addresses.push_back(source.factory->address());
  for (const TargetConfig& target : loaded.config.targets) addresses.push_back(target.factory->address());
  EXPECT_EQ(addresses, (std::vector<std::string>{"tls://edge.example:4222", "127.0.0.1:8080", "https://api.example:443",
                                                 "tls://one.example:4222, tls://two.example:4223", "/srv/out",
                                                 "https://s3.example:443, bucket data"}));
}

TEST(Health, Outage_IsWaitingAndStillReady) {
  for (const char* code : {"unreachable", "no_answer", "throttled", "server_error", "no_gateway", "gateway_busy"}) {
    const HealthReport report = assessed(failing(code));
    EXPECT_EQ(report.health, Health::waiting) << code;
    EXPECT_EQ(report.targets.at(0).condition.word, "waiting") << code;
    EXPECT_TRUE(report.not_ready.empty()) << code;
  }
}

TEST(Health, FaultOfATarget_NeedsAttentionAndNamesTheRemedy) {
  const HealthReport report = assessed(failing("credentials_refused"));
  EXPECT_EQ(report.health, Health::attention);
  EXPECT_TRUE(report.issues.at(0).problem.starts_with("target hub: authentication failed (credentials_refused)"));
  EXPECT_TRUE(report.issues.at(0).action.starts_with("check the credentials"));
  EXPECT_EQ(report.targets.at(0).condition.word, "needs attention");
  EXPECT_TRUE(report.not_ready.empty());
}

TEST(Health, TargetThatWasNeverReached_IsNotWell) {
  ApplianceStatus status = healthy();
  status.targets[0].status.reached = false;
  EXPECT_EQ(assessed(status).health, Health::waiting);
  status.targets[0].status.contact_code = "unreachable";
  EXPECT_TRUE(
      has(assessed(status).issues.at(0).problem, "(unreachable). It has not been reached since holdfast started"));
  status.targets[0].status.contact_code = "certificate_refused";
  EXPECT_EQ(assessed(status).health, Health::attention);
}

TEST(Health, FaultDuringAnOutage_ComesFirst) {
  ApplianceStatus status = failing("unreachable");
  status.spool.totals.lost = 1;
  const HealthReport report = assessed(status);
  EXPECT_EQ(report.health, Health::attention);
  EXPECT_EQ(report.issues.at(0).code, "lost");
  EXPECT_EQ(report.issues.at(1).severity, Health::waiting);
}

TEST(Health, OutageThatWillSoonFillTheSpool_NeedsAttention) {
  ApplianceStatus status = failing("unreachable");
  status.spool.free_bytes = kGiB + kGiB / 9;
  EXPECT_EQ(assessed(status).health, Health::waiting);
  status.min_free_bytes = kGiB;
  const HealthReport report = assessed(status);
  expect_everywhere(status, Health::attention);
  EXPECT_NEAR(report.fill, 0.9, 0.001);
  EXPECT_EQ(report.issues.at(0).code, "spool_nearly_full");
}

TEST(Health, PackedRecords_DoNotCountAsAnInodeEach) {
  ApplianceStatus status;
  status.spool.in_files = 1'000'000;
  status.spool.total_inodes = 100'000;
  status.spool.free_inodes = 90'000;
  EXPECT_NEAR(assessed(status).fill, 0.1, 0.001);
}

TEST(Health, IntakeThatDoesNotAccept_IsNotReady) {
  const std::vector<std::function<void(ApplianceStatus&)>> faults{
      [](auto& status) { status.spool.pressure.kind = PressureKind::disk_full; },
      [](auto& status) { status.sources[0].status.state = SourceState::connecting; },
      [](auto& status) { status.sources[0].status.state = SourceState::no_stream; },
      [](auto& status) {
        status.sources[0].status.alerts.push_back({"source_stalled", "", "stalled", "", Health::attention, true});
      },
      [](auto& status) { status.sources[0].held_by_quarantine = true; },
      [](auto& status) { status.sources[0].hung = true; }};
  for (std::size_t index = 0; index < faults.size(); ++index) {
    ApplianceStatus status = healthy();
    faults[index](status);
    EXPECT_FALSE(assessed(status).not_ready.empty()) << index;
  }
  const HealthReport stale = health_report(healthy(), 1min);
  EXPECT_FALSE(stale.not_ready.empty());
  EXPECT_EQ(stale.issues.at(0).code, "status_stale");
}

TEST(Health, AgeOfTheOldestRecord_IsOmittedOnlyIfImplausible) {
  ApplianceStatus status = failing("unreachable");
  status.wall.trusted = false;  // as on any device after hours without NTP
  EXPECT_EQ(assessed(status).oldest_age, Nanoseconds(2h));
  status.wall.since_1970 = 1h;
  EXPECT_EQ(assessed(status).oldest_age, std::nullopt);
  status.spool.targets[0].oldest_accepted_wall_ns = Nanoseconds(10min).count();
  EXPECT_EQ(assessed(status).oldest_age, std::nullopt) << "the unset clocks of two boots";
  status.spool.targets[0].oldest_age_in_this_boot = 50min;
  EXPECT_EQ(assessed(status).oldest_age, Nanoseconds(50min));
  status.spool.targets[0].oldest_age_in_this_boot.reset();
  status.wall = {kNow, true};
  EXPECT_EQ(assessed(status).oldest_age, std::nullopt);
  EXPECT_FALSE(has(metrics_of(status), "oldest_age"));
}

TEST(HostCheck, AcceptsOnlyAddressesAndOwnNames) {
  const std::vector<std::string> configured{"Status.Example"};
  for (const char* host : {"127.0.0.1:8480", "192.0.2.7", "[::1]:8480", "[fe80::1%25eth0]", "localhost:9000", "PUMP-7",
                           "pump-7.plant.example.:8480", "pump-7.local:8480", "pump-7.home.arpa", "status.example:443"})
    EXPECT_TRUE(is_own_host(host, "pump-7.plant.example", configured)) << host;
  for (const char* host : {"", ".", ":80", "[", "[]", "[other.example]", "other.example", "other.local", "pump-77",
                           "pump-7.other.example", "127.0.0.1.other.example", "localhost.other.example:8480",
                           "pump-7.local.example", "a.status.example", "127.0.0.1:80@other.example", "localhost:x"})
    EXPECT_FALSE(is_own_host(host, "pump-7.plant.example", configured)) << host;
}

TEST(WebSection, Hosts_MustBeNames) {
  const auto parse = [](const std::string& hosts) {
    return parse_config("[web]\nlisten = \":8480\"\nhosts = " + hosts);
  };
  const auto faults = [&](const std::string& hosts) {
    return std::ranges::count_if(parse(hosts).errors, [](const Finding& one) { return has(one.text, "host name"); });
  };
  EXPECT_EQ(parse(R"(["a.example", "b"])").config.web.hosts, (std::vector<std::string>{"a.example", "b"}));
  EXPECT_EQ(faults(R"(["a.example", "b"])"), 0);
  for (const char* hosts : {R"(["*"])", R"(["a.example:80"])", R"(["http://a.example"])", R"([""])"})
    EXPECT_EQ(faults(hosts), 1) << hosts;
}

TEST(HtmlText, CannotBecomeMarkup) {
  EXPECT_EQ(Html::markup("<a title=\"{}\">{}</a>", {"\"'{}", "<b>&é"}).source(),
            "<a title=\"&quot;&#39;{}\">&lt;b&gt;&amp;é</a>");
  const std::string right_to_left{'\xe2', '\x80', '\xae'};
  EXPECT_EQ(Html("\x1b\xff\xc2\x9b" + right_to_left).source(), "\uFFFD\uFFFD\uFFFD\uFFFD");
  EXPECT_EQ(html_sentence("run `a <b>` or ` c").source(), "Run <code>a &lt;b&gt;</code> or ` c.");
  EXPECT_EQ(html_sentence("3 subjects for 2 h 5 min").source(), "3 subjects for 2\u00a0h 5\u00a0min.");
  EXPECT_EQ(html_sentence("spool.max_bytes is reached").source(), "spool.max_bytes is reached.");
}

TEST(History, KeepsThePeakOfEachStep_AndOnlyTheLatestSteps) {
  BacklogHistory history = ramp(1000s);
  EXPECT_EQ(history.points(0).size(), kHistoryPoints);
  EXPECT_EQ(history.points(0).front().records, 881u);
  EXPECT_EQ(history.points(1).size(), 101u);
  EXPECT_EQ(history.points(1).front().records, 9u);
  history.add(1s, 0);
  EXPECT_EQ(history.points(0).back().records, 0u);
  EXPECT_EQ(history.points(1).back().records, 1000u);
  history.add(24h * 365, std::uint64_t{1} << 40);
  for (std::size_t range = 0; range < kHistoryRanges.size(); ++range)
    EXPECT_EQ(history.points(range), std::vector(kHistoryPoints, HistoryPoint{UINT32_MAX, false}));
}

TEST(History, File_IsOneBlock_AndDamageOnlyEmptiesIt) {
  const TemporaryDirectory directory;
  const std::string path = directory / "history";
  EXPECT_TRUE(load_history(path).points(0).empty());
  BacklogHistory history = ramp(300s);
  history.mark_restart();
  ASSERT_TRUE(save_history(path, history).ok());
  EXPECT_LE(std::filesystem::file_size(path), 4096u);
  EXPECT_EQ(load_history(path).points(1), history.points(1));

  const Bytes bytes = history.encode();
  for (std::size_t at = 0; at < bytes.size(); at += 7) {
    Bytes damaged = bytes;
    damaged[at] ^= 0x80;
    EXPECT_FALSE(BacklogHistory::decode(damaged)) << at;
    EXPECT_FALSE(BacklogHistory::decode(ByteView(bytes).first(at))) << at;
  }
  std::ofstream(path) << std::string(10'000, 'x');
  EXPECT_TRUE(load_history(path).points(0).empty());
  ASSERT_TRUE(save_history(path, history).ok());
  EXPECT_EQ(load_history(path).points(0), history.points(0));
  EXPECT_FALSE(save_history(directory / "missing/history", history).ok());
}

TEST(Chart, IsScaledToThePeak_AndEndsAtTheCurrentBacklog) {
  BacklogHistory history;
  history.add(0s, 0);
  history.add(1s, 100);
  history.mark_restart();
  history.add(1s, 50);
  const std::string chart = render_chart(history, 0, 25).source();
  EXPECT_TRUE(has(chart, "<polyline points=\"0,300 400,0 800,150 1200,225\"")) << chart;
  EXPECT_TRUE(has(chart, "class=\"restart\" d=\"M400,0V300\"")) << chart;
  EXPECT_TRUE(has(chart, "3 s ago")) << chart;
}

TEST(Chart, ShowsTheWholeHistoryUpToADay_UnlessAskedOtherwise) {
  const auto chosen = [](const BacklogHistory& history, const char* id) {
    return kHistoryRanges.at(choose_range(history, id)).id;
  };
  EXPECT_EQ(chosen(ramp(30s), "60d"), "2m");
  EXPECT_EQ(chosen(ramp(1h, 1min), ""), "4h");
  const BacklogHistory months = ramp(24h * 90, 1h);
  EXPECT_EQ(chosen(months, "<b>"), "24h");
  EXPECT_TRUE(has(page_of(healthy(), months, "x=1&range=7d"), "7 d ago"));
}

TEST(Page, LeadsWithOneState_AndShowsTheFigures) {
  ApplianceStatus draining = healthy();
  draining.spool.in_custody = 10;
  draining.drained_in = 90s;
  ApplianceStatus quarantined = failing("unreachable");
  quarantined.spool.quarantined = quarantined.spool.quarantined_by_reason[Reason::no_route] = 3;
  const std::vector<std::pair<ApplianceStatus, std::vector<std::string>>> cases{
      {draining, {"All is well</h1>", "Drained in", "1 min 30 s", "devices", "hub"}},
      {failing("unreachable"), {"Waiting for hub</h1>", "1,234,567", "<b>2 h", "Full in", "<b>18 h", "<b>12%"}},
      {quarantined, {"Needs attention</h1>", "<code>holdfast quarantine list</code>", "no_route", "3 records"}}};
  for (const auto& [status, parts] : cases) {
    const std::string page = page_of(status);
    for (const std::string& part : parts) EXPECT_TRUE(has(page, part)) << part;
    EXPECT_EQ(has(page, "All is well") + has(page, "Waiting for") + has(page, "Needs attention"), 1);
    EXPECT_TRUE(has(page, "What to do"));
  }
  EXPECT_TRUE(has(page_of(draining), "http-equiv=\"refresh\""));
  EXPECT_FALSE(has(page_of(draining, {}, "refresh=off"), "http-equiv=\"refresh\""));
}

TEST(Page, WhileTheIndexIsRebuilt_AnEmptyBacklogIsNotOk) {
  ApplianceStatus status = healthy();
  status.spool.rebuilding = true;
  expect_everywhere(status, Health::attention);
  const std::string page = page_of(status);
  EXPECT_TRUE(has(page, "counts are not yet complete"));
  for (const char* claim : {"nothing left", "No records are waiting"}) EXPECT_FALSE(has(page, claim)) << claim;
}

TEST(Page, WhileTheIndexIsRebuilt_OnlyDamageAsksForANewDisk) {
  ApplianceStatus status = healthy();
  status.spool.rebuilding = true;
  EXPECT_FALSE(has(page_of(status), "replace the disk"));
  status.spool.index_was_damaged = true;
  EXPECT_TRUE(has(page_of(status), "replace the disk"));
}

TEST(Page, WaitForAnUplink_LeadsThePage_AndIsNoAlert) {
  for (const auto& [wait, headline, first_entry] :
       {std::tuple(LinkWait::closed, "All is well</h1>",
                   "</p><ul><li><p>Target hub waits for uplink satellite to open"),
        std::tuple(LinkWait::no_route, "Waiting for hub</h1>", "</p><ul><li><p>Target hub waits for a route"),
        std::tuple(LinkWait::budget, "All is well</h1>", "</p><ul><li><p>Target hub waits for more budget"),
        std::tuple(LinkWait::gathering, "All is well</h1>", "</p><ul><li><p>Target hub gathers records")}) {
    const ApplianceStatus status = waiting_for_uplink(wait);
    const std::string page = replace_matches(page_of(status), "\u00a0", " ");
    const std::string metrics = metrics_of(status);
    for (const char* part :
         {headline, first_entry, "Closed for 2 h 0 min: outside its hours", "120 MB spent of 300 MB a month",
          "180 MB left", "renews after 2 d", "delivered in about 3 h"})
      EXPECT_TRUE(has(page, part)) << part;
    EXPECT_FALSE(has(metrics, "holdfast_alert"));
    const std::vector<std::pair<std::string, double>> expected{
        {R"(holdfast_target_up{target="hub"})", 1},
        {R"(holdfast_target_blocked{target="hub"})", 0},
        {R"(holdfast_target_waiting_for_uplink{target="hub"})", 1},
        {R"(holdfast_uplink_open{uplink="satellite"})", 0},
        {R"(holdfast_uplink_time_to_change_seconds{uplink="satellite"})", 7200},
        {R"(holdfast_uplink_budget_bytes{uplink="satellite"})", 300e6},
        {R"(holdfast_uplink_spent_bytes{uplink="satellite"})", 120e6},
        {R"(holdfast_uplink_left_bytes{uplink="satellite"})", 180e6},
        {R"(holdfast_uplink_bytes_total{uplink="satellite"})", 7000},
        {R"(holdfast_uplink_time_to_drain_seconds{uplink="satellite"})", 3 * 3600}};
    for (const auto& [series, value] : expected) EXPECT_EQ(metric_value(metrics, series), value) << series;
  }
}

TEST(Health, FaultOfAnUplink_NeedsAttentionAndNamesTheRemedy) {
  ApplianceStatus status = waiting_for_uplink();
  status.uplinks[0].needs_clock = true;
  EXPECT_EQ(assessed(status).health, Health::attention);
  EXPECT_TRUE(has(assessed(status).issues.at(0).action, "trust_clock"));
  status = waiting_for_uplink(LinkWait::budget);
  status.targets[0].status.link.record_exceeds_budget = true;
  EXPECT_TRUE(has(assessed(status).issues.at(0).action, "raise the budget"));
  EXPECT_EQ(assessed(status).targets.at(0).condition.word, "needs attention");
}

TEST(Page, MqttAndDirectorySources_ShowTheSameFactsAsStatus) {
  ApplianceStatus status = healthy();
  SourceView& view = status.sources.at(0);
  SourceStatus& source = view.status;
  const auto expect_shown = [&](const char* in_status, const char* on_page) {
    EXPECT_TRUE(has(status_text_of(status), in_status));
    EXPECT_TRUE(has(page_of(status), on_page));
    EXPECT_FALSE(has(status_text_of(status), "in the stream"));
  };
  view.address = "mqtt://hub:1883";
  source.labels = {{"topics", "a/#: last message 3 s ago\n<b>/+: no message since the start"}};
  source.counters = {{"connections", 7}, {"qos0_dropped", 1200}};
  expect_shown("from mqtt://hub:1883", "mqtt://hub:1883");
  expect_shown("a/#: last message 3 s ago <b>/+: no message", "3 s ago<br>&lt;b&gt;/+: no message");
  expect_shown("QoS 0 messages dropped: 1,200", "QoS 0 messages dropped: 1,200");
  EXPECT_FALSE(has(page_of(status), "7 connected")) << "a subscriber counts its reconnects";
  for (int index = 0; index < 1000; ++index) source.labels["topics"] += fmt::format("\nc/{}: no message", index);
  expect_shown("c/999: no message", "for the other filters");

  source.labels = {{"listen", "127.0.0.1:1883"}};
  expect_shown("at 127.0.0.1:1883, 7 connections", "7 connected");

  source.labels = {{"directory", "/srv/drop"}, {"waiting", "3 not yet quiet"}};
  source.pending = 3;
  expect_shown("3 files waiting in /srv/drop", "3 waiting in the directory");
  expect_shown("files: 3 not yet quiet", "files: 3 not yet quiet");
}

TEST(Page, WithHundredsOfFailingSourcesAndTargets_StaysBelow50KiB) {
  ApplianceStatus status = failing("credentials_refused");
  status.configured_site = std::string(64, '"');
  for (int index = 0; index < 300; ++index) {
    add_source(status, fmt::format("{:s>64}", index));
    status.sources.back().status.state = SourceState::held;
    status.sources.back().status.why = std::string(index, '<');
    add_target(status, fmt::format("{:t>64}", index));
    status.uplinks.push_back(waiting_for_uplink().uplinks.at(0));
    status.spool.quarantined_by_reason[static_cast<Reason>(index)] = 1;
  }
  status.targets.back().hung = true;
  BacklogHistory history;
  for (int hour = 0; hour < 2000; ++hour) {
    history.add(1h, hour);
    history.mark_restart();
  }
  const std::string page = page_of(status, history, "range=60d");
  EXPECT_LT(page.size(), 50 * kKiB);
  EXPECT_TRUE(has(page, "more not shown"));
  EXPECT_TRUE(has(page, ">hung<")) << "the worst rows are kept";
}

// With every optional metric, and with characters that a label must escape.
ApplianceStatus eventful() {
  ApplianceStatus status = failing("unreachable");
  status.site = "a\"b\\c";
  status.drained_in = 1h;
  status.spool.quarantined = status.spool.quarantined_by_reason[Reason::conflict] = 2;
  status.sources[0].verdicts[0].counts.accepted = 5;
  status.sources[0].verdicts[1].counts.accepted = 6;
  status.sources[0].status.alerts.assign(2, {"source_loop", "", "loops"});
  status.sources[0].status.refused_requests = {
      {"too_large", 413, 3, 1h, "too large", "send less", {{"a\"b\\c", "192.0.2.7", 2, 1h}, {"", "::1", 1, 1h}}}};
  add_target(status, "archive");
  status.uplinks = waiting_for_uplink().uplinks;
  return status;
}

TEST(Metrics, HoldTheStatus) {
  const std::string metrics = metrics_of(eventful());
  const std::vector<std::pair<std::string, double>> expected{
      {R"(holdfast_info{site="a\"b\\c",version="1.2.3"})", 1},
      {R"(holdfast_health{state="attention"})", 1},
      {R"(holdfast_health{state="ok"})", 0},
      {R"(holdfast_alert{about="hub",code="target_on_hold",state="waiting"})", 1},
      {"holdfast_backlog_records", 1'234'567},
      {"holdfast_backlog_oldest_age_seconds", 7200},
      {"holdfast_spool_max_bytes", 10.0 * kGiB},
      {"holdfast_spool_time_to_full_seconds", 18 * 3600},
      {R"(holdfast_quarantine_reason_records{reason="conflict"})", 2},
      {R"(holdfast_source_accepted_total{source="devices"})", 11},
      {R"(holdfast_target_up{target="hub"})", 0},
      {R"(holdfast_target_blocked{target="hub"})", 0},
      {R"(holdfast_target_up{target="archive"})", 1}};
  for (const auto& [series, value] : expected) EXPECT_EQ(metric_value(metrics, series), value) << series;
  EXPECT_EQ(metrics.find("source_loop"), metrics.rfind("source_loop")) << "Prometheus refuses a repeated series";
}

TEST(Metrics, AlertsOfOneCodeAndSubject_HaveTheWorstState) {
  ApplianceStatus status = eventful();
  status.sources[0].status.alerts[0].severity = Health::waiting;
  EXPECT_TRUE(has(metrics_of(status), R"(code="source_loop",state="attention")"));
}

std::set<std::string> metric_names(const std::string& text) {
  std::set<std::string> names;
  for (const PatternMatch& name : all_matches(text, "holdfast_[a-z_]+")) names.insert(name[0]);
  return names;
}

TEST(Metrics, AreThoseOfTheManualAndTheAlertRules) {
  const std::set<std::string> served = metric_names(metrics_of(eventful()));
  EXPECT_EQ(served, metric_names(file_text(source_dir() + "/docs/reference/metrics.md")));
  const auto used = metric_names(file_text(source_dir() + "/packaging/prometheus/holdfast.rules.yml"));
  EXPECT_FALSE(used.empty());
  for (const std::string& name : used) EXPECT_TRUE(served.contains(name)) << name;
}

TEST(Metrics, AndAlertRules_PassPromtool) {
  if (find_program("promtool").empty()) GTEST_SKIP() << "promtool is not installed";
  const TemporaryDirectory directory;
  std::ofstream(directory / "metrics") << metrics_of(eventful());
  const std::string rules = source_dir() + "/packaging/prometheus/holdfast.rules";
  for (const auto& command :
       std::vector<std::vector<std::string>>{{"sh", "-c", "promtool check metrics < \"$0\"", directory / "metrics"},
                                             {"promtool", "check", "rules", rules + ".yml"},
                                             {"promtool", "test", "rules", rules + ".test.yml"}}) {
    const ProgramAnswer answer = run_program(command);
    EXPECT_EQ(answer.code, 0) << answer.out << answer.err;
  }
}

class StatusServerTest : public testing::Test {
 protected:
  void SetUp() override {
    config_.appliance.state_dir = directory_.path();
    config_.web.listen = ListenAddress{"127.0.0.1", static_cast<std::uint16_t>(port_)};
    config_.web.hosts = {"status.example"};
    restart();
  }

  void restart() {
    service_.reset();
    const auto read = [this] {
      ++reads_;
      const std::lock_guard lock(spool_lock_);
      return status_;
    };
    service_ = start_web_service(config_, {read, [this] { return live_.load(); }}, log_);
    ASSERT_NE(service_, nullptr);
  }

  void set(const ApplianceStatus& status) {
    const std::lock_guard lock(spool_lock_);
    status_ = status;
  }

  HttpResponse get(const std::string& path) const { return web_request(port_, path); }
  bool shows(const std::string& text) const {
    return eventually([&] { return has(get("/").body, text); });
  }

  const TemporaryDirectory directory_;
  const int port_ = free_port();
  Config config_;
  Log log_{LogLevel::error, LogFormat::text};
  std::mutex spool_lock_;
  ApplianceStatus status_ = healthy();
  std::atomic<bool> live_ = true;
  std::atomic<int> reads_ = 0;
  std::unique_ptr<WebService> service_;
};

TEST_F(StatusServerTest, ServesFourPaths_ReadOnly_AndOnlyUnderItsOwnNames) {
  for (const char* path : {"/", "/?range=2m", "/metrics", "/live", "/ready"}) {
    EXPECT_EQ(get(path).status, 200) << path;
    EXPECT_EQ(get(path).header("Cache-Control"), "no-store") << path;
    EXPECT_EQ(web_request(port_, path, {{"Host", "status.example"}}).status, 200) << path;
    const HttpResponse refused = web_request(port_, path, {{"Host", "other.example"}});
    EXPECT_EQ(refused.status, 403) << path;
    EXPECT_FALSE(has(refused.body, "pump-7")) << path;
    EXPECT_EQ(web_request(port_, path, {}, "POST").status, 405) << path;
  }
  EXPECT_EQ(get("/v1/status").status, 404);
  EXPECT_EQ(get("/metrics").header("Content-Type"), "text/plain; version=0.0.4; charset=utf-8");
  EXPECT_TRUE(get("/").header("Content-Security-Policy").value_or("").starts_with("default-src 'none'"));
}

TEST_F(StatusServerTest, OfferedStatus_IsServedUntilANewerOneIsRead) {
  ApplianceStatus full = healthy();
  full.spool.pressure.kind = PressureKind::max_bytes;
  {
    const std::lock_guard lock(spool_lock_);
    const Nanoseconds now = Progress::now();
    service_->offer(full, now);
    service_->offer(healthy(), now - Nanoseconds(1));
    EXPECT_TRUE(has(get("/ready").body, "spool.max_bytes"));
  }
  EXPECT_TRUE(eventually([&] { return get("/ready").status == 200; }));
}

TEST_F(StatusServerTest, FullSpool_FailsOnlyReady_AndStoppedLoopsFailBoth) {
  ApplianceStatus status = failing("unreachable");
  status.spool.pressure.kind = PressureKind::max_bytes;
  set(status);
  ASSERT_TRUE(eventually([&] { return get("/ready").status == 503; }));
  EXPECT_TRUE(has(get("/ready").body, "spool.max_bytes"));
  EXPECT_EQ(get("/live").status, 200);
  set(healthy());
  ASSERT_TRUE(eventually([&] { return get("/ready").status == 200; }));
  live_ = false;
  EXPECT_EQ(get("/live").status, 503);
  EXPECT_EQ(get("/ready").status, 503);
}

TEST_F(StatusServerTest, WhileTheSpoolIsLocked_AnswersFromTheLastSample) {
  const std::lock_guard lock(spool_lock_);
  status_ = failing("unreachable");
  EXPECT_TRUE(has(get("/").body, "All is well"));
  ASSERT_TRUE(eventually([&] { return reads_ > 1; }));
  EXPECT_EQ(metric_value(get("/metrics").body, "holdfast_backlog_records"), 0);
  EXPECT_EQ(get("/live").status, 200);
}

TEST_F(StatusServerTest, Chart_SurvivesARestartWithTheClockReset) {
  set(failing("unreachable"));
  ASSERT_TRUE(shows("peak 1,234,567"));
  ApplianceStatus rebooted = healthy();
  rebooted.wall = {1s, false};
  rebooted.monotonic = 1s;
  set(rebooted);
  restart();
  EXPECT_TRUE(has(get("/").body, "peak 1,234,567, now 0"));
  EXPECT_TRUE(has(get("/").body, "class=\"key\">Restart"));
}

TEST_F(StatusServerTest, AddressInUse_IsNotFatal) {
  EXPECT_EQ(start_web_service(config_, {healthy, [] { return true; }}, log_), nullptr);
  EXPECT_EQ(get("/live").status, 200);
}

}  // namespace
}  // namespace holdfast

// Prints the alerts that are derived from a status, with sample values, and checks their form and the gateway's views.
#include <gtest/gtest.h>

#include <iostream>
#include <set>
#include <sstream>

#include "appliance/gateway/status/gateway_answer.h"
#include "appliance/gateway/status/gateway_assessment.h"
#include "appliance/gateway/status/gateway_page.h"
#include "appliance/gateway/status/gateway_web.h"
#include "appliance/status/appliance_status.h"
#include "appliance/status/watch.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

std::set<std::string_view> print_and_check(const std::vector<Alert>& alerts) {
  std::set<std::string_view> codes;
  for (const Alert& alert : alerts) {
    codes.insert(alert.code);
    std::cout << alert.code << ": " << alert.text() << '\n';
    for (const std::string& part : {alert.problem, alert.safety, alert.action})
      EXPECT_TRUE(!part.empty() && part.size() <= 130 && part.find(';') == std::string::npos) << alert.text();
  }
  return codes;
}

TEST(AlertText, DeviceAlerts_HaveThreeShortParts) {
  ApplianceStatus status;
  SpoolStatus& spool = status.spool;
  status.config_changed = spool.slow_disk = spool.unsafe_file_system = spool.site_changed = true;
  status.clock.misdated = 25;
  spool.slowest_sync = 2400ms;
  spool.quarantined = spool.totals.lost = spool.totals.expired = spool.totals.evicted = 25;
  spool.pressure.kind = PressureKind::max_records;
  for (const bool active : {true, false}) {
    TargetStatus& target = spool.targets.emplace_back();
    target.name = active ? "archive" : "old";
    target.active = active;
    target.waiting_records = target.may_lag = target.left_without = target.duplicates_unexpected = 7;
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
  std::set<std::string_view> codes = print_and_check(attentions(status));
  ApplianceStatus filling;
  filling.max_records = 100;
  filling.spool.in_custody = 90;
  filling.full_in = 3h;
  codes.merge(print_and_check(attentions(filling)));
  for (const char* code : {"source_differs", "target_left_behind"}) EXPECT_TRUE(codes.contains(code)) << code;
  for (const AlertType& type : kAlertTypes) {
    if (type.group != AlertGroup::spool || type.code == "status_stale") continue;  // the web server raises that one
    EXPECT_TRUE(codes.contains(type.code)) << type.code;
  }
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
  for (const char* code : {"query_dropped", "column_never_filled", "storage", "replicas"})
    paused.retention.push_back({Risk::weak, code, "a finding of the target"});
  return status;
}

TEST(AlertText, TargetAlerts_HaveShortSentences) {
  // The test above prints the first three. The others need a stick and a spent budget.
  std::set<std::string_view> codes{"duplicate_unexpected", "target_gone", "target_left_behind", "record_not_carried",
                                   "budget_wasted"};
  for (const Alert& alert : attentions(with_failing_targets())) {
    codes.insert(alert.code);
    const std::string text = alert.text();
    std::cout << alert.code << ": " << text << '\n';
    EXPECT_TRUE(!alert.safety.empty() && text.find(';') == std::string::npos) << text;
    std::istringstream sentences(text);
    for (std::string sentence; std::getline(sentences, sentence, '.');) EXPECT_LE(sentence.size(), 130U) << text;
  }
  for (const AlertType& type : kAlertTypes)
    EXPECT_TRUE(type.group != AlertGroup::target || codes.contains(type.code)) << type.code;
}

TEST(AlertText, GatewayAlerts_HaveThreeShortParts_AndNoneHidesAnother) {
  GatewayStatus status;
  status.targets = {{"db", true}, {"webhook", false}};
  status.targets[0].code = "unreachable";
  status.targets[0].holds = {{"no_stream"}};
  status.targets[1].holds = {{"server_error"}};
  FleetView fleet;
  FleetRow& truck = fleet.rows.emplace_back();
  truck.site = "truck-07";
  truck.state = FleetState::late;
  truck.refused = {"subject_forbidden", "unreachable"};
  truck.health.emplace().holds = {"records_evicted"};
  const std::set<std::string_view> expected{"unreachable",  "no_stream",    "server_error",          "devices_refused",
                                            "devices_held", "devices_late", "devices_need_attention"};
  EXPECT_EQ(print_and_check(assess_gateway(status, fleet).alerts), expected);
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

#include "appliance/service/status/uplink_answer.h"

#include <algorithm>
#include <array>
#include <ctime>

#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

const char* uplink_state_code(UplinkState state) {
  if (state == UplinkState::open) return "open";
  return state == UplinkState::urgent_only ? "urgent_only" : "closed";
}

const char* uplink_reason_code(UplinkReason reason) {
  switch (reason) {
    case UplinkReason::scheduled:
      return "scheduled";
    case UplinkReason::operator_opened:
      return "operator_opened";
    case UplinkReason::clock_untrusted:
      return "clock_untrusted";
    case UplinkReason::budget_spent:
      return "budget_spent";
    case UplinkReason::outside_hours:
      return "outside_hours";
    case UplinkReason::operator_closed:
      return "operator_closed";
    case UplinkReason::link_down:
      return "link_down";
  }
  return "unknown";
}

const char* link_wait_code(LinkWait wait) {
  switch (wait) {
    case LinkWait::none:
      return "";
    case LinkWait::closed:
      return "closed";
    case LinkWait::no_route:
      return "no_route";
    case LinkWait::gathering:
      return "gathering";
    case LinkWait::budget:
      return "budget";
    case LinkWait::stick:
      return "stick";
    case LinkWait::clock:
      return "clock";
    case LinkWait::hub_clock:
      return "hub_clock";
  }
  return "unknown";
}

double seconds_ahead(Nanoseconds duration) {
  const auto rounded = std::chrono::round<std::chrono::milliseconds>(std::max(duration, Nanoseconds(0)));
  return std::chrono::duration<double>(rounded).count();
}

// "2026-09-21 22:00 CEST". Rounded, because the clock and the duration were not read at the same instant.
std::string local_minute_text(Nanoseconds since_1970) {
  const std::chrono::seconds rounded = std::chrono::round<std::chrono::minutes>(since_1970);
  const auto time = static_cast<std::time_t>(rounded.count());
  std::tm local{};
  std::array<char, 64> text{};
  if (::localtime_r(&time, &local) == nullptr) return wall_text(since_1970.count());
  return {text.data(), std::strftime(text.data(), text.size(), "%Y-%m-%d %H:%M %Z", &local)};
}

// Sets EVENT_in_s, and with a trusted clock also EVENT_at and EVENT_at_local.
void add_event(Json& json, const std::string& event, std::optional<Nanoseconds> in, const WallTime& now) {
  if (!in) return;
  json.set(event + "_in_s", seconds_ahead(*in));
  if (!now.trusted) return;
  const Nanoseconds at = std::chrono::round<std::chrono::seconds>(now.since_1970 + *in);
  json.set(event + "_at", wall_text(at.count()));
  json.set(event + "_at_local", local_minute_text(at));
}

Json budget_fields(const BudgetStatus& budget, const WallTime& now) {
  Json json;
  json.set("bytes", budget.bytes);
  json.set("period", budget.period.unit == BudgetPeriod::Unit::day ? "day" : "month");
  json.set("spent_bytes", budget.spent);
  json.set("wasted_bytes", budget.wasted);
  json.set("left_bytes", budget.left);
  json.set("reserve_bytes", budget.reserve);
  add_event(json, "renews", budget.renews_in, now);
  return json;
}

}  // namespace

Json uplink_answer(const UplinkStatus& uplink, const WallTime& now) {
  const WallTime clock{uplink.wall.value_or(now.since_1970), uplink.clock_trusted};
  Json json;
  json.set("name", uplink.name);
  json.set("interface", uplink.interface);
  json.set("state", uplink_state_code(uplink.state));
  json.set("reason", uplink_reason_code(uplink.reason));
  add_event(json, "changes", uplink.changes_in, clock);
  if (uplink.rate) json.set("rate_bytes_per_s", *uplink.rate);
  if (uplink.budget) json.set("budget", budget_fields(*uplink.budget, clock));
  if (uplink.opened_bytes_left) json.set("opened_bytes_left", *uplink.opened_bytes_left);
  json.set("total_bytes", uplink.total_bytes);
  if (uplink.estimated) json.set("estimated", true);
  json.set("clock_trusted", uplink.clock_trusted);
  json.set("state_error", uplink.state_error);
  json.set("targets", json_list(uplink.targets));
  json.set("backlog_records", uplink.backlog_records);
  add_event(json, "drained", uplink.drained_in, clock);
  return json;
}

Json link_answer(const LinkStatus& link) {
  Json json;
  json.set("uplinks", json_list(link.uplinks));
  json.set("uplink", link.uplink);
  json.set("wait", link_wait_code(link.wait));
  if (link.waits_for) json.set("wait_s", seconds_ahead(*link.waits_for));
  if (link.wait == LinkWait::no_route) json.set("route_interface", link.route_interface);
  if (link.needed_bytes > 0) json.set("needed_bytes", link.needed_bytes);
  if (link.needed_for_part) json.set("needed_for_part", true);
  json.set("record_exceeds_budget", link.record_exceeds_budget);
  return json;
}

}  // namespace holdfast

#include "appliance/service/status/uplink_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "appliance/service/status/status_text.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

std::string time_ahead_text(const Json& seconds) {
  return duration_text(std::chrono::seconds(std::max(1LL, std::llround(seconds.number()))));
}

std::string uplink_reason_text(const Json& uplink) {
  const std::string& reason = uplink["reason"].text();
  if (reason == "operator_opened") return "opened by an operator";
  if (reason == "operator_closed") return "an operator closed it";
  if (reason == "outside_hours") return "outside its hours";
  if (reason == "clock_untrusted") return "the clock is not trusted, so it has only 64 KiB every 6 hours";
  if (reason == "budget_spent")
    return uplink["state"].text() == "closed" ? "its budget is spent" : "only the reserve is left of its budget";
  if (reason != "link_down") return "";
  const std::string& interface = uplink["interface"].text();
  return interface.empty() ? "the link is down" : "interface " + interface + " is down or has no address";
}

std::string spending_text(const Json& budget) {
  const std::uint64_t left = budget["left_bytes"].count();
  const std::uint64_t reserve = std::min(left, budget["reserve_bytes"].count());
  return fmt::format("{} spent of {} a {}; {} left{}", billed_bytes_text(budget["spent_bytes"].count()),
                     billed_bytes_text(budget["bytes"].count()), budget["period"].text(), billed_bytes_text(left),
                     reserve == 0 ? "" : " (" + billed_bytes_text(reserve) + " urgent only)");
}

std::string renewal_text(const Json& budget) {
  const std::string in = time_ahead_text(budget["renews_in_s"]);
  if (budget["renews_at_local"].is_null()) return "budget renews after " + in + " of running time";
  return fmt::format("budget renews {} (in {})", budget["renews_at_local"].text(), in);
}

std::string drain_text(const Json& uplink) {
  const std::string queued = count_text(uplink["backlog_records"].count()) + " queued";
  if (uplink["drained_in_s"].is_null()) return queued + "; no estimate of the time to deliver";
  const std::string& at = uplink["drained_at_local"].text();
  return fmt::format("{}; delivered in about {}{}", queued, time_ahead_text(uplink["drained_in_s"]),
                     at.empty() ? "" : " (" + at + ')');
}

}  // namespace

std::string billed_bytes_text(std::uint64_t bytes) {
  auto amount = static_cast<double>(bytes);
  const char* unit = "B";
  for (const char* larger : {"kB", "MB", "GB", "TB", "PB", "EB"}) {
    if (amount < 999.5) break;
    amount /= 1000;
    unit = larger;
  }
  return fmt::format("{:.3g} {}", amount, unit);
}

std::string needed_bytes_text(std::uint64_t bytes) {
  return fmt::format("{}kB", std::max<std::uint64_t>(bytes / 1000 + 2, 17));  // `uplink open` takes at least 16 KiB
}

std::string uplink_condition_text(const Json& uplink) {
  std::string text = uplink["state"].text() == "urgent_only" ? "open only to urgent records" : uplink["state"].text();
  if (const Json& in = uplink["changes_in_s"]; !in.is_null()) {
    const std::string& at = uplink["changes_at_local"].text();
    text += at.empty() ? " for " + time_ahead_text(in) : fmt::format(" until {} ({})", at, time_ahead_text(in));
  }
  const std::string reason = uplink_reason_text(uplink);
  return reason.empty() ? text : text + ": " + reason;
}

std::vector<std::string> uplink_detail_texts(const Json& uplink) {
  std::vector<std::string> texts;
  if (const Json& budget = uplink["budget"]; !budget.is_null()) {
    texts.push_back(spending_text(budget));
    if (const std::uint64_t wasted = budget["wasted_bytes"].count(); wasted > 0)
      texts.push_back(billed_bytes_text(wasted) + " was spent on failed attempts");
    texts.push_back(renewal_text(budget));
  }
  if (const Json& left = uplink["opened_bytes_left"]; !left.is_null())
    texts.push_back(billed_bytes_text(left.count()) + " left of the operator's allowance");
  if (const Json& rate = uplink["rate_bytes_per_s"]; !rate.is_null())
    texts.push_back("limited to " + billed_bytes_text(static_cast<std::uint64_t>(std::ceil(rate.number()))) + "/s");
  if (uplink["estimated"].flag()) texts.emplace_back("traffic is estimated, because the kernel does not count it");
  if (uplink["backlog_records"].count() > 0) texts.push_back(drain_text(uplink));
  return texts;
}

std::string uplink_remedy_text(const Json& uplink) {
  const std::string& reason = uplink["reason"].text();
  if (reason == "link_down") return "check the modem or the network";
  // An open uplink can only be short of bytes.
  const bool needs_bytes =
      reason == "budget_spent" || (uplink["state"].text() == "open" && reason != "clock_untrusted");
  return fmt::format("run `holdfast uplink open {}{}`", uplink["name"].text(), needs_bytes ? " --bytes SIZE" : "");
}

std::string transfers_text(std::uint64_t records, std::uint64_t bytes, std::uint64_t arrived_bytes) {
  return fmt::format("{} in parts: the gateway has {} of {}", counted(records, "large record"),
                     bytes_text(arrived_bytes), bytes_text(bytes));
}

std::string link_wait_text(const Json& link) {
  const std::string& wait = link["wait"].text();
  const std::string names =
      link["uplink"].text().empty() ? joined_texts(link["uplinks"], " or ") : link["uplink"].text();
  const std::string limit = link["wait_s"].is_null() ? "" : ", for at most " + time_ahead_text(link["wait_s"]);
  if (wait == "closed") return fmt::format("waits for uplink {} to open{}", names, limit);
  if (wait == "gathering" && link["uplinks"].list().empty()) return "gathers records to send them together" + limit;
  if (wait == "gathering") return fmt::format("gathers records before it connects over {}{}", names, limit);
  if (wait == "budget") {
    const std::uint64_t needed = link["needed_bytes"].count();
    std::string need = needed == 0 ? "" : "; a record needs " + needed_bytes_text(needed) + " with its connection";
    if (link["needed_for_part"].flag())
      need = "; a large record sends its next part when " + needed_bytes_text(needed) + " is left besides the reserve";
    return fmt::format("waits for more budget on uplink {}{}{}", names, limit, need);
  }
  if (wait == "clock") return "waits for the clock to be synchronised" + limit;
  if (wait == "hub_clock") return "waits for the hub's time, because messages from the hub have deadlines";
  if (wait == "stick") return names.empty() ? "delivers only by stick" : "waits for the receipts from a stick";
  if (wait != "no_route") return "";
  const std::string& interface = link["route_interface"].text();
  return fmt::format("waits for a route over uplink {} ({})", names,
                     interface.empty() ? "there is no route" : "the route now uses " + interface);
}

bool gathers_beside_stick(const Json& target, const Json& response) {
  const auto is_target = [&](const Json& name) { return name.text() == target["name"].text(); };
  return target["link"]["wait"].text() == "gathering" &&
         target["waiting_records"].count() > target["in_window"].count() &&
         std::ranges::any_of(response["targets_on_sticks"].list(), is_target);
}

}  // namespace holdfast

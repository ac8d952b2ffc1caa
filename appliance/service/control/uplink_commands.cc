#include "appliance/service/control/uplink_commands.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/service/status/uplink_answer.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/settings/suggest.h"
#include "forwarder/uplink/uplinks.h"

namespace holdfast {
namespace {

Result<Uplink*> named_uplink(const Premises& premises, const Json& arguments) {
  const std::string& name = arguments["uplink"].text();
  if (Uplink* uplink = premises.uplinks == nullptr ? nullptr : premises.uplinks->find(name)) return uplink;
  const std::vector<UplinkStatus> uplinks = premises.status().uplinks;
  if (uplinks.empty())
    return Error{ErrorKind::not_found, "no uplinks are configured; add an [[uplink]] and run `holdfast reload`"};
  std::vector<std::string_view> names(uplinks.size());
  std::ranges::transform(uplinks, names.begin(), &UplinkStatus::name);
  const auto closest = closest_word(name, names);
  return Error{ErrorKind::not_found, closest ? fmt::format("uplink not found. Did you mean {}?", *closest)
                                             : "uplink not found; `holdfast uplink list` shows the names"};
}

Result<std::uint64_t> amount_argument(const Json& value, std::string_view label) {
  const std::string text = quantity_argument(value);
  const auto bytes = parse_bytes(text);
  if (!bytes) return Error{ErrorKind::invalid, fmt::format("{} {}", label, size_problem(text))};
  // People think of budgets in megabytes. A JSON number is bytes.
  if (*bytes > 0 && parse_count(value.text()))
    return Error{ErrorKind::invalid, fmt::format("{} has no unit; write {}MB or {}B", label, *bytes, *bytes)};
  return *bytes;
}

Result<Nanoseconds> opening_argument(const Json& value) {
  const std::string text = quantity_argument(value);
  const auto duration = parse_duration(text);
  if (!duration) return Error{ErrorKind::invalid, "--for " + duration_problem(text)};
  return *duration;
}

Result<Json> uplink_after(const Result<void>& change, const Premises& premises, const Json& arguments) {
  if (!change) return change.error();
  const ApplianceStatus status = premises.status();
  const auto uplink = std::ranges::find(status.uplinks, arguments["uplink"].text(), &UplinkStatus::name);
  CHECK(uplink != status.uplinks.end());
  return uplink_answer(*uplink, status.wall);
}

}  // namespace

std::string quantity_argument(const Json& value) {
  return value.is_null() || !value.text().empty() ? value.text() : json_text(value);
}

Result<Json> list_uplinks(const Premises& premises, const Json&) {
  const ApplianceStatus status = premises.status();
  const auto fields = [&](const UplinkStatus& uplink) { return uplink_answer(uplink, status.wall); };
  return Json(Json::Fields{{"running", status.running}, {"uplinks", json_list(status.uplinks, fields)}});
}

Result<Json> open_uplink(const Premises& premises, const Json& arguments) {
  const auto uplink = named_uplink(premises, arguments);
  if (!uplink) return uplink.error();
  std::optional<Nanoseconds> duration;
  if (!arguments["for"].is_null()) {
    const auto parsed = opening_argument(arguments["for"]);
    if (!parsed) return parsed.error();
    duration = *parsed;
  }
  std::optional<std::uint64_t> bytes;
  if (!arguments["bytes"].is_null()) {
    const auto parsed = amount_argument(arguments["bytes"], "--bytes");
    if (!parsed) return parsed.error();
    bytes = *parsed;
  }
  return uplink_after((*uplink)->open(duration, bytes), premises, arguments);
}

Result<Json> close_uplink(const Premises& premises, const Json& arguments) {
  const auto uplink = named_uplink(premises, arguments);
  if (!uplink) return uplink.error();
  return uplink_after((*uplink)->close(), premises, arguments);
}

Result<Json> set_uplink_spent(const Premises& premises, const Json& arguments) {
  const auto uplink = named_uplink(premises, arguments);
  if (!uplink) return uplink.error();
  const auto spent = amount_argument(arguments["spent"], "the amount spent");
  if (!spent) return spent.error();
  return uplink_after((*uplink)->set_spent(*spent), premises, arguments);
}

}  // namespace holdfast

#include "appliance/fleet/fleet_entry.h"

#include <algorithm>

#include "forwarder/bundle/health_report.h"
#include "forwarder/encoding/utc_time.h"

namespace holdfast {
namespace {

constexpr std::string_view kReportPrefix = "report.", kContactPrefix = "contact.";
constexpr std::size_t kFingerprintDigits = 32;
constexpr std::size_t kLongestFleetValue = 4096;

Json count_or_null(std::optional<std::uint64_t> count) {
  return count ? Json(*count) : Json();
}

Json seconds_or_null(std::optional<std::chrono::seconds> time) {
  return time ? Json(std::int64_t{time->count()}) : Json();
}

std::optional<std::uint64_t> optional_count(const Json& value) {
  return value.is_null() ? std::nullopt : std::optional(value.count());
}

std::optional<std::chrono::seconds> optional_duration(const Json& value) {
  if (value.is_null()) return std::nullopt;
  return std::chrono::seconds(static_cast<std::int64_t>(std::min<std::uint64_t>(value.count(), INT32_MAX)));
}

std::optional<DeviceHealth> health_from_json(const Json& fields) {
  DeviceHealth health;
  health.version = fields["version"].text();
  health.backlog_records = fields["backlog_records"].count();
  health.backlog_bytes = fields["backlog_bytes"].count();
  health.oldest_age = optional_duration(fields["oldest_age_seconds"]);
  health.quarantined = fields["quarantined"].count();
  health.disk_bytes = fields["disk_bytes"].count();
  health.disk_free_bytes = fields["disk_free_bytes"].count();
  health.budget_bytes = optional_count(fields["budget_bytes"]);
  health.budget_left = optional_count(fields["budget_left_bytes"]);
  health.next_contact_in = optional_duration(fields["next_contact_seconds"]);
  for (const Json& code : fields["holds"].list()) health.holds.push_back(code.text());
  health.waiting = fields["health"].text() == health_name(Health::waiting);
  // Other clients can write to the bucket, so the limits of a bundle are applied again.
  return decode_health(encode_health(health));
}

std::optional<FleetContact> parse_fleet_value(std::string_view value, bool is_report) {
  const auto fields = value.size() <= kLongestFleetValue ? parse_json(value) : std::nullopt;
  if (!fields) return std::nullopt;
  const auto at = parse_time((*fields)["at"].text());
  // Below this bound, adding an announced interval cannot overflow.
  if (!at || *at < 0 || *at > INT64_MAX / 2) return std::nullopt;
  return FleetContact{(*fields)["site"].text(), Nanoseconds(*at), is_report ? health_from_json(*fields) : std::nullopt};
}

}  // namespace

Health reported_health(const DeviceHealth& health) {
  if (health.waiting) return Health::waiting;
  return health.holds.empty() ? Health::ok : Health::attention;
}

void append_health_fields(Json::Fields& fields, const std::optional<DeviceHealth>& health) {
  static const DeviceHealth kNone;
  const DeviceHealth& values = health ? *health : kNone;
  const auto add = [&](const char* name, Json value) { fields.emplace_back(name, health ? std::move(value) : Json()); };
  add("version", values.version);
  add("backlog_records", values.backlog_records);
  add("backlog_bytes", values.backlog_bytes);
  add("oldest_age_seconds", seconds_or_null(values.oldest_age));
  add("health", health_name(reported_health(values)));
  add("holds", json_list(values.holds));
  add("quarantined", values.quarantined);
  add("disk_bytes", values.disk_bytes);
  add("disk_free_bytes", values.disk_free_bytes);
  add("budget_bytes", count_or_null(values.budget_bytes));
  add("budget_left_bytes", count_or_null(values.budget_left));
  add("next_contact_seconds", seconds_or_null(values.next_contact_in));
}

std::string fleet_key(const std::string& fingerprint, const FleetContact& contact) {
  return std::string(contact.health ? kReportPrefix : kContactPrefix) + fingerprint;
}

std::string fleet_value(const FleetContact& contact) {
  Json::Fields fields{{"site", contact.site}, {"at", format_time(contact.at.count())}};
  if (contact.health) append_health_fields(fields, contact.health);
  return json_text(std::move(fields));
}

void apply_fleet_value(FleetEntries& entries, std::string_view key, std::string_view value) {
  const bool is_report = key.starts_with(kReportPrefix);
  if (!is_report && !key.starts_with(kContactPrefix)) return;
  key.remove_prefix((is_report ? kReportPrefix : kContactPrefix).size());
  if (key.size() != kFingerprintDigits) return;
  const auto place = entries.try_emplace(std::string(key)).first;
  FleetEntry& entry = place->second;
  (is_report ? entry.report : entry.contact) = parse_fleet_value(value, is_report);
  if (!entry.report && !entry.contact) entries.erase(place);
}

}  // namespace holdfast

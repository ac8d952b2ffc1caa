#include "appliance/gateway/fleet/fleet_entry.h"

#include <algorithm>

#include "forwarder/bundle/health_report.h"
#include "forwarder/encoding/utc_time.h"

namespace holdfast {
namespace {

constexpr std::string_view kReportPrefix = "report.", kContactPrefix = "contact.", kRefusalPrefix = "refusal.";
constexpr std::size_t kLongestFleetCode = 64, kKeyIdDigits = 16;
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

// Codes and key ids reach terminals and metric labels.
std::string fleet_word(const Json& value, std::size_t longest) {
  std::string word = value.text().substr(0, longest);
  std::ranges::replace_if(word, [](char c) { return (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '_'; }, '?');
  return word;
}

std::optional<Nanoseconds> fleet_time(const Json& value) {
  const auto at = parse_time(value.text());
  // Below this bound, adding an announced interval cannot overflow.
  return at && *at >= 0 && *at <= INT64_MAX / 2 ? std::optional(Nanoseconds(*at)) : std::nullopt;
}

Json stamp_json(const ReportStamp& stamp) {
  return Json::Fields{{"spool", std::uint64_t{stamp.spool}},
                      {"run", stamp.run},
                      {"monotonic_ms", stamp.monotonic_ms},
                      {"next_sequence", stamp.next_sequence},
                      {"wall", seconds_or_null(stamp.wall)}};
}

ReportStamp stamp_from_json(const Json& fields) {
  ReportStamp stamp{static_cast<std::uint32_t>(fields["spool"].count()), fields["run"].count(),
                    fields["monotonic_ms"].count(), fields["next_sequence"].count()};
  if (!fields["wall"].is_null()) stamp.wall = std::chrono::seconds(static_cast<std::uint32_t>(fields["wall"].count()));
  return stamp;
}

Json hold_json(const FleetHold& hold) {
  Json::Fields fields{{"code", hold.code},
                      {"subject", std::uint64_t{hold.subject}},
                      {"records", hold.records},
                      {"at", format_time(hold.at.count())}};
  if (hold.last_on_stick != 0) fields.emplace_back("last_on_stick", hold.last_on_stick);
  if (!hold.other_codes.empty()) fields.emplace_back("other_codes", json_list(hold.other_codes));
  if (hold.oldest > Nanoseconds(0)) fields.emplace_back("oldest", stored_time_json(hold.oldest));
  return fields;
}

void read_contact_fields(const Json& fields, FleetContact& contact) {
  for (const Json& hold : fields["held"].list()) {
    if (contact.holds.size() == kMostFleetHolds || hold["code"].text().empty()) break;
    contact.holds.push_back({fleet_word(hold["code"], kLongestFleetCode),
                             static_cast<std::uint16_t>(hold["subject"].count()),
                             std::min<std::uint64_t>(hold["records"].count(), UINT32_MAX),
                             fleet_time(hold["at"]).value_or(contact.at), hold["last_on_stick"].count()});
    contact.holds.back().oldest = stored_time(hold["oldest"]);
    for (const Json& code : hold["other_codes"].list())
      contact.holds.back().add_code(fleet_word(code, kLongestFleetCode));
  }
  contact.progress = {fleet_time(fields["report_at"]).value_or(Nanoseconds(0)),
                      fields["settled"].count(),
                      fields["released"].flag(),
                      fields["settled_bytes"].count(),
                      fields["unloaded"].count(),
                      fields["confirmed"].count()};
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
  if (fields["stamp"].is_fields()) health.stamp = stamp_from_json(fields["stamp"]);
  for (const auto& [name, count] : fields["quarantine_reasons"].fields())
    health.quarantine_reasons[reason_from_text(name).value_or(Reason::none)] += count.count();
  health.takes_messages = fields["takes_messages"].flag();
  if (fields["totals"].is_fields()) health.totals = totals_from_json(fields["totals"]);
  if (fields["keeps_delivered"].flag()) {
    RefillReport& refill = health.refill.emplace();
    if (const auto since = fleet_time(fields["kept_since"]))
      refill.kept_since = std::chrono::ceil<std::chrono::seconds>(*since);
  }
  // Other clients can write to the bucket, so the limits of a bundle are applied again.
  return decode_health(encode_health(health));
}

std::optional<FleetContact> parse_fleet_value(std::string_view value, std::string_view prefix) {
  const auto parsed = value.size() <= kLongestFleetValue ? parse_json(value) : std::nullopt;
  if (!parsed) return std::nullopt;
  const Json& fields = *parsed;
  const auto at = fleet_time(fields["at"]);
  if (!at) return std::nullopt;
  FleetContact contact{fields["site"].text(), *at, std::nullopt, fields["by_stick"].flag(),
                       fleet_word(fields["gateway_key"], kKeyIdDigits)};
  if (prefix == kReportPrefix) {
    contact.health = health_from_json(fields);
    contact.former_spool = static_cast<std::uint32_t>(fields["former_spool"].count());
    if (contact.health && contact.health->totals)
      contact.bound =
          std::make_shared<DeviceBound>(bound_from_json(fields["complete"], contact.health->quarantined > 0));
  } else if (prefix == kContactPrefix) {
    read_contact_fields(fields, contact);
  } else {
    contact.refused = fleet_word(fields["code"], kLongestFleetCode);
    contact.authentic = fields["authentic"].flag();
    if (contact.refused.empty()) return std::nullopt;
  }
  return contact;
}

std::string_view fleet_key_prefix(const FleetContact& value) {
  if (value.health) return kReportPrefix;
  return value.refused.empty() ? kContactPrefix : kRefusalPrefix;
}

std::optional<FleetContact>& fleet_slot(FleetEntry& entry, std::string_view prefix) {
  if (prefix == kReportPrefix) return entry.report;
  return prefix == kContactPrefix ? entry.contact : entry.refusal;
}

}  // namespace

std::optional<FleetContact>& FleetEntry::slot_of(const FleetContact& value) {
  return fleet_slot(*this, fleet_key_prefix(value));
}

std::optional<Nanoseconds> FleetEntry::last_contact() const {
  return std::max(report ? std::optional(report->at) : std::nullopt,
                  contact ? std::optional(contact->at) : std::nullopt);
}

std::optional<FleetContact> FleetEntry::open_refusal(Nanoseconds now) const {
  // No contact could follow a time that a wrong clock has put into the future.
  const bool is_open = refusal && refusal->at > last_contact() && refusal->at < now + kGatewayClockSkew;
  return is_open ? refusal : std::nullopt;
}

std::string FleetEntry::gateway_key() const {
  if (contact && (!report || contact->at > report->at) && !contact->gateway_key.empty()) return contact->gateway_key;
  return report ? report->gateway_key : "";
}

FleetProgress FleetEntry::progress() const {
  const Nanoseconds report_at = report ? report->at : Nanoseconds(0);
  return contact && contact->progress.report_at == report_at ? contact->progress : FleetProgress{report_at};
}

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
  Json::Fields reasons;
  reasons.reserve(values.quarantine_reasons.size());
  for (const auto& [reason, count] : values.quarantine_reasons) reasons.emplace_back(reason_text(reason), count);
  add("quarantine_reasons", std::move(reasons));
  add("disk_bytes", values.disk_bytes);
  add("disk_free_bytes", values.disk_free_bytes);
  add("budget_bytes", count_or_null(values.budget_bytes));
  add("budget_left_bytes", count_or_null(values.budget_left));
  add("next_contact_seconds", seconds_or_null(values.next_contact_in));
}

void FleetHold::add_code(std::string_view other) {
  const bool is_new = !other.empty() && other != code && std::ranges::count(other_codes, other) == 0;
  if (is_new && other_codes.size() < kMostOtherCodes) other_codes.emplace_back(other);
}

std::string fleet_key(const std::string& fingerprint, const FleetContact& contact) {
  return std::string(fleet_key_prefix(contact)) + fingerprint;
}

std::string fleet_value(const FleetContact& contact) {
  Json::Fields fields{{"site", contact.site}, {"at", format_time(contact.at.count())}};
  if (contact.by_stick) fields.emplace_back("by_stick", true);
  if (!contact.gateway_key.empty()) fields.emplace_back("gateway_key", contact.gateway_key);
  if (contact.health) {
    append_health_fields(fields, contact.health.copy());
    if (contact.health->takes_messages) fields.emplace_back("takes_messages", true);
    if (const std::optional<RefillReport>& refill = contact.health->refill) {
      fields.emplace_back("keeps_delivered", true);
      if (refill->kept_since) fields.emplace_back("kept_since", format_time(Nanoseconds(*refill->kept_since).count()));
    }
    if (contact.health->stamp) fields.emplace_back("stamp", stamp_json(*contact.health->stamp));
    if (contact.former_spool != kUnknownSpool) fields.emplace_back("former_spool", std::uint64_t{contact.former_spool});
    if (contact.health->totals) fields.emplace_back("totals", totals_json(*contact.health->totals));
    if (contact.bound) fields.emplace_back("complete", bound_json(*contact.bound));
  }
  if (!contact.holds.empty()) fields.emplace_back("held", json_list(contact.holds, hold_json));
  if (contact.progress.settled > 0 || contact.progress.released || contact.progress.confirmed > 0) {
    fields.emplace_back("report_at", format_time(contact.progress.report_at.count()));
    fields.emplace_back("settled", contact.progress.settled);
    fields.emplace_back("settled_bytes", contact.progress.settled_bytes);
    fields.emplace_back("released", contact.progress.released);
    if (contact.progress.unloaded > 0) fields.emplace_back("unloaded", contact.progress.unloaded);
    if (contact.progress.confirmed > 0) fields.emplace_back("confirmed", contact.progress.confirmed);
  }
  if (!contact.refused.empty()) {
    fields.emplace_back("code", contact.refused);
    fields.emplace_back("authentic", contact.authentic);
  }
  return json_text(std::move(fields));
}

void apply_fleet_value(FleetEntries& entries, std::string_view key, std::string_view value,
                       UnreadableValue unreadable) {
  const std::string_view prefix = key.substr(0, key.rfind('.') + 1);
  const bool is_balance = is_balance_prefix(prefix);
  if (!is_balance && prefix != kReportPrefix && prefix != kContactPrefix && prefix != kRefusalPrefix) return;
  key.remove_prefix(prefix.size());
  if (key.size() != kFingerprintDigits) return;
  std::optional<FleetContact> parsed = is_balance ? std::nullopt : parse_fleet_value(value, prefix);
  const std::optional<Json> fields =
      is_balance && value.size() <= kLongestFleetValue ? parse_json(value) : std::nullopt;
  if (!parsed && !fields && unreadable == UnreadableValue::is_skipped) return;
  const auto place = entries.try_emplace(std::string(key)).first;
  FleetEntry& entry = place->second;
  if (is_balance) {
    apply_balance_value(entry.balance, prefix, fields.value_or(Json()));
  } else {
    fleet_slot(entry, prefix) = std::move(parsed);
  }
  if (!entry.report && !entry.contact && !entry.refusal && entry.balance.is_empty()) entries.erase(place);
}

}  // namespace holdfast

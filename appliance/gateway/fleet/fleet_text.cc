#include "appliance/gateway/fleet/fleet_text.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "appliance/gateway/fleet/balance_text.h"
#include "appliance/service/status/refill_answer.h"
#include "appliance/service/status/status_text.h"
#include "forwarder/bundle/refusal.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// The usual texts of these codes address the device's operator.
constexpr auto kRefusalPhrases = std::to_array<Code>({
    {"gateway_key_unknown", "the bundles are encrypted for a key that this gateway does not have",
     "put that key back into `key_files`, or give the device the current public key"},
    {"site_refused", "the site in the bundles is not the enrolled one",
     "correct `site` on the device, or its line in the devices file"},
    {"device_unknown", "the key is not enrolled", "if the device is yours, add it to the devices file"},
    {"subject_forbidden", "a subject is not allowed for the device", "allow it with `holdfast gateway subjects`"},
    {"gateway_no_route", "no route matches a subject", "add a `[[route]]` for it"},
});

// "slow_disk" becomes "slow disk".
std::string code_in_words(std::string_view code) {
  std::string words(code);
  std::ranges::replace(words, '_', ' ');
  return words;
}

Json time_or_null(std::optional<Nanoseconds> time) {
  return time ? Json(format_time(time->count())) : Json();
}

Json fleet_row_answer(const FleetRow& row, std::optional<Nanoseconds> until) {
  Json::Fields fields{{"site", row.site},
                      {"fingerprint", row.fingerprint},
                      {"state", fleet_state_name(row.state)},
                      {"late", row.state == FleetState::late},
                      {"last_contact", time_or_null(row.last_contact)},
                      {"expected_by", time_or_null(row.expected_by)},
                      {"reported_at", time_or_null(row.reported_at)}};
  constexpr std::size_t kFieldsOfARow = 41;
  fields.reserve(kFieldsOfARow);
  append_health_fields(fields, row.health);
  append_balance_fields(fields, row);
  fields.emplace_back("verdict", verdict_name(until ? row.verdict(*until) : row.verdict()));
  if (row.is_removed) fields.emplace_back("removed", true);
  fields.emplace_back("refused", json_list(row.refused));
  fields.emplace_back("unconfirmed", json_list(row.unconfirmed));
  fields.emplace_back("unloaded_records", row.health ? Json(row.unloaded) : Json());
  fields.emplace_back("gateway_key", row.gateway_key.empty() ? Json() : Json(row.gateway_key));
  fields.emplace_back("takes_messages", row.health ? Json(row.health->takes_messages) : Json());
  fields.emplace_back("outbox_waiting", row.outbox_waiting ? Json(std::uint64_t{*row.outbox_waiting}) : Json());
  fields.emplace_back("messages_on_device", row.outbox_waiting ? Json(std::uint64_t{row.messages_on_device}) : Json());
  fields.emplace_back("keeps_delivered", row.health ? Json(row.health->refill.has_value()) : Json());
  fields.emplace_back("kept_since", time_or_null(row.kept_since()));
  fields.emplace_back("refills", json_list(row.refills, refill_json));
  Json answer(std::move(fields));
  if (row.reported() != Health::ok) answer.set("health", health_name(row.reported()));
  if (row.is_unknown()) answer.set("health", Json());
  return answer;
}

// The devices that one alert is about.
struct SiteList {
  static constexpr std::size_t kMostNamed = 3;

  void add(const FleetRow& row) {
    if (last == &row) return;
    last = &row;
    if (first == nullptr) first = &row;
    if (count++ < kMostNamed) named.push_back(row.label());
  }
  // "device a", "devices a and b", or "devices a, b, c and 5 more".
  std::string text() const {
    if (count == 1) return "device " + named.front();
    const bool has_more = count > named.size();
    return fmt::format("devices {} and {}", fmt::join(named.begin(), named.end() - (has_more ? 0 : 1), ", "),
                       has_more ? count_text(count - named.size()) + " more" : named.back());
  }

  std::vector<std::string> named;
  std::uint64_t count = 0;
  const FleetRow *first = nullptr, *last = nullptr;
};

// The devices whose records are refused or held for one kind of cause.
struct HeldSites {
  void add(const FleetRow& row, const std::string& code) {
    const bool is_on_stick = std::ranges::count(row.on_stick, code) > 0;
    all.add(row);
    (is_on_stick ? on_stick : by_link).add(row);
    severity = std::max(severity, severity_of(code));
  }

  SiteList all, by_link, on_stick;
  Health severity = Health::waiting;
};

// The device's alerts, except those for which the gateway has a loss alert. The row has a report.
std::vector<std::string> codes_beside_losses(const FleetRow& row) {
  std::vector<std::string> codes = row.health->holds;
  const std::vector<std::string> losses = row.balance.loss_codes();
  std::erase_if(codes, [&](const std::string& code) {
    const AlertType type = AlertCode::find(code).type();
    const bool is_counted = type.group == AlertGroup::spool && type.effect == DataEffect::loss;
    return std::ranges::count(losses, code) > 0 || (is_counted && row.balance.records(LossGroup::gone) > 0);
  });
  return codes;
}

// While the gateway refuses a device's records, its alerts about delivery only repeat that.
bool has_fault_among(const std::vector<std::string>& codes, const FleetRow& row, const AwaitedTargets& awaited) {
  const bool is_held = !row.refused.empty() || awaited.contains(&row);
  return !row.health->waiting && std::ranges::any_of(codes, [&](const std::string& code) {
    const AlertType type = AlertCode::find(code).type();
    return !is_held || type.group != AlertGroup::target || type.effect != DataEffect::none;
  });
}

std::string faults_text(const SiteList& failing) {
  std::string text = fmt::format("{} report{} a fault", failing.text(), failing.count == 1 ? "s" : "");
  return fmt::format("{} ({}{})", text, failing.count == 1 ? "" : failing.first->label() + ": ",
                     join_each(codes_beside_losses(*failing.first), "; ", device_alert_phrase));
}

std::string quarantine_counts(const DeviceHealth& health, std::string_view (*name_of)(Reason)) {
  std::vector<std::string> reasons;
  reasons.reserve(health.quarantine_reasons.size());
  for (const auto& [reason, count] : health.quarantine_reasons) {
    const bool is_all = count == health.quarantined && health.quarantine_reasons.size() == 1;
    reasons.push_back(fmt::format("{}{}", is_all ? "" : count_text(count) + ' ', name_of(reason)));
  }
  const std::string total = count_text(health.quarantined);
  return reasons.empty() ? total : fmt::format("{} ({})", total, fmt::join(reasons, ", "));
}

Json answer_without_devices(const FleetView& view) {
  const FleetTotals& totals = view.totals;
  Json answer;
  answer.set("now", time_or_null(view.now));
  Json::Fields sums{{"devices", totals.devices},
                    {"late", totals.late},
                    {"alert", totals.alert},
                    {"never_seen", totals.never_seen},
                    {"ok", totals.ok},
                    {"attention", totals.attention},
                    {"waiting", totals.waiting},
                    {"unknown", totals.unknown},
                    {"backlog_records", totals.backlog_records},
                    {"backlog_bytes", totals.backlog_bytes},
                    {"quarantined", totals.quarantined},
                    {"refused", totals.refused}};
  append_balance_fields(sums, totals);
  answer.set("totals", std::move(sums));
  Json::Fields keys;
  keys.reserve(totals.gateway_keys.size());
  for (const auto& [key, devices] : totals.gateway_keys) keys.emplace_back(key.empty() ? "unknown" : key, devices);
  answer.set("gateway_keys", std::move(keys));
  return answer;
}

}  // namespace

std::string device_alert_phrase(std::string_view code) {
  const std::string_view phrase = AlertCode::find(code).type().phrase;
  return phrase.empty() ? code_in_words(code) : std::string(phrase);
}

bool is_gateway_code(std::string_view code) {
  return std::ranges::any_of(bundle_codes(), [code](const Code& own) { return own.code == code; });
}

Alert explain_refusal(std::string_view code) {
  const auto found =
      std::ranges::find(kRefusalPhrases, code, [](const Code& one) { return std::string_view(one.code); });
  const Code& texts = found == kRefusalPhrases.end() ? code_named(code) : *found;
  return {"", "", *texts.cause == '\0' ? code_in_words(code) : texts.cause, texts.remedy, severity_of(code)};
}

void stream_fleet_answer(const FleetView& view, const JsonTextSink& sink) {
  const auto device = [&](std::size_t row) { return fleet_row_answer(view.rows[row], std::nullopt); };
  stream_pretty_json(answer_without_devices(view).fields(), {"devices", view.rows.size(), device}, sink);
}

Json fleet_answer(const FleetView& view, std::optional<Nanoseconds> until) {
  Json answer = answer_without_devices(view);
  answer.set("devices", json_list(view.rows, [until](const FleetRow& row) { return fleet_row_answer(row, until); }));
  return answer;
}

std::string fleet_summary(const FleetTotals& totals) {
  std::string text = counted(totals.devices, "device");
  const char* separator = ": ";
  const std::uint64_t well = totals.alert + totals.ok - totals.attention - totals.waiting - totals.unknown;
  for (const auto& [count, words] :
       {std::pair{totals.late, "late"},
        std::pair{totals.attention, totals.attention == 1 ? "needs attention" : "need attention"},
        std::pair{totals.waiting, "waiting"}, std::pair{totals.unknown, "unknown"},
        std::pair{totals.never_seen, "never seen"}, std::pair{well, "ok"}}) {
    if (count > 0) text += fmt::format("{}{} {}", std::exchange(separator, ", "), count_text(count), words);
  }
  return text;
}

std::string fleet_state_text(const FleetRow& row, Nanoseconds now) {
  if (row.state == FleetState::late) return "late by " + duration_text(now - row.expected_by.value_or(now));
  if (row.is_unknown()) return "unknown";
  return row.state == FleetState::never_seen ? "never seen" : health_text(row.reported());
}

std::string quarantine_text(const DeviceHealth& health) {
  return quarantine_counts(health, reason_text);
}

std::string quarantine_in_words(const DeviceHealth& health) {
  return quarantine_counts(health, reason_phrase);
}

std::string_view reason_phrase(Reason reason) {
  using Phrase = std::pair<Reason, std::string_view>;
  static constexpr auto kPhrases = std::to_array<Phrase>({
      {Reason::no_identity, "without an id"},
      {Reason::no_route, "without a matching route"},
      {Reason::too_large, "too large for the device"},
      {Reason::undecodable_headers, "with unreadable headers"},
      {Reason::payload_omitted, "without a payload"},
      {Reason::not_json, "not valid JSON"},
      {Reason::field_missing, "without the id field"},
      {Reason::field_null, "with null as the id"},
      {Reason::field_object, "with an object as the id"},
      {Reason::field_array, "with an array as the id"},
      {Reason::field_empty, "with an empty id"},
      {Reason::identity_too_long, "with an overlong id"},
      {Reason::field_absurd_number, "with an overlong number as the id"},
      {Reason::field_repeated, "with a repeated id field"},
      {Reason::no_provenance, "without a provenance"},
      {Reason::bad_row, "not a valid row"},
      {Reason::conflict, "with the id of a different record"},
      {Reason::duplicate_record, "stored before"},
      {Reason::duplicate, "received before"},
      {Reason::damaged, "damaged on the disk"},
      {Reason::unopenable, "impossible to decrypt"},
      {Reason::undecodable, "in an unknown format"},
      {Reason::unfiled, "impossible to store as a file"},
      {Reason::rejected, "invalid for a target"},
      {Reason::oversize, "too large for a target"},
      {Reason::unencodable, "unsuitable for a target's protocol"},
      {Reason::exists_otherwise, "in conflict with a record at a target"},
      {Reason::bad_time, "without a readable time"},
      {Reason::partly_stored, "refused in part by a target"},
      {Reason::discarded, "discarded by an operator"},
      {Reason::expired, "not delivered in time"},
  });
  const auto found = std::ranges::find(kPhrases, reason, &Phrase::first);
  return found == kPhrases.end() ? "for an unknown reason" : found->second;
}

std::string targets_text(const std::vector<std::string>& names) {
  if (names.size() < 2) return fmt::format("target {}", fmt::join(names, ""));
  return fmt::format("targets {} and {}", fmt::join(names.begin(), names.end() - 1, ", "), names.back());
}

bool has_own_fault(const FleetRow& row, const AwaitedTargets& awaited) {
  return row.health && has_fault_among(codes_beside_losses(row), row, awaited);
}

bool depends_only_on_hub(const FleetRow& row, const AwaitedTargets& awaited) {
  return row.on_stick.empty() && std::ranges::none_of(row.refused, is_gateway_code) &&
         !(row.health && has_fault_among(row.health->holds, row, awaited));
}

std::vector<Alert> fleet_alerts(const FleetView& view, const AwaitedTargets& awaited,
                                const std::set<std::string>& explained) {
  std::map<std::vector<std::string>, SiteList> by_targets;
  std::map<std::string_view, HeldSites> refused;  // by the gateway's own codes
  HeldSites held;
  SiteList late, failing;
  for (const FleetRow& row : view.rows) {
    for (const std::string& code : row.refused) (is_gateway_code(code) ? refused[code] : held).add(row, code);
    if (row.state == FleetState::late) late.add(row);
    if (const auto found = awaited.find(&row); found != awaited.end()) by_targets[found->second].add(row);
    if (has_own_fault(row, awaited)) failing.add(row);
  }
  std::vector<Alert> alerts = balance_alerts(view);
  for (const auto& [code, sites] : refused) {
    Alert& alert = alerts.emplace_back(explain_refusal(code));
    alert.code = "devices_refused";
    alert.cause = known_code(code);
    alert.problem = fmt::format("records of {} are refused: {}", sites.all.text(), alert.problem);
    if (sites.on_stick.count > 0)
      alert.action += alert.action.empty() ? "unload the stick again" : ", then unload the stick again";
  }
  for (const auto& [names, sites] : by_targets) {
    if (std::ranges::all_of(names, [&](const std::string& name) { return explained.contains(name); })) continue;
    alerts.push_back({kDevicesHeld, "",
                      fmt::format("{} {} not taken records of {}", targets_text(names),
                                  names.size() == 1 ? "has" : "have", sites.text()),
                      "repair the target, and the records are sent again", held.severity});
  }
  if (held.by_link.count > 0 && by_targets.empty())
    alerts.push_back({kDevicesHeld, "",
                      fmt::format("records of {} wait for a retry after a target failed, and no target of this gateway "
                                  "reports a failure now",
                                  held.by_link.text()),
                      "wait, or run `holdfast target kick NAME` on the device to retry at once", held.severity});
  if (held.on_stick.count > 0)
    alerts.push_back(
        {kDevicesHeld, "",
         fmt::format("records of {} are still on a stick, because a target did not take them", held.on_stick.text()),
         "once the target works, unload the stick again with `holdfast carry unload`", held.severity});
  if (late.count > 0)
    alerts.push_back({"devices_late", "", fmt::format("{} {} late", late.text(), late.count == 1 ? "is" : "are"),
                      "check power and uplink, or unload a stick"});
  if (failing.count > 0)
    alerts.push_back({"devices_need_attention", "", faults_text(failing),
                      "run `holdfast status` there, which gives the remedy", Health::attention, false,
                      "the device's own status says which records are affected"});
  return alerts;
}

}  // namespace holdfast

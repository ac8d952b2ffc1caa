#include "appliance/fleet/alert_phrases.h"

#include <algorithm>
#include <array>
#include <utility>

#include "forwarder/bundle/refusal.h"

namespace holdfast {
namespace {

using CodePhrase = std::pair<std::string_view, std::string_view>;

constexpr auto kDeviceAlertPhrases = std::to_array<CodePhrase>({
    {"budget_wasted", "failed attempts have used up its budget"},
    {"config_changed", "its configuration has changed but was not reloaded"},
    {"duplicate_unexpected", "a target discarded new records as duplicates"},
    {"intake_paused", "it is full and accepts no messages"},
    {"lane_on_hold", "a target holds some of its subjects"},
    {"lost", "records were lost"},
    {"mqtt_client_id_conflict", "another MQTT client uses its client id"},
    {"mqtt_messages_dropped", "QoS 0 messages were dropped"},
    {"mqtt_session_lost", "its MQTT broker lost the session and any queued messages"},
    {"mqtt_state_unsaved", "it cannot save its MQTT subscriptions or sessions"},
    {"mqtt_subscription_refused", "its MQTT broker refused a subscription"},
    {"quarantine", "records are in quarantine"},
    {"quarantine_full", "its quarantine is full"},
    {"record_exceeds_budget", "a record is larger than its budget"},
    {"records_evicted", "records were dropped to make space"},
    {"records_expired", "records expired before delivery"},
    {"site_changed", "it has records from a former site name"},
    {"slow_disk", "its disk is slow"},
    {"source_differs", "a source's stream has changed"},
    {"source_file_blocked", "a dropped file cannot be taken"},
    {"source_file_lost", "another program removed a dropped file before it was stored"},
    {"source_file_too_large", "a dropped file is too large"},
    {"source_hung", "a source hangs"},
    {"source_no_stream", "a source's stream is missing"},
    {"source_not_connected", "a source is not connected"},
    {"source_on_hold", "a source is blocked"},
    {"source_requests_refused", "it refuses a producer's requests"},
    {"source_state_unsaved", "a source cannot save its state"},
    {"spool_nearly_full", "its spool is nearly full"},
    {"target_at_risk", "a target may lose records"},
    {"target_gone", "records wait for a target that was removed"},
    {"target_held", "an operator has paused a target"},
    {"target_hung", "a target hangs"},
    {"target_left_behind", "an optional target has missed records"},
    {"target_not_reached", "a target has not been reached"},
    {"target_not_ready", "a target lacks a usable table or stream"},
    {"target_on_hold", "delivery to a target fails"},
    {"target_rejects_all", "a target rejects all records"},
    {"unsafe_file_system", "its file system can lose records"},
    {"uplink_clock_untrusted", "its clock is not synchronised"},
    {"uplink_state", "it cannot record an uplink's spending"},
});

// The usual texts of these codes address the device's operator.
constexpr auto kRefusalPhrases = std::to_array<CodePhrase>({
    {"gateway_key_unknown",
     "the bundles are encrypted for a key that this gateway does not have; put that key back into `key_files`, or give "
     "the device the current public key"},
    {"site_refused",
     "the site in the bundles is not the enrolled one; correct `site` on the device, or its line in the devices file"},
    {"device_unknown", "the key is not enrolled; if the device is yours, add it to the devices file"},
    {"subject_forbidden", "a subject is not allowed for the device; extend its line in the devices file"},
    {"gateway_no_route", "no route matches a subject; add a `[[route]]` for it"},
});

}  // namespace

std::string code_in_words(std::string_view code) {
  std::string words(code);
  std::ranges::replace(words, '_', ' ');
  return words;
}

std::string device_alert_phrase(std::string_view code) {
  const auto found = std::ranges::find(kDeviceAlertPhrases, code, &CodePhrase::first);
  return found == kDeviceAlertPhrases.end() ? code_in_words(code) : std::string(found->second);
}

bool is_gateway_code(std::string_view code) {
  return std::ranges::any_of(bundle_codes(), [code](const Code& own) { return own.code == code; });
}

Alert explain_refusal(std::string_view code) {
  const auto found = std::ranges::find(kRefusalPhrases, code, &CodePhrase::first);
  const std::string_view text = found == kRefusalPhrases.end() ? code_text(code) : found->second;
  return with_separate_action({"", "", text.empty() ? code_in_words(code) : std::string(text), "", severity_of(code)});
}

std::string detail_beyond_code(std::string_view code, std::string detail) {
  const std::string text(code_text(code));
  if (text.empty()) return detail;
  for (const std::string& repeat : {", " + text, ": " + text, " (" + text + ')', text}) {
    if (const std::size_t at = detail.find(repeat); at != std::string::npos) detail.erase(at, repeat.size());
  }
  // Another cause can have the same remedy.
  const std::string remedy = text.substr(std::min(text.find("; "), text.size()));
  if (detail.ends_with(remedy)) detail.erase(detail.size() - remedy.size());
  return detail;
}

Alert with_separate_action(Alert alert) {
  const std::size_t end = alert.problem.find("; ");
  if (!alert.action.empty() || end == std::string::npos) return alert;
  // A detail in parentheses may have a semicolon of its own.
  const std::string_view cause = std::string_view(alert.problem).substr(0, end);
  if (std::ranges::count(cause, '(') > std::ranges::count(cause, ')')) return alert;
  alert.action = alert.problem.substr(end + 2);
  alert.problem.erase(end);
  return alert;
}

}  // namespace holdfast

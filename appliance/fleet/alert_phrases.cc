#include "appliance/fleet/alert_phrases.h"

#include <algorithm>
#include <array>
#include <utility>

#include "forwarder/bundle/refusal.h"

namespace holdfast {
namespace {

using CodePhrase = std::pair<std::string_view, std::string_view>;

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
  const auto found = std::ranges::find(kAlertTypes, code, &AlertType::code);
  return found == kAlertTypes.end() || found->phrase.empty() ? code_in_words(code) : std::string(found->phrase);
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

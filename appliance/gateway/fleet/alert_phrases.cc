#include "appliance/gateway/fleet/alert_phrases.h"

#include <algorithm>
#include <array>

#include "forwarder/bundle/refusal.h"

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

}  // namespace

std::string code_in_words(std::string_view code) {
  std::string words(code);
  std::ranges::replace(words, '_', ' ');
  return words;
}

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

}  // namespace holdfast

#include "spool/record/credential_rule.h"

#include <algorithm>
#include <array>
#include <span>

#include "spool/base/ascii.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

constexpr auto kCredentialEndings = std::to_array<std::string_view>(
    {"apikey", "auth", "authentication", "authorization", "bearer", "cookie", "credential", "credentials", "jwt",
     "passcode", "passphrase", "passwd", "password", "psk", "pwd", "secret", "token"});
// These need something before them, and a value that is not small.
constexpr auto kAmbiguousEndings = std::to_array<std::string_view>({"key", "session"});
// These name a record or its place.
constexpr auto kDataEndings = std::to_array<std::string_view>(
    {"cachekey",    "correlationkey", "dedupkey",       "deduplicationkey", "eventkey",  "fencingtoken", "groupkey",
     "holdfastkey", "hotkey",         "idempotencykey", "idempotencytoken", "kafkakey",  "messagekey",   "metrickey",
     "monkey",      "msgkey",         "objectkey",      "orderingkey",      "pagetoken", "partitionkey", "primarykey",
     "publickey",   "recordkey",      "routingkey",     "rowkey",           "sensorkey", "shardkey",     "sortkey",
     "turkey"});

// With a value that is a name, these say whose reading it is. Without them, the readings of several would merge.
constexpr auto kOriginEndings =
    std::to_array<std::string_view>({"chargingsession", "devicekey", "nodekey", "sitekey", "stationkey"});
constexpr std::size_t kShortestRandomSecret = 16, kLongestNameOfParts = 23;

// Such as "pump7", "greenhouse-north-01" or a MAC address.
bool has_shape_of_name(std::string_view value) {
  const auto separators = std::ranges::count_if(value, [](char c) { return c == '-' || c == '_' || c == ':'; });
  return value.size() < kShortestRandomSecret || (value.size() <= kLongestNameOfParts && separators >= 2);
}

bool has_ending_among(std::string_view letters, std::span<const std::string_view> endings) {
  return std::ranges::any_of(endings, [letters](std::string_view ending) { return letters.ends_with(ending); });
}

bool has_shape_of_token(std::string_view value) {
  return value.starts_with("Bearer ") || (value.starts_with("eyJ") && std::ranges::count(value, '.') >= 2);
}

}  // namespace

bool is_small_value(std::string_view value) {
  constexpr std::size_t kLongestSmallNumber = 5;
  constexpr auto kOutcomes =
      std::to_array<std::string_view>({"true", "false", "yes", "no", "ok", "pass", "passed", "fail", "failed"});
  if (std::ranges::any_of(kOutcomes, [value](std::string_view word) { return equal_ignoring_case(value, word); }))
    return true;
  return !value.empty() && (value.size() <= kLongestSmallNumber || std::ranges::count(value, '.') == 1) &&
         value.find_first_not_of("-.0123456789") == std::string_view::npos;
}

bool is_credential(std::string_view name, std::string_view value) {
  if (has_shape_of_token(value)) return !is_id_header(name);
  std::array<char, 64> buffer{};
  std::string_view letters;
  bool has_credential_word = false;
  for (std::size_t at = name.size() - std::min(name.size(), buffer.size()); at < name.size(); ++at) {
    const char c = ascii_lower(name[at]);
    if (c >= 'a' && c <= 'z') {
      buffer[letters.size()] = c;
      letters = {buffer.data(), letters.size() + 1};
    } else if (c == '%') {
      at += 2;
    } else if (equal_ignoring_case(name.substr(0, 2), "x-")) {
      has_credential_word = has_credential_word || has_ending_among(letters, kCredentialEndings);
    }
  }
  if (letters == "auth" && (value.size() == 1 || value == "true" || value == "false")) return false;  // a door's flag
  if (has_ending_among(letters, kCredentialEndings)) return !has_ending_among(letters, kDataEndings);
  const bool is_ambiguous =
      has_credential_word || letters == "pass" || letters == "pw" || letters.ends_with("sessid") ||
      letters == "jsessionid" || letters == "xsessionid" ||
      (has_ending_among(letters, kAmbiguousEndings) && std::ranges::count(kAmbiguousEndings, letters) == 0);
  if (is_ambiguous && !has_credential_word && has_ending_among(letters, kOriginEndings))
    return !has_shape_of_name(value) && !is_small_value(value);
  return is_ambiguous && !is_small_value(value) && !has_ending_among(letters, kDataEndings) &&
         !equal_ignoring_case(name.substr(0, 3), "ce-");
}

bool is_credential_parameter(std::string_view name, std::string_view value) {
  const std::string lower = in_lower_case(name);
  // A short `sig` is a signal's strength.
  const bool is_signature =
      (lower == "sig" && value.size() >= kShortestRandomSecret) || lower == "hmac" || lower.ends_with("signature");
  return (is_signature && !is_small_value(value)) || is_credential(name, value);
}

}  // namespace holdfast

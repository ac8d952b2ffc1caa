// The JSON of HTTP answers: their door to Boost.JSON.
#include <boost/json.hpp>

#include "crypto/text.h"
#include "forwarder/encoding/json_document.h"
#include "forwarder/targets/http/http_readback.h"
#include "forwarder/targets/http/http_verdict.h"
#include "forwarder/targets/http/oauth2_token.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

namespace json = boost::json;

constexpr double kMostSeconds = 24 * 60 * 60;
constexpr std::size_t kMaxResponseDepth = 16;

std::optional<Nanoseconds> time_of(const json::value& said) {
  const json::value& asked = json_member(said, "retry_after");
  if (!asked.is_number()) return std::nullopt;
  const double seconds = asked.to_number<double>();
  if (!(seconds >= 0 && seconds <= kMostSeconds)) return std::nullopt;
  return std::chrono::duration_cast<Nanoseconds>(std::chrono::duration<double>(seconds));
}

Outcome outcome_of(std::string_view verdict, const json::value& said) {
  if (verdict == "accepted") return accepted();
  if (verdict == "duplicate") return accepted(OutcomeKind::duplicate);
  if (verdict == "conflict") return rejected(Reason::exists_otherwise);
  if (verdict == "rejected") return rejected(Reason::rejected);
  if (verdict == "too_large") return rejected(Reason::oversize);
  if (verdict == "retry") return retry("refused", time_of(said));
  return hold_lane("unknown_verdict");
}

std::string_view text_of(const json::value& said, const char* name) {
  return json_string_view(json_member(said, name));
}

// Some servers send the number as a string.
std::optional<Nanoseconds> token_lifetime(const json::value& response) {
  constexpr double kYearSeconds = 365 * kMostSeconds;
  const json::value& value = json_member(response, "expires_in");
  const double seconds =
      value.is_number() ? value.to_number<double>() : parse_decimal<std::uint32_t>(json_string_view(value)).value_or(0);
  if (!(seconds > 0)) return std::nullopt;
  return std::chrono::ceil<Nanoseconds>(std::chrono::duration<double>(std::min(seconds, kYearSeconds)));
}

}  // namespace

HttpVerdicts parse_http_verdicts(const HttpResponse& response) {
  bool malformed = false;
  const json::value document = parse_json_document(response.body, kMaxResponseDepth, &malformed);
  HttpVerdicts found;
  if (malformed) {
    const std::string type = in_lower_case(response.header("Content-Type").value_or(""));
    found.present = !response.body.empty() && type.find("json") != std::string::npos;
    return found;
  }
  const json::object* root = document.if_object();
  const json::value* verdicts = root == nullptr ? nullptr : root->if_contains("verdicts");
  if (verdicts == nullptr) return found;
  found.present = true;
  if (!verdicts->is_array()) return found;
  for (const json::value& said : verdicts->get_array()) {
    if (!said.is_object()) continue;
    found.verdicts.push_back({std::string(text_of(said, "key")), outcome_of(text_of(said, "verdict"), said)});
  }
  return found;
}

TokenResponse parse_token_response(std::string_view body) {
  const json::value root = parse_json_document(body, kMaxResponseDepth);
  TokenResponse response;
  for (const std::string_view known : {"invalid_request", "invalid_client", "invalid_grant", "invalid_scope",
                                       "unauthorized_client", "unsupported_grant_type", "access_denied"}) {
    if (text_of(root, "error") == known) response.error = known;
  }
  const std::string_view token = text_of(root, "access_token");
  const bool is_printable = std::ranges::all_of(token, [](char c) { return c > ' ' && c <= '~'; });
  if (is_printable) response.token = token;  // `token_type` is ignored: Apigee sends "BearerToken"
  response.lifetime = token_lifetime(root);
  return response;
}

std::optional<Held> parse_held(std::string_view document) {
  const json::value said = parse_json_document(document, kMaxResponseDepth);
  const json::value& copies = json_member(said, "copies");
  if (!copies.is_int64() || copies.get_int64() < 0) return std::nullopt;
  Held held;
  held.copies = static_cast<std::uint64_t>(copies.get_int64());
  const json::value* as_sent = said.get_object().if_contains("as_sent");
  if (as_sent != nullptr && !as_sent->is_bool()) return std::nullopt;
  held.as_sent = as_sent == nullptr || as_sent->get_bool();
  return held;
}

}  // namespace holdfast

#include "appliance/intake/sources/http/relayed_headers.h"

#include <algorithm>
#include <initializer_list>
#include <set>

#include "crypto/plain_digest.h"
#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/record/credential_rule.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

bool mentions_any(std::string_view name, std::initializer_list<std::string_view> parts) {
  return std::ranges::any_of(parts, [&](std::string_view part) { return name.find(part) != std::string_view::npos; });
}

bool may_change_with_attempt(std::string_view name) {
  return mentions_any(name, {"attempt",  "b3",      "baggage", "connection", "content-",  "correlation", "date",
                             "encoding", "expect",  "cf-ray",  "datadog",    "telemetry", "holdfast-",   "idempotency",
                             "nonce",    "request", "retry",   "signature",  "time",      "trace"});
}

// The hash is visible in record keys, so it must not let anybody test guesses of a short password.
std::string without_short_password(const std::string& name, const std::string& value) {
  constexpr std::size_t kShortestToken = 20;
  constexpr std::string_view kBasicScheme = "basic ";
  if (mentions_any(name, {"password"}) && value.size() < kShortestToken) return "";
  if (!in_lower_case(value).starts_with(kBasicScheme)) return value;
  const auto decoded = from_base64(value.substr(kBasicScheme.size()));
  const std::string login(decoded ? as_text(*decoded) : std::string_view());
  const std::string user = login.substr(0, login.find(':'));
  return decoded && login.size() - user.size() <= kShortestToken ? user : value;
}

// Unlike is_credential(), it must never change, because it decides what sender_hash() covers.
bool names_sender(std::string_view name) {
  if (name.starts_with("sec-") || mentions_any(name, {"holdfast-", "idempotency", "proxy-"})) return false;
  if (name.starts_with("ce-") || mentions_any(name, {"event-key", "partition", "routing-key"})) return false;
  return mentions_any(name, {"auth", "cookie", "credential", "key", "password", "secret", "session", "token"});
}

}  // namespace

// A relay loses nothing if it takes a harmless header for one, because its API still gets it.
bool is_relayed_credential(const Header& header) {
  const std::string lower = in_lower_case(header.name);
  const bool has_login_word = names_sender(lower) && !lower.ends_with("author") && !mentions_any(lower, {"keyword"});
  return !lower.starts_with("sec-") && !lower.starts_with("holdfast-") && !lower.starts_with("proxy-") &&
         (has_login_word || is_credential(header.name, header.value));
}

bool describes_client(std::string_view name) {
  const std::string lower = in_lower_case(name);
  return lower == "user-agent" || (lower.starts_with("accept") && lower != "accept-encoding");
}

void remove_hop_by_hop_headers(std::vector<Header>& headers) {
  std::set<std::string> named;
  for (const Header& header : headers) {
    if (!equal_ignoring_case(header.name, "Connection")) continue;
    for (std::string_view rest = header.value; !rest.empty();)
      named.insert(in_lower_case(trim_ends(take_until(rest, ","), kWhiteSpace)));
  }
  std::erase_if(named, [](const std::string& name) {
    return is_id_header(name) || name == "holdfast-priority" || name == "content-encoding";
  });
  if (named.empty()) return;
  std::erase_if(headers, [&](const Header& header) { return named.contains(in_lower_case(header.name)); });
}

std::string sender_hash(const ServerRequest& request) {
  constexpr std::size_t kSenderHashBytes = 8;
  std::multiset<std::string> lines;
  for (const Header& header : request.headers) {
    const std::string name = in_lower_case(header.name);
    if (names_sender(name) || !may_change_with_attempt(name))
      lines.insert(name + ':' + without_short_password(name, header.value));
  }
  const auto hash = blake2b_256({as_bytes(request.method + '\n' + join_each(lines, "\n"))});
  return to_hex(ByteView(hash).first(kSenderHashBytes));
}

}  // namespace holdfast

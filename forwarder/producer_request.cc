#include "forwarder/producer_request.h"

#include <algorithm>
#include <array>

#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

constexpr std::string_view kHasBodyHeader = "Holdfast-Has-Body";

bool payload_equals_query(const Envelope& envelope) {
  return !envelope.payload.empty() && as_text(envelope.payload) == producer_query(envelope);
}

bool has_query_parameter(std::string_view query, std::string_view name) {
  while (!query.empty()) {
    if (std::string_view parameter = take_until(query, "&"); take_until(parameter, "=") == name) return true;
  }
  return false;
}

bool is_credential_parameter(std::string_view name, std::string_view value) {
  static constexpr auto kNames = std::to_array<std::string_view>(
      {"authorization", "bearer", "hmac", "jwt", "pass", "passcode", "passphrase", "psk", "pw", "pwd", "sig"});
  static constexpr auto kEndings =
      std::to_array<std::string_view>({"auth", "cookie", "credential", "credentials", "key", "passwd", "password",
                                       "secret", "sessid", "session_id", "sessionid", "signature", "token"});
  const auto ends_name = [name](std::string_view ending) { return name.ends_with(ending); };
  const bool is_jwt = value.starts_with("eyJ") && std::ranges::count(value, '.') >= 2;
  return is_jwt || std::ranges::count(kNames, name) > 0 || (name != "key" && std::ranges::any_of(kEndings, ends_name));
}

// Elsewhere than in a write, "db" or "p" may be a measured value.
bool belongs_to_reading(std::string_view parameter, bool is_write, bool has_login) {
  static constexpr auto kOfWrites = std::to_array<std::string_view>(
      {"accept_partial", "bucket", "consistency", "db", "extra_label", "no_sync", "org", "orgid", "precision", "rp"});
  const bool has_value = parameter.find('=') != std::string_view::npos;
  const std::string name = in_lower_case(take_until(parameter, "="));
  if (name == "u" || name == "p") return !is_write && !has_login;
  // Browsers add these to get past a cache.
  if (name == "_" || (!has_value && name.starts_with("0."))) return false;
  return !(is_write && std::ranges::count(kOfWrites, name) > 0) && !is_credential_parameter(name, parameter);
}

// Like "series field=1".
bool has_shape_of_point(std::string_view payload) {
  return payload.find_first_of("{[\"") != 0 && payload.find('=', payload.find(' ')) != std::string_view::npos;
}

// The parameters that belong to the reading, or the others.
std::string part_of_query(const Envelope& envelope, bool of_reading) {
  std::string_view query = producer_query(envelope);
  if (query.empty()) return {};
  const bool is_write = is_influx_write_path(producer_path(envelope)) || has_shape_of_point(as_text(envelope.payload));
  const bool has_login = has_query_parameter(query, "u") && has_query_parameter(query, "p");
  std::string part;
  while (!query.empty()) {
    const std::string_view parameter = take_until(query, "&");
    if (!parameter.empty() && of_reading == belongs_to_reading(parameter, is_write, has_login))
      part.append(part.empty() ? "" : "&").append(parameter);
  }
  return part;
}

}  // namespace

std::string producer_path(const Envelope& envelope) {
  if (const auto target = find_header(envelope, kPathHeader)) return std::string(target->substr(0, target->find('?')));
  std::string path = '/' + envelope.subject;
  std::ranges::replace(path, '.', '/');
  return path;
}

std::string_view producer_query(const Envelope& envelope) {
  const std::string_view target = find_header(envelope, kPathHeader).value_or("");
  const std::size_t mark = target.find('?');
  return mark == std::string_view::npos ? std::string_view() : target.substr(mark + 1);
}

bool payload_is_query(const Envelope& envelope) {
  return payload_equals_query(envelope) && !find_header(envelope, kHasBodyHeader);
}

void mark_payload_as_body(Envelope& envelope) {
  if (payload_equals_query(envelope)) envelope.headers.push_back({std::string(kHasBodyHeader), "1"});
}

bool is_influx_write_path(std::string_view path) {
  return path.ends_with("/write") || path.ends_with("/write_lp");
}

bool is_influx_write_url(std::string_view url) {
  const std::string_view path =
      url.substr(0, std::min({url.find('?'), url.find("{query}"), url.find("{reading_query}")}));
  if (!is_influx_write_path(path) || path.find("/api/v1/") != std::string_view::npos) return false;
  return path.ends_with("/api/v2/write") || path.ends_with("/api/v3/write_lp") || path.ends_with("/influx/write") ||
         path.ends_with(":8086/write") || has_query_parameter(url.substr(std::min(path.size() + 1, url.size())), "db");
}

std::string reading_query(const Envelope& envelope) {
  return payload_equals_query(envelope) ? std::string() : part_of_query(envelope, true);
}

std::string payload_parameters(const Envelope& envelope) {
  return payload_is_query(envelope) ? part_of_query(envelope, true) : std::string();
}

void remove_reading_query(Envelope& envelope) {
  if (reading_query(envelope).empty()) return;
  const std::string rest = part_of_query(envelope, false);
  const std::string target = producer_path(envelope) + (rest.empty() ? "" : "?") + rest;
  for (Header& header : envelope.headers) {
    if (equal_ignoring_case(header.name, kPathHeader)) header.value = target;
  }
}

}  // namespace holdfast

#include "forwarder/producer_request.h"

#include <algorithm>
#include <array>

#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/record/credential_rule.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

constexpr std::string_view kHasBodyHeader = "Holdfast-Has-Body";

bool payload_equals_query(const Envelope& envelope) {
  return !envelope.payload.empty() && as_text(envelope.payload) == producer_query(envelope);
}

std::optional<std::string_view> query_parameter(std::string_view query, std::string_view name) {
  while (!query.empty()) {
    if (std::string_view parameter = take_until(query, "&"); take_until(parameter, "=") == name) return parameter;
  }
  return std::nullopt;
}

// Like "series field=1".
bool has_shape_of_point(std::string_view payload) {
  return payload.find_first_of("{[\"") != 0 && payload.find('=', payload.find(' ')) != std::string_view::npos;
}

// Like "230.45" or "230V".
bool is_voltage(std::string_view value) {
  for (const std::string_view unit : {"mV", "kV", "V"}) {
    if (value.ends_with(unit)) value.remove_suffix(unit.size());
  }
  return is_small_value(value);
}

enum class ParameterRole : std::uint8_t { reading, credential, other };

// Elsewhere than in a write, "db", "u" or "p" may be a measured value.
ParameterRole role_of_parameter(std::string_view parameter, bool is_write, bool has_login) {
  using enum ParameterRole;
  static constexpr auto kOfWrites = std::to_array<std::string_view>(
      {"accept_partial", "bucket", "consistency", "db", "extra_label", "no_sync", "org", "orgid", "precision", "rp"});
  const bool has_value = parameter.find('=') != std::string_view::npos;
  const std::string name = in_lower_case(take_until(parameter, "="));
  if (name == "u" && is_write) return other;
  if (name == "u" || name == "p") return is_write || has_login ? credential : reading;
  if (is_credential_parameter(name, parameter)) return credential;
  // Browsers add these to get past a cache.
  if (name == "_" || (!has_value && name.starts_with("0."))) return other;
  return is_write && std::ranges::count(kOfWrites, name) > 0 ? other : reading;
}

// Calls `visit(parameter, role)` for each one, in order.
template <typename Visit>
void visit_query_parameters(const Envelope& envelope, Visit visit) {
  std::string_view query = producer_query(envelope);
  if (query.empty()) return;
  const bool is_write = is_influx_write_path(producer_path(envelope)) || has_shape_of_point(as_text(envelope.payload));
  const auto user = query_parameter(query, "u");
  const bool has_login = user && !is_voltage(*user) && query_parameter(query, "p");
  while (!query.empty()) {
    const std::string_view parameter = take_until(query, "&");
    if (!parameter.empty()) visit(parameter, role_of_parameter(parameter, is_write, has_login));
  }
}

// The parameters that belong to the reading, or the others.
std::string part_of_query(const Envelope& envelope, bool of_reading) {
  std::string part;
  visit_query_parameters(envelope, [&](std::string_view parameter, ParameterRole role) {
    if (of_reading == (role == ParameterRole::reading)) part.append(part.empty() ? "" : "&").append(parameter);
  });
  return part;
}

void set_producer_query(Envelope& envelope, const std::string& query) {
  const std::string target = producer_path(envelope) + (query.empty() ? "" : "?") + query;
  for (Header& header : envelope.headers) {
    if (equal_ignoring_case(header.name, kPathHeader)) header.value = target;
  }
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
         path.ends_with(":8086/write") || query_parameter(url.substr(std::min(path.size() + 1, url.size())), "db");
}

std::string reading_query(const Envelope& envelope) {
  return payload_equals_query(envelope) ? std::string() : part_of_query(envelope, true);
}

std::string payload_parameters(const Envelope& envelope) {
  return payload_is_query(envelope) ? part_of_query(envelope, true) : std::string();
}

void remove_reading_query(Envelope& envelope) {
  if (!reading_query(envelope).empty()) set_producer_query(envelope, part_of_query(envelope, false));
}

std::vector<std::string_view> query_credentials(const Envelope& envelope) {
  std::vector<std::string_view> values;
  visit_query_parameters(envelope, [&](std::string_view parameter, ParameterRole role) {
    take_until(parameter, "=");
    if (role == ParameterRole::credential) values.push_back(parameter);
  });
  return values;
}

void replace_query_credentials(Envelope& envelope, std::string_view replacement) {
  std::string query;
  bool has_credential = false;
  visit_query_parameters(envelope, [&](std::string_view parameter, ParameterRole role) {
    const bool is_secret = role == ParameterRole::credential;
    has_credential = has_credential || is_secret;
    if (is_secret && replacement.empty()) return;
    query.append(query.empty() ? "" : "&").append(is_secret ? take_until(parameter, "=") : parameter);
    if (is_secret) query.append("=").append(replacement);
  });
  if (!has_credential) return;
  const bool is_payload = payload_is_query(envelope);
  set_producer_query(envelope, query);
  if (is_payload) {
    envelope.payload.assign(query.begin(), query.end());
  } else if (payload_is_query(envelope)) {
    mark_payload_as_body(envelope);
  }
}

}  // namespace holdfast

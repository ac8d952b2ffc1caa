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

// Elsewhere than at a write path, "db" or "p" may be a measured value.
bool belongs_to_reading(const std::string& name, bool is_write, bool has_login) {
  static constexpr auto kAnywhere = std::to_array<std::string_view>({"pass", "passwd", "pwd", "sig", "signature"});
  static constexpr auto kOfWrites = std::to_array<std::string_view>(
      {"accept_partial", "bucket", "consistency", "db", "extra_label", "no_sync", "org", "orgid", "rp"});
  if (name == "u" || name == "p") return !is_write && !has_login;
  if (name == "precision" || (is_write && std::ranges::count(kOfWrites, name) > 0)) return false;
  return !mentions_credential(name) && std::ranges::count(kAnywhere, name) == 0;
}

// The parameters that belong to the reading, or the others.
std::string part_of_query(const Envelope& envelope, bool of_reading) {
  std::string_view query = producer_query(envelope);
  if (query.empty()) return {};
  const bool is_payload = payload_equals_query(envelope), is_write = is_influx_write_path(producer_path(envelope));
  const bool has_login = has_query_parameter(query, "u") && has_query_parameter(query, "p");
  std::string part;
  while (!query.empty()) {
    const std::string_view parameter = take_until(query, "&");
    const std::string name = in_lower_case(parameter.substr(0, parameter.find('=')));
    if (!parameter.empty() && of_reading == (!is_payload && belongs_to_reading(name, is_write, has_login)))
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
  const std::string_view path = url.substr(0, std::min(url.find('?'), url.find("{query}")));
  if (!is_influx_write_path(path) || path.find("/api/v1/") != std::string_view::npos) return false;
  return path.ends_with("/api/v2/write") || path.ends_with("/api/v3/write_lp") || path.ends_with("/influx/write") ||
         path.ends_with(":8086/write") || has_query_parameter(url.substr(std::min(path.size() + 1, url.size())), "db");
}

bool mentions_credential(std::string_view name) {
  static constexpr auto kParts = std::to_array<std::string_view>(
      {"auth", "cookie", "credential", "key", "password", "secret", "session", "token"});
  return std::ranges::any_of(kParts,
                             [name](std::string_view part) { return name.find(part) != std::string_view::npos; });
}

std::string reading_query(const Envelope& envelope) {
  return part_of_query(envelope, true);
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

#include "forwarder/reading/origin.h"

#include <algorithm>
#include <map>
#include <utility>

#include "crypto/text.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/encoding/json_string.h"
#include "forwarder/encoding/json_text.h"
#include "forwarder/encoding/percent_decoding.h"
#include "forwarder/producer_request.h"
#include "spool/base/ascii.h"
#include "spool/record/identity.h"
#include "spool/record/json_view.h"

namespace holdfast {
namespace {

std::string decoded_if_text(std::string_view encoded) {
  std::optional<std::string> text = percent_decoded(encoded);
  if (text && is_utf8(*text) && text->find('\0') == std::string::npos) return *std::move(text);
  return hex_escaped(encoded, '%', [](char c, std::size_t) { return c >= ' ' && c <= '~'; });
}

std::vector<OriginLabel> labels_of_query(std::string query) {
  std::vector<OriginLabel> labels;
  std::ranges::replace(query, '+', ' ');
  std::map<std::string, std::string> parameters;
  for (std::string_view rest = query; !rest.empty();) {
    std::string_view parameter = take_until(rest, "&");
    const bool is_flag = parameter.find('=') == std::string_view::npos;
    std::string& value = parameters[decoded_if_text(take_until(parameter, "="))];
    value.append(value.empty() ? "" : ",").append(is_flag ? "true" : decoded_if_text(parameter));
  }
  for (auto& [name, value] : parameters) {
    if (!value.empty()) labels.push_back({name, std::move(value)});
  }
  return labels;
}

}  // namespace

std::optional<std::string> file_of(const Envelope& envelope) {
  const std::string_view path = find_header(envelope, kPathHeader).value_or("");
  if (!path.starts_with('/') || (!find_header(envelope, kModifiedHeader) && !find_header(envelope, kLineHeader)))
    return std::nullopt;
  return decoded_if_text(path.substr(1));
}

std::vector<OriginLabel> logger_labels(const Envelope& envelope) {
  std::vector<OriginLabel> labels;
  std::optional<std::string> file = envelope.reading.names_file ? file_of(envelope) : std::nullopt;
  if (!file) return labels;
  labels.push_back({"file", *std::move(file)});
  if (const std::string_view logger = find_header(envelope, kLoggerHeader).value_or(""); !logger.empty())
    labels.push_back({"logger", decoded_if_text(logger)});
  return labels;
}

std::vector<OriginLabel> origin_labels(const Envelope& envelope) {
  if (!envelope.reading.is_marked || envelope.headers.empty()) return {};
  if (std::vector<OriginLabel> labels = logger_labels(envelope); !labels.empty()) return labels;
  return labels_of_query(reading_query(envelope));
}

std::optional<Bytes> query_as_json(const Envelope& envelope) {
  if (!payload_is_query(envelope)) return std::nullopt;
  std::string json = "{";
  for (const auto& [name, value] : labels_of_query(payload_parameters(envelope))) {
    const bool is_number = value.front() != '{' && has_shape_of_object_or_number(value) && !JsonView(value).error();
    json.append(json.size() > 1 ? "," : "").append(json_quoted(name, JsonEscapes::shortest)).append(":");
    json.append(is_number ? value : json_quoted(value, JsonEscapes::shortest));
  }
  json += '}';
  return Bytes(json.begin(), json.end());
}

Outcome hold_for_query(std::string_view advice) {
  Outcome hold = with_detail(hold_lane("query_not_carried"),
                             "the request's query would be lost; " + std::string(advice) +
                                 ". If the query is unwanted, set ignore_query = true on the source");
  hold.scope = FailureScope::subject;
  hold.not_stored = true;
  return hold;
}

}  // namespace holdfast

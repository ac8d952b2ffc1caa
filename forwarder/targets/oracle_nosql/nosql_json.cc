#include "forwarder/targets/oracle_nosql/nosql_json.h"

#include <boost/json.hpp>

#include "crypto/text.h"
#include "forwarder/encoding/json_document.h"
#include "forwarder/settings/rules.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

namespace json = boost::json;

constexpr std::size_t kMaxDocument = std::size_t{1} << 20;  // the schema of a table with thousands of columns
constexpr std::size_t kMaxDocumentDepth = 64;
constexpr std::size_t kMaxToken = 4096;  // real ones have about 100 characters

// Null if `text` is not JSON or exceeds the limits.
json::value parse_document(std::string_view text) {
  if (text.size() > kMaxDocument) return nullptr;
  return parse_json_document(text, kMaxDocumentDepth);
}

// Null if there is no such column.
const json::value* find_column(const json::array& columns, std::string_view name) {
  for (const json::value& column : columns) {
    if (equal_ignoring_case(json_string_view(json_member(column, "name")), name)) return &column;
  }
  return nullptr;
}

std::string find_mismatch(const json::array& primary_key, const json::array& columns, bool schemaless,
                          const NosqlTable& table) {
  if (primary_key.size() != 1 || !equal_ignoring_case(json_string_view(primary_key.front()), table.key_column))
    return "the table's primary key must be the column " + table.key_column + " alone";
  const json::value* key = find_column(columns, table.key_column);
  if (key == nullptr || json_string_view(json_member(*key, "type")) != "STRING" || json_member(*key, "as uuid") == true)
    return "the column " + table.key_column + " must have the type STRING, without AS UUID";
  if (schemaless) return {};
  const json::value* value = find_column(columns, table.value_column);
  if (value == nullptr) return "the table has no column " + table.value_column;
  if (json_string_view(json_member(*value, "type")) != "JSON")
    return "the column " + table.value_column + " must have the type JSON";
  return {};
}

// `ttl` is like "30 DAYS". Zero means no expiry.
std::string lifetime_of(std::string_view ttl) {
  const auto count = parse_decimal<std::uint64_t>(ttl.substr(0, ttl.find(' ')));
  if (!count || *count == 0) return {};
  return std::to_string(*count) + (ttl.ends_with("HOURS") ? " hour" : " day") + (*count == 1 ? "" : "s");
}

}  // namespace

std::optional<std::string> read_nosql_token(std::string_view body) {
  const json::value document = parse_document(body);
  const std::string_view token = json_string_view(json_member(document, "token"));
  if (!is_printable_word(token, kMaxToken, "")) return std::nullopt;
  return std::string(token);
}

std::optional<NosqlSchema> read_nosql_schema(std::string_view json, const NosqlTable& table) {
  const auto document = parse_document(json);
  const auto* primary_key = json_member(document, "primaryKey").if_array();
  const auto* columns = json_member(document, "fields").if_array();
  if (primary_key == nullptr || columns == nullptr) return std::nullopt;
  return NosqlSchema{find_mismatch(*primary_key, *columns, json_member(document, "jsonCollection") == true, table),
                     lifetime_of(json_string_view(json_member(document, "ttl")))};
}

}  // namespace holdfast

#include "forwarder/targets/sql/checks/sql_unmapped.h"

#include <algorithm>
#include <set>
#include <utility>

#include "crypto/text.h"
#include "forwarder/targets/sql/model/sql_number.h"
#include "spool/base/ascii.h"
#include "spool/record/non_finite.h"
#include "spool/record/payload_field.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostWalkedFields = 4096;  // an object that would exceed it counts as one field
constexpr const char* kPayloadRoot = "field.";
constexpr const char* kItemRoot = "item.";

// Each key ends with a dot, and `a[0]` is `a.0`.
std::string child_path(std::string path, std::string_view key) {
  if (key.starts_with('[')) key.remove_prefix(1);
  for (const char c : key) {
    if (c != ']') path += c == '[' ? '.' : c;
  }
  return path + '.';
}

std::set<std::string> mapped_paths(const SqlTable& table) {
  std::set<std::string> paths;
  const auto add = [&](std::string path, const FieldPath& field) {
    for (const std::string& key : field.keys) path = child_path(std::move(path), key);
    paths.insert(std::move(path));
  };
  for (const auto* columns : {&table.columns, &table.effect_parts}) {
    for (const SqlColumn& column : *columns) {
      for (const SqlColumn& source : column.sources()) {
        if (source.reads_json()) add(source.uses_item() ? kItemRoot : kPayloadRoot, source.field);
      }
    }
  }
  const EffectKey rule = table.effect_key.value_or(EffectKey());
  if (rule && !rule->field.keys.empty()) add(kPayloadRoot, rule->field);
  if (table.rows) add(kPayloadRoot, *table.rows);
  return paths;
}

std::string member_name(std::string_view written) {
  auto name = read_json_value(written);
  auto* value = std::get_if<JsonValue>(&name);
  return value != nullptr ? std::move(value->text) : std::string();
}

// A number, quoted or not. A longer one is taken for a Unix time or an id.
bool is_quantity(std::string_view json) {
  constexpr int kMostQuantityDigits = 9;
  const auto number = parse_sql_number(trim_ends(json, "\""));
  return number && whole_digits(*number) <= kMostQuantityDigits;
}

// Empty if the row has none.
Bytes stored_payload(const SqlTable& table, const SqlLayout& layout, const SqlStoredRow& stored) {
  for (const auto& [i, cell] : stored) {
    if (!cell || !table.columns[i].is_payload()) continue;
    Bytes payload(cell->begin(), cell->end());
    if (layout.types[i].kind == SqlType::Kind::binary && !layout.types[i].bound_last) {
      payload.resize(cell->size() / 2);
      if (!read_hex(*cell, payload)) continue;
    }
    return without_non_finite(payload).value_or(payload);
  }
  return {};
}

// The row's unmapped fields, without those that `payload` has too.
SqlFields differing_fields(const SqlTable& table, const SqlRow& row, ByteView payload) {
  SqlFields fields = unmapped_fields(table, row.payload, row.item_json);
  for (const auto& [path, value] : unmapped_fields(table, as_text(payload), {})) {
    const auto own = fields.find(path);
    if (own != fields.end() && read_json_value(own->second) == read_json_value(value)) fields.erase(own);
  }
  return fields;
}

}  // namespace

SqlFields unmapped_fields(const SqlTable& table, std::string_view payload, std::string_view item) {
  const std::set<std::string> mapped = mapped_paths(table);
  std::vector<std::pair<std::string, std::string_view>> found{
      {kPayloadRoot, payload_as_written(as_bytes(payload)).value_or("")}, {kItemRoot, item}};
  SqlFields fields;
  for (std::size_t next = 0; next < found.size(); ++next) {
    const auto [path, json] = found[next];
    if (json.empty() || json == "null" || mapped.contains(path)) continue;
    const auto below = mapped.lower_bound(path);
    const bool is_object = json.starts_with('{');
    const bool has_parts = is_object || (json.starts_with('[') && below != mapped.end() && below->starts_with(path));
    const auto parts = json_elements(json, has_parts ? kMostWalkedFields : 0);
    if (!has_parts || path.size() > kMaxFieldPath || found.size() + parts.size() > kMostWalkedFields) {
      fields.emplace(path, json);
      continue;
    }
    for (std::size_t at = 0; at < parts.size(); ++at) {
      const std::string key = is_object ? member_name(parts[at++]) : std::to_string(at);
      found.emplace_back(child_path(path, key), parts.at(at));
    }
  }
  return fields;
}

bool lacks_field(const SqlColumn& column, const SqlRow& row) {
  return std::ranges::any_of(column.sources(), [&](const SqlColumn& source) {
    if (!source.reads_json() || source.field.keys.empty()) return false;
    return !field_as_written(source.field, as_bytes(source.uses_item() ? row.item_json : row.payload));
  });
}

std::optional<std::size_t> doubtful_column(const SqlTable& table, const SqlLayout& layout, const SqlRow& row,
                                           const SqlStoredRow& stored,
                                           const std::function<bool(std::size_t column)>& may_be_renamed) {
  std::vector<std::size_t> missing = compared_fields(table);
  const bool has_value =
      std::erase_if(missing, [&](std::size_t i) { return row.values[i].form != SqlValue::Form::null; }) > 0;
  std::erase_if(missing,
                [&](std::size_t i) { return table.columns[i].rarely_filled || !lacks_field(table.columns[i], row); });
  if (missing.empty()) return std::nullopt;
  const SqlFields fields = differing_fields(table, row, stored_payload(table, layout, stored));
  if (fields.empty()) return std::nullopt;
  // Two reports of one operation usually differ in their sender or time.
  const bool differs_in_substance =
      !has_value || std::ranges::any_of(fields, [](const auto& field) { return is_quantity(field.second); });
  for (const std::size_t i : missing) {
    using enum SqlType::Kind;
    const SqlType::Kind kind = layout.types[i].kind;
    const bool could_hold_it = !has_value || kind == decimal || kind == floating || kind == text;
    if ((differs_in_substance && could_hold_it) || may_be_renamed(i)) return i;
  }
  return std::nullopt;
}

}  // namespace holdfast

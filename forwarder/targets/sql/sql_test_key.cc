#include "forwarder/targets/sql/sql_test_key.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "crypto/digest.h"
#include "forwarder/certification_mark.h"
#include "forwarder/encoding/json_string.h"
#include "forwarder/targets/sql/model/sql_compare.h"
#include "forwarder/targets/sql/model/sql_items.h"
#include "forwarder/targets/sql/model/sql_repeat.h"
#include "spool/base/ascii.h"
#include "spool/record/payload_field.h"

namespace holdfast {
namespace {

// A generated value has the form of the sample's, because a typed column may store the field as well.
enum class TestKeyForm : std::uint8_t { text, uuid, number };

TestKeyForm test_key_form(const FieldValue& sample) {
  if (sample.type == FieldType::number) return TestKeyForm::number;
  const std::string& text = sample.text;
  const bool uuid = text.size() == 36 && std::ranges::count(text, '-') == 4 &&
                    text.find_first_not_of("0123456789abcdefABCDEF-") == std::string::npos;
  return uuid ? TestKeyForm::uuid : TestKeyForm::text;
}

FieldValue test_key_value(TestKeyForm form, std::string_view run, const DueRecord& record) {
  std::string text = fmt::format("certify-{}-{}", run, record.envelope.origin.sequence);
  if (form == TestKeyForm::text) return {FieldType::string, std::move(text)};
  const auto digest = sha256(as_bytes(text));
  if (form == TestKeyForm::number) {
    // Negative, to stay clear of real ids and not to advance an AUTO_INCREMENT counter. It fits a 64-bit integer.
    constexpr std::uint64_t kSmallest = 100'000'000'000'000'000;
    std::uint64_t bits = 0;
    for (const std::uint8_t byte : ByteView(digest).first(sizeof bits)) bits = bits << 8 | byte;
    return {FieldType::number, fmt::format("-{}", kSmallest + bits % (9 * kSmallest))};
  }
  std::string hex = to_hex(ByteView(digest).first(16));
  hex[12] = '4';
  hex[16] = '8';
  for (const std::size_t at : {20u, 16u, 12u, 8u}) hex.insert(at, "-");
  return {FieldType::string, std::move(hex)};
}

std::string test_key_json(const FieldValue& value) {
  return value.type == FieldType::string ? '"' + value.text + '"' : value.text;
}

// `"a":{"b":value}` for the path a.b.
std::string test_key_member(const FieldPath& path, const std::string& json) {
  const auto member = [](const std::string& key) { return json_quoted(key, JsonEscapes::numeric) + ':'; };
  return join_each(path.keys, "{", member) + json + std::string(path.keys.size() - 1, '}');
}

bool json_field_is(const FieldPath& path, std::string_view json, const FieldValue& value) {
  const auto found = find_field(path, as_bytes(json));
  const auto* field = std::get_if<FieldValue>(&found);
  return field != nullptr && *field == value;
}

void set_test_payload(DueRecord& record, std::string_view json) {
  record.envelope.payload.assign(json.begin(), json.end());
  record.bytes = json.size();
}

Result<void> set_test_field(const FieldPath& path, std::string_view run, DueRecord& record) {
  std::string json(as_text(record.envelope.payload));
  const auto found = find_field(path, record.envelope.payload);
  const auto* sample = std::get_if<FieldValue>(&found);
  const FieldValue value = test_key_value(sample != nullptr ? test_key_form(*sample) : TestKeyForm::text, run, record);
  if (sample != nullptr) {
    if (const auto written = field_as_written(path, as_bytes(json)))
      json.replace(static_cast<std::size_t>(written->data() - json.data()), written->size(), test_key_json(value));
  } else if (json.starts_with(certification_mark(run, record.envelope.origin.sequence))) {
    json.insert(json.size() - 1, ',' + test_key_member(path, test_key_json(value)));
  }
  if (json_field_is(path, json, value)) {
    set_test_payload(record, json);
    return {};
  }
  const std::string why = explain_missing_field(path, record.envelope.payload);
  return Error{
      ErrorKind::invalid,
      fmt::format("each test record needs its own value in the payload field \"{}\", which is the table's "
                  "effect key, but {}; give a JSON sample with a string or number in that field with --payload",
                  path.text, why.empty() ? "the payload is not a JSON object" : why)};
}

const SqlColumn* generated_part(const SqlTable& table) {
  const SqlColumn* generated = nullptr;
  for (const SqlColumn& part : table.effect_parts) {
    if (part.source == ColumnSource::field || part.source == ColumnSource::header) generated = &part;
  }
  return generated;
}

// A changed digit keeps most values valid for their column. Nothing if there is no place for another value.
std::optional<std::string> with_other_field(const FieldPath& path, std::string json) {
  const auto written = field_as_written(path, as_bytes(json));
  if (!written) {
    const std::size_t end = json.rfind('}');
    if (end == std::string::npos || path.keys.empty()) return std::nullopt;
    json.insert(end, ',' + test_key_member(path, "1"));
    return field_as_written(path, as_bytes(json)) ? std::optional(json) : std::nullopt;
  }
  std::string value(*written);
  const std::size_t digit = value.find_first_of("0123456789");
  if (digit != std::string::npos) {
    value[digit] = value[digit] == '1' ? '2' : '1';
  } else if (value.starts_with('"')) {
    value = value == R"("x")" ? R"("y")" : R"("x")";
  } else {
    value = value == "true" ? "0" : "1";
  }
  return json.replace(static_cast<std::size_t>(written->data() - json.data()), written->size(), value);
}

}  // namespace

EffectKey test_key_rule(const SqlTable& table) {
  const SqlColumn* part = generated_part(table);
  if (part == nullptr || part->source != ColumnSource::field) return table.effect_key.value_or(EffectKey());
  return IdentityRule{.strategy = Strategy::payload_field, .field = part->field};
}

Result<void> set_test_key(const SqlTable& table, std::string_view run, DueRecord& record) {
  if (const EffectKey rule = test_key_rule(table)) return set_test_key(*rule, run, record);
  if (const SqlColumn* part = generated_part(table)) {
    record.envelope.headers.push_back({part->header, test_key_value(TestKeyForm::text, run, record).text});
  } else if (!is_keyed_by_record(table)) {
    return Error{ErrorKind::invalid,
                 "each test record needs its own effect key, but that has no field or header; certify a copy of the "
                 "table whose effect_key also lists \"key\""};
  }
  return {};
}

std::vector<DueRecord> with_other_values(const SqlTable& table, const DueRecord& record) {
  std::vector<DueRecord> others;
  for (const std::size_t index : compared_columns(table)) {
    for (const SqlColumn& source : table.columns[index].sources()) {
      if (!source.needs_payload() || is_part_of_effect_key(table, source)) continue;
      FieldPath path = source.is_payload() ? FieldPath{"holdfast_other", {"holdfast_other"}} : source.field;
      if (source.source == ColumnSource::item && table.rows) {
        path.keys.insert(path.keys.begin(), "0");
        path.keys.insert(path.keys.begin(), table.rows->keys.begin(), table.rows->keys.end());
      }
      const auto json = with_other_field(path, std::string(as_text(record.envelope.payload)));
      if (json) set_test_payload(others.emplace_back(record), *json);
    }
  }
  return others;
}

Result<void> set_test_key(const IdentityRule& rule, std::string_view run, DueRecord& record) {
  if (rule.strategy == Strategy::payload_field) return set_test_field(rule.field, run, record);
  record.envelope.headers.push_back({"Nats-Msg-Id", test_key_value(TestKeyForm::text, run, record).text});
  return {};
}

Result<void> set_test_items(const FieldPath& rows, std::string_view run, DueRecord& record) {
  std::string json(as_text(record.envelope.payload));
  if (!rows.keys.empty() && json.starts_with(certification_mark(run, record.envelope.origin.sequence)))
    set_test_payload(record, json.insert(json.size() - 1, ',' + test_key_member(rows, "[null,null]")));
  // The rows are found by the start of their keys, and a long key is replaced by its digest.
  constexpr std::size_t kMaxItemKey = 60;
  const auto is_short = [](const SqlItem& item) { return sql_item_key("", item).size() <= kMaxItemKey; };
  const auto found = sql_items(rows, record.envelope, PayloadView(record.envelope.payload));
  const auto* items = std::get_if<std::vector<SqlItem>>(&found);
  if (items != nullptr && !items->empty() && std::ranges::all_of(*items, is_short)) return {};
  return Error{ErrorKind::invalid,
               fmt::format("the table has rows = \"{}\"; give a JSON sample with --payload that has "
                           "elements there, or members with names of under 60 bytes",
                           rows.text)};
}

std::vector<DueRecord> with_each_test_key(const IdentityRule& rule, std::string_view run, const DueRecord& record) {
  if (rule.strategy != Strategy::payload_field) return {record};
  std::vector<DueRecord> records{record};  // a list of sources may also need the sample's other fields
  for (const TestKeyForm form : {TestKeyForm::text, TestKeyForm::uuid, TestKeyForm::number}) {
    const std::string member = test_key_member(rule.field, test_key_json(test_key_value(form, run, record)));
    set_test_payload(records.emplace_back(record), '{' + member + '}');
  }
  return records;
}

}  // namespace holdfast

#include "forwarder/targets/sql/model/sql_row.h"

#include <fmt/format.h>

#include <algorithm>

#include "crypto/plain_digest.h"
#include "crypto/text.h"
#include "forwarder/certification_mark.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/exclusive_key.h"
#include "forwarder/encoding/json_string.h"
#include "forwarder/encoding/row_remarks.h"
#include "forwarder/reading/present_times.h"
#include "forwarder/targets/sql/model/sql_compare.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_fit.h"
#include "forwarder/targets/sql/model/sql_json.h"
#include "forwarder/targets/sql/model/sql_repeat.h"
#include "forwarder/targets/sql/model/sql_version.h"
#include "spool/base/text_encoding.h"
#include "spool/record/non_finite.h"
#include "spool/record/payload_field.h"
#include "spool/record/plain_decimal.h"

namespace holdfast {
namespace {

using Value = std::variant<SqlValue, Reason>;

constexpr std::size_t kAroundValue = 16;  // what the protocols put around a value, and more

std::array<std::uint8_t, 32> content_digest(const Envelope& envelope) {
  std::array<std::uint8_t, 8> subject_size{};
  store_le(subject_size.data(), static_cast<std::uint64_t>(envelope.subject.size()));
  return blake2b_256({subject_size, as_bytes(envelope.subject), envelope.payload});
}

bool needs_digest(const SqlTable& table, const SqlRow& row) {
  if (table.mode == SqlMode::inbox || table.mode == SqlMode::insert || row.is_claimable) return true;
  if (row.key_is_exclusive && is_keyed_by_record(table)) return false;
  return std::ranges::count(table.columns, ColumnSource::digest, &SqlColumn::source) > 0;
}

Value text_value(std::string_view text) {
  if (!is_utf8(text) || text.find('\0') != std::string_view::npos) return Reason::unencodable;
  return sql_text(std::string(text));
}

// See SqlRow::finite.
std::shared_ptr<const Envelope> finite_envelope(const SqlTable& table, std::span<const SqlType> types,
                                                const Envelope& envelope, const PayloadView& view) {
  const auto is_of_json = [](const SqlColumn& column) { return column.reads_json() || column.is_other_fields; };
  const bool needs_json = table.rows || std::ranges::any_of(table.columns, is_of_json) ||
                          std::ranges::any_of(types, &SqlType::holds_json);
  auto json = needs_json && view.json().error() ? without_non_finite(envelope.payload) : std::nullopt;
  if (!json) return nullptr;
  auto finite = std::make_shared<Envelope>(envelope);
  finite->payload = *std::move(json);
  return finite;
}

// An infinite version would keep every later record out.
bool is_unfit_infinity(const SqlDialect& dialect, const SqlType& type, bool is_version, SqlValue value) {
  using enum SqlType::Kind;
  if (as_text(value.view()) != "Infinity" && as_text(value.view()) != "-Infinity") {
    if (!type.is_array() || !without_infinity(value)) return false;
    const SqlType element = dialect.parse_type(type.declaration.substr(0, type.declaration.rfind('[')));
    return is_unfit_infinity(dialect, element, is_version, sql_text("-Infinity"));
  }
  const bool may_hold = type.kind == floating || type.kind == text || type.kind == binary || type.holds_json() ||
                        type.declaration == "numeric";
  return is_version || !may_hold || !dialect.fit_value(type, false, value);
}

// What the columns of one record read.
struct RowInput {
  const Reading& reading;
  const PayloadView& original;
  const Envelope& finite;      // SqlRow::finite if there is one, or else the record's envelope
  const PayloadView& payload;  // the view of that
  // Where the fields begin that the current row's columns have read, and hold. It points into `finite`.
  std::vector<const char*>& held;
};

// An element for which a table with `rows` has a row.
struct ItemInput {
  std::string_view key;
  PayloadView json{ByteView()};
  bool is_member = false;  // of an object, so `key` is its name
};

bool has_json_field(const FieldPath& path, const PayloadView& payload) {
  return std::holds_alternative<JsonValue>(payload.value(path));
}

bool is_json_null(const std::variant<JsonValue, Reason>& found) {
  const auto* value = std::get_if<JsonValue>(&found);
  return value != nullptr && value->type == JsonType::null;
}

Value field_value(const SqlDialect& dialect, const FieldPath& path, const PayloadView& json, const SqlType* type,
                  std::vector<const char*>& held) {
  const auto located = json.locate(path);
  if (const auto* field = std::get_if<JsonField>(&located)) {
    held.push_back(field->text.data());
    if (field->type == JsonType::number) {
      auto plain = keeps_spelling(type) ? std::nullopt : plain_decimal(field->text);
      return sql_text(plain ? *std::move(plain) : std::string(field->text));
    }
  }
  auto found = json.value(path);
  if (auto* value = std::get_if<JsonValue>(&found)) return sql_value_of_json(dialect, type, std::move(*value));
  const Reason reason = std::get<Reason>(found);
  return reason == Reason::field_missing ? Value(sql_null()) : reason;
}

Value payload_value(const Envelope& envelope, bool as_text_of_it) {
  if (envelope.payload_omitted) return sql_null();
  if (as_text_of_it) return text_value(as_text(envelope.payload));
  static constexpr std::uint8_t kNothing = 0;  // an empty view must still be one
  return sql_bytes(envelope.payload.empty() ? ByteView(&kNothing, 0) : ByteView(envelope.payload));
}

Value value_of(const SqlDialect& dialect, const SqlColumn& column, const SqlType* type, const RowInput& input,
               const ItemInput& item, WordSpelling spelling = WordSpelling::topic) {
  const Envelope& envelope = input.reading.envelope;
  switch (column.source) {
    case ColumnSource::payload:
    case ColumnSource::payload_text:
      return payload_value(
          type != nullptr && type->holds_json() ? input.finite : envelope,
          column.source == ColumnSource::payload_text || (type != nullptr && type->kind != SqlType::Kind::binary));
    case ColumnSource::field: {
      if (envelope.payload_omitted) return sql_null();
      // A payload that is not strictly JSON has the fields of nats-sinks' envelope.
      const bool of_envelope = &input.finite != &envelope && !has_json_field(column.field, input.payload) &&
                               has_json_field(column.field, input.original);
      return field_value(dialect, column.field, of_envelope ? input.original : input.payload, type, input.held);
    }
    case ColumnSource::item:
      return field_value(dialect, column.field, item.json, type, input.held);
    case ColumnSource::item_key:
      return sql_value_of_json(dialect, type, {JsonType::string, std::string(item.key)});
    case ColumnSource::joined: {
      std::string joined;
      for (const SqlColumn& part : column.parts) {
        Value value = value_of(dialect, part, keeps_spelling(type) ? type : nullptr, input, item);
        const auto* text = std::get_if<SqlValue>(&value);
        if (text == nullptr || text->form == SqlValue::Form::null) return value;
        joined.append(&part == column.parts.data() ? "" : " ").append(as_text(text->view()));
      }
      return sql_value_of_json(dialect, type, {JsonType::string, std::move(joined)});
    }
    case ColumnSource::timestamp:
      return sql_text(dialect.timestamp_text(timestamp_of(envelope)));
    case ColumnSource::accepted_at:
      return sql_text(dialect.timestamp_text(input.reading.delivery->record->first_accepted().wall_ns));
    default: {  // for `digest`, see optional_value()
      std::string buffer;
      const auto text = column.text(input.reading, buffer, spelling);
      return text ? text_value(*text) : Value(sql_null());
    }
  }
}

Reason reason_of_absence(const SqlColumn& column, const Envelope& envelope) {
  if (envelope.payload_omitted && column.needs_payload()) return Reason::payload_omitted;
  return column.reads_json() ? Reason::field_missing : Reason::rejected;
}

// Whether a row still carries a record whose payload is not JSON. The field "payload" is the whole of such a payload.
bool survives_without_fields(const SqlTable& table, const Envelope& envelope) {
  return std::ranges::any_of(table.columns, [&](const SqlColumn& column) {
    if (column.is_optional) return false;
    if (column.source == ColumnSource::field) return column.field.text == "payload";
    return envelope.payload.empty() || column.is_payload();
  });
}

bool is_empty_object(std::string_view json) {
  const auto is_visible = [](char c) { return c != ' ' && c != '\t' && c != '\r' && c != '\n'; };
  return std::ranges::count_if(json, is_visible) == 2 && json.find('{') < json.find('}') &&
         json.find('}') != std::string_view::npos;
}

// The generated payload of `certify` has none of the user's fields.
bool is_generated_test_record(const Envelope& envelope) {
  const auto run = find_header(envelope, kCertificationHeader);
  return run && as_text(envelope.payload).starts_with(certification_mark(*run, envelope.origin.sequence));
}

// The first `field:` column, if the row would keep nothing of the payload. A field that is JSON null counts as found.
const SqlColumn* unmatched_column(const SqlTable& table, const RowInput& input, const SqlRow& row) {
  const Envelope& envelope = input.finite;
  for (const SqlRow& one : row.table_rows()) {
    if (!one.dropped_infinity.empty()) return nullptr;
    for (std::size_t i = 0; i < table.columns.size(); ++i) {
      if (table.columns[i].is_optional) continue;
      if (table.columns[i].needs_payload() && one.values[i].form != SqlValue::Form::null) return nullptr;
    }
  }
  if (row.has_items && std::ranges::all_of(row.items, is_empty_object, &SqlRow::item_json)) return nullptr;
  if (envelope.payload.empty() || is_empty_object(as_text(envelope.payload))) return nullptr;
  const SqlColumn* first = nullptr;
  for (const SqlColumn& column : table.columns) {
    if (!column.reads_json()) continue;
    for (const SqlColumn& source : column.sources()) {
      if (!source.reads_json()) continue;
      for (const SqlRow& one : source.uses_item() ? row.table_rows() : row.table_rows().first(1)) {
        const PayloadView item(as_bytes(one.item_json));
        if (is_json_null((source.uses_item() ? item : input.payload).value(source.field))) return nullptr;
      }
    }
    if (first == nullptr) first = &column;
  }
  return is_generated_test_record(envelope) ? nullptr : first;
}

const char* unmatched_advice(const SqlTable& table, std::string_view payload) {
  if (table.rows) return "correct `columns`, in which `item:` reads a field of an element";
  if (trim_blanks(payload).starts_with('['))
    return R"(for one row per element, set rows = "." and change `field:` to `item:` in `columns`)";
  if (table.has_payload_column())
    return "correct `columns`, or move the payload from `optional_columns` to `columns` to store such records";
  return R"(correct `columns`, or add a "payload" column)";
}

// Who is asked why finds the column's name beside the record.
Outcome refused(Reason reason, const std::string& column) {
  return rejected(reason, "column " + column);
}

// A payload that is not JSON is no fault of the column that happened to be read first.
Outcome refused_field(Reason reason, const std::string& column, const FieldPath& path, const Envelope& envelope,
                      PathMatch match = PathMatch::exact) {
  if (path.keys.empty() || envelope.payload_omitted) return refused(reason, column);
  const PayloadView payload(envelope.payload);
  const std::string why = payload.explain_missing(path, match);
  if (payload.field(path, match) == std::variant<FieldValue, Reason>(Reason::not_json))
    return rejected(reason, "cannot read the payload's fields: " + why);
  return refused(reason, why.empty() ? column : column + ": " + why);
}

Outcome refused_column(Reason reason, const SqlColumn& column, const Envelope& envelope, const SqlRow& row) {
  if (column.source == ColumnSource::field)
    return refused_field(reason, column.name, column.field, envelope, PathMatch::dotted);
  const std::string why = explain_null_field(column, envelope, row);
  return refused(reason, why.empty() ? column.name : column.name + ": " + why);
}

Outcome refused_value(Reason reason, const SqlColumn& column, const SqlType* type, const Envelope& envelope,
                      const SqlRow& row) {
  if (type == nullptr || (reason != Reason::field_object && reason != Reason::field_array))
    return refused_column(reason, column, envelope, row);
  const bool array = reason == Reason::field_array, whole_item = column.field.keys.empty();
  return refused(reason, fmt::format("{0}: type {1:.100} cannot store `{2}`, which is an {3}; use a JSON or text type, "
                                     "or name a value inside it, like `{2}{4}{5}`",
                                     column.name, type->declaration, whole_item ? "item" : column.field.text,
                                     array ? "array" : "object", whole_item ? ':' : '.', array ? "0" : "KEY"));
}

// `list:{value}:{value}`, or the record's rejection.
std::variant<std::string, Outcome> listed_effect_key(const SqlDialect& dialect, const SqlTable& table,
                                                     const RowInput& input) {
  const Envelope& envelope = input.reading.envelope;
  std::string key = "list";
  for (const SqlColumn& part : table.effect_parts) {
    if (part.source == ColumnSource::field) {
      const auto found =
          envelope.payload_omitted ? Reason::payload_omitted : find_key_field(part.field, input.original);
      if (const Reason* why = std::get_if<Reason>(&found))
        return refused_field(*why, table.effect_column, part.field, envelope);
      key += ':' + escape_component(std::get<FieldValue>(found).text);
      continue;
    }
    const Value value = value_of(dialect, part, nullptr, input, {}, WordSpelling::subject);
    const auto* text = std::get_if<SqlValue>(&value);
    if (text == nullptr || text->view().empty())
      return refused(Reason::no_identity, table.effect_column + ": the record has no value for " + part.source_text);
    key += ':' + escape_component(as_text(text->view()));
  }
  return wire_key(key);
}

SqlLocalTimes local_times_of(const SqlTable& table, const DueRecord& record) {
  const Envelope& envelope = record.envelope;
  const ReadingFacts& facts = envelope.reading;
  SqlLocalTimes times;
  if (!facts.is_marked) return times;
  times.needs_zone = true;
  const auto zone = table.source_zones.find(envelope.source);
  if (zone != table.source_zones.end() && is_of_own_source(record)) times.source_zone = &zone->second;
  const bool is_of_file = find_header(envelope, kModifiedHeader) || find_header(envelope, kLineHeader);
  if (facts.has_own_time || (!facts.has_waited && !is_of_file))
    times.near = std::chrono::floor<std::chrono::seconds>(Nanoseconds(timestamp_of(envelope)));
  return times;
}

std::string json_object_of(std::string_view key, std::string_view json) {
  return fmt::format("{{{}:{}}}", json_quoted(key, JsonEscapes::shortest), json);
}

// For what has no fields.
std::string wrapped_payload(std::string_view payload) {
  if (!is_utf8(payload) || payload.find('\0') != std::string_view::npos)
    return json_object_of("payload_base64", '"' + to_base64(as_bytes(payload)) + '"');
  return json_object_of("payload", json_quoted(payload, JsonEscapes::shortest));
}

// The JSON for "other_fields", or an empty string. With `rows`, each row has the rest of its element under the key
// `rows`, and only the first row has the fields around the elements.
std::string other_fields_of(const SqlTable& table, const RowInput& input, const ItemInput& item, bool is_first) {
  const Envelope& envelope = input.finite;
  const bool is_json = input.payload.is_strict_json();
  const auto holds_all = [&](const SqlColumn& column) {
    if (column.is_optional || column.allow_rounding) return false;
    if (column.source != ColumnSource::field) return column.is_whole_payload();
    return !is_json && column.field.text == "payload";
  };
  if (envelope.payload_omitted || envelope.payload.empty() || std::ranges::any_of(table.columns, holds_all)) return {};
  const JsonView& json = input.payload.json();
  if (json.error()) return wrapped_payload(as_text(envelope.payload));
  std::vector<const char*>& held = input.held;
  std::ranges::sort(held);
  std::string of_item;
  if (table.rows) {
    const JsonField& root = item.json.json().root();
    const auto first = std::ranges::lower_bound(held, root.text.data());
    const auto last = std::ranges::lower_bound(held, root.text.data() + root.text.size());
    of_item = json_without(item.json.json(), root, {first, last});
    const auto holds_name = [](const SqlColumn& column) { return column.uses(ColumnSource::item_key); };
    if (item.is_member && std::ranges::none_of(table.columns, holds_name))
      of_item = json_object_of(item.key, of_item.empty() ? "{}" : of_item);
    if (!of_item.empty() && !table.rows->keys.empty()) of_item = json_object_of(table.rows->text, of_item);
    if (is_first) {
      const char* const elements = input.payload.as_written(*table.rows).value_or("").data();
      held.insert(std::ranges::lower_bound(held, elements), elements);
    }
  }
  std::string rest = is_first ? json_without(json, json.root(), held) : "";
  if (rest.empty()) {
    rest = std::move(of_item);
  } else if (!of_item.empty()) {
    rest.back() = ',';
    rest.append(of_item, 1);
  }
  if (rest.empty() || is_empty_object(rest)) return {};
  return rest.starts_with('{') ? rest : json_object_of("payload", rest);
}

// The functions return the record's rejection or hold, if any.
struct RowFiller {
  const SqlDialect& dialect;
  const SqlTable& table;
  const RowInput& input;
  std::span<const SqlType> types;
  const Envelope& envelope;  // SqlRow::finite, if there is one
  SqlLocalTimes local_times;
  bool has_other_fields = std::ranges::any_of(table.columns, &SqlColumn::is_other_fields);

  // `sibling` is an earlier row of the record, which has the values that do not depend on the item.
  std::optional<Outcome> fill(SqlRow& row, const ItemInput& item, const SqlRow* sibling) const {
    row.values.reserve(table.columns.size());
    input.held.clear();
    input.held.reserve(table.columns.size());
    for (const SqlColumn& column : table.columns) {
      if (column.is_other_fields) {
        row.values.emplace_back();
      } else if (column.is_optional) {
        // A payload in each of its own rows would need quadratic space.
        row.values.push_back(sibling != nullptr && column.is_payload() ? sql_null() : optional_value(row, column));
      } else if (sibling != nullptr && !column.uses_item()) {
        row.values.push_back(sibling->values[row.values.size()]);
      } else if (auto refusal = add_value(row, column, item)) {
        return refusal;
      }
      row.bytes += row.values.back().view().size() + kAroundValue;
    }
    return has_other_fields ? fill_other_fields(row, item, sibling == nullptr) : std::nullopt;
  }

  std::optional<Outcome> fill_other_fields(SqlRow& row, const ItemInput& item, bool is_first) const {
    std::string json = other_fields_of(table, input, item, is_first);
    if (const std::string remarks = is_first ? remarks_of(envelope) : ""; !remarks.empty()) {
      const std::string own = json_object_of(kRemarksField, json_quoted(remarks, JsonEscapes::shortest));
      json = json.empty() ? own : own.substr(0, own.size() - 1) + ',' + json.substr(1);
    }
    for (std::size_t i = 0; !json.empty() && i < table.columns.size(); ++i) {
      const SqlColumn& column = table.columns[i];
      if (!column.is_other_fields) continue;
      const bool would_drop = !types.empty() && types[i].kind == SqlType::Kind::json && has_repeated_key(json);
      row.values[i] = sql_text(would_drop ? wrapped_payload(json) : json);
      row.bytes += row.values[i].view().size();
      if (types.empty()) continue;
      SqlLocalTimes times;
      if (const auto misfit = fit_to_column(dialect, column, types[i], row.values[i], times))
        return refused(Reason::rejected, column.name + ": " + *misfit);
    }
    return std::nullopt;
  }

  SqlValue optional_value(const SqlRow& row, const SqlColumn& column) const {
    if (types.empty()) return sql_null();
    const SqlType& type = types[row.values.size()];
    const Reading& reading = input.reading;
    Value value = is_arrival_column(column) ? sql_text(arrival_version(table, *reading.delivery->record, reading.site))
                                            : value_of(dialect, column, &type, input, {});
    if (column.source == ColumnSource::digest && type.kind == SqlType::Kind::binary && needs_digest(table, row))
      value = SqlValue{SqlValue::Form::bytes, std::string(as_text(row.digest)), {}};
    if (std::holds_alternative<Reason>(value)) {  // the JSON of a C program may end with a NUL
      if (const auto json = input.payload.as_written({})) value = text_value(*json);
    }
    auto* made = std::get_if<SqlValue>(&value);
    if (made == nullptr || made->form == SqlValue::Form::null) return sql_null();
    if (type.holds_json() && std::holds_alternative<Reason>(read_json_value(as_text(made->view())))) return sql_null();
    return dialect.fit_value(type, false, *made) ? std::move(*made) : sql_null();
  }

  std::optional<Outcome> add_value(SqlRow& row, const SqlColumn& column, const ItemInput& item) const {
    const SqlType* type = types.empty() ? nullptr : &types[row.values.size()];
    const std::size_t held_before = input.held.size();
    Value value = value_of(dialect, column, type, input, item);
    bool is_held = column.updated || table.mode != SqlMode::upsert;
    if (const Reason* why = std::get_if<Reason>(&value)) {
      const bool absent = *why == Reason::not_json && (column.required || survives_without_fields(table, envelope));
      if (!absent) return refused_value(*why, column, type, envelope, row);
      value = sql_null();
    }
    auto& made = std::get<SqlValue>(value);
    if (row.finite && type != nullptr && is_unfit_infinity(dialect, *type, column.name == table.version_column, made)) {
      if (!column.may_drop_infinity())
        return refused(Reason::rejected,
                       column.name + (column.required ? ": it is required, and cannot store Infinity"
                                                      : ": it cannot store Infinity; list it in allow_rounding to "
                                                        "store NULL instead"));
      row.dropped_infinity.push_back(row.values.size());
      made = without_infinity(made).value_or(sql_null());
      is_held = false;
    }
    const bool lacks_sequence = column.source == ColumnSource::spool_sequence && made.form == SqlValue::Form::null;
    if (lacks_sequence && column.name == table.version_column)
      return refused(Reason::rejected, column.name +
                                           ": the record has no spool sequence to be its version; replay "
                                           "an ndjson archive or an export, or use timestamp_ns");
    if (column.required && made.form == SqlValue::Form::null) {
      const Reason reason = reason_of_absence(column, envelope);
      if (column.source != ColumnSource::from_template) return refused_column(reason, column, envelope, row);
      return refused(reason, column.name + ": it is required, and the record has no such subject token or stream");
    }
    if (type != nullptr && made.form != SqlValue::Form::null) {
      SqlLocalTimes times = local_times;
      const std::string given(has_other_fields && type->is_number() ? as_text(made.view()) : "");
      const auto misfit = fit_to_column(dialect, column, *type, made, times);
      if (times.lacks_zone)
        return hold_for_time_zone(fmt::format(
            "the times for column {} have no offset; set `time_zone` to their zone in the [[target.table]] of {}",
            column.name, table.name));
      if (misfit) return refused(Reason::rejected, column.name + ": " + *misfit);
      is_held = is_held && has_other_fields && keeps_whole_value(dialect, column, *type, given, as_text(made.view()));
    }
    // One missing part makes a list NULL.
    if (!is_held || (made.form == SqlValue::Form::null && !column.parts.empty())) input.held.resize(held_before);
    row.values.push_back(std::move(made));
    return std::nullopt;
  }

  std::optional<Outcome> fill_items(SqlRow& record, const FieldPath& path) const {
    auto items = sql_items(path, envelope, input.payload);
    if (auto* refusal = std::get_if<Outcome>(&items)) return std::move(*refusal);
    record.has_items = true;
    for (const SqlItem& item : std::get<std::vector<SqlItem>>(items)) {
      SqlRow row;
      row.digest = record.digest;
      row.key_is_exclusive = record.key_is_exclusive;
      row.item_json = item.json;
      row.finite = record.finite;
      row.payload = record.payload;
      row.has_own_time = record.has_own_time;
      if (table.effect_key) {
        row.key = sql_item_key(record.key, item);
        row.effect = sql_item_key(record.effect, item);
      }
      row.bytes = row.effect.size() + row.digest.size();
      const ItemInput element{item.key, PayloadView(as_bytes(item.json)), item.is_member};
      if (auto refusal = fill(row, element, record.items.empty() ? nullptr : record.items.data())) {
        if (refusal->kind != OutcomeKind::rejected) return refusal;
        return rejected(refusal->reason, fmt::format("element {}: {}", record.items.size(), refusal->words));
      }
      record.bytes += row.bytes;
      if (record.bytes > kMaxSqlItemBytes)
        return rejected(Reason::oversize, "rows: together they exceed 64 MiB; remove large columns such as a payload");
      record.items.push_back(std::move(row));
    }
    return std::nullopt;
  }
};

}  // namespace

std::variant<SqlRow, Outcome> sql_row(const SqlDialect& dialect, const SqlTable& table, const std::string& site,
                                      const Delivery& delivery, std::size_t place, std::span<const SqlType> types) {
  const Envelope& original = delivery.record->envelope;
  SqlRow row;
  const PayloadView original_view(original.payload);
  row.finite = finite_envelope(table, types, original, original_view);
  const Envelope& envelope = row.finite ? *row.finite : original;
  const PayloadView finite_view(envelope.payload);
  const Reading reading(delivery, original.payload, site);
  std::vector<const char*> held;
  const RowInput input{reading, original_view, envelope, row.finite ? finite_view : original_view, held};
  row.place = place;
  row.payload = as_text(envelope.payload);
  if (original.provenance) row.other_site = original.provenance->site;
  // `certify` sends other content with the same key and time, which no ledger would admit.
  row.has_own_time = !original.reading.has_own_time && !find_header(original, kModifiedHeader) &&
                     !find_header(original, kCertificationHeader);
  row.key = delivery.wire_key;
  row.key_is_exclusive = has_exclusive_key(*delivery.record);
  row.is_claimable =
      table.mode == SqlMode::upsert && !row.key_is_exclusive && !find_header(original, kCertificationHeader);
  if (table.effect_key) {
    row.effect = delivery.wire_key;
    if (const EffectKey& own = *table.effect_key) {
      auto identity = identify(*own, delivery.record->site(site), original);
      if (const Reason* why = std::get_if<Reason>(&identity))
        return refused_field(*why, table.effect_column, own->field, original);
      row.effect = wire_key(std::get<Identity>(identity).key);
    } else if (!table.effect_parts.empty()) {
      auto listed = listed_effect_key(dialect, table, input);
      if (auto* refusal = std::get_if<Outcome>(&listed)) return std::move(*refusal);
      row.effect = std::get<std::string>(std::move(listed));
    }
  }
  if (needs_digest(table, row)) row.digest = content_digest(original);
  row.bytes = row.key.size() + row.effect.size() + row.digest.size();
  const RowFiller filler{dialect, table, input, types, envelope, local_times_of(table, *delivery.record)};
  if (auto refusal = table.rows ? filler.fill_items(row, *table.rows) : filler.fill(row, {}, nullptr))
    return *std::move(refusal);
  if (const SqlColumn* column = unmatched_column(table, input, row)) {
    return rejected(
        Reason::field_missing,
        fmt::format("no `field:` column of table {} matches the payload (column {}: {}); {}", table.name, column->name,
                    explain_null_field(*column, envelope, row.table_rows()[0]), unmatched_advice(table, row.payload)));
  }
  return row;
}

std::string explain_null_field(const SqlColumn& column, const Envelope& envelope, const SqlRow& row) {
  const Envelope& finite = row.finite ? *row.finite : envelope;
  for (const SqlColumn& source : column.sources()) {
    if (!source.reads_json() || envelope.payload_omitted) continue;
    const PayloadView json(source.uses_item() ? as_bytes(row.item_json) : ByteView(finite.payload));
    const auto found = json.value(source.field);
    if (std::holds_alternative<JsonValue>(found) && !is_json_null(found)) continue;
    if (!source.field.keys.empty())
      return json.explain_missing(source.field, PathMatch::dotted, source.uses_item() ? "the element" : "the payload");
    return is_json_null(found) ? "the element is null" : "the element is longer than 1 MiB";
  }
  return {};
}

}  // namespace holdfast

#include "forwarder/targets/sql/model/sql_repeat.h"

#include <algorithm>
#include <set>

#include "forwarder/targets/sql/model/sql_compare.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_json.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_number.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// Holdfast-Path is content, because a query can carry the values.
bool describes_transport(std::string_view header) {
  const std::string name = in_lower_case(header);
  return is_id_header(name) || name == "traceparent" || name == "tracestate" || name.starts_with("nats-") ||
         (name.starts_with("holdfast-") && !equal_ignoring_case(name, kPathHeader));
}

bool reads_content_header(const SqlColumn& column) {
  return std::ranges::any_of(column.sources(), [](const SqlColumn& source) {
    return source.source == ColumnSource::query ||
           (source.source == ColumnSource::header && !describes_transport(source.header));
  });
}

bool reads_subject(const SqlColumn& column) {
  return std::ranges::any_of(column.sources(), [](const SqlColumn& source) {
    if (source.source != ColumnSource::from_template) return source.source == ColumnSource::subject;
    DueRecord without_subject;
    without_subject.envelope.origin.stream = "stream";
    return !source.text_template.render({&without_subject, "key"}, "site").has_value();
  });
}

bool is_compared_column(const SqlColumn& column) {
  return !column.may_differ && (column.needs_payload() || reads_subject(column) || reads_content_header(column));
}

// What an equal value shows about the record that made the row. Each includes those before it.
enum class RowEvidence : std::uint8_t { none, same_payload, same_subject, same_record };

RowEvidence evidence_in(const SqlColumn& column, const SqlType& type) {
  if (column.source == ColumnSource::key) return RowEvidence::same_record;
  if (column.source == ColumnSource::digest) return RowEvidence::same_subject;
  const bool is_whole = type.kind == SqlType::Kind::text || type.kind == SqlType::Kind::binary || type.holds_json();
  return column.is_whole_payload() && is_whole ? RowEvidence::same_payload : RowEvidence::none;
}

enum class ArrivalFact : std::uint8_t { none, site, number, time };

ArrivalFact arrival_fact_in(const SqlColumn& column, const SqlType& type) {
  using enum SqlType::Kind;
  if (type.kind != text && type.kind != decimal && type.kind != timestamp) return ArrivalFact::none;
  switch (column.source) {
    case ColumnSource::site:
      return ArrivalFact::site;
    case ColumnSource::key:
    case ColumnSource::spool_sequence:
      return ArrivalFact::number;
    case ColumnSource::timestamp:
    case ColumnSource::timestamp_ns:
    case ColumnSource::accepted_at:
      return ArrivalFact::time;
    default:
      return ArrivalFact::none;
  }
}

// A producer's id or a sequence can recur, but not at one site at one time: the ledger would have seen the conflict.
bool is_same_arrival(const SqlTable& table, const SqlRow& row, const std::set<ArrivalFact>& equal) {
  return (equal.contains(ArrivalFact::site) || (is_keyed_by_record(table) && row.key.starts_with("req:"))) &&
         (equal.contains(ArrivalFact::number) || is_keyed_by_record(table)) && equal.contains(ArrivalFact::time) &&
         row.has_own_time;
}

RowEvidence evidence_in_row(const SqlDialect& dialect, const SqlTable& table, const SqlLayout& layout,
                            const SqlRow& row, const SqlStoredRow& stored) {
  RowEvidence evidence = RowEvidence::none;
  std::set<ArrivalFact> equal;
  bool refuted = false;
  for (const auto& [i, cell] : stored) {
    const RowEvidence shown = evidence_in(table.columns[i], layout.types.at(i));
    const ArrivalFact fact = arrival_fact_in(table.columns[i], layout.types[i]);
    if (!cell || (shown == RowEvidence::none && fact == ArrivalFact::none)) continue;
    if (!is_stored_as(dialect, layout.types[i], row.values[i], cell)) {
      refuted = true;
      continue;
    }
    equal.insert(fact);
    if (shown != RowEvidence::same_record || row.key_is_exclusive) evidence = std::max(evidence, shown);
  }
  return !refuted && is_same_arrival(table, row, equal) ? RowEvidence::same_record : evidence;
}

RowEvidence evidence_needed_for(const SqlColumn& column) {
  if (reads_content_header(column)) return RowEvidence::same_record;
  return reads_subject(column) ? RowEvidence::same_subject : RowEvidence::same_payload;
}

// A JSON column takes 1.1 and 1.10 for equal, but as text they may be two ids.
bool is_respelled_number(const SqlValue& sent, const SqlCell& stored) {
  const auto number = parse_sql_number(as_text(sent.view()));
  return number && stored && number == parse_sql_number(*stored);
}

}  // namespace

bool is_keyed_by_record(const SqlTable& table) {
  if (table.effect_parts.empty()) return !table.effect_key.value_or(EffectKey()).has_value();
  return std::ranges::count(table.effect_parts, ColumnSource::key, &SqlColumn::source) > 0;
}

std::vector<std::size_t> compared_columns(const SqlTable& table) {
  std::vector<std::size_t> compared;
  if (!table.effect_key || (table.mode != SqlMode::inbox && table.mode != SqlMode::insert_ignore)) return compared;
  for (std::size_t i = 0; i < table.columns.size(); ++i) {
    if (is_compared_column(table.columns[i])) compared.push_back(i);
  }
  return compared;
}

std::vector<std::size_t> compared_fields(const SqlTable& table) {
  std::vector<std::size_t> fields = compared_columns(table);
  std::erase_if(fields, [&](std::size_t i) {
    return !table.columns[i].reads_json() || is_part_of_effect_key(table, table.columns[i]);
  });
  return fields;
}

std::vector<std::size_t> waived_columns(const SqlTable& table, const SqlLayout& layout) {
  if (layout.unreadable.empty()) return {};
  const bool has_fields = std::ranges::any_of(table.columns, [&](const SqlColumn& column) {
    return column.reads_json() && !is_part_of_effect_key(table, column);
  });
  std::vector<std::size_t> waived = compared_columns(table);
  std::erase_if(waived, [&](std::size_t i) {
    const SqlColumn& column = table.columns[i];
    return std::ranges::count(layout.unreadable, i) == 0 || column.reads_json() || (!has_fields && column.is_payload());
  });
  return waived;
}

std::vector<std::size_t> fetched_columns(const SqlTable& table, const SqlLayout& layout) {
  std::vector<std::size_t> fetched;
  for (std::size_t i = 0; i < table.columns.size(); ++i) {
    const SqlColumn& column = table.columns[i];
    const bool is_useful = is_compared_column(column) || column.is_other_fields ||
                           evidence_in(column, layout.types.at(i)) != RowEvidence::none ||
                           arrival_fact_in(column, layout.types[i]) != ArrivalFact::none;
    if (is_useful && std::ranges::count(layout.unreadable, i) == 0) fetched.push_back(i);
  }
  return fetched;
}

bool proves_payload(const SqlDialect& dialect, const SqlTable& table, const SqlLayout& layout, const SqlRow& row,
                    const SqlStoredRow& stored) {
  return evidence_in_row(dialect, table, layout, row, stored) != RowEvidence::none;
}

std::vector<std::size_t> unproven_columns(const SqlDialect& dialect, const SqlTable& table, const SqlLayout& layout,
                                          const SqlRow& row, const SqlStoredRow& stored) {
  std::vector<std::size_t> unproven = compared_columns(table);
  for (const std::size_t i : waived_columns(table, layout)) std::erase(unproven, i);
  std::erase_if(unproven, [&](std::size_t i) {
    const auto is_stored = [&](const SqlValue& value) {
      return stored.contains(i) && is_stored_as(dialect, layout.types.at(i), value, stored.at(i));
    };
    // Release 0.6.0 stored NULL for Infinity, and so does the second attempt after a rejection.
    const auto finite = row.finite ? without_infinity(row.values[i]) : std::nullopt;
    return is_stored(row.values[i]) || (finite && is_stored(*finite));
  });
  if (unproven.empty()) return {};
  const RowEvidence evidence = evidence_in_row(dialect, table, layout, row, stored);
  // As in the inbox and the ledger, a key with the same subject and payload is the same message.
  if (evidence == RowEvidence::same_subject && is_keyed_by_record(table)) return {};
  std::erase_if(unproven, [&](std::size_t i) {
    const bool is_text = layout.types[i].kind == SqlType::Kind::text && stored.contains(i);
    if (evidence == RowEvidence::same_payload && is_text && is_respelled_number(row.values[i], stored.at(i)))
      return false;
    return evidence >= evidence_needed_for(table.columns[i]);
  });
  return unproven;
}

std::string schema_of_table(const SqlDialect& dialect, const SqlServer& server, const std::string& name) {
  if (const std::string schema = split_table(name).schema; !schema.empty()) return catalog_name(dialect, schema);
  if (&dialect == &mysql_dialect()) return server.database;
  return &dialect == &postgres_dialect() ? "public" : catalog_name(dialect, server.user);
}

std::string claim_owner(const SqlDialect& dialect, const SqlServer& server, const SqlTable& table) {
  const std::string schema = schema_of_table(dialect, server, table.name);
  const std::string name = catalog_name(dialect, split_table(table.name).table);
  return schema == schema_of_table(dialect, server, table.inbox) ? name : schema + '.' + name;
}

std::string second_claim_key(const std::string& owner, const std::string& key) {
  return wire_key("table:" + escape_component(owner) + ':' + key);
}

}  // namespace holdfast

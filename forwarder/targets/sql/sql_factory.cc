#include "forwarder/targets/sql/sql_factory.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "crypto/text.h"
#include "forwarder/encoding/stored_method.h"
#include "forwarder/producer_request.h"
#include "forwarder/reading/source_time.h"
#include "forwarder/settings/file_keys.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/settings/suggest.h"
#include "forwarder/targets/sql/model/sql_copies.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_fit.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_repeat.h"
#include "forwarder/targets/sql/model/sql_version.h"
#include "forwarder/targets/sql/sql_preview.h"
#include "forwarder/targets/sql/checks/sql_creation.h"
#include "forwarder/targets/sql/checks/sql_privileges.h"
#include "forwarder/targets/sql/checks/sql_type_names.h"
#include "forwarder/targets/sql/sql_readback.h"
#include "forwarder/targets/sql/sql_test_key.h"
#include "forwarder/targets/sql/model/sql_row.h"
#include "forwarder/targets/sql/model/sql_schema.h"
#include "forwarder/targets/sql/model/sql_session.h"
#include "forwarder/targets/sql/checks/sql_shared_inbox.h"
#include "forwarder/time/time_parser.h"
#include "spool/base/ascii.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"no_database", "database not found", "check `database`, or create it"},
    {"tls_required", "the server requires TLS", "set `tls` to verify-full"},
    {"tls_unsupported", "the server does not offer TLS", "enable it there, or change `tls`"},
    {"read_only", "the database is read-only", "connect to the primary, or make it writable"},
    {"no_table", "table not found or not accessible", "`holdfast target schema` prints the tables and GRANTs",
     CodeKind::plain, FailureScope::subject},
    {"no_table_for_subject", "no table matches the subject", "check `subjects` in each [[target.table]]"},
    {"no_column", "column not found", "compare the table with `holdfast target schema`", CodeKind::plain,
     FailureScope::subject},
    {"column_mismatch", "a column is generated, has the wrong type or needs a value", "see `holdfast target schema`",
     CodeKind::plain, FailureScope::subject},
    {"no_privilege", "permission denied on a table or sequence", "run the GRANTs from `holdfast target schema`",
     CodeKind::plain, FailureScope::subject},
    {"no_unique_key", "the key column has no unique constraint of its own", "add a unique constraint", CodeKind::unfit,
     FailureScope::subject},
    {"other_unique_key", "an upsert could match another unique constraint", "use another mode, or drop it if unneeded",
     CodeKind::unfit, FailureScope::subject},
    {"key_not_exact", "the key column is too short or has an unsafe type or collation", "see `holdfast target schema`",
     CodeKind::unfit, FailureScope::subject},
    {"table_not_transactional", "the table is not transactional or not crash-safe", "use InnoDB or a logged table",
     CodeKind::unfit, FailureScope::subject},
    {"statement_refused", "the database cannot execute the statement", "see the server's log"},
    {"contended", "lock conflict, deadlock or statement timeout", "if it persists, look for long transactions",
     CodeKind::outage},
    {"parent_missing", "foreign key violation", "add the referenced row"},
    {"no_partition", "no partition matches the row", "create the partition"},
    {"sequence_exhausted", "a serial or AUTO_INCREMENT column has no numbers left", "widen the column"},
    {"row_discarded", "a trigger or rule discards the row", "change the trigger or rule, or set allow_discard",
     CodeKind::unfit},
    {"replica_behind", "the row exists, but no semi-synchronous replica has acknowledged it", "check the replicas"},
    {"raised", "a trigger or function raised an error for the row", "check the conditions of that error"},
};

constexpr std::size_t kMaxWord = 255;  // of what a server is told at a connect
constexpr std::size_t kMaxType = 200;

bool is_printable(std::string_view text) {
  return is_utf8(text) && std::ranges::none_of(text, [](char c) { return static_cast<unsigned char>(c) < 0x20; });
}

const char* host_rule(std::string_view value) {
  const bool right =
      !value.empty() && value.size() <= kMaxWord && value.find_first_of(" ,=@\t") == value.npos && is_printable(value);
  return right ? nullptr : "must be a single host name, IP address or absolute socket path";
}

const char* word_rule(std::string_view value) {
  const bool right = !value.empty() && value.size() <= kMaxWord && is_printable(value);
  return right ? nullptr : "must be 1 to 255 printable bytes";
}

const char* place_rule(std::string_view value) {
  const std::size_t colon = value.rfind(':');
  const bool right = colon != value.npos && host_rule(value.substr(0, colon)) == nullptr &&
                     parse_decimal<std::uint16_t>(value.substr(colon + 1)).value_or(0) != 0;
  return right ? nullptr : "must be like \"127.0.0.1:5432\"";
}

const char* table_rule(std::string_view value) {
  return valid_sql_table(value)
             ? nullptr
             : "must be a name of letters, digits and '_', at most 63, like \"refunds\" or \"ledger.refunds\"";
}

const char* column_rule(std::string_view value) {
  return valid_sql_name(value) ? nullptr : "must be a name of letters, digits and '_', at most 63";
}

const char* type_rule(std::string_view value) {
  const bool right =
      !value.empty() && value.size() <= kMaxType && is_printable(value) && value.find_first_of(";\"`\\-") == value.npos;
  return right ? nullptr : "must be a SQL type, like \"numeric(12,2)\"";
}

std::optional<UnixTimeUnit> named_time_unit(std::string_view text) {
  constexpr std::array<std::string_view, 8> kWords{"seconds",      "s",  "milliseconds", "ms",
                                                   "microseconds", "us", "nanoseconds",  "ns"};
  constexpr std::array kUnits{UnixTimeUnit::seconds, UnixTimeUnit::milliseconds, UnixTimeUnit::microseconds,
                              UnixTimeUnit::nanoseconds};
  const auto index = match_word(text, kWords);
  return index ? std::optional(kUnits.at(*index / 2)) : std::nullopt;
}

const char* time_unit_rule(std::string_view value) {
  return named_time_unit(value) ? nullptr
                                : "must be \"seconds\", \"milliseconds\", \"microseconds\" or \"nanoseconds\"";
}

const char* zone_name_rule(std::string_view value) {
  const std::string text = "12:00 " + std::string(value);
  const auto time = parse_written_time(text);
  return time && !value.empty() && time->zone == value && value.find('/') == value.npos
             ? nullptr
             : "must be an abbreviation that has no fixed meaning, like PST";
}

const char* zone_offset_rule(std::string_view value) {
  const bool right = value.find_last_not_of("0123456789:") == 0 && value.find_first_of("+-") == 0 &&
                     parse_written_time("2026-01-02 UTC" + std::string(value)).has_value();
  return right ? nullptr : "must be an offset from UTC, like \"-08:00\"";
}

bool names_other_fields(std::string_view text) {
  constexpr std::array<std::string_view, 1> kWord{"other_fields"};
  return match_word(text, kWord).has_value();
}

const char* column_source_rule(std::string_view value) {
  return names_other_fields(value) ? nullptr : ValueSource::rule(value);
}

// Of a text that has passed its rule; of another, anything.
SqlColumn column_from(const std::string& name, std::string_view text) {
  SqlColumn column;
  static_cast<ValueSource&>(column) = ValueSource::parse(text).value_or(ValueSource());
  column.name = name;
  column.rarely_filled = column.source == ColumnSource::file || column.source == ColumnSource::query;
  if (names_other_fields(text)) {
    column.source = ColumnSource::payload_text;
    column.source_text = text;
    column.is_other_fields = column.rarely_filled = true;
  }
  return column;
}

SqlColumn* find_column(SqlTable& table, std::string_view name) {
  const auto found = std::ranges::find_if(table.columns, [&](const SqlColumn& column) { return column.name == name; });
  return found == table.columns.end() ? nullptr : &*found;
}

// A second source for a name makes the column a list.
void add_source(SqlTable& table, const std::string& name, const std::string& text) {
  SqlColumn* column = find_column(table, name);
  if (column == nullptr) return table.columns.push_back(column_from(name, text));
  if (column->parts.empty()) {
    column->parts.push_back(column_from(name, column->source_text));
    column->source = ColumnSource::joined;
  }
  column->parts.push_back(column_from(name, text));
  column->source_text += ' ' + text;
  for (SqlColumn& part : column->parts) {
    if (part.is_payload()) part.source = ColumnSource::payload_text;
  }
}

void read_rows_key(ConfigTable& in, SqlTable& table) {
  if (std::string text; in.text("rows", text, any_text_rule)) {
    table.rows = FieldPath{text, {}};
    if (in_lower_case(text).starts_with("field:"))
      return in.complain("rows", "must be a path without \"field:\", like \"readings\"");
    if (text != ".") in.field_path("rows", *table.rows);
  }
  const auto of_item = std::ranges::find_if(table.columns, &SqlColumn::uses_item);
  if (of_item != table.columns.end() && !in.has("rows"))
    in.complain("columns", '"' + of_item->name + "\" reads an item, which requires rows, like rows = \"readings\"");
  if (of_item == table.columns.end() && table.rows)
    in.warn("rows", "no column reads the elements; use \"item\", \"item:PATH\" or \"item_key\" in columns");
}

void read_local_times(ConfigTable& in, SqlTable& table) {
  ConfigTable::Pairs formats;
  in.pairs("time_formats", formats, column_rule, any_text_rule);
  for (const auto& [name, text] : formats) {
    SqlColumn* column = find_column(table, name);
    const std::string subject = '"' + name + "\" ";
    auto format = TimeFormat::parse(text);
    if (column == nullptr) {
      in.complain("time_formats", subject + "is not listed in columns", "columns");
    } else if (!takes_unix_times(*column)) {
      in.complain("time_formats", subject + "does not come from the payload, a header or a subject token; remove it",
                  "columns");
    } else if (column->time_unit) {
      in.complain("time_formats", subject + "is also in time_units; remove it from one of them", "time_units");
    } else if (!format.ok()) {
      in.complain("time_formats", "the format of " + subject + format.error().text);
    } else {
      column->time_format = *std::move(format);
    }
  }
  std::string name;
  if (!in.text("time_zone", name, any_text_rule)) return;
  const auto zone = LocalZone::load(std::string(sql_trimmed(name)));
  if (!zone.ok()) return in.complain("time_zone", zone.error().text);
  for (SqlColumn& column : table.columns) column.time_zone = *zone;
}

void read_columns(ConfigTable& in, SqlTable& table) {
  ConfigTable::Pairs columns, types, units, zones;
  ConfigTable::Texts required, rounded, rare;
  in.pairs_with_lists("columns", columns, column_rule, column_source_rule);
  in.pairs("types", types, column_rule, type_rule);
  in.pairs("time_units", units, column_rule, time_unit_rule);
  in.pairs("zones", zones, zone_name_rule, zone_offset_rule);
  in.texts("required", required, column_rule, "is empty; add an entry or remove the key", kMaxSqlColumns);
  in.texts("allow_rounding", rounded, column_rule, "is empty; add an entry or remove the key", kMaxSqlColumns);
  in.texts("rarely_filled", rare, column_rule, "is empty; add an entry or remove the key", kMaxSqlColumns);
  for (const auto& [name, text] : columns) add_source(table, name, text);
  for (SqlColumn& column : table.columns) {
    column.zones = zones;
    if (std::ranges::any_of(column.parts, &SqlColumn::is_other_fields))
      in.complain("columns", '"' + column.name + R"(" joins "other_fields" with another source; give it a column)");
  }
  const auto named_by = [&](const char* key, const std::string& name) {
    SqlColumn* column = find_column(table, name);
    if (column == nullptr) in.complain(key, '"' + name + "\" is not listed in columns", "columns");
    return column;
  };
  for (const auto& [name, type] : types) {
    if (SqlColumn* column = named_by("types", name)) column->type = type;
  }
  for (const auto& [name, unit] : units) {
    SqlColumn* column = named_by("time_units", name);
    if (column == nullptr) continue;
    column->time_unit = named_time_unit(unit);
    if (!takes_unix_times(*column))
      in.complain("time_units",
                  '"' + name + "\" does not come from the payload, a header or a subject token; remove it", "columns");
  }
  for (const std::string& name : rounded) {
    if (SqlColumn* column = named_by("allow_rounding", name)) column->allow_rounding = true;
  }
  for (const std::string& name : required) {
    if (SqlColumn* column = named_by("required", name)) column->required = true;
  }
  for (const std::string& name : rare) {
    SqlColumn* column = named_by("rarely_filled", name);
    if (column == nullptr) continue;
    column->rarely_filled = true;
    if (column->required)
      in.complain("rarely_filled", '"' + name + "\" is also required; remove it from one of the lists", "required");
  }
}

void read_effect_parts(ConfigTable& in, SqlTable& table) {
  ConfigTable::Texts sources;
  in.texts("effect_key", sources, ValueSource::rule, R"(is empty; list column sources, like ["site", "field:id"])");
  for (const std::string& text : sources) {
    const SqlColumn& part = table.effect_parts.emplace_back(column_from(table.effect_column, text));
    if (part.uses_item())
      in.complain("effect_key", '"' + text + "\" is not needed: each row's key also has its element's index or name");
  }
}

std::optional<EffectKey> read_effect_key(ConfigTable& in, SqlTable& table) {
  if (in.has_array("effect_key")) {
    read_effect_parts(in, table);
    return EffectKey();
  }
  IdentityRule rule;
  if (in.inner("effect_key", [&](ConfigTable& inside) { inside.field_path("payload_field", rule.field); })) {
    rule.strategy = Strategy::payload_field;
    if (rule.field.keys.empty())
      in.complain("effect_key", "names no field; must be like { payload_field = \"refund.id\" }");
    return EffectKey(rule);
  }
  if (!in.has("effect_key")) return std::nullopt;
  bool of_message = false;
  in.choice<bool>("effect_key", of_message, {{"key", false}, {"message_id", true}});
  rule.strategy = Strategy::message_id;
  return of_message ? EffectKey(rule) : EffectKey();
}

bool is_keyed(SqlMode mode) {
  return mode == SqlMode::upsert || mode == SqlMode::insert_ignore || mode == SqlMode::insert;
}

// Rules between a table's values.
void check_table(ConfigTable& in, SqlTable& table, bool allow_duplicates) {
  const bool append = table.mode == SqlMode::append;
  if (append && !allow_duplicates)
    in.complain("mode", "\"append\" can store a retry twice; set allow_duplicates = true to accept that",
                "allow_duplicates");
  if (append && table.effect_key) in.complain("effect_key", "is not supported with mode \"append\"", "mode");
  if (!append && allow_duplicates) in.complain("allow_duplicates", "requires mode \"append\"", "mode");
  const bool may_have_inbox =
      table.mode == SqlMode::inbox || (table.mode == SqlMode::upsert && table.version_column.empty());
  if (!may_have_inbox && in.has("inbox"))
    in.complain("inbox", R"(requires mode "inbox", or "upsert" without version_column)", "mode");
  if (table.mode != SqlMode::inbox && in.has("refill_restores"))
    in.complain("refill_restores", "requires mode \"inbox\"", "mode");
  if ((table.mode == SqlMode::inbox || in.has("inbox")) && table.inbox == table.name)
    in.complain("inbox", "must differ from table", "table");
  if (!table.effect_key && in.has("effect_column")) in.complain("effect_column", "requires effect_key");
  const bool writes = !table.columns.empty() || (table.effect_key && table.mode != SqlMode::upsert);
  if (!writes) in.complain("columns", "is missing; list the columns to write, like { amount = \"field:amount\" }");
  if (table.effect_key && find_column(table, table.effect_column) != nullptr)
    in.complain("columns", '"' + table.effect_column + "\" is reserved for the effect key; change effect_column",
                "effect_column");
  if (table.mode == SqlMode::insert && find_column(table, kDigestColumn) != nullptr)
    in.complain("columns", std::string("\"") + kDigestColumn + "\" is reserved for the content digest", "mode");
  if (table.version_column.empty()) return;
  if (table.mode != SqlMode::upsert) in.complain("version_column", "requires mode \"upsert\"", "mode");
  if (find_column(table, table.version_column) == nullptr)
    in.complain("version_column", "is not listed in columns", "columns");
}

void read_update_columns(ConfigTable& in, SqlTable& table) {
  ConfigTable::Texts names;
  in.texts("update_columns", names, column_rule, nullptr, kMaxSqlColumns);
  if (!in.has("update_columns")) return;
  if (table.mode != SqlMode::upsert)
    return in.complain("update_columns", "requires mode \"upsert\" or \"merge\"", "mode");
  for (const std::string& name : names) {
    if (find_column(table, name) == nullptr)
      in.complain("update_columns", '"' + name + "\" is not listed in columns", "columns");
  }
  for (SqlColumn& column : table.columns) {
    column.updated = std::ranges::find(names, column.name) != names.end();
    if (!column.updated && column.name == table.version_column)
      in.complain("update_columns", "must include \"" + column.name + "\", or an older record could update the row",
                  "version_column");
  }
  if (names.empty()) table.mode = SqlMode::insert_ignore;
}

const char* column_or_all_rule(std::string_view value) {
  return value == "*" ? nullptr : column_rule(value);
}

void read_may_differ(ConfigTable& in, SqlTable& table) {
  ConfigTable::Texts names;
  in.texts("may_differ", names, column_or_all_rule, nullptr, kMaxSqlColumns);
  if (!names.empty() && (!table.effect_key || (table.mode != SqlMode::inbox && table.mode != SqlMode::insert_ignore)))
    return in.complain("may_differ", R"(requires mode "insert_ignore", or mode "inbox" with an effect_key)", "mode");
  for (const std::string& name : names) {
    const bool is_optional = std::ranges::count(table.optional_columns, name, &SqlColumn::name) > 0;
    if (name != "*" && !is_optional && find_column(table, name) == nullptr)
      in.complain("may_differ", '"' + name + "\" is not listed in columns", "columns");
    for (SqlColumn& column : table.columns) column.may_differ = column.may_differ || name == "*" || name == column.name;
  }
}

const char* optional_source_rule(std::string_view value) {
  const auto parsed = ValueSource::parse(value);
  const auto source = parsed ? std::optional(parsed->source) : std::nullopt;
  const bool right = source == ColumnSource::payload || source == ColumnSource::payload_text ||
                     source == ColumnSource::key || source == ColumnSource::query || source == ColumnSource::file;
  if (right || names_other_fields(value)) return nullptr;
  return R"(must be "payload", "payload:text", "other_fields", "key", "query" or "file"; )"
         "list other sources in columns";
}

// An upsert replaces a row by design.
bool has_own_effect_key(const SqlTable& table) {
  return !is_keyed_by_record(table) && (table.mode == SqlMode::inbox || table.mode == SqlMode::insert_ignore);
}

// A name that is taken is no error, so that `columns` can be edited without regard to what init wrote here.
void read_optional_columns(ConfigTable& in, SqlTable& table) {
  ConfigTable::Pairs sources;
  in.pairs("optional_columns", sources, column_rule, optional_source_rule);
  std::vector<SqlColumn> columns;
  for (const auto& [name, text] : sources) columns.push_back(column_from(name, text));
  if (table.mode == SqlMode::insert_ignore || has_own_effect_key(table)) {
    columns.emplace_back().name = "holdfast_digest";
    columns.back().source = ColumnSource::digest;
  }
  if (table.mode == SqlMode::upsert && table.version_column.empty()) columns.push_back(arrival_column());
  for (SqlColumn& column : columns) {
    const auto is_taken = [&](const std::string& name) { return equal_ignoring_case(name, column.name); };
    if (std::ranges::any_of(into_table(table).columns, is_taken)) continue;
    if (std::ranges::any_of(table.optional_columns, is_taken, &SqlColumn::name)) continue;
    column.is_optional = column.may_differ = true;
    table.optional_columns.push_back(std::move(column));
  }
}

SqlTable read_table(ConfigTable& in) {
  SqlTable table;
  bool allow_duplicates = false;
  table.line = in.lines().line;
  in.texts("subjects", table.subjects, pattern_rule, "is empty; remove the key to match all subjects");
  if (table.subjects.empty()) table.subjects = {">"};
  in.required_text("table", table.name, table_rule);
  in.choice<SqlMode>("mode", table.mode,
                     {{"inbox", SqlMode::inbox},
                      {"upsert", SqlMode::upsert},
                      {"insert_ignore", SqlMode::insert_ignore},
                      {"insert", SqlMode::insert},
                      {"append", SqlMode::append}});
  in.text("inbox", table.inbox, table_rule);
  table.effect_key = read_effect_key(in, table);
  if (!table.effect_key && is_keyed(table.mode)) table.effect_key = EffectKey();
  in.text("effect_column", table.effect_column, column_rule);
  in.text("version_column", table.version_column, column_rule);
  in.flag("allow_duplicates", allow_duplicates);
  if (in.has("refill_restores")) in.flag("refill_restores", table.refill_restores.emplace());
  read_columns(in, table);
  read_rows_key(in, table);
  read_local_times(in, table);
  check_table(in, table, allow_duplicates);
  read_update_columns(in, table);
  read_optional_columns(in, table);
  read_may_differ(in, table);
  return table;
}

std::map<std::string, LocalZone> zones_of_sources(SourceList sources) {
  std::map<std::string, LocalZone> zones;
  for (const SourceTraits* source : sources) {
    if (source->time == nullptr) continue;
    if (const auto& zone = source->time->zone()) zones.insert({{source->name, *zone}, {source->id, *zone}});
  }
  return zones;
}

bool is_of_this_machine(const std::string& host) {
  return host.empty() || host.starts_with('/') || host == "localhost" || host == "::1" || host.starts_with("127.");
}

// What a table is given of the payload: nothing, columns that are NULL then, or what no record is taken without.
enum class Use : std::uint8_t { none, some, required };

Use use_of(const SqlTable& table) {
  const bool effect = table.effect_key && *table.effect_key && is_of_payload(**table.effect_key);
  if (std::ranges::any_of(table.effect_parts, &SqlColumn::needs_payload)) return Use::required;
  const bool required =
      std::ranges::any_of(table.columns, [](const SqlColumn& one) { return one.required && one.needs_payload(); });
  if (effect || required || table.rows) return Use::required;
  return std::ranges::any_of(table.columns, &SqlColumn::needs_payload) ? Use::some : Use::none;
}

void check_tables(const SourceTraits& source, const TargetConfig& target, const SqlTargetOptions& sql,
                  Findings& findings) {
  for (const SqlTable& table : sql.tables) {
    const Use use = use_of(table);
    const bool met = std::ranges::any_of(table.subjects, [&](const auto& one) { return source.may_produce(one); });
    if (use == Use::none || !met) continue;
    const std::string what = "table \"" + table.name + "\" of target \"" + target.name + '"';
    const std::string where = " (target.table: line " + std::to_string(table.line) + ')';
    findings.warning(
        source.lines, source.payload_omitted_by,
        "omits the payload, " +
            (use == Use::required ? "which " + what + " requires; its records will be quarantined as payload_omitted"
                                  : "which " + what + " uses; those columns will be NULL") +
            where);
  }
}

bool template_has_value(const SqlColumn& column, const std::string& subject, const char* stream) {
  DueRecord record;
  record.envelope.subject = subject;
  record.envelope.origin.stream = stream;
  return column.text_template.render({&record, "key"}, "site").has_value();
}

// Has every token that a template can name.
std::string longest_subject() {
  constexpr int kTokens = 99;
  std::string subject = "x";
  for (int n = 1; n < kTokens; ++n) subject += ".x";
  return subject;
}

bool needs_stream(const SqlColumn& column) {
  if (column.source == ColumnSource::joined) return std::ranges::any_of(column.parts, needs_stream);
  if (column.source == ColumnSource::from_template) return !template_has_value(column, longest_subject(), "");
  return column.source == ColumnSource::stream || column.source == ColumnSource::stream_sequence;
}

void warn_of_missing_tokens(const SqlTable& table, Findings& findings) {
  for (const SqlColumn& column : table.columns) {
    const auto may_have_token = [&](const std::string& pattern) {
      return pattern.ends_with('>') || std::ranges::all_of(column.sources(), [&](const SqlColumn& one) {
               return one.source != ColumnSource::from_template || template_has_value(one, pattern, "stream");
             });
    };
    if (std::ranges::any_of(table.subjects, may_have_token)) continue;
    findings.warning(table.line, "target.table.columns",
                     '"' + column.name + "\" names a token that none of `subjects` has, so " +
                         (column.required ? "every record will be quarantined" : "it will always be NULL") +
                         "; the first token is {1}");
  }
}

void warn_of_stream_columns(const SourceTraits& source, const SqlTable& table, Findings& findings) {
  if (std::ranges::none_of(table.subjects, [&](const auto& one) { return source.may_produce(one); })) return;
  for (const SqlColumn& column : table.columns) {
    if (!needs_stream(column)) continue;
    findings.warning(table.line, "target.table.columns",
                     "source \"" + source.name + "\" has no stream, so " +
                         (column.required ? "its records will be quarantined for lack of \"" + column.name + '"'
                                          : '"' + column.name + "\" will be NULL for its records") +
                         "; use \"source\", \"timestamp\" or \"key\"");
  }
}

void warn_of_sequence_version(const SqlTable& table, Findings& findings) {
  for (const SqlColumn& column : table.columns) {
    const bool of_spool = column.source == ColumnSource::spool_sequence;
    if (column.name != table.version_column || (!of_spool && column.source != ColumnSource::stream_sequence)) continue;
    findings.warning(table.line, "target.table.version_column",
                     std::string(of_spool ? "\"spool_sequence\" goes back when the spool"
                                          : "\"stream_sequence\" goes back when the stream") +
                         " is replaced or restored, and the table then ignores new records; use \"timestamp_ns\", "
                         "which fits the same column, or a field of the payload");
  }
}

void make_no_text(DueRecord& record) {
  record.envelope.payload = {0xff, 0xfe, 0x00};
}

bool has(const SqlTable& table, ColumnSource source) {
  return std::ranges::any_of(
      table.columns, [&](const SqlColumn& column) { return column.source == source && !column.is_other_fields; });
}

// The rows of a table that keeps everything can be told apart by a column of the key alone.
bool hides_its_copies(const SqlTable& table) {
  return table.mode == SqlMode::append && !has(table, ColumnSource::key);
}

// A read may scan the whole table and is not retried, so limits that were shortened for inserts do not apply to it.
SqlServer for_reading_back(SqlServer server) {
  const SqlServer defaults;
  server.connect_limit = std::max(server.connect_limit, defaults.connect_limit);
  server.statement_limit = std::max(server.statement_limit, defaults.statement_limit);
  return server;
}

template <const SqlDialect& (*dialect)()>
std::unique_ptr<TargetFactory> parse_sql_target(ConfigTable& in, const TargetContext& context) {
  return std::make_unique<SqlTargetFactory>(in, context, dialect());
}

bool all_ignore_repeats(const std::vector<SqlTable>& tables) {
  return std::ranges::none_of(tables, [](const SqlTable& table) {
    return table.mode == SqlMode::append || (table.mode == SqlMode::upsert && table.version_column.empty());
  });
}

std::string advice_on_unchecked_rows(const std::vector<SqlTable>& tables) {
  std::string claims = describe_standing_claims(tables);
  const auto is_searched = [](const SqlTable& table) { return table.mode == SqlMode::inbox && table.restores_rows(); };
  if (!claims.empty() && std::ranges::none_of(tables, is_searched)) return claims;
  return (claims.empty() ? "" : claims + ". For another table, ") +
         "the inbox has decided, because the table has no record_key that the user may read, has rows without one, "
         "took too long to search, or shares its route with another SQL target at a gateway without a spool. "
         "If rows are missing, run the grants and the index of `holdfast target schema` or delete those rows' inbox "
         "entries, and send the records again";
}

}  // namespace

SqlTargetFactory::SqlTargetFactory(ConfigTable& in, const TargetContext& context, const SqlDialect& dialect,
                                   bool needs_address)
    : dialect_(dialect),
      opener_([&dialect](const SqlServer& server) { return dialect.open(server); }),
      state_(context.state) {
  const auto address = [&](const char* key, std::string& into, TextRule rule) {
    if (needs_address || in.has(key)) in.required_text(key, into, rule);
  };
  options_.site = context.site;
  SqlServer& server = options_.server;
  server.client_name = "holdfast-" + context.name;
  server.port = dialect.traits().default_port;
  address("host", server.host, host_rule);
  in.count("port", server.port, 1, 65535);
  address("database", server.database, word_rule);
  address("user", server.user, word_rule);
  in.text("password_file", server.password_file, path_rule);
  server.tls = is_of_this_machine(server.host) ? SqlTls::off : SqlTls::verify_full;
  in.choice<SqlTls>("tls", server.tls, {{"verify-full", SqlTls::verify_full}, {"off", SqlTls::off}});
  read_tls_files(in, server);
  in.text("connect_to", server.connect_to, place_rule);
  in.duration("timeout", server.statement_limit, std::chrono::seconds(1), std::chrono::minutes(5));
  in.duration("connect_timeout", server.connect_limit, std::chrono::milliseconds(100), std::chrono::minutes(5));
  in.count("batch", options_.batch, 1, 4096);
  in.bytes("batch_bytes", options_.batch_bytes, 64 * kKiB, 64 * kMiB);
  in.each("table", [&](ConfigTable& table) { options_.tables.push_back(read_table(table)); });
  if (options_.tables.empty()) in.complain("table", "is missing; add a [[target.table]]");
  for (SqlTable& table : options_.tables) table.source_zones = zones_of_sources(context.sources);
  for (SqlTable& table : options_.tables) translate_column_types(dialect, table);
  traits_ = {.tables = this,
             .destination = std::cref(*this),
             .records_at_once = options_.batch,
             .ignores_repeats = all_ignore_repeats(options_.tables),
             .unchecked_advice = advice_on_unchecked_rows(options_.tables)};
}

void SqlTargetFactory::validate(const TargetConfig& target, SourceList inputs, Findings& findings) const {
  check_tls_pair(target.lines, options_.server.tls_cert, options_.server.tls_key, findings);
  if (options_.server.tls == SqlTls::off && !is_of_this_machine(options_.server.host))
    findings.warning(target.lines, "tls",
                     "is off: traffic is unencrypted and the server unverified; use \"verify-full\"");
  std::vector<std::string> taken;
  for (const SqlTable& table : options_.tables) {
    const bool idle = std::ranges::all_of(table.subjects, [&](const std::string& subject) {
      return std::ranges::any_of(taken, [&](const std::string& wide) { return pattern_covers(wide, subject); });
    });
    if (idle) findings.warning(table.line, "target.table.subjects", "table is unreachable: earlier tables match first");
    taken.insert(taken.end(), table.subjects.begin(), table.subjects.end());
    warn_of_sequence_version(table, findings);
    warn_of_missing_tokens(table, findings);
    for (const SourceTraits* source : inputs) {
      if (source->stream.empty()) warn_of_stream_columns(*source, table, findings);
    }
  }
  for (const SourceTraits* source : inputs) {
    if (source->omits_payload()) check_tables(*source, target, options_, findings);
  }
}

void SqlTargetFactory::validate_against(const TargetConfig& target, const TargetConfig& earlier,
                                        const ReachesBoth& reaches_both, Findings& findings) const {
  const auto* sql = std::any_cast<std::reference_wrapper<const SqlTargetFactory>>(&earlier.traits().destination);
  if (sql == nullptr) return;
  const SqlTargetFactory& other = *sql;
  refuse_shared_inboxes({target.name, dialect_, options_, data_source()},
                        {earlier.name, other.dialect_, other.options_, other.data_source()}, reaches_both, findings);
}

void SqlTargetFactory::check_environment(const KeyLines& lines, Findings& findings) const {
  const std::string& file = options_.server.password_file;
  if (check_file(file, "password_file", lines, findings)) {
    if (const auto password = SqlPassword::read(file)) {
      warn_of_padding(password->c_str(), file, "password_file", lines, findings);
    } else {
      findings.error(lines, "password_file", secret_problem(password.error()));
    }
  }
  check_tls_files(options_.server, lines, findings);
}

std::unique_ptr<Target> SqlTargetFactory::create() const {
  return std::make_unique<SqlTarget>(dialect_, options_, opener_(options_.server), state_);
}

std::string SqlTargetFactory::unfilled_columns() const {
  RetentionCheck unused;
  return SqlFillWatch(options_.tables, state_, unused).warning();
}

std::string SqlTargetFactory::address() const {
  const SqlServer& server = options_.server;
  if (server.host.empty()) {
    const std::string name = data_source();
    return name.substr(name.rfind('@') + 1);  // a connect string may begin with a login
  }
  return fmt::format("{}, port {}{}{}", server.host, server.port, server.database.empty() ? "" : ", database ",
                     server.database);
}

TargetPreview SqlTargetFactory::preview(const Delivery& delivery) const {
  return preview_sql(dialect_, options_, delivery);
}

CertifiedTarget SqlTargetFactory::for_certification(const std::string& subject) const {
  CertifiedTarget target;
  const auto table = table_for(options_.tables, subject);
  if (table && hides_its_copies(options_.tables[*table]))
    target.unsafe = "mode \"append\" can store a retry twice, and no column has the key";
  if (table && has(options_.tables[*table], ColumnSource::payload_text))
    target.provocations.push_back(
        {"unencodable", make_no_text, OutcomeKind::rejected, "a payload that is not UTF-8 is rejected before sending"});
  target.stores_by_key = table && options_.tables[*table].mode != SqlMode::append;
  if (table && has_own_effect_key(options_.tables[*table])) {
    target.with_other_values = [table = options_.tables[*table]](const DueRecord& record) {
      return with_other_values(table, record);
    };
  }
  const SqlServer& server = options_.server;
  const bool is_socket = server.host.starts_with('/');
  // A certificate that MariaDB's library compares with the name of the proxy says nothing of the server.
  const bool name_is_lost = !dialect_.traits().tls_through_proxy && server.tls != SqlTls::off;
  if (!server.host.empty() && !is_socket && !name_is_lost) {
    const std::string host = server.host.find(':') == std::string::npos ? server.host : '[' + server.host + ']';
    target.upstream_address = server.connect_to.empty() ? host + ':' + std::to_string(server.port) : server.connect_to;
  }
  target.make = [options = options_, &dialect = dialect_, opener = opener_](const std::string& connect_to) {
    SqlTargetOptions led = options;
    if (!connect_to.empty()) led.server.connect_to = connect_to;
    return std::make_unique<SqlTarget>(dialect, led, opener(led.server));
  };
  target.readback = make_sql_readback(dialect_, options_, opener_(for_reading_back(server)));
  target.deadline = server.connect_limit + server.statement_limit + server.statement_limit / 2 + kConnectSlack;
  return target;
}

std::vector<std::string> SqlTargetFactory::subjects() const {
  std::vector<std::string> all;
  for (const SqlTable& table : options_.tables) all.insert(all.end(), table.subjects.begin(), table.subjects.end());
  return all;
}

// If the server's table lacks an optional column for the query, the target holds the record itself.
const char* SqlTargetFactory::query_advice(const Envelope& envelope) const {
  const auto number = table_for(options_.tables, envelope.subject);
  if (!number) return nullptr;
  const SqlTable& table = options_.tables[*number];
  if (!stores_query(table.columns) && !stores_query(table.optional_columns) && !reading_query(envelope).empty())
    return R"(add query = "query" to `columns`, and that column to the table)";
  const auto has_method = [](const SqlColumn& column) { return equal_ignoring_case(column.header, kMethodHeader); };
  if (kept_method(envelope).empty() || std::ranges::any_of(table.columns, has_method)) return nullptr;
  return R"(add method = "header:Holdfast-Method" to `columns`, and that column to the table)";
}

std::string SqlTargetFactory::refill_note() const {
  std::string indexes;
  for (const SqlTable& table : options_.tables) {
    if (const std::string index = lookup_index_statement(dialect_, table); !index.empty()) indexes += ' ' + index + ';';
  }
  const std::string claims = describe_standing_claims(options_.tables);
  if (indexes.empty()) return claims;
  return (claims.empty() ? "" : claims + "; ") +
         "a large table needs this index, or each batch reads the whole table:" + indexes;
}

Result<std::string> SqlTargetFactory::replaced_by_refill() const {
  return describe_replacement(options_.tables);
}

Result<void> SqlTargetFactory::check_replacement() const {
  const auto connection = opener_(options_.server)({});
  if (!connection.ok()) return with_kind(ErrorKind::unavailable, connection.error());
  for (const SqlTable& table : options_.tables) HOLDFAST_TRY(check_may_replace(dialect_, **connection, table));
  return {};
}

Result<std::string> SqlTargetFactory::missing_lookup_grants() const {
  std::vector<SqlTable> searched = options_.tables;
  std::erase_if(searched, [](const SqlTable& table) {
    return lookup_column(table).empty() || !table.refill_restores.value_or(true);
  });
  if (searched.empty()) return std::string();
  const auto connection = opener_(options_.server)({});
  if (!connection.ok()) return connection.error();
  std::string grants;
  for (const SqlTable& table : searched) {
    const auto grant = missing_lookup_grant(dialect_, **connection, table, options_.server.user);
    if (!grant.ok()) return grant.error();
    if (grants.find(*grant) == std::string::npos) grants += (grants.empty() ? "" : " ") + *grant;
  }
  return grants;
}

Result<std::string> SqlTargetFactory::schema_for(const SchemaRequest& request) const {
  const std::string& table = request.table;
  std::vector<SqlTable> chosen, others;
  for (const SqlTable& one : options_.tables) (table.empty() || one.name == table ? chosen : others).push_back(one);
  const std::string names = join_each(others, ", ", [](const SqlTable& one) { return one.name; });
  if (chosen.empty()) return Error{ErrorKind::invalid, "the target has no table " + table + "; choose from " + names};
  const auto shares = [&](const SqlTable& one) { return one.mode == SqlMode::inbox && one.inbox == chosen[0].inbox; };
  std::string schema = sql_schema(dialect_, chosen, !request.has_global_keys || std::ranges::any_of(others, shares));
  // An upsert's claims name their table, so it can share any inbox.
  std::set<std::string> printed;
  for (const SqlTable& one : chosen) printed.insert(one.mode == SqlMode::inbox ? one.inbox : one.name);
  for (const SqlTable& one : chosen) {
    if (claims_upserts(one) && printed.insert(one.inbox).second)
      schema += '\n' + inbox_schema(dialect_, one.inbox, true);
  }
  return schema + sql_grants(dialect_, chosen, options_.server.user, request.keeps_delivered);
}

TableReport SqlTargetFactory::create_tables(const SchemaRequest& request, const ConfirmTables& confirm) const {
  return create_sql_tables(dialect_, options_, opener_(options_.server), request, confirm);
}

TargetType postgres_target_type() {
  return {"postgres", parse_sql_target<postgres_dialect>, kCodes};
}

TargetType mysql_target_type() {
  return {"mysql", parse_sql_target<mysql_dialect>, kCodes};
}

}  // namespace holdfast

#include "forwarder/targets/sql/sql_readback.h"

#include <algorithm>
#include <map>

#include "forwarder/certification_mark.h"
#include "forwarder/readback/keyed_readback.h"
#include "forwarder/readback/removal_forecast.h"
#include "forwarder/targets/sql/checks/sql_inspection.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/checks/sql_privileges.h"
#include "forwarder/targets/sql/model/sql_refusal.h"
#include "forwarder/targets/sql/model/sql_row.h"
#include "forwarder/targets/sql/model/sql_schema.h"
#include "forwarder/targets/sql/sql_target.h"
#include "forwarder/targets/sql/sql_test_key.h"

namespace holdfast {
namespace {

// Where a record's rows are, and by what.
struct Place {
  std::string table;
  std::string where;  // up to the value that it is compared with
  SqlValue value;
  std::string content = {};  // what tells their content, as an expression in hexadecimal; empty: nothing does
  std::string expected = {};
  bool by_claim = false;  // of its claim: the rows themselves cannot be told from others
  bool by_mark = false;   // of what its payload begins with
  bool as_is = false;     // `content` is the payload itself: see SqlTraits::reads_payload_as_is
  const char* after = "";  // the rest of the condition
  std::size_t rows = 1;    // that one copy of the record has there
};

// Unlike a function of the column, LIKE can use its index.
Place place_of_items(const std::string& table, const std::string& quoted_column, const std::string& effect) {
  std::string pattern;
  for (const char c : effect) pattern.append(c == '%' || c == '_' || c == '!' ? "!" : "").push_back(c);
  Place place{table, quoted_column + " LIKE", sql_text(pattern + "#%")};
  place.after = " ESCAPE '!'";
  return place;
}

// What only this record's payload begins with; empty: it does not say whose it is.
std::string mark_of(const Envelope& envelope) {
  const auto run = find_header(envelope, kCertificationHeader);
  if (!run || run->empty()) return "";
  std::string mark = certification_mark(*run, envelope.origin.sequence);
  return as_text(envelope.payload).starts_with(mark) ? mark : "";
}

class SqlReadback : public KeyedReadback, public RemovalForecast {
 public:
  SqlReadback(const SqlDialect& dialect, SqlTargetOptions options, OpenSql open)
      : dialect_(dialect),
        options_(std::move(options)),
        open_(open ? std::move(open) : dialect.open(options_.server)) {}

  Result<std::vector<Held>> look(std::span<const Delivery> records) override {
    HOLDFAST_TRY(connect());
    std::vector<Held> held;
    for (const Delivery& record : records) {
      auto one = look_for(record);
      if (!one.ok()) return one.error();
      held.push_back(*one);
    }
    return held;
  }

  Result<void> remove(std::span<const Delivery> records) override {
    HOLDFAST_TRY(connect());
    bool all = true;
    for (const Delivery& record : records) {
      const auto removed = remove_one(record);
      if (!removed.ok()) return removed.error();
      all &= *removed;
    }
    if (!all) return Error{ErrorKind::unavailable, "no column identifies the test rows; delete them manually"};
    return {};
  }

  // A table that takes no record keeps none, and certification itself says what is wrong with it.
  std::string why_records_would_stay(const std::string& subject, bool has_sample) override {
    const auto number = table_for(options_.tables, subject);
    if (!number || !connect().ok()) return "";
    const SqlTable& table = options_.tables[*number];
    const auto inspection = inspect_table(dialect_, *connection_, table, true);
    if (!inspection.ok() || inspection->hold) return "";
    const auto missing = missing_privilege(dialect_, *connection_, certification_needs(table));
    if (missing.ok() && !missing->empty())
      return "the user lacks " + *missing + "; `holdfast target schema` prints the GRANT statement";
    if (table.effect_key || std::ranges::count(table.columns, ColumnSource::key, &SqlColumn::source) > 0) return "";
    const auto payload = payload_column(table);
    if (!payload.ok() || (*payload != nullptr && !has_sample)) return "";
    return "no column of table " + table.name +
           " identifies the test rows; add a column with the source \"key\", or certify a copy of the table";
  }

  Result<void> make_unique_key(DueRecord& record, std::string_view run) const override {
    const auto number = table_for(options_.tables, record.envelope.subject);
    if (number) HOLDFAST_TRY(set_test_key(options_.tables[*number], run, record));
    if (!number || !options_.tables[*number].rows) return {};
    return set_test_items(*options_.tables[*number].rows, run, record);
  }

  std::vector<DueRecord> with_each_key(const DueRecord& record, std::string_view run) const override {
    const EffectKey rule = effect_rule(record);
    return rule ? with_each_test_key(*rule, run, record) : std::vector<DueRecord>{record};
  }

  std::string key_advice(const DueRecord& record) const override {
    const EffectKey rule = effect_rule(record);
    if (!rule || rule->strategy != Strategy::payload_field) return "";
    return "the field \"" + rule->field.text +
           "\" holds a generated value (about 50 characters, a UUID or a negative 64-bit integer); if a column or "
           "constraint refuses that, certify a copy of the table that accepts it";
  }

 private:
  // Empty if the record's table has no effect key, or uses the idempotency key for it.
  EffectKey effect_rule(const DueRecord& record) const {
    const auto number = table_for(options_.tables, record.envelope.subject);
    return number ? test_key_rule(options_.tables[*number]) : std::nullopt;
  }

  std::string name(const std::string& of) const { return quoted(dialect_, of); }

  Result<void> connect() {
    if (connection_ && connection_->alive()) return {};
    connection_.reset();
    auto opened = open_({});
    if (!opened.ok()) return opened.error();
    for (SqlTable& table : options_.tables) HOLDFAST_TRY(adopt_optional_key(**opened, table));
    connection_ = *std::move(opened);
    return {};
  }

  // Such a column identifies the test rows. An optional payload may be NULL, so it cannot verify them.
  Result<void> adopt_optional_key(SqlConnection& connection, SqlTable& table) {
    std::erase_if(table.optional_columns, [](const SqlColumn& column) { return column.source != ColumnSource::key; });
    if (table.optional_columns.empty()) return {};
    const auto inspection = inspect_table(dialect_, connection, table, true);
    if (!inspection.ok()) return inspection.error();
    table = with_optional_columns(table, inspection->layout);
    return {};
  }

  // A column that keeps what it is given: jsonb has another text.
  Result<const SqlColumn*> payload_column(const SqlTable& table) {
    const auto column = std::ranges::find_if(table.columns, &SqlColumn::is_whole_payload);
    if (column == table.columns.end()) return nullptr;
    if (!payload_types_.contains(&*column)) {
      const SqlQuestion question = dialect_.table_questions(table.name).back();
      const auto rows = run_or_fail(dialect_, *connection_, question.statement, question.values);
      if (!rows.ok()) return rows.error();
      const auto facts = table_facts(dialect_, *rows);
      const SqlColumnFact* fact = find_fact(dialect_, facts, column->name);
      if (fact == nullptr) return nullptr;
      payload_types_[&*column] = fact->type.kind;
    }
    return is_text(&*column) || payload_types_.at(&*column) == SqlType::Kind::binary ? &*column : nullptr;
  }

  bool is_text(const SqlColumn* payload) const { return payload_types_.at(payload) == SqlType::Kind::text; }

  // Nothing: no table takes it, or none can have it.
  Result<std::optional<Place>> place_of(const Delivery& record, const SqlTable*& table) {
    const auto number = table_for(options_.tables, record.record->envelope.subject);
    if (!number) return std::optional<Place>();
    table = &options_.tables[*number];
    // Only the keys are needed. `--remove` has no sample, so its records may lack required columns.
    SqlTable keys_only = *table;
    keys_only.columns.clear();
    keys_only.rows.reset();
    auto made = sql_row(dialect_, keys_only, options_.site, record, 0);
    const SqlRow* row = std::get_if<SqlRow>(&made);
    if (row == nullptr) return std::optional<Place>();
    const auto payload = payload_column(*table);
    if (!payload.ok()) return payload.error();
    std::optional<Place> place = find_place(record, *table, *row, *payload);
    if (place) note_content(record, *table, *row, *payload, *place);
    if (place && table->rows && !place->by_claim) {
      const auto found = sql_items(*table->rows, record.record->envelope, PayloadView(record.record->envelope.payload));
      if (const auto* items = std::get_if<std::vector<SqlItem>>(&found); items != nullptr && !items->empty())
        place->rows = items->size();
    }
    return place;
  }

  std::optional<Place> find_place(const Delivery& record, const SqlTable& table, const SqlRow& row,
                                  const SqlColumn* payload) const {
    const auto equals = [&](const std::string& column) { return name(column) + " ="; };
    if (table.effect_key && table.rows) return place_of_items(table.name, name(table.effect_column), row.effect);
    if (table.effect_key) return Place{table.name, equals(table.effect_column), sql_text(row.effect)};
    const auto key =
        std::ranges::find_if(table.columns, [](const SqlColumn& one) { return one.source == ColumnSource::key; });
    if (key != table.columns.end()) return Place{table.name, equals(key->name), sql_text(row.key)};
    if (table.mode != SqlMode::inbox) return std::nullopt;
    const std::string mark = mark_of(record.record->envelope);
    Place place{table.inbox, equals(kInboxKey), sql_text(row.key)};
    place.by_claim = payload == nullptr || mark.empty();
    if (place.by_claim) return place;
    const auto form = is_text(payload) ? SqlValue::Form::text : SqlValue::Form::bytes;
    place = {table.name, dialect_.prefix(name(payload->name), is_text(payload), mark.size()) + " =", {form, mark, {}}};
    place.by_mark = true;
    return place;
  }

  void note_content(const Delivery& record, const SqlTable& table, const SqlRow& row, const SqlColumn* payload,
                    Place& place) const {
    if (place.by_claim || table.mode == SqlMode::insert) {
      place.content = dialect_.hexadecimal(name(kDigestColumn), false);
      place.expected = to_hex(row.digest);
    }
    if (place.by_claim || payload == nullptr) return;
    const ByteView sent = record.record->envelope.payload;
    place.as_is = dialect_.traits().reads_payload_as_is;
    place.content = place.as_is ? name(payload->name) : dialect_.hexadecimal(name(payload->name), is_text(payload));
    place.expected = place.as_is ? std::string(as_text(sent)) : to_hex(sent);
  }

  Result<Held> look_for(const Delivery& record) {
    const SqlTable* table = nullptr;
    const auto place = place_of(record, table);
    if (!place.ok()) return place.error();
    return *place ? look_at(**place) : Held{};
  }

  Result<Held> look_at(const Place& place) {
    const std::string what = place.content.empty() ? "''" : place.content;
    const auto rows = ask("SELECT " + what, place);
    if (!rows.ok()) return rows.error();
    Held held{(rows->rows.size() + place.rows - 1) / place.rows, rows->rows.size() % place.rows == 0};
    for (const auto& row : rows->rows) {
      const bool same = row.at(0) ? row.at(0) == place.expected : place.as_is && place.expected.empty();
      if (!place.content.empty() && !same) held.as_sent = false;
    }
    return held;
  }

  // False: rows of it stay.
  Result<bool> remove_one(const Delivery& record) {
    const SqlTable* table = nullptr;
    const auto found = place_of(record, table);
    if (!found.ok()) return found.error();
    if (!*found) return true;
    const Place& place = **found;
    const auto held = look_at(place);
    if (!held.ok()) return held.error();
    HOLDFAST_TRY(ask("DELETE", place));
    if (table->mode != SqlMode::inbox) return true;
    const Place claim{table->inbox, name(kInboxKey) + " =", sql_text(record.wire_key)};
    const auto claimed = place.by_claim ? held : look_at(claim);
    if (!claimed.ok()) return claimed.error();
    HOLDFAST_TRY(ask("DELETE", claim));
    const bool unseen = place.by_claim || (place.by_mark && held->copies == 0);
    return claimed->copies == 0 || !unseen;
  }

  Result<SqlRows> ask(const std::string& beginning, const Place& place) {
    std::string statement = beginning + " FROM " + name(place.table) + " WHERE " + place.where + ' ';
    dialect_.append_place(statement, 1);
    return run_or_fail(dialect_, *connection_, statement + place.after, {&place.value, 1});
  }

  const SqlDialect& dialect_;
  SqlTargetOptions options_;
  const OpenSql open_;
  std::unique_ptr<SqlConnection> connection_;
  std::map<const SqlColumn*, SqlType::Kind> payload_types_;
};

}  // namespace

std::unique_ptr<Readback> make_sql_readback(const SqlDialect& dialect, SqlTargetOptions options, OpenSql open) {
  return std::make_unique<SqlReadback>(dialect, std::move(options), std::move(open));
}

}  // namespace holdfast

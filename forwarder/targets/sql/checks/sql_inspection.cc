#include "forwarder/targets/sql/checks/sql_inspection.h"

#include "forwarder/targets/sql/checks/sql_privileges.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_repeat.h"
#include "forwarder/targets/sql/model/sql_row.h"
#include "forwarder/targets/sql/model/sql_statement.h"
#include "forwarder/targets/sql/model/sql_version.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

using Facts = std::vector<SqlColumnFact>;

constexpr const char* kLacksVersion =
    " has no usable column holdfast_version, so a requeued or repeated record can overwrite a newer row; add the "
    "column as `holdfast target schema` prints it";

bool is_denied(const SqlDialect& dialect, const Result<SqlAnswer>& answer) {
  const auto* refusal = answer.ok() ? std::get_if<SqlRefusal>(&*answer) : nullptr;
  return refusal != nullptr && std::string_view(meaning_of(dialect, *refusal, {}).outcome.state) == "no_privilege";
}

// Why a table with these facts cannot take rows of `written`; nothing: it can. `key`: the column that arbitrates, empty
// where none does. `only_key`: no other constraint may.
std::optional<Outcome> table_trouble(const SqlDialect& dialect, const std::vector<SqlColumnFact>& facts,
                                     const std::vector<std::string>& written, const std::string& key, bool only_key) {
  if (facts.empty()) return hold_lane("no_table");
  if (!facts.front().durable) return hold_lane("table_not_transactional");
  for (const std::string& name : written) {
    if (find_fact(dialect, facts, name) == nullptr) return hold_lane("no_column");
  }
  if (key.empty()) return std::nullopt;
  const SqlColumnFact* fact = find_fact(dialect, facts, key);
  if (fact == nullptr) return hold_lane("no_column");
  if (!fact->unique) return hold_lane("no_unique_key");
  if (!fact->exact) return hold_lane("key_not_exact");
  if (only_key && fact->other_unique) return hold_lane("other_unique_key");
  return std::nullopt;
}

// A column that is unlike the printed one has the name by coincidence.
bool can_fill_optional(SqlMode mode, const SqlColumnFact* fact, bool is_json = false) {
  if (fact == nullptr || fact->managed || !fact->writable || (mode == SqlMode::upsert && !fact->updatable))
    return false;
  return fact->type.kind == SqlType::Kind::binary || fact->type.kind == SqlType::Kind::text ||
         (is_json && fact->type.holds_json());
}

struct Inspector {
  const SqlDialect& dialect;
  SqlConnection& connection;
  bool allow_discard;
  SqlInspection result = {};

  void not_verified(const std::string& what, const std::string& table, const char* needed) {
    result.findings.push_back(
        {Risk::unverified, "table_definition",
         "the " + what + " of table " + table + " are not verified; grant the user access to " + needed});
  }

  // Asks for less if the server hides parts of its catalog.
  Result<SqlAnswer> ask_catalog(const std::string& table) {
    const std::vector<SqlQuestion> questions = dialect.table_questions(table);
    for (auto question = questions.begin();; ++question) {
      auto answer = connection.run(question->statement, question->values);
      if (is_denied(dialect, answer) && question + 1 != questions.end()) continue;
      if (question->omitted != nullptr) not_verified(question->omitted, table, question->needed);
      return answer;
    }
  }

  // Sets result.hold if the table cannot take such rows.
  Result<Facts> read(const SqlInto& into, const std::string& key, bool only_key) {
    const auto answer = ask_catalog(into.table);
    if (!answer.ok()) return answer.error();
    if (const auto* refusal = std::get_if<SqlRefusal>(&*answer)) {
      const SqlMeaning meaning = meaning_of(dialect, *refusal, {});
      if (meaning.blame == SqlBlame::session) return session_error(dialect, *refusal);
      // No record was sent, so none can be at fault.
      const bool rejects = meaning.outcome.kind == OutcomeKind::rejected;
      result.hold = rejects ? explained(hold_lane("unknown_error"), meaning.outcome.detail) : meaning.outcome;
      return Facts();
    }
    Facts facts = table_facts(dialect, std::get<SqlRows>(*answer));
    const std::string table = "table " + into.table;
    if (dialect.traits().volatile_storage != nullptr && !facts.empty() && !facts.front().durable) {
      const std::string detail = table + " stores rows in " + dialect.traits().volatile_storage;
      if (!allow_discard) {
        result.hold = with_detail(hold_lane("table_not_transactional"), detail);
        return facts;
      }
      result.findings.push_back({Risk::discards, "table_not_transactional", detail});
      for (SqlColumnFact& fact : facts) fact.durable = true;
    }
    if (const auto trouble = table_trouble(dialect, facts, into.columns, key, only_key))
      result.hold = explained(*trouble, table);
    return facts;
  }

  // A digest that is stored in another form would make a repeated record look like other content.
  void check_digest(const std::string& table, const Facts& facts) {
    const SqlColumnFact* digest = find_fact(dialect, facts, kDigestColumn);
    if (result.hold || digest == nullptr) return;
    constexpr std::size_t kSize = sizeof(SqlRow::digest);
    const std::size_t length = digest->type.length.value_or(kSize);
    if (digest->type.kind == SqlType::Kind::binary && (digest->type.padded ? length == kSize : length >= kSize)) return;
    result.hold = with_detail(hold_lane("column_mismatch"),
                              "content_digest of table " + table + " must be " + dialect.traits().types.digest);
  }

  Result<void> read_inbox(const SqlTable& table) {
    const auto facts = read(into_inbox(table, false), kInboxKey, false);
    if (!facts.ok()) return facts.error();
    check_digest(table.inbox, *facts);
    if (result.hold) return {};
    SqlLayout& layout = result.layout;
    layout.inbox_digest = find_fact(dialect, *facts, kDigestColumn) != nullptr;
    const SqlColumnFact* owner = find_fact(dialect, *facts, kOwnerColumn);
    layout.inbox_owner = layout.inbox_digest && can_fill_optional(SqlMode::inbox, owner) && owner->readable;
    return {};
  }

  // An upsert goes on without an inbox. Only kOwnerColumn shows that a table of that name is not an application's.
  Result<void> read_optional_inbox(const SqlTable& table) {
    Inspector apart{dialect, connection, allow_discard};
    HOLDFAST_TRY(apart.read_inbox(table));
    if (!apart.result.layout.inbox_owner) return {};
    const auto missing = missing_privilege(dialect, connection, inbox_needs(table));
    if (!missing.ok()) return missing.error();
    result.layout.inbox_digest = result.layout.inbox_owner = missing->empty();
    return {};
  }

  void describe(const SqlTable& table, const Facts& facts) {
    SqlLayout& layout = result.layout;
    for (const SqlColumnFact& fact : facts) {
      if (fact.serial) layout.last_serial = fact.type.largest;
    }
    for (std::size_t i = 0; i < table.optional_columns.size(); ++i) {
      const SqlColumn& column = table.optional_columns[i];
      if (can_fill_optional(table.mode, find_fact(dialect, facts, column.name), column.is_other_fields))
        layout.optional.push_back(i);
    }
    const SqlTable written = with_optional_columns(table, layout);
    for (const SqlColumn& column : written.columns) {
      const SqlColumnFact& fact = *find_fact(dialect, facts, column.name);
      if (!fact.readable) layout.unreadable.push_back(layout.types.size());
      if (key_column(written.columns) == layout.types.size()) layout.has_exact_key_column = fact.exact;
      layout.types.push_back(fact.type);
      if (fact.serial) layout.last_serial.clear();
      if (column.name == written.version_column)
        layout.text_version = fact.type.kind == SqlType::Kind::text || fact.type.kind == SqlType::Kind::binary;
    }
    const std::string waived =
        join_each(waived_columns(written, layout), ", ", [&](std::size_t i) { return written.columns[i].name; });
    if (!waived.empty()) not_verified("duplicates", table.name, ("the columns " + waived + " (SELECT)").c_str());
    if (std::ranges::any_of(table.optional_columns, is_arrival_column) && !is_versioned_by_arrival(written))
      result.findings.push_back({Risk::unverified, "table_definition", "table " + table.name + kLacksVersion});
    if (!facts.front().may_skip) return;
    layout.count_rows = !allow_discard;
    layout.may_discard = allow_discard;
    if (allow_discard)
      result.findings.push_back(
          {Risk::discards, "row_discarded", "a trigger or rule of table " + table.name + " can discard rows"});
  }
};

}  // namespace

Result<SqlInspection> inspect_table(const SqlDialect& dialect, SqlConnection& connection, const SqlTable& table,
                                    bool allow_discard) {
  Inspector inspector{dialect, connection, allow_discard};
  SqlInspection& result = inspector.result;
  if (table.mode == SqlMode::inbox) HOLDFAST_TRY(inspector.read_inbox(table));
  if (result.hold) return result;
  if (claims_upserts(table)) HOLDFAST_TRY(inspector.read_optional_inbox(table));
  const bool only_key = dialect.traits().upsert_matches_any_key && table.mode == SqlMode::upsert;
  const auto facts = inspector.read(into_table(table), table.effect_key ? table.effect_column : "", only_key);
  if (!facts.ok()) return facts.error();
  if (table.mode == SqlMode::insert) inspector.check_digest(table.name, *facts);
  if (!result.hold) inspector.describe(table, *facts);
  HOLDFAST_TRY(dialect.complete_types(connection, with_optional_columns(table, result.layout), result.layout.types,
                                      result.findings));
  if (!result.layout.count_rows) return result;
  const auto counted = connection.run(dialect.traits().written_rows_query, {});
  if (!counted.ok()) return counted.error();
  if (is_denied(dialect, counted)) {
    result.layout.count_rows = false;
    result.layout.may_discard = true;
    inspector.not_verified("triggers", table.name, dialect.traits().written_rows_view);
  }
  return result;
}

}  // namespace holdfast

#include "forwarder/targets/sql/checks/sql_privileges.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <map>
#include <set>

#include "forwarder/targets/sql/checks/sql_inspection.h"
#include "forwarder/targets/sql/model/sql_copies.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_version.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

using PrivilegesByTable = std::map<std::string, std::set<SqlNeed::Kind>>;

void add_table_privileges(const std::vector<SqlNeed>& needs, PrivilegesByTable& into) {
  for (const SqlNeed& need : needs) {
    if (need.kind != SqlNeed::Kind::sequences) into[need.on.table].insert(need.kind);
  }
}

std::string grant_lines(const SqlDialect& dialect, const PrivilegesByTable& privileges, const std::string& user,
                        const char* prefix) {
  std::string lines;
  for (const auto& [table, kinds] : privileges) {
    const std::string grantee = dialect.grantee(user, table);
    if (grantee.empty()) continue;
    const std::string names = join_each(kinds, ", ", privilege_name);
    lines += fmt::format("{}GRANT {} ON {} TO {};\n", prefix, names, quoted(dialect, table), grantee);
  }
  return lines;
}

std::string lookup_grant(const SqlDialect& dialect, const SqlTable& table, const std::string& grantee) {
  return fmt::format("GRANT SELECT{} ON {} TO {};",
                     dialect.traits().grants_column_select ? " (" + quoted(dialect, lookup_column(table)) + ')' : "",
                     quoted(dialect, table.name), grantee);
}

// The index slows every insert, and only a refill into a large table needs it.
std::string refill_lines(const SqlDialect& dialect, const std::vector<SqlTable>& tables, const std::string& user,
                         bool with_index) {
  std::set<std::string> lookups, indexes;
  PrivilegesByTable replacing;
  for (const SqlTable& table : tables) {
    if (table.mode != SqlMode::upsert && describe_replacement({table}))
      replacing[table.name].insert(replaces_by_deletion(table) ? SqlNeed::Kind::remove : SqlNeed::Kind::update);
    const std::string column = lookup_column(table), grantee = dialect.grantee(user, table.name);
    if (column.empty()) continue;
    indexes.insert((with_index ? "" : "-- ") + lookup_index_statement(dialect, table) + ";\n");
    if (table.effect_key || grantee.empty()) continue;
    lookups.insert(lookup_grant(dialect, table, grantee) + '\n');
  }
  const auto section = [](const char* title, const std::string& lines) {
    return lines.empty() ? "" : fmt::format("\n-- {}\n{}", title, lines);
  };
  const auto joined = [](const std::set<std::string>& lines) { return fmt::to_string(fmt::join(lines, "")); };
  return section("A refill looks up which rows are missing.", joined(lookups)) +
         section(with_index ? "A refill finds its rows by this index." : "Before a refill of a large table, also run:",
                 joined(indexes)) +
         section("For holdfast refill start --replace, also run:", grant_lines(dialect, replacing, user, "-- "));
}

// `table` has its optional columns among the others.
std::vector<SqlNeed> replacement_needs(const SqlTable& table) {
  const auto key = key_column(table.columns);
  SqlInto keys{table.name, {}}, updated{table.name, {}};
  if (table.effect_key) keys.columns.push_back(table.effect_column);
  for (std::size_t i = 0; i < table.columns.size(); ++i)
    (i == key ? keys : updated).columns.push_back(table.columns[i].name);
  std::vector<SqlNeed> needs{{SqlNeed::Kind::select, std::move(keys)}};
  if (replaces_by_deletion(table) || !updated.columns.empty())
    needs.push_back({replaces_by_deletion(table) ? SqlNeed::Kind::remove : SqlNeed::Kind::update, std::move(updated)});
  return needs;
}

}  // namespace

const char* privilege_name(SqlNeed::Kind kind) {
  switch (kind) {
    case SqlNeed::Kind::insert:
      return "INSERT";
    case SqlNeed::Kind::select:
      return "SELECT";
    case SqlNeed::Kind::update:
      return "UPDATE";
    case SqlNeed::Kind::remove:
      return "DELETE";
    case SqlNeed::Kind::sequences:
      return "USAGE";
  }
  return "";
}

std::string enclosed(char mark, std::string_view text) {
  std::string out(1, mark);
  for (const char c : text) out.append(c == mark ? 2U : 1U, c);
  return out + mark;
}

std::vector<SqlNeed> inbox_needs(const SqlTable& table) {
  using Kind = SqlNeed::Kind;
  return {{Kind::insert, into_inbox(table, false)},
          {Kind::select, into_inbox(table, false)},
          {Kind::sequences, into_inbox(table, true)}};
}

std::vector<SqlNeed> delivery_needs(const SqlTable& table) {
  using Kind = SqlNeed::Kind;
  std::vector<SqlNeed> needs;
  if (table.mode == SqlMode::inbox) needs = inbox_needs(table);
  for (const Kind kind : {Kind::insert, Kind::sequences}) needs.push_back({kind, into_table(table)});
  if (table.effect_key) needs.push_back({Kind::select, SqlInto{table.name, {table.effect_column}}});
  if (table.mode != SqlMode::upsert) return needs;
  SqlInto updated{table.name, {}};
  for (const SqlColumn& column : table.columns) {
    if (column.updated) updated.columns.push_back(column.name);
  }
  if (!updated.columns.empty()) needs.push_back({Kind::update, std::move(updated)});
  return needs;
}

std::vector<SqlNeed> certification_needs(const SqlTable& table) {
  std::vector<SqlNeed> needs;
  for (const SqlNeed::Kind kind : {SqlNeed::Kind::select, SqlNeed::Kind::remove}) {
    if (table.mode == SqlMode::inbox) needs.push_back({kind, into_inbox(table, false)});
    needs.push_back({kind, into_table(table)});
  }
  return needs;
}

std::string sql_grants(const SqlDialect& dialect, const std::vector<SqlTable>& tables, const std::string& user,
                       bool with_index) {
  if (user.empty()) return "\n-- Set the user in the configuration to see the GRANT statements too.\n";
  PrivilegesByTable delivery, certification;
  for (const SqlTable& table : tables) {
    add_table_privileges(delivery_needs(table), delivery);
    if (claims_upserts(table)) add_table_privileges(inbox_needs(table), delivery);
    add_table_privileges(certification_needs(table), certification);
  }
  const std::string grants = grant_lines(dialect, delivery, user, "");
  if (grants.empty()) return refill_lines(dialect, tables, user, with_index);
  std::vector<std::string> names;
  names.reserve(delivery.size());
  for (const auto& entry : delivery) names.push_back(entry.first);
  return fmt::format("\n-- For holdfast certify, also run:\n{}\n-- The user must exist.\n{}{}",
                     grant_lines(dialect, certification, user, "-- "), grants, dialect.further_grants(user, names)) +
         refill_lines(dialect, tables, user, with_index);
}

Result<std::string> missing_privilege(const SqlDialect& dialect, SqlConnection& connection,
                                      const std::vector<SqlNeed>& needs) {
  for (const SqlNeed& need : needs) {
    const auto question = dialect.privilege_question(need);
    if (!question) continue;
    const auto answer = connection.run(question->statement, question->values);
    if (!answer.ok()) return answer.error();
    if (const auto* refusal = std::get_if<SqlRefusal>(&*answer)) {
      const SqlMeaning meaning = meaning_of(dialect, *refusal, {});
      if (meaning.blame == SqlBlame::session) return session_error(dialect, *refusal);
      // A question that needs the catalog is refused if that is hidden, which says nothing about the table.
      if (question->needed != nullptr || std::string_view(meaning.outcome.state) != "no_privilege") continue;
    } else if (std::get<SqlRows>(*answer).rows.empty()) {
      continue;
    }
    return fmt::format("{} on {}table {}", privilege_name(need.kind),
                       need.kind == SqlNeed::Kind::sequences ? "a sequence of " : "", need.on.table);
  }
  return std::string();
}

Result<void> check_may_replace(const SqlDialect& dialect, SqlConnection& connection, const SqlTable& table) {
  if (table.mode == SqlMode::upsert) return {};
  const auto inspection = inspect_table(dialect, connection, table, true);
  if (!inspection.ok()) return inspection.error();
  if (inspection->hold) return {};
  if (std::string why = why_not_replaceable(table, inspection->layout); !why.empty())
    return Error{ErrorKind::invalid, std::move(why)};
  std::string missing;
  for (const SqlNeed& need : replacement_needs(with_optional_columns(table, inspection->layout))) {
    const auto one = missing_privilege(dialect, connection, {need});
    if (!one.ok()) return one.error();
    if (!one->empty()) missing += (missing.empty() ? "" : " and ") + *one;
  }
  if (missing.empty()) return {};
  return Error{ErrorKind::invalid,
               "the user lacks " + missing + "; `holdfast target schema` prints the GRANT statements for --replace"};
}

Result<std::string> missing_lookup_grant(const SqlDialect& dialect, SqlConnection& connection, const SqlTable& table,
                                         const std::string& user) {
  const auto inspection = inspect_table(dialect, connection, table, true);
  if (!inspection.ok()) return inspection.error();
  if (inspection->hold) return std::string();
  const std::string column = lookup_column(with_optional_columns(table, inspection->layout));
  const std::string grantee = dialect.grantee(user, table.name);
  if (column.empty() || grantee.empty()) return std::string();
  const auto missing = missing_privilege(dialect, connection, {{SqlNeed::Kind::select, SqlInto{table.name, {column}}}});
  if (!missing.ok()) return missing.error();
  return missing->empty() ? std::string() : lookup_grant(dialect, table, grantee);
}

}  // namespace holdfast

#include "forwarder/targets/sql/checks/sql_shared_inbox.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_repeat.h"
#include "forwarder/targets/sql/model/sql_session.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

bool is_loopback_name(std::string_view host) {
  return equal_ignoring_case(host, "localhost") || host == "127.0.0.1" || host == "::1";
}

bool is_same_host(const std::string& one, const std::string& other) {
  const auto is_local = [](const std::string& host) { return is_loopback_name(host) || is_socket_path(host); };
  if (is_socket_path(one) && is_socket_path(other)) return one == other;
  return equal_ignoring_case(one, other) || (is_local(one) && is_local(other));
}

bool is_same_server(const SqlInboxUser& one, const SqlInboxUser& other) {
  const SqlPlace first = place_of(one.options.server), second = place_of(other.options.server);
  return &one.dialect == &other.dialect && is_same_host(first.host, second.host) && first.port == second.port &&
         equal_ignoring_case(one.data_source, other.data_source);
}

// Identifies a table on its server.
std::string full_table_name(const SqlInboxUser& user, const std::string& name) {
  const SqlServer& server = user.options.server;
  const std::string table = schema_of_table(user.dialect, server, name) + '.' + split_table(name).table;
  return &user.dialect == &mysql_dialect() ? table : catalog_name(user.dialect, server.database + '.' + table);
}

// The first table that matches takes a record.
void append_earlier_subjects(const SqlInboxUser& user, const SqlTable& table, std::vector<std::string>& subjects) {
  for (const SqlTable& earlier : std::span(user.options.tables.data(), &table))
    subjects.insert(subjects.end(), earlier.subjects.begin(), earlier.subjects.end());
}

}  // namespace

void refuse_shared_inboxes(const SqlInboxUser& target, const SqlInboxUser& earlier, const ReachesBoth& reaches_both,
                           Findings& findings) {
  if (!is_same_server(target, earlier)) return;
  for (const SqlTable& table : target.options.tables) {
    const auto competes = [&](const SqlTable& other) {
      if (table.mode != SqlMode::inbox || other.mode != SqlMode::inbox) return false;
      if (full_table_name(target, table.inbox) != full_table_name(earlier, other.inbox)) return false;
      if (full_table_name(target, table.name) == full_table_name(earlier, other.name)) return false;
      std::vector<std::string> taken;
      append_earlier_subjects(target, table, taken);
      append_earlier_subjects(earlier, other, taken);
      return std::ranges::any_of(table.subjects, [&](const std::string& first) {
        return std::ranges::any_of(other.subjects,
                                   [&](const std::string& second) { return reaches_both(first, second, taken); });
      });
    };
    const auto other = std::ranges::find_if(earlier.options.tables, competes);
    if (other == earlier.options.tables.end()) continue;
    findings.error(table.line, "target.table.inbox",
                   fmt::format("\"{}\" is shared with target \"{}\", so a record for both could reach only one of the "
                               "tables \"{}\" and \"{}\"; set inbox = \"{}_inbox\" here, and create that table "
                               "(target.table: line {})",
                               table.inbox, earlier.name, other->name, table.name, table.name, other->line));
  }
}

}  // namespace holdfast

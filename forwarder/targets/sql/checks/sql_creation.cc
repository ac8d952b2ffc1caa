#include "forwarder/targets/sql/checks/sql_creation.h"

#include <fmt/format.h>

#include <algorithm>

#include "forwarder/targets/sql/checks/sql_inspection.h"
#include "forwarder/targets/sql/checks/sql_privileges.h"
#include "forwarder/targets/sql/model/sql_copies.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_repeat.h"
#include "spool/base/ascii.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

class TableCreator {
 public:
  TableCreator(const SqlDialect& dialect, const SqlTargetOptions& options, const SchemaRequest& request,
               TableReport& report)
      : dialect_(dialect), options_(options), request_(request), report_(report), tables_(options.tables) {
    std::erase_if(tables_, [&](const SqlTable& one) { return !request.table.empty() && one.name != request.table; });
  }

  Result<void> run(const OpenSql& open, const ConfirmTables& confirm) {
    HOLDFAST_TRY(connect(open));
    for (const SqlTable& table : tables_) HOLDFAST_TRY(survey(table));
    if (!missing_.empty()) {
      connection_.reset();  // the operator may take a long time
      if (!confirm(join_each(missing_, ", ", [](const MissingTable& one) { return one.name; }))) return {};
      HOLDFAST_TRY(connect(open));
    }
    for (const MissingTable& table : missing_) HOLDFAST_TRY(create(table));
    report_.all_exist = true;
    for (const SqlTable& table : tables_) HOLDFAST_TRY(check_fit(table));
    return {};
  }

 private:
  struct MissingTable {
    std::string name, statement, index{};
  };

  Result<void> connect(const OpenSql& open) {
    auto opened = open({});
    if (!opened) return opened.error();
    connection_ = *std::move(opened);
    return {};
  }

  // Empty if there is no such table. The last question needs the fewest privileges.
  Result<std::vector<SqlColumnFact>> columns_of(const std::string& table) {
    const SqlQuestion question = dialect_.table_questions(table).back();
    const auto rows = run_or_fail(dialect_, *connection_, question.statement, question.values);
    if (!rows) return rows.error();
    return table_facts(dialect_, *rows);
  }

  void add_missing(MissingTable table) {
    if (std::ranges::count(missing_, table.name, &MissingTable::name) == 0) missing_.push_back(std::move(table));
  }

  Result<void> survey(const SqlTable& table) {
    const auto columns = columns_of(table.name);
    if (!columns) return columns.error();
    SqlTable without_inbox = table;
    if (table.mode == SqlMode::inbox) without_inbox.mode = SqlMode::append;
    const std::string statement = sql_schema(dialect_, {without_inbox});
    if (table.mode == SqlMode::inbox) {
      const auto inbox = columns_of(table.inbox);
      if (!inbox) return inbox.error();
      const bool names_tables = find_fact(dialect_, *inbox, kOwnerColumn) != nullptr;
      // As in `target schema`, the statement then fails, because the inbox may hold another configuration's keys.
      const bool may_clash = request_.has_global_keys && request_.table.empty() && columns->empty() && !names_tables;
      const std::string both = sql_schema(dialect_, {table}, !may_clash);
      if (inbox->empty() || may_clash) add_missing({table.inbox, both.substr(0, both.size() - statement.size())});
      if (columns->empty() && names_tables) note_former_keys(table);
    }
    if (columns->empty()) add_missing({table.name, statement, lookup_index_statement(dialect_, table)});
    return {};
  }

  // The owner may have renamed the former table, so its keys are not deleted.
  void note_former_keys(const SqlTable& table) {
    const std::string keys = fmt::format("FROM {} WHERE {} = {}", quoted(dialect_, table.inbox), kOwnerColumn,
                                         enclosed('\'', claim_owner(dialect_, options_.server, table)));
    const auto found = run_or_fail(dialect_, *connection_, "SELECT 1 " + keys + " LIMIT 1", {});
    if (!found || found->rows.empty()) return;
    report_.problems.push_back(
        fmt::format("table {} has the keys of a former table {}, whose records count as delivered. To store them "
                    "again, first run: DELETE {};",
                    table.inbox, table.name, keys));
  }

  Result<void> execute(const std::string& statement) {
    const auto answer = connection_->run(statement, {});
    if (!answer) return answer.error();
    const auto* refusal = std::get_if<SqlRefusal>(&*answer);
    if (refusal == nullptr) return {};
    return Error{ErrorKind::invalid, "the server refused: " + refusal->words};
  }

  Result<void> create(const MissingTable& table) {
    HOLDFAST_TRY(execute(table.statement));
    report_.created.push_back(table.name);
    if (const auto indexed = table.index.empty() ? Result<void>() : execute(table.index); !indexed)
      report_.problems.push_back(fmt::format("table {} has no index for refills ({}). As an administrator, run: {};",
                                             table.name, indexed.error().text, table.index));
    return {};
  }

  Result<void> check_fit(const SqlTable& table) {
    const auto columns = columns_of(table.name);
    if (!columns) return columns.error();
    std::vector<std::string> lacking = into_table(table).columns;
    std::erase_if(lacking, [&](const std::string& name) { return find_fact(dialect_, *columns, name) != nullptr; });
    const auto inspection = inspect_table(dialect_, *connection_, table, false);
    if (!inspection) return inspection.error();
    const auto privilege = missing_privilege(dialect_, *connection_, delivery_needs(table));
    if (!privilege) return privilege.error();
    std::string why = privilege->empty() ? "" : "the user lacks " + *privilege;
    if (inspection->hold) why = explanation(*inspection->hold);
    if (!lacking.empty()) why = "it lacks these columns: " + join_each(lacking, ", ");
    if (!why.empty())
      report_.problems.push_back(
          fmt::format("table {} does not fit, so its records wait until you correct it: {}", table.name, why));
    return {};
  }

  const SqlDialect& dialect_;
  const SqlTargetOptions& options_;
  const SchemaRequest& request_;
  TableReport& report_;
  std::vector<SqlTable> tables_;
  std::vector<MissingTable> missing_;
  std::unique_ptr<SqlConnection> connection_;
};

}  // namespace

TableReport create_sql_tables(const SqlDialect& dialect, const SqlTargetOptions& options, const OpenSql& open,
                              const SchemaRequest& request, const ConfirmTables& confirm) {
  TableReport report;
  const Result<void> done = TableCreator(dialect, options, request, report).run(open, confirm);
  if (!done) report.failure = detail_of(done.error());
  return report;
}

}  // namespace holdfast

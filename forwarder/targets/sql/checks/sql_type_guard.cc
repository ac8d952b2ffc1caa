#include "forwarder/targets/sql/checks/sql_type_guard.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "forwarder/targets/sql/checks/sql_privileges.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_name.h"

namespace holdfast {
namespace {

// As in the layout, a domain counts as its base type. A LIMIT of NULL is none.
std::string limit_for_changed_types(const SqlTable& table, const SqlLayout& layout) {
  std::map<std::string_view, std::string> names_by_type;
  for (std::size_t i = 0; i < layout.types.size(); ++i) {
    std::string& names = names_by_type[layout.types[i].declaration];
    names.append(names.empty() ? "" : ",").append(enclosed('\'', table.columns[i].name));
  }
  std::string expected;
  for (const auto& [type, names] : names_by_type)
    expected += fmt::format(" WHEN {} THEN n IN ({})", enclosed('\'', type), names);
  return fmt::format(
      " LIMIT (WITH RECURSIVE d(n,t,m) AS (SELECT attname,atttypid,atttypmod FROM pg_attribute WHERE attrelid="
      "'{}'::regclass UNION SELECT n,typbasetype,typtypmod FROM d,pg_type WHERE oid=t)"
      " SELECT -1 FROM d WHERE CASE format_type(t,m){} END HAVING count(*)<{})",
      quoted(postgres_dialect(), table.name), expected, layout.types.size());
}

}  // namespace

std::string with_type_guard(std::string statement, const SqlTable& table, const SqlLayout& layout) {
  using enum SqlType::Kind;
  constexpr std::string_view kPackedEnd = ") sent", kValues = ") VALUES (";
  const std::vector<SqlType>& types = layout.types;
  if (types.empty()) return statement;
  if (const std::size_t end = statement.rfind(kPackedEnd); end != std::string::npos)
    return statement.insert(end + kPackedEnd.size(), limit_for_changed_types(table, layout));
  // With a LIMIT on VALUES, the server would take every value for text. So one value becomes a query: the effect key,
  // or else a text if there is one, because the server reads the value before it checks the types.
  std::size_t place = statement.rfind(kValues) + kValues.size();
  std::string cast = "text";
  if (!table.effect_key) {
    auto type = std::ranges::find(types, text, &SqlType::kind);
    if (type == types.end()) type = std::ranges::find_if(types, [](const SqlType& one) { return one.kind != other; });
    if (type == types.end()) return statement;
    if (type->kind != text) cast = type->declaration;
    for (auto before = types.begin(); before != type; ++before) place = statement.find(',', place) + 1;
  }
  statement.insert(statement.find_first_of(",)", place), "::" + cast + limit_for_changed_types(table, layout) + ')');
  return statement.insert(place, "(SELECT ");
}

}  // namespace holdfast

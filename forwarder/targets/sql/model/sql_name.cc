#include "forwarder/targets/sql/model/sql_name.h"

#include <algorithm>

#include "forwarder/encoding/hex_escape.h"
#include "forwarder/targets/sql/model/sql_dialect.h"

namespace holdfast {

bool valid_sql_name(std::string_view name) {
  constexpr std::size_t kMaxName = 63;
  if (name.empty() || name.size() > kMaxName || (name.front() >= '0' && name.front() <= '9')) return false;
  return is_alphanumeric_or(name, "_");
}

bool valid_sql_table(std::string_view name) {
  const SqlTableName parts = split_table(name);
  const bool dotted = name.find('.') != std::string_view::npos;
  return valid_sql_name(parts.table) && (dotted ? valid_sql_name(parts.schema) : parts.schema.empty());
}

std::string quoted(const SqlDialect& dialect, std::string_view name) {
  const char quote = dialect.traits().quote;
  const SqlTableName parts = split_table(name);
  std::string out;
  if (!parts.schema.empty()) out.append(1, quote).append(parts.schema).append(1, quote).append(".");
  return catalog_name(dialect, out.append(1, quote).append(parts.table).append(1, quote));
}

std::string catalog_name(const SqlDialect& dialect, std::string name) {
  if (!dialect.traits().upper_case_names) return name;
  for (char& c : name) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
  return name;
}

SqlTableName split_table(std::string_view name) {
  const std::size_t dot = name.find('.');
  if (dot == std::string_view::npos) return {"", std::string(name)};
  return {std::string(name.substr(0, dot)), std::string(name.substr(dot + 1))};
}

}  // namespace holdfast

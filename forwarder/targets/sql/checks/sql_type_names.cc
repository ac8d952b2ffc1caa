#include "forwarder/targets/sql/checks/sql_type_names.h"

#include <array>

#include "spool/base/ascii.h"

namespace holdfast {
namespace {

struct ForeignType {
  std::string_view name, suffix;  // before and after the length or precision
  const char* native;
  const char* default_size = "";
  bool is_native_with_size = false;
};

// MySQL's own TIMESTAMP ends in 2038, and may set itself when a row is updated.
constexpr auto kForeignToMysql = std::to_array<ForeignType>({
    {"timestamptz", "", "DATETIME", "(6)"},
    {"timestamp", " with time zone", "DATETIME", "(6)"},
    {"timestamp", " without time zone", "DATETIME", "(6)"},
    {"time", " without time zone", "TIME", "(6)"},
    {"jsonb", "", "JSON"},
    {"bytea", "", "LONGBLOB"},
    {"citext", "", "LONGTEXT"},
    {"varchar", "", "LONGTEXT", "", true},
    {"character varying", "", "LONGTEXT", "", true},
});

constexpr auto kForeignToPostgres = std::to_array<ForeignType>({
    {"datetime", "", "timestamp"},
    {"double precision", "", "double precision"},
    {"double", "", "double precision"},
    {"tinyint", "", "smallint", "", true},
    {"longtext", "", "text"},
    {"longblob", "", "bytea"},
    {"blob", "", "bytea"},
});

std::string native_type(const std::string& typed, std::span<const ForeignType> foreign) {
  const std::string lower = in_lower_case(typed);
  for (const ForeignType& type : foreign) {
    if (!lower.starts_with(type.name)) continue;
    std::string_view rest = std::string_view(lower).substr(type.name.size());
    if (rest.starts_with(" (")) rest.remove_prefix(1);
    const std::string_view size = rest.substr(0, rest.starts_with('(') ? rest.find(')') + 1 : 0);
    rest.remove_prefix(size.size());
    if (!rest.starts_with(type.suffix) || (type.is_native_with_size && !size.empty())) continue;
    rest.remove_prefix(type.suffix.size());
    if (!rest.empty() && !rest.starts_with(' ')) continue;
    return std::string(type.native).append(size.empty() ? type.default_size : size) +
           typed.substr(typed.size() - rest.size());
  }
  return typed;
}

}  // namespace

void translate_column_types(const SqlDialect& dialect, SqlTable& table) {
  for (SqlColumn& column : table.columns) {
    if (&dialect == &mysql_dialect()) column.type = native_type(column.type, kForeignToMysql);
    if (&dialect == &postgres_dialect()) column.type = native_type(column.type, kForeignToPostgres);
  }
}

}  // namespace holdfast

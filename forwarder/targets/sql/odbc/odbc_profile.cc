#include "forwarder/targets/sql/odbc/odbc_profile.h"

#include <array>

#include "forwarder/targets/sql/model/sql_session.h"

namespace holdfast {

Result<std::vector<std::string>> OdbcProfile::first_row(SqlConnection& connection, const std::string& query,
                                                        std::size_t cells, std::span<const SqlValue> values) const {
  const auto answer = run_or_fail(dialect_, connection, query, values);
  if (!answer.ok()) return answer.error();
  if (answer->rows.empty() || answer->rows[0].size() != cells)
    return Error{ErrorKind::unavailable, "unexpected response from the server; check `dialect` and the driver"};
  std::vector<std::string> row;
  for (const SqlCell& cell : answer->rows[0]) row.push_back(cell.value_or(""));
  return row;
}

bool OdbcProfile::mentions(std::string_view text, std::string_view words) {
  return text.find(words) != std::string_view::npos;
}

std::string OdbcProfile::text_between(std::string_view text, std::string_view before, std::string_view ends) {
  const std::size_t at = text.rfind(before);
  if (at == std::string_view::npos) return "";
  text.remove_prefix(at + before.size());
  return std::string(text.substr(0, text.find_first_of(ends)));
}

std::span<const OdbcProfile* const> odbc_profiles() {
  static const std::array kProfiles{&oracle_odbc_profile(), &postgres_odbc_profile(), &mysql_odbc_profile()};
  return kProfiles;
}

const OdbcProfile& odbc_profile(OdbcDatabase database) {
  return *odbc_profiles()[static_cast<std::size_t>(database)];
}

}  // namespace holdfast

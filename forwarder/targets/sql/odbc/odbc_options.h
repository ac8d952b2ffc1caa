// The settings that an odbc or oracle target has in addition to SqlServer (docs/reference/targets/odbc.md).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace holdfast {

enum class OdbcDatabase : std::uint8_t { oracle, postgres, mysql };

using OdbcAttributes = std::vector<std::pair<std::string, std::string>>;

// If SqlServer::host is empty, the address comes from `dsn`, or on Oracle from SqlServer::database.
struct OdbcOptions {
  OdbcDatabase database = OdbcDatabase::oracle;
  std::string driver = {};           // a name in odbcinst.ini or a library's path; empty: chosen by `database`
  std::string dsn = {};              // a name in odbc.ini
  std::string wallet_location = {};  // Oracle: a directory
  OdbcAttributes attributes = {};    // added to the connection string
};

// Oracle's users call an Easy Connect string or a descriptor a DSN, too.
inline bool is_oracle_address(std::string_view dsn) {
  return dsn.find_first_of("/:(") != std::string_view::npos;
}

}  // namespace holdfast

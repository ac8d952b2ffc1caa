// Finds the driver or data source of an odbc target, and builds its connection string.
//
// Drivers disagree on quoting, so no value but the password may contain a separator or a brace.
#pragma once

#include <string>
#include <string_view>

#include "forwarder/targets/sql/model/sql_options.h"
#include "forwarder/targets/sql/odbc/odbc_options.h"
#include "spool/base/result.h"

namespace holdfast {

// Text rules for a value in the connection string, and for the name of an attribute.
const char* odbc_value_rule(std::string_view value);
const char* odbc_attribute_rule(std::string_view name);
// Null if the driver can be given this password.
const char* odbc_password_problem(OdbcDatabase database, std::string_view password);

struct OdbcSource {
  std::string driver;  // its name or path
  std::string file;    // its library, as odbcinst.ini has it
};
// Reads odbcinst.ini and odbc.ini. The error says what to install or correct, and has no code.
Result<OdbcSource> find_odbc_source(const OdbcOptions& options);
// Why the driver's library does not load, or nothing. It tries only an absolute path, and leaves the library loaded.
std::string odbc_library_problem(const OdbcSource& source);

// The attributes that holdfast sets itself, apart from the driver and the password.
OdbcAttributes odbc_attributes(const SqlServer& server, const OdbcOptions& options);
// The caller has checked all values with the rules above, and wipes the result.
std::string odbc_connection_string(const SqlServer& server, const OdbcOptions& options, const OdbcSource& source,
                                   std::string_view password);

}  // namespace holdfast

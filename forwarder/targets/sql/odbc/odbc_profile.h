// What differs between the databases behind ODBC, apart from their SQL: the connection string, session settings and
// the form of errors. To add a database, implement OdbcProfile and list it in OdbcDatabase, odbc_profiles() and
// odbc_factory.cc.
//
// A profile is immutable, lives as long as the program, and may be used from any thread.
#pragma once

#include <limits>

#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/odbc/odbc_driver.h"

namespace holdfast {

// The differences that are plain data.
struct OdbcTraits {
  const char* name;               // the value of `dialect`
  const char* identifying_query;  // works on no other database
  const char* driver_name;        // part of the usual driver's name, in lower case
  const char* driver_packages;
  bool driver_registers_itself = true;  // in odbcinst.ini
  const char* missing_dsn_hint = "";
  bool password_in_braces = true;
  bool failed_logins_lock_account = false;
  bool has_begin_statement = true;      // otherwise the driver starts and ends transactions
  const char* after_begin = "";         // appended to that statement
  bool server_times_statements = true;  // otherwise the driver does, and also counts the transfer
  // A row with a value of more bytes is sent alone.
  std::size_t max_array_value = std::numeric_limits<std::size_t>::max();
  bool needs_row_count = false;         // see OdbcStatement
  bool combines = false;                // see SqlConnection
  bool notices_have_any_state = false;  // so only a call's return value shows that it failed
};

struct OdbcSessionFacts {
  bool read_only = false;
  bool binds_arrays = false;  // the driver sends an array in one round trip
  bool keeps_unicode = true;  // text outside ASCII arrives unchanged
  std::size_t max_statement = 1U << 30;
  std::size_t max_values = 32767;                // ODBC counts them in a signed 16-bit number
  const char* refused_commit_setting = nullptr;  // see SqlConnection
  Nanoseconds idle_timeout = Nanoseconds::max();
};

class OdbcProfile {
 public:
  OdbcProfile(const SqlDialect& dialect, const OdbcTraits& traits) : dialect_(dialect), traits_(traits) {}
  virtual ~OdbcProfile() = default;

  const SqlDialect& dialect() const { return dialect_; }
  const OdbcTraits& traits() const { return traits_; }

  // For the connection string, apart from the driver, the user and the password.
  virtual OdbcAttributes attributes(const SqlServer& server, const OdbcOptions& options) const = 0;
  // Null if the driver can read this password.
  virtual const char* password_problem(std::string_view /*password*/) const { return nullptr; }
  // The cause of a failed connect, if the driver's SQLSTATE and error number do not show it.
  virtual std::optional<Error> connect_failure(const SqlServer&, const OdbcOptions&, const SqlRefusal&) const {
    return std::nullopt;
  }
  // Applies the settings that delivery depends on.
  virtual Result<OdbcSessionFacts> start_session(SqlConnection& connection, const SqlServer& server) const = 0;

  // False for a warning.
  virtual bool is_error(const OdbcDiagnostic& diagnostic) const { return diagnostic.state >= "03"; }
  // Whether this error only announces the errors that follow it.
  virtual bool is_summary(const OdbcDiagnostic&) const { return false; }
  // Adds what the driver reports only in the error's text.
  virtual void complete_refusal(SqlRefusal&, std::string_view /*text*/) const {}
  // Whether the driver, and not the server, reports that the connection failed.
  virtual bool is_link_failure(const SqlRefusal& refusal) const {
    return refusal.number == 0 && refusal.state.starts_with("08");
  }
  // Of a call that succeeded: corrects the row count, and marks a commit that may not have taken effect.
  virtual void complete_result(OdbcResult&, bool /*was_commit*/) const {}

 protected:
  // The first row of a query, with empty text for NULL.
  Result<std::vector<std::string>> first_row(SqlConnection& connection, const std::string& query, std::size_t cells,
                                             std::span<const SqlValue> values = {}) const;
  static bool mentions(std::string_view text, std::string_view words);
  // From the last `before` up to any character of `ends`. Empty if there is no `before`.
  static std::string text_between(std::string_view text, std::string_view before, std::string_view ends);

 private:
  const SqlDialect& dialect_;
  const OdbcTraits traits_;
};

const OdbcProfile& oracle_odbc_profile();
const OdbcProfile& postgres_odbc_profile();
const OdbcProfile& mysql_odbc_profile();

// In the order of OdbcDatabase.
std::span<const OdbcProfile* const> odbc_profiles();
const OdbcProfile& odbc_profile(OdbcDatabase database);

}  // namespace holdfast

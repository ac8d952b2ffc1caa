#include "forwarder/targets/sql/odbc/odbc_source.h"

#include <dlfcn.h>
#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "crypto/text.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/net/ca_file.h"
#include "forwarder/targets/sql/odbc/odbc_driver.h"
#include "forwarder/targets/sql/sql_session.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

std::string variable_or(const char* name, const std::string& otherwise) {
  const char* value = std::getenv(name);
  return value == nullptr || *value == '\0' ? otherwise : value;
}

// The files that unixODBC reads.
std::string drivers_file() {
  const std::string name = variable_or("ODBCINSTINI", "odbcinst.ini");
  return name.starts_with('/') ? name : variable_or("ODBCSYSINI", "/etc") + '/' + name;
}
std::string data_sources_file() {
  return variable_or("ODBCINI", variable_or("ODBCSYSINI", "/etc") + "/odbc.ini");
}

struct UsualDriver {
  const char* name;  // part of it, in lower case
  std::string remedy;
};

UsualDriver usual_driver(OdbcDatabase database) {
  if (database == OdbcDatabase::postgres) return {"postgresql unicode", "install odbc-postgresql"};
  if (database == OdbcDatabase::mysql) return {"mariadb", "install odbc-mariadb"};
  return {"oracle", "install Oracle Instant Client's Basic and ODBC packages, and add the driver to " + drivers_file()};
}

const std::string* entry_named(const OdbcAttributes& entries, std::string_view name) {
  const auto found =
      std::ranges::find_if(entries, [&](const auto& one) { return equal_ignoring_case(one.first, name); });
  return found == entries.end() ? nullptr : &found->second;
}

std::string installed_names(const OdbcAttributes& entries) {
  std::string names;
  for (const auto& entry : entries) names += (names.empty() ? " (found: \"" : ", \"") + entry.first + '"';
  return names.empty() ? names : names + ')';
}

// A value in libpq's own connection string.
std::string libpq_value(std::string_view text) {
  std::string out = "'";
  for (const char c : text) out.append(c == '\'' || c == '\\' ? "\\" : "").push_back(c);
  return out + '\'';
}

// Source: Oracle, "Net Services Administrator's Guide", "Support for Easy Connect Plus".
std::string easy_connect(const SqlServer& server, const OdbcOptions& options) {
  const SqlPlace place = place_of(server);
  const bool tls = server.tls == SqlTls::verify_full;
  const bool bare_ipv6 = place.host.find(':') != std::string::npos && !place.host.starts_with('[');
  std::string address = fmt::format("{}//{}:{}/{}", tls ? "tcps:" : "", bare_ipv6 ? '[' + place.host + ']' : place.host,
                                    place.port, server.database);
  if (tls) address += "?ssl_server_dn_match=on";
  if (tls && !options.wallet_location.empty()) address += "&wallet_location=\"" + options.wallet_location + '"';
  return address;
}

OdbcAttributes oracle_attributes(const SqlServer& server, const OdbcOptions& options) {
  OdbcAttributes all{{"DBA", "W"}, {"APA", "T"}, {"QTO", "T"}, {"LOB", "T"}, {"FEN", "F"}};
  if (!server.database.empty())
    all.emplace_back("DBQ", server.host.empty() ? server.database : easy_connect(server, options));
  return all;
}

// Debian turns CommLog on, which writes the password and every value to a file in /tmp. "7.4-0" leaves rolling back to
// the caller, and saves a savepoint for each statement.
OdbcAttributes postgres_attributes(const SqlServer& server) {
  OdbcAttributes all{{"CommLog", "0"},
                     {"Debug", "0"},
                     {"Protocol", "7.4-0"},
                     {"ReadOnly", "0"},
                     {"BoolsAsChar", "0"},
                     {"LFConversion", "0"},
                     {"UseDeclareFetch", "0"},
                     {"OptionalErrors", "1"},
                     {"UseServerSidePrepare", "1"},
                     {"ByteaAsLongVarBinary", "1"}};
  if (!server.database.empty()) all.emplace_back("Database", server.database);
  if (server.host.empty()) return all;
  const SqlPlace place = place_of(server);
  const bool tls = server.tls == SqlTls::verify_full;
  std::string more = "gssencmode=disable application_name=" + libpq_value(server.client_name);
  if (tls) more += " sslrootcert=" + libpq_value(ca_file(server.tls_ca, kSystemCertificates));
  // Without these, libpq looks in the user's home directory, and fails if the service may not enter it.
  const auto file = [](const std::string& path) { return libpq_value(path.empty() ? "/nonexistent" : path); };
  if (tls) more += " sslcert=" + file(server.tls_cert) + " sslkey=" + file(server.tls_key);
  if (tls && place.host != server.host) more += " hostaddr=" + libpq_value(place.host);
  all.insert(all.end(), {{"Servername", tls ? server.host : place.host},
                         {"Port", std::to_string(place.port)},
                         {"SSLmode", tls ? "verify-full" : "disable"},
                         {"pqopt", '{' + more + '}'}});
  return all;
}

// SSLMODE is for Oracle's MySQL driver, and FORCETLS and SSLVERIFY are for MariaDB's.
OdbcAttributes mysql_attributes(const SqlServer& server) {
  OdbcAttributes all{{"CHARSET", "utf8mb4"}};
  if (!server.database.empty()) all.emplace_back("DATABASE", server.database);
  // A reconnect would lose strict mode. It can be refused over TCP, but not over a Unix socket.
  if (server.host.empty() || is_socket_path(server.host)) all.emplace_back("AUTO_RECONNECT", "0");
  if (server.host.empty()) return all;
  const SqlPlace place = place_of(server);
  if (is_socket_path(place.host)) {
    all.emplace_back("SOCKET", place.host);
  } else {
    all.insert(all.end(), {{"SERVER", place.host}, {"PORT", std::to_string(place.port)}});
  }
  if (server.tls == SqlTls::off) return all;
  all.insert(all.end(), {{"SSLCA", ca_file(server.tls_ca, kSystemCertificates)},
                         {"SSLMODE", "VERIFY_IDENTITY"},
                         {"FORCETLS", "1"},
                         {"SSLVERIFY", "1"}});
  if (!server.tls_cert.empty()) all.insert(all.end(), {{"SSLCERT", server.tls_cert}, {"SSLKEY", server.tls_key}});
  return all;
}

}  // namespace

const char* odbc_value_rule(std::string_view value) {
  constexpr std::size_t kMaxValue = 1024;
  const auto is_refused = [](char c) {
    return static_cast<unsigned char>(c) < 0x20 || c == ';' || c == '{' || c == '}';
  };
  const bool right =
      !value.empty() && value.size() <= kMaxValue && is_utf8(value) && std::ranges::none_of(value, is_refused);
  return right ? nullptr : "must be 1 to 1024 printable bytes without ';', '{' or '}', which ODBC drivers misread";
}

const char* odbc_attribute_rule(std::string_view name) {
  constexpr std::size_t kMaxName = 64;
  const std::string lower = in_lower_case(name);
  if (lower == "pwd" || lower == "password") return "must not be a password; use password_file";
  if (lower == "dsn" || lower == "driver" || lower == "filedsn" || lower == "savefile")
    return "must not choose the driver; use the key dsn or driver";
  const bool right = !name.empty() && name.size() <= kMaxName &&
                     std::ranges::all_of(name, [](char c) { return is_alphanumeric_or(c, "_"); });
  return right ? nullptr : "must be a name of letters, digits and '_', at most 64";
}

const char* odbc_password_problem(OdbcDatabase database, std::string_view password) {
  constexpr std::size_t kMaxPassword = 4096;
  if (password.size() > kMaxPassword) return "the password is longer than 4096 bytes; check the file";
  if (database == OdbcDatabase::oracle && (password.find(';') != std::string_view::npos || password.starts_with('{')))
    return "Oracle's driver cannot read a password that contains ';' or starts with '{'; change the password";
  return nullptr;
}

Result<OdbcSource> find_odbc_source(const OdbcOptions& options) {
  const auto installed = read_odbc_installation();
  if (!installed.ok()) return installed.error();
  const UsualDriver usual = usual_driver(options.database);
  std::string driver = options.driver;
  if (!options.dsn.empty()) {
    const std::string* const named = entry_named(installed->data_sources, options.dsn);
    if (named == nullptr) {
      return Error{ErrorKind::unavailable,
                   fmt::format("ODBC data source \"{}\" not found{}; add it to {}, or set `host` instead{}",
                               options.dsn, installed_names(installed->data_sources), data_sources_file(),
                               options.database == OdbcDatabase::oracle ? "; a TNS alias goes in `database`" : "")};
    }
    driver = *named;
  }
  if (driver.starts_with('/')) return OdbcSource{driver, driver};
  std::string remedy = usual.remedy;
  for (const auto& [name, library] : installed->drivers) {
    const bool is_usual = in_lower_case(name).find(usual.name) != std::string::npos;
    if (driver.empty() ? is_usual : equal_ignoring_case(name, driver)) return OdbcSource{name, library};
    if (!is_usual) continue;
    remedy = options.dsn.empty() ? "set `driver` to one of these, or remove it to use the default"
                                 : "set Driver to one of these in the data source";
  }
  // A data source may name a library in the driver manager's own directory.
  if (!options.dsn.empty() && driver.find(".so") != std::string::npos) return OdbcSource{driver, driver};
  return Error{ErrorKind::unavailable,
               fmt::format("{} not found{}; {}", driver.empty() ? "ODBC driver" : "ODBC driver \"" + driver + '"',
                           installed_names(installed->drivers), remedy)};
}

std::string odbc_library_problem(const OdbcSource& source) {
  if (!source.file.starts_with('/') || ::dlopen(source.file.c_str(), RTLD_LAZY) != nullptr) return "";
  return fmt::format("cannot load the ODBC driver: {}; install the driver and the libraries that it needs",
                     ::dlerror());
}

OdbcAttributes odbc_attributes(const SqlServer& server, const OdbcOptions& options) {
  OdbcAttributes all = options.database == OdbcDatabase::oracle     ? oracle_attributes(server, options)
                       : options.database == OdbcDatabase::postgres ? postgres_attributes(server)
                                                                    : mysql_attributes(server);
  if (!server.user.empty()) all.emplace_back("UID", server.user);
  return all;
}

std::string odbc_connection_string(const SqlServer& server, const OdbcOptions& options, const OdbcSource& source,
                                   std::string_view password) {
  std::string out = options.dsn.empty() ? "DRIVER={" + source.driver + "};" : "DSN=" + options.dsn + ';';
  for (const OdbcAttributes& list : {options.attributes, odbc_attributes(server, options)}) {
    for (const auto& [name, value] : list) out.append(name).append("=").append(value).append(";");
  }
  if (password.empty()) return out;
  out.reserve(out.size() + 2 * password.size() + sizeof "PWD={};");  // so that no copy of the password is left behind
  if (options.database == OdbcDatabase::oracle) {
    out.append("PWD=").append(password).append(";");
  } else {
    out += "PWD={";
    for (const char c : password) out.append(c == '}' ? 2 : 1, c);
    out += "}";
  }
  return out;
}

}  // namespace holdfast

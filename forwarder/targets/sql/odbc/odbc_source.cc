#include "forwarder/targets/sql/odbc/odbc_source.h"

#include <dlfcn.h>
#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "crypto/text.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/targets/sql/odbc/odbc_driver.h"
#include "forwarder/targets/sql/odbc/odbc_profile.h"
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
  const bool right = !name.empty() && name.size() <= kMaxName && is_alphanumeric_or(name, "_");
  return right ? nullptr : "must be a name of letters, digits and '_', at most 64";
}

const char* odbc_password_problem(OdbcDatabase database, std::string_view password) {
  constexpr std::size_t kMaxPassword = 4096;
  if (password.size() > kMaxPassword) return "the password is longer than 4096 bytes; check the file";
  return odbc_profile(database).password_problem(password);
}

Result<OdbcSource> find_odbc_source(const OdbcOptions& options) {
  const auto installed = read_odbc_installation();
  if (!installed.ok()) return installed.error();
  const OdbcTraits& traits = odbc_profile(options.database).traits();
  std::string driver = options.driver;
  if (!options.dsn.empty()) {
    const std::string* const named = entry_named(installed->data_sources, options.dsn);
    if (named == nullptr) {
      return Error{
          ErrorKind::unavailable,
          fmt::format("ODBC data source \"{}\" not found{}; add it to {}, or set `host` instead{}", options.dsn,
                      installed_names(installed->data_sources), data_sources_file(), traits.missing_dsn_hint)};
    }
    driver = *named;
  }
  if (driver.starts_with('/')) return OdbcSource{driver, driver};
  std::string remedy = std::string("install ") + traits.driver_packages;
  if (!traits.driver_registers_itself) remedy += ", and add the driver to " + drivers_file();
  for (const auto& [name, library] : installed->drivers) {
    const bool is_usual = in_lower_case(name).find(traits.driver_name) != std::string::npos;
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
  OdbcAttributes all = odbc_profile(options.database).attributes(server, options);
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
  if (!odbc_profile(options.database).traits().password_in_braces) {
    out.append("PWD=").append(password).append(";");
  } else {
    out += "PWD={";
    for (const char c : password) out.append(c == '}' ? 2 : 1, c);
    out += "}";
  }
  return out;
}

}  // namespace holdfast

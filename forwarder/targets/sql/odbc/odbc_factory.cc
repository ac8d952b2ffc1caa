// [[target]] of type "odbc" or "oracle": the keys of a SQL target, and those that choose the driver.
#include <algorithm>
#include <array>

#include "forwarder/settings/experimental.h"
#include "forwarder/targets/sql/model/sql_session.h"
#include "forwarder/targets/sql/odbc/odbc_connection.h"
#include "forwarder/targets/sql/odbc/odbc_profile.h"
#include "forwarder/targets/sql/odbc/odbc_source.h"
#include "forwarder/targets/sql/sql_factory.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr Code kOdbcCodes[] = {
    {"driver_missing", "the ODBC driver or data source is not installed", "`holdfast check` says what to install"},
    {"driver_hung", "the ODBC driver does not return from its calls", "restart holdfast, and update the driver"},
    {"wrong_dialect", "the data source is another kind of database", "correct `dialect`, `dsn` or `driver`"},
    {"text_not_unicode", "Oracle would replace characters",
     "set NLS_LANG=.AL32UTF8, and use a Unicode database or a BLOB"},
};

class OdbcTargetFactory final : public SqlTargetFactory {
 public:
  OdbcTargetFactory(ConfigTable& in, const TargetContext& context, OdbcDatabase database)
      : SqlTargetFactory(in, context, odbc_profile(database).dialect(), in.has("host")), odbc_{.database = database} {
    in.text("driver", odbc_.driver, odbc_value_rule);
    in.text("dsn", odbc_.dsn, odbc_value_rule);
    if (is_oracle()) in.text("wallet_location", odbc_.wallet_location, path_rule);
    in.pairs("attributes", odbc_.attributes, odbc_attribute_rule, odbc_value_rule);
    if (is_oracle() && is_oracle_address(odbc_.dsn)) {
      if (in.has("database")) in.complain("database", "cannot be combined with an address in dsn; remove it", "dsn");
      odbc_.attributes.emplace_back("DBQ", std::exchange(odbc_.dsn, ""));
    }
    check_address(in);
    check_values(in);
    use_opener([odbc = odbc_](const SqlServer& server) { return open_odbc(server, odbc); });
  }

  void check_environment(const KeyLines& lines, Findings& findings) const override {
    SqlTargetFactory::check_environment(lines, findings);
    const char* const key = !odbc_.dsn.empty() ? "dsn" : !odbc_.driver.empty() ? "driver" : "type";
    const auto source = find_odbc_source(odbc_);
    const std::string problem = source.ok() ? odbc_library_problem(*source) : source.error().text;
    if (!problem.empty()) findings.error(lines, key, problem);
    if (const auto password = SqlPassword::read(options().server.password_file)) {
      if (const char* why = odbc_password_problem(odbc_.database, password->c_str()))
        findings.error(lines, "password_file", why);
    }
    if (is_oracle())
      warn_experimental(lines, "Oracle Database", "only on H2 in Oracle mode, without Oracle's driver", "odbc.md",
                        findings);
  }

 protected:
  std::string data_source() const override {
    const auto address = std::ranges::find(odbc_.attributes, "DBQ", &OdbcAttributes::value_type::first);
    return address == odbc_.attributes.end() ? odbc_.dsn : address->second;
  }

 private:
  bool is_oracle() const { return odbc_.database == OdbcDatabase::oracle; }

  void check_address(ConfigTable& in) const {
    const bool has_host = in.has("host");
    if (has_host && in.has("dsn")) in.complain("dsn", "cannot be combined with host; remove one of them", "host");
    if (!odbc_.dsn.empty() && in.has("driver")) in.complain("driver", "is set by the data source; remove it", "dsn");
    if (!has_host && !in.has("dsn") && !(is_oracle() && in.has("database")))
      in.complain("host", "is missing; set host, or dsn for a data source in /etc/odbc.ini");
    for (const char* key : {"port", "tls", "tls_ca", "tls_cert", "tls_key", "connect_to"}) {
      if (!in.has(key)) continue;
      if (is_oracle() && std::string_view(key).starts_with("tls_")) {
        in.complain(key, "is not supported: Oracle reads certificates from a wallet; set wallet_location");
      } else if (!has_host) {
        in.complain(key, "requires host; otherwise set it in the data source or the address");
      }
    }
    if (!is_oracle()) return;
    const SqlServer& server = options().server;
    if (in.has("wallet_location") && server.tls == SqlTls::off)
      in.complain("wallet_location", "requires host and tls = \"verify-full\"; otherwise set it in sqlnet.ora", "tls");
    if (has_host && is_socket_path(server.host)) in.complain("host", "must be a host name or an IP address");
    if (has_host && server.database.find_first_of("?&()\" ") != std::string::npos)
      in.complain("database", "must be a service name, like \"FREEPDB1\"", "host");
    if (odbc_.wallet_location.find('"') != std::string::npos) in.complain("wallet_location", "must not contain '\"'");
  }

  void check_values(ConfigTable& in) const {
    const SqlServer& server = options().server;
    using Setting = std::pair<const char*, std::string_view>;
    for (const auto& [key, value] :
         {Setting("host", server.host), Setting("database", server.database), Setting("user", server.user),
          Setting("connect_to", server.connect_to), Setting("tls_ca", server.tls_ca),
          Setting("tls_cert", server.tls_cert), Setting("tls_key", server.tls_key),
          Setting("wallet_location", odbc_.wallet_location)}) {
      if (const char* wanted = value.empty() ? nullptr : odbc_value_rule(value)) in.complain(key, wanted);
    }
    // Drivers disagree on which of two values counts.
    OdbcAttributes taken = odbc_attributes(server, odbc_);
    for (const auto& attribute : odbc_.attributes) {
      const auto is_same = [&](const auto& other) { return equal_ignoring_case(other.first, attribute.first); };
      if (std::ranges::any_of(taken, is_same))
        in.complain("attributes", '"' + attribute.first + "\" is already set by holdfast or by another key; remove it");
      taken.push_back(attribute);
    }
  }

  OdbcOptions odbc_;
};

std::unique_ptr<TargetFactory> parse_odbc_target(ConfigTable& in, const TargetContext& context) {
  constexpr std::array kDatabases{OdbcDatabase::oracle, OdbcDatabase::postgres, OdbcDatabase::mysql};
  const std::size_t chosen = in.required_choice("dialect", {"oracle", "postgres", "mysql"}).value_or(0);
  return std::make_unique<OdbcTargetFactory>(in, context, kDatabases.at(chosen));
}

std::unique_ptr<TargetFactory> parse_oracle_target(ConfigTable& in, const TargetContext& context) {
  OdbcDatabase database = OdbcDatabase::oracle;
  in.choice<OdbcDatabase>("dialect", database, {{"oracle", OdbcDatabase::oracle}});
  return std::make_unique<OdbcTargetFactory>(in, context, database);
}

}  // namespace

TargetType odbc_target_type() {
  return {"odbc", parse_odbc_target, kOdbcCodes};
}

TargetType oracle_target_type() {
  return {"oracle", parse_oracle_target, kOdbcCodes};
}

}  // namespace holdfast

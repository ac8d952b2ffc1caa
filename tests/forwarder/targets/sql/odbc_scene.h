// The servers and drivers of the ODBC tests: Debian's drivers for PostgreSQL and MariaDB, and H2 in Oracle mode behind
// the driver in tests/odbc. H2 shows that the statements work, and nothing about Oracle's driver or server.
#pragma once

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <string>

#include "forwarder/targets/sql/odbc/odbc_connection.h"
#include "forwarder/targets/sql/odbc/odbc_source.h"
#include "spool/base/check.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/program.h"
#include "tests/support/servers/database_server.h"

namespace holdfast {

inline OdbcOptions odbc_options_for(DatabaseKind kind) {
  return {.database = kind == DatabaseKind::postgres ? OdbcDatabase::postgres : OdbcDatabase::mysql};
}

// Empty if the server and its driver are installed; otherwise for GTEST_SKIP.
inline std::string why_no_odbc(DatabaseKind kind) {
  const auto source = find_odbc_source(odbc_options_for(kind));
  return source.ok() ? DatabaseServer::why_none(kind) : source.error().text;
}

class H2Server {
 public:
  static std::string driver() { return build_dir() + "/tests/odbc/libh2_driver.so"; }
  static OdbcOptions options() { return {.driver = driver()}; }

  static std::string why_none() {
    for (const std::string& file : {driver(), std::string(kJar), std::string("/usr/bin/javac")}) {
      if (!std::filesystem::exists(file)) return file + " is not on this machine";
    }
    return "";
  }

  // The program's own, started on first use.
  static H2Server& shared() {
    static H2Server server;
    return server;
  }

  const SqlServer& address() const { return address_; }

  // Rows as lines, with "|" between cells and "NULL" for NULL. Several statements are separated by ";\n".
  std::string query(std::string statements) {
    std::string out;
    for (statements += '\n'; statements.find_first_not_of('\n') != std::string::npos;) {
      const std::size_t end = std::min(statements.find(";\n"), statements.size());
      for (const auto& row : rows(statements.substr(0, end))) {
        for (const SqlCell& cell : row) out += cell.value_or("NULL") + (&cell == &row.back() ? '\n' : '|');
      }
      statements.erase(0, end + 1);
    }
    return out;
  }

  std::vector<std::vector<SqlCell>> rows(const std::string& statement) {
    const auto answer = reader_->run(statement, {});
    CHECK(answer.ok());
    if (const auto* found = std::get_if<SqlRows>(&*answer)) return found->rows;
    ADD_FAILURE() << statement << ": " << std::get<SqlRefusal>(*answer).words;
    return {};
  }

 private:
  static constexpr const char* kJar = "/usr/share/java/h2.jar";

  H2Server() {
    const std::string out = directory_ / "out", err = directory_ / "err";
    java_.start({"/usr/bin/java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-cp",
                 kJar, source_dir() + "/tests/odbc/H2Bridge.java", DatabaseServer::kPassword},
                {out, err});
    CHECK(eventually([&] { return file_text(out).ends_with('\n') || !java_.running(); }));
    EXPECT_TRUE(java_.running()) << file_text(err);
    address_.host = "127.0.0.1";
    address_.port = static_cast<std::uint16_t>(std::stoi(file_text(out)));
    address_.database = DatabaseServer::kDatabase;
    address_.user = DatabaseServer::kUser;
    address_.password_file = directory_ / "password";
    address_.tls = SqlTls::off;
    std::ofstream(address_.password_file) << DatabaseServer::kPassword;
    auto opened = open_odbc(address_, options())({});
    EXPECT_TRUE(opened.ok()) << opened.error().text << file_text(err);
    reader_ = *std::move(opened);
  }

  TemporaryDirectory directory_;
  Program java_;
  SqlServer address_;
  std::unique_ptr<SqlConnection> reader_;
};

}  // namespace holdfast

// A real PostgreSQL or MariaDB on a free port of the loopback and a socket of its own, with a data directory of its
// own, that can be stopped, killed, frozen and started again. Both refuse to run as root: as root they run as "nobody".
//
// Making one takes a second or two, so a program of tests makes one of a kind (shared_server) and each test its own
// tables or database. Goes with the test: it is killed when the thread that started it ends.
//
// If HOLDFAST_MYSQL_DIR names the installation prefix of Oracle MySQL, that server takes MariaDB's place.
#pragma once

#include <string>
#include <vector>

#include "forwarder/targets/sql/model/sql_dialect.h"
#include "tests/support/program.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {

class DatabaseServer;

enum class DatabaseKind : std::uint8_t { postgres, mysql };

// Inline, because the support library does not link the product.
inline const SqlDialect& dialect_of(DatabaseKind kind) {
  return kind == DatabaseKind::postgres ? postgres_dialect() : mysql_dialect();
}

struct DatabaseServerOptions {
  DatabaseKind dialect = DatabaseKind::postgres;
  std::string tls_cert = {};
  std::string tls_key = {};
  bool syncs = false;                   // its disk; a test that kills it needs no more than the page cache
  std::vector<std::string> extra = {};  // further options of its command line
  // PostgreSQL: start as a streaming hot standby of this server.
  const DatabaseServer* standby_of = nullptr;
};

class DatabaseServer {
 public:
  static constexpr const char* kUser = "box";
  static constexpr const char* kPassword = "stay afloat";
  static constexpr const char* kDatabase = "upstream";

  explicit DatabaseServer(DatabaseServerOptions options);
  ~DatabaseServer();
  DatabaseServer(const DatabaseServer&) = delete;
  DatabaseServer& operator=(const DatabaseServer&) = delete;

  // Empty when there is such a server on this machine; else for GTEST_SKIP.
  static std::string why_none(DatabaseKind dialect);
  static bool is_oracle_mysql();

  DatabaseKind dialect() const { return options_.dialect; }
  int port() const { return port_; }
  std::string socket() const;  // as SqlServer::host wants it
  std::string password_file() const { return directory_ / "password"; }
  // To its database, by the user above, over TCP without TLS.
  SqlServer address() const;

  void start();
  void stop();    // orderly, and waits
  void kill();    // SIGKILL to all of it, and waits
  void freeze();  // SIGSTOP to all of it
  void thaw();

  // By its own client and its superuser, in the database above: rows as lines, cells with "|" between them, NULL as
  // "NULL". Aborts the test when it is refused.
  std::string query(const std::string& statements) const;

 private:
  void make_data() const;
  std::vector<std::string> command() const;
  std::string client_output(const std::string& statements, int& code) const;

  const DatabaseServerOptions options_;
  TemporaryDirectory directory_;
  int port_ = 0;
  Program program_;
};

// A real PgBouncer in transaction mode in front of a PostgreSQL server.
class PgBouncer {
 public:
  PgBouncer(const DatabaseServer& server, int pool_size);

  static bool installed();
  std::uint16_t port() const { return port_; }

 private:
  TemporaryDirectory directory_;
  std::uint16_t port_ = 0;
  Program program_;
};

// The program's one of this kind; made when it is first asked for, and running.
DatabaseServer& shared_server(DatabaseKind dialect);

}  // namespace holdfast

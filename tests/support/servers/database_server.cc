#include "tests/support/servers/database_server.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <sstream>

#include "spool/base/check.h"
#include "tests/support/net/network_namespace.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

constexpr unsigned kNobody = 65534;  // the user and the group

std::string find_program(const std::string& name) {
  std::vector<std::string> places{"/usr/sbin/" + name, "/usr/bin/" + name, "/usr/local/bin/" + name};
  std::error_code none;
  // These come first, because Debian's /usr/bin/psql is a Perl script that takes longer than most queries.
  for (const auto& version : fs::directory_iterator("/usr/lib/postgresql", none))
    places.insert(places.begin(), version.path().string() + "/bin/" + name);
  for (const std::string& place : places) {
    if (::access(place.c_str(), X_OK) == 0) return place;
  }
  return "";
}

std::string oracle_prefix() {
  const char* prefix = std::getenv("HOLDFAST_MYSQL_DIR");
  return prefix == nullptr ? "" : prefix;
}

bool is_postgres(const DatabaseServerOptions& options) {
  return options.dialect == DatabaseKind::postgres;
}

void give_away(const std::string& path) {
  if (::geteuid() == 0) CHECK(::chown(path.c_str(), kNobody, kNobody) == 0);
}

void launch(Program& program, std::vector<std::string> argv, const std::string& log) {
  argv.insert(argv.begin(), {"env", "--chdir=/", "LC_ALL=C"});
  if (::geteuid() == 0) {
    const std::string id = std::to_string(kNobody);
    argv.insert(argv.begin(), {"setpriv", "--reuid", id, "--regid", id, "--clear-groups", "--pdeathsig=keep"});
  }
  program.start(argv, {log, log});
}

void run_to_the_end(const std::vector<std::string>& argv, const std::string& log) {
  Program program;
  launch(program, argv, log);
  const std::optional<int> code = program.wait(kPatience);
  if (code == 0) return;
  std::fprintf(stderr, "%s %s:\n%s\n", argv[0].c_str(), code ? "failed" : "timed out", file_text(log).c_str());
  std::abort();
}

// The command that makes the data directory of a new server.
std::vector<std::string> initializer(const DatabaseServerOptions& options, const std::string& directory) {
  const std::string data = directory + "/data";
  if (is_postgres(options)) {
    return {find_program("initdb"), "-D", data, "-U", "postgres", "--auth-local=trust", "--auth-host=scram-sha-256",
            "--no-sync", "-E", "UTF8", "--locale=C"};
  }
  if (DatabaseServer::is_oracle_mysql()) {
    return {oracle_prefix() + "/bin/mysqld", "--no-defaults", "--initialize-insecure", "--datadir=" + data,
            "--tmpdir=" + directory, "--innodb-flush-method=nosync"};
  }
  // A server that starts removes temporary tables from its tmpdir, those of others, too.
  return {find_program("mariadb-install-db"), "--no-defaults", "--datadir=" + data, "--tmpdir=" + directory,
          "--auth-root-authentication-method=normal", "--skip-test-db", "--skip-log-bin",
          "--innodb-flush-log-at-trx-commit=0"};
}

// Where the build directory keeps the result of that command, because a copy is much faster. The name changes with the
// user, the command and the installed version.
std::string data_template(const DatabaseServerOptions& options) {
  const std::vector<std::string> command = initializer(options, "");
  const auto version = fs::last_write_time(command[0]).time_since_epoch().count();
  const std::string identity = fmt::format("{} {} {}", ::geteuid(), fmt::join(command, " "), version);
  const std::string templates = build_dir() + "/tests/database_templates";
  fs::create_directories(templates);
  return fmt::format("{}/{:x}", templates, std::hash<std::string>()(identity));
}

// Keeps the owner. MariaDB's redo log is nearly 100 MB of zeros, which become a hole.
void copy_tree(const std::string& from, const std::string& to) {
  CHECK(run_program({"cp", "--archive", "--sparse=always", from, to}).code == 0);
}

void write_file(const std::string& path, const std::string& text) {
  std::ofstream(path) << text;
}

}  // namespace

bool DatabaseServer::is_oracle_mysql() {
  return !oracle_prefix().empty();
}

std::string DatabaseServer::why_none(DatabaseKind dialect) {
  const bool postgres = dialect == DatabaseKind::postgres;
  using Names = std::vector<std::string>;
  for (const std::string& name :
       postgres ? Names{"postgres", "initdb", "psql"} : Names{"mariadbd", "mariadb-install-db", "mariadb"}) {
    if (find_program(name).empty()) return name + " is not on this machine";
  }
  return "";
}

DatabaseServer::DatabaseServer(DatabaseServerOptions options) : options_(std::move(options)), port_(free_port()) {
  give_away(directory_.path());
  write_file(password_file(), std::string(kPassword) + "\n");
  if (!options_.tls_key.empty()) {
    for (const auto& [from, name] : {std::pair(options_.tls_cert, "server.pem"), {options_.tls_key, "server.key"}}) {
      fs::copy_file(from, directory_ / name);
      give_away(directory_ / name);
      ::chmod((directory_ / name).c_str(), 0600);
    }
  }
  make_data();
  start();
  if (options_.standby_of != nullptr) return;
  if (is_postgres(options_)) {
    query(
        fmt::format("CREATE ROLE {0} LOGIN PASSWORD '{1}'; GRANT CREATE, USAGE ON SCHEMA public TO {0};"
                    "ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO {0}",
                    kUser, kPassword));
  } else {
    query(fmt::format("CREATE USER '{0}'@'%' IDENTIFIED BY '{1}'; GRANT ALL ON `{2}`.* TO '{0}'@'%'", kUser, kPassword,
                      kDatabase));
  }
}

DatabaseServer::~DatabaseServer() {
  kill();
}

void DatabaseServer::make_data() const {
  const std::string log = directory_ / "setup.log";
  const std::string data = directory_ / "data";
  if (const DatabaseServer* primary = options_.standby_of) {
    run_to_the_end(
        {find_program("pg_basebackup"), "-D", data, "-h", primary->socket(), "-p", std::to_string(primary->port()),
         "-U", "postgres", "--write-recovery-conf", "--checkpoint=fast", "--no-sync"},
        log);
    return;
  }
  if (const std::string kept = data_template(options_); fs::exists(kept)) {
    copy_tree(kept, data);
  } else {
    run_to_the_end(initializer(options_, directory_.path()), log);
    // Several test programs can get here at once. The first rename wins, and none sees a partial copy.
    const std::string draft = kept + '.' + fs::path(directory_.path()).filename().string();
    copy_tree(data, draft);
    if (::rename(draft.c_str(), kept.c_str()) != 0) fs::remove_all(draft);
  }
  // For clients in another network namespace (tests/support/net/network_link.h).
  if (is_postgres(options_))
    std::ofstream(data + "/pg_hba.conf", std::ios::app) << "host all all 192.0.2.0/24 scram-sha-256\n";
}

std::string DatabaseServer::socket() const {
  return is_postgres(options_) ? directory_.path() : directory_ / "mysqld.sock";
}

SqlServer DatabaseServer::address() const {
  SqlServer server;
  server.host = "127.0.0.1";
  server.port = static_cast<std::uint16_t>(port_);
  server.database = kDatabase;
  server.user = kUser;
  server.password_file = password_file();
  server.tls = SqlTls::off;
  return server;
}

std::vector<std::string> DatabaseServer::command() const {
  const std::string data = directory_ / "data";
  const bool tls = !options_.tls_cert.empty();
  std::vector<std::string> words;
  if (is_postgres(options_)) {
    words = {find_program("postgres"),
             "-D",
             data,
             "-k",
             directory_.path(),
             "-p",
             std::to_string(port_),
             "-c",
             "listen_addresses=" + server_listen_address(),
             "-c",
             "max_connections=50",
             "-c",
             "shared_buffers=32MB"};
    const auto set = [&](const std::string& what) { words.insert(words.end(), {"-c", what}); };
    if (!options_.syncs) set("fsync=off");
    if (tls) set("ssl=on");
    if (tls) set("ssl_cert_file=" + (directory_ / "server.pem"));
    if (tls) set("ssl_key_file=" + (directory_ / "server.key"));
  } else {
    words = {is_oracle_mysql() ? oracle_prefix() + "/bin/mysqld" : find_program("mariadbd"),
             "--no-defaults",
             "--datadir=" + data,
             "--socket=" + socket(),
             "--port=" + std::to_string(port_),
             "--bind-address=" + server_listen_address(),
             "--skip-log-bin",
             "--skip-name-resolve",
             "--innodb-buffer-pool-size=64M",
             "--character-set-server=utf8mb4",
             "--pid-file=" + (directory_ / "mysqld.pid"),
             "--tmpdir=" + directory_.path()};
    if (is_oracle_mysql()) words.emplace_back("--loose-mysqlx=OFF");  // it would listen on a fixed port
    if (!options_.syncs) words.emplace_back("--innodb-flush-method=nosync");
    if (tls) words.push_back("--ssl-cert=" + (directory_ / "server.pem"));
    if (tls) words.push_back("--ssl-key=" + (directory_ / "server.key"));
  }
  words.insert(words.end(), options_.extra.begin(), options_.extra.end());
  return words;
}

void DatabaseServer::start() {
  const std::string log = directory_ / "server.log";
  launch(program_, command(), log);
  const bool postgres = is_postgres(options_);
  std::string make = postgres ? fmt::format("CREATE DATABASE {}", kDatabase)
                              : fmt::format("CREATE DATABASE IF NOT EXISTS {}", kDatabase);
  if (options_.standby_of != nullptr) make = "SELECT 1";
  const bool answers = eventually(
      [&] {
        int code = -1;
        std::vector<std::string> ask;
        if (postgres) {
          ask = {find_program("psql"), "-h", socket(), "-p", std::to_string(port_), "-U", "postgres", "-Atqc", make};
        } else {
          ask = {find_program("mariadb"), "--no-defaults", "--skip-ssl", "-S", socket(), "-u", "root", "-e", make};
        }
        const ProgramAnswer answer = run_program(ask);
        code = answer.err.find("already exists") != std::string::npos ? 0 : answer.code;
        return code == 0;
      },
      kPatience, std::chrono::milliseconds(50));
  if (answers) return;
  std::fprintf(stderr, "the database does not start:\n%s\n", file_text(log).c_str());
  std::abort();
}

std::string DatabaseServer::client_output(const std::string& statements, int& code) const {
  std::vector<std::string> ask;
  if (is_postgres(options_)) {
    ask = {find_program("psql"), "-h",    socket(),  "-p", std::to_string(port_), "-U",
           "postgres",           "-d",    kDatabase, "-v", "ON_ERROR_STOP=1",     "-P",
           "null=NULL",          "-Atqc", statements};
  } else {
    ask = {
        find_program("mariadb"),           "--no-defaults",  "-S", socket(),  "-u", "root", "-N", "-B", "-D", kDatabase,
        "--default-character-set=utf8mb4", "--delimiter=//", "-e", statements};
    ask.emplace_back("--skip-ssl");  // from MariaDB 11.4, the client would verify the test's certificate
  }
  ProgramAnswer answer = run_program(ask);
  code = answer.code;
  if (code != 0) return answer.err;
  if (!is_postgres(options_)) std::replace(answer.out.begin(), answer.out.end(), '\t', '|');
  return answer.out;
}

std::string DatabaseServer::query(const std::string& statements) const {
  int code = -1;
  std::string out = client_output(statements, code);
  if (code == 0) return out;
  std::fprintf(stderr, "refused: %s\n%s\n", statements.c_str(), out.c_str());
  std::abort();
}

void DatabaseServer::stop() {
  if (!program_.running()) return;
  // PostgreSQL leaves at once, without waiting for sessions, on SIGINT.
  program_.signal(is_postgres(options_) ? SIGINT : SIGTERM);
  CHECK(program_.wait(kPatience).has_value());
}

// Stops the parent first, so that it cannot start more children while they are killed.
void DatabaseServer::kill() {
  if (!program_.running()) return;
  program_.freeze();
  const std::vector<pid_t> found = program_.children();
  for (const pid_t child : found) ::kill(child, SIGKILL);
  program_.kill();
  // The lock of a data directory is in its pid file; nobody of the old life may still be there.
  CHECK(eventually([&] {
    for (const pid_t child : found) {
      if (::kill(child, 0) == 0) return false;
    }
    return true;
  }));
}

void DatabaseServer::freeze() {
  program_.freeze_with_children();
}

void DatabaseServer::thaw() {
  program_.thaw();
}

bool PgBouncer::installed() {
  return !find_program("pgbouncer").empty();
}

PgBouncer::PgBouncer(const DatabaseServer& server, int pool_size) : port_(static_cast<std::uint16_t>(free_port())) {
  const std::string users = directory_ / "users", settings = directory_ / "pgbouncer.ini", log = directory_ / "log";
  write_file(users, fmt::format("\"{}\" \"{}\"\n", DatabaseServer::kUser, DatabaseServer::kPassword));
  write_file(settings, fmt::format("[databases]\n{} = host=127.0.0.1 port={}\n"
                                   "[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {}\nunix_socket_dir =\n"
                                   "auth_type = scram-sha-256\nauth_file = {}\n"
                                   "pool_mode = transaction\ndefault_pool_size = {}\n",
                                   DatabaseServer::kDatabase, server.port(), port_, users, pool_size));
  for (const std::string& path : {directory_.path(), users, settings}) give_away(path);
  launch(program_, {find_program("pgbouncer"), settings}, log);
  CHECK(eventually([&] { return file_text(log).find("process up") != std::string::npos; }));
}

DatabaseServer& shared_server(DatabaseKind dialect) {
  static std::unique_ptr<DatabaseServer> servers[2];
  auto& server = servers[dialect == DatabaseKind::postgres ? 0 : 1];
  if (!server) server = std::make_unique<DatabaseServer>(DatabaseServerOptions{dialect});
  return *server;
}

}  // namespace holdfast

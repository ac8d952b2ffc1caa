#include "forwarder/targets/sql/odbc/odbc_connection.h"

#include <signal.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <mutex>

#include "crypto/plain_digest.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/net/slowest_link.h"
#include "forwarder/net/socket_set.h"
#include "forwarder/targets/sql/model/sql_idle_timeout.h"
#include "forwarder/targets/sql/model/sql_session.h"
#include "forwarder/targets/sql/odbc/odbc_source.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

constexpr auto kAbortPoll = std::chrono::milliseconds(20);
constexpr auto kLogoffLimit = std::chrono::milliseconds(500);
// After a failed login, if more of them would lock the account.
constexpr auto kLoginPause = std::chrono::minutes(15);

const OdbcProfile* identify_database(SqlConnection& connection) {
  for (const OdbcProfile* profile : odbc_profiles()) {
    const auto answer = connection.run(profile->traits().identifying_query, {});
    if (!answer.ok()) break;
    if (std::holds_alternative<SqlRows>(*answer)) return profile;
  }
  return nullptr;
}

// Also true for an error that the driver passed off as a warning.
bool odbc_call_failed(OdbcDatabase database, const OdbcResult& result) {
  const OdbcProfile& profile = odbc_profile(database);
  const auto fails = [&](const OdbcDiagnostic& one) { return profile.is_error(one); };
  return !result.ok || (!profile.traits().notices_have_any_state && std::ranges::any_of(result.diagnostics, fails));
}

Moment steady_now() {
  return std::chrono::steady_clock::now();
}

// The signal stays pending, and is discarded when the thread ends.
void block_sigpipe() {
  sigset_t signals;
  ::sigemptyset(&signals);
  ::sigaddset(&signals, SIGPIPE);
  ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
}

// What the sessions of one opener share.
struct OdbcOpener {
  OdbcOptions options;
  std::atomic<int> sessions = 0;
  std::mutex mutex = {};  // for the rest: the last login that was refused
  std::array<std::uint8_t, 32> refused_password = {};
  Moment refused_until = {};
  Error refusal = {};
};

// Owned by the connection and by each call in progress. Its destructor calls the driver.
struct OdbcSession {
  explicit OdbcSession(std::shared_ptr<OdbcOpener> of) : opener(std::move(of)) { ++opener->sessions; }
  OdbcSession(const OdbcSession&) = delete;
  OdbcSession& operator=(const OdbcSession&) = delete;
  ~OdbcSession() {
    driver.reset();
    --opener->sessions;
  }

  const std::shared_ptr<OdbcOpener> opener;
  std::unique_ptr<OdbcDriver> driver;
};

class OdbcConnection final : public SqlConnection {
 public:
  OdbcConnection(std::shared_ptr<OdbcSession> session, std::shared_ptr<SocketSet> sockets, const SqlServer& server)
      : database_(session->opener->options.database),
        profile_(odbc_profile(database_)),
        statement_limit_(server.statement_limit),
        session_(std::move(session)),
        sockets_(std::move(sockets)) {
    seal_session(*sockets_, silence_limit());
  }

  ~OdbcConnection() override {
    // If no thread can be started, the session is leaked: closing it here could block.
    auto owner = std::make_unique<std::shared_ptr<OdbcSession>>(std::move(session_));
    auto closing = start_call([last = owner.release()] { delete last; });
    if (closing && !lost_) closing->wait_until(steady_now() + kLogoffLimit);
    sockets_->shut_down();
  }

  Result<void> start(const SqlServer& server) {
    const auto facts = start_odbc_session(database_, *this, server);
    if (!facts.ok()) return facts.error();
    facts_ = *facts;
    idle_.set(facts_.idle_timeout);
    return {};
  }

  Result<SqlAnswer> run(const std::string& statement, std::span<const SqlValue> values) override {
    const bool begins = statement.starts_with("BEGIN") || statement == "START TRANSACTION";
    const bool commits = statement == "COMMIT", ends = commits || statement == "ROLLBACK";
    if (!begins && !ends) return run_array(statement, values, 1);
    const std::string text = begins ? statement + traits().after_begin : statement;
    auto answer = call(0, commits, [=, by_driver = !traits().has_begin_statement](OdbcDriver& driver) {
      if (by_driver) return begins ? driver.begin_transaction() : driver.end_transaction(commits);
      OdbcStatement direct{text, {}};
      return driver.execute(direct, {});
    });
    if (answer.ok() && std::holds_alternative<SqlRows>(*answer)) in_transaction_ = begins;
    return answer;
  }

  Result<SqlAnswer> run_array(const std::string& statement, std::span<const SqlValue> values,
                              std::size_t rows) override {
    OdbcStatement bound = odbc_statement(statement, values, rows, traits().max_array_value);
    bound.needs_row_count = traits().needs_row_count;
    if (!facts_.keeps_unicode && has_unicode(bound)) {
      SqlRefusal refusal;
      refusal.state = "22021";  // character not in repertoire
      return SqlAnswer(std::move(refusal));
    }
    const std::size_t bytes = wire_bytes(statement, values);
    const Nanoseconds timeout =
        traits().server_times_statements ? Nanoseconds(0) : statement_limit_ + time_on_slowest_link(bytes);
    return call(bytes, false, [bound = std::move(bound), timeout](OdbcDriver& driver) mutable {
      return driver.execute(bound, std::chrono::ceil<std::chrono::seconds>(timeout));
    });
  }

  // A failure ends the connection, which the next call reports.
  void forget_prepared() override {
    (void)call(0, false, [](OdbcDriver& driver) {
      driver.forget_prepared();
      return OdbcResult();
    });
  }

  bool alive() override { return !lost_ && !sockets_->ended() && !idle_.is_near(system_clock().monotonic()); }
  void abort() override {
    lost_ = true;
    sockets_->shut_down();
  }
  std::size_t max_statement() const override { return facts_.max_statement; }
  std::size_t max_values() const override { return facts_.max_values; }
  bool combines() const override { return traits().combines; }
  bool always_begins() const override { return true; }
  bool binds_arrays() const override { return facts_.binds_arrays; }
  const char* refused_commit_setting() const override { return facts_.refused_commit_setting; }
  bool read_only() const override { return facts_.read_only; }
  bool in_transaction() const override { return in_transaction_; }

 private:
  const OdbcTraits& traits() const { return profile_.traits(); }
  Nanoseconds silence_limit() const { return statement_limit_ * 3 / 2; }

  static bool has_unicode(const OdbcStatement& statement) {
    return std::ranges::any_of(statement.arrays, [](const OdbcArray& array) {
      return std::ranges::any_of(array.parameters,
                                 [](const OdbcParameter& one) { return one.type == OdbcParameter::Type::utf16; });
    });
  }

  std::optional<BoundedCall> start_call(std::function<void()> work) const {
    const ConnectScope scope(sockets_);
    return BoundedCall::start([work = std::move(work)] {
      block_sigpipe();
      work();
    });
  }

  Error give_up(const char* why) {
    abort();
    return {ErrorKind::unavailable, why};
  }

  // The limits are those of SqlWatch.
  Result<void> wait_for(BoundedCall& running, std::size_t bytes) {
    Moment deadline = steady_now() + silence_limit() + time_on_slowest_link(bytes);
    std::uint64_t acknowledged = 0;
    while (!running.wait_until(steady_now() + kAbortPoll)) {
      if (lost_) return give_up("interrupted");
      if (const std::uint64_t sum = sockets_->counters().acknowledged; std::exchange(acknowledged, sum) != sum)
        deadline = std::max(deadline, steady_now() + silence_limit());
      if (steady_now() >= deadline)
        return give_up("the ODBC driver did not return in time; check the server and the network");
    }
    return {};
  }

  Result<SqlAnswer> call(std::size_t bytes, bool commits, std::function<OdbcResult(OdbcDriver&)> work) {
    idle_.note_statement(system_clock().monotonic());
    if (lost_) return give_up("the connection was lost");
    const auto result = std::make_shared<OdbcResult>();
    auto running =
        start_call([session = session_, result, work = std::move(work)] { *result = work(*session->driver); });
    if (!running) return give_up("too many calls are stuck; check DNS and the network");
    HOLDFAST_TRY(wait_for(*running, bytes));
    if (odbc_call_failed(database_, *result)) {
      SqlRefusal refusal = odbc_refusal(database_, *result);
      // A server that ends the session may still say why.
      const bool explained = meaning_of(profile_.dialect(), refusal, {}).blame == SqlBlame::session;
      if (profile_.is_link_failure(refusal) || (!explained && !alive())) return give_up("the connection was lost");
      return SqlAnswer(std::move(refusal));
    }
    profile_.complete_result(*result, commits);
    return SqlAnswer(std::move(result->rows));
  }

  const OdbcDatabase database_;
  const OdbcProfile& profile_;
  const Nanoseconds statement_limit_;
  std::shared_ptr<OdbcSession> session_;
  const std::shared_ptr<SocketSet> sockets_;  // empty for a session over a Unix socket
  OdbcSessionFacts facts_;
  SqlIdleTimeout idle_;
  bool in_transaction_ = false;
  std::atomic<bool> lost_ = false;
};

Error driver_missing(const std::string& why) {
  return coded_error(ErrorKind::unavailable, "driver_missing", why);
}

Result<void> log_in(OdbcOpener& opener, OdbcDriver& driver, const SqlServer& server, const OdbcSource& source,
                    std::string_view password) {
  const OdbcDatabase database = opener.options.database;
  if (const char* problem = odbc_password_problem(database, password))
    return coded_error(ErrorKind::unavailable, "file_unusable", problem);
  const auto digest = blake2b_256({as_bytes(password)});
  std::unique_lock lock(opener.mutex);
  if (steady_now() < opener.refused_until && digest == opener.refused_password) return opener.refusal;
  lock.unlock();
  std::string text = odbc_connection_string(server, opener.options, source, password);
  const OdbcResult result = driver.connect(text);
  wipe_secret(text);
  if (result.ok) return {};
  Error error = odbc_connect_error(opener.options, server, result);
  if (!odbc_profile(database).traits().failed_logins_lock_account || !has_code(error, "credentials_refused"))
    return error;
  error.text += "; failed logins can lock the account, so this password is tried only every 15 minutes";
  lock.lock();
  opener.refused_password = digest;
  opener.refused_until = steady_now() + kLoginPause;
  return opener.refusal = error;
}

// Runs in a BoundedCall.
Result<std::unique_ptr<SqlConnection>> connect_odbc(const std::shared_ptr<OdbcOpener>& opener,
                                                    const std::shared_ptr<SocketSet>& sockets, const SqlServer& server,
                                                    const SqlPassword& password) {
  block_sigpipe();
  auto session = std::make_shared<OdbcSession>(opener);
  if (opener->sessions > kMaxOdbcSessions)
    return coded_error(ErrorKind::unavailable, "driver_hung", "earlier calls to the ODBC driver have not returned");
  const auto source = find_odbc_source(opener->options);
  if (!source.ok()) return driver_missing(source.error().text);
  if (const std::string problem = odbc_library_problem(*source); !problem.empty()) return driver_missing(problem);
  auto driver = OdbcDriver::create();
  if (!driver.ok()) return driver_missing(driver.error().text);
  session->driver = *std::move(driver);
  HOLDFAST_TRY(log_in(*opener, *session->driver, server, *source, password.c_str()));
  auto connection = std::make_unique<OdbcConnection>(std::move(session), sockets, server);
  HOLDFAST_TRY(connection->start(server));
  return std::unique_ptr<SqlConnection>(std::move(connection));
}

}  // namespace

Result<OdbcSessionFacts> start_odbc_session(OdbcDatabase database, SqlConnection& connection, const SqlServer& server) {
  const OdbcProfile& profile = odbc_profile(database);
  auto facts = profile.start_session(connection, server);
  if (facts.ok()) return facts;
  const OdbcProfile* const actual = identify_database(connection);
  if (actual == nullptr || actual == &profile) return facts;
  const std::string name = actual->traits().name;
  return coded_error(ErrorKind::unavailable, "wrong_dialect", "the server needs dialect = \"" + name + '"');
}

SqlRefusal odbc_refusal(OdbcDatabase database, const OdbcResult& result) {
  const auto& all = result.diagnostics;
  const OdbcProfile& profile = odbc_profile(database);
  auto cause = std::ranges::find_if(
      all, [&](const OdbcDiagnostic& one) { return profile.is_error(one) && !profile.is_summary(one); });
  if (cause == all.end()) cause = all.begin();
  SqlRefusal refusal;
  if (cause == all.end()) return refusal;
  refusal.state = cause->state;
  refusal.number = cause->number;
  refusal.words = cause->text.substr(0, kMostWords);
  profile.complete_refusal(refusal, cause->text);
  return refusal;
}

Error odbc_connect_error(const OdbcOptions& options, const SqlServer& server, const OdbcResult& result) {
  const OdbcProfile& profile = odbc_profile(options.database);
  const SqlRefusal refusal = odbc_refusal(options.database, result);
  if (refusal.state.starts_with("IM") || refusal.words.find("Can't open lib") != std::string::npos) {
    return coded_error(ErrorKind::unavailable, "driver_missing",
                       "the ODBC driver does not load or start (SQLSTATE " + refusal.state +
                           "); check its path in /etc/odbcinst.ini, or reinstall it");
  }
  if (auto error = profile.connect_failure(server, options, refusal)) return *std::move(error);
  if (refusal.number != 0 && !profile.is_link_failure(refusal)) return session_error(profile.dialect(), refusal);
  return connect_error(server, refusal.words,
                       "cannot connect to the server (SQLSTATE " + refusal.state + "); check its address and `tls`");
}

OpenSql open_odbc(SqlServer server, OdbcOptions options) {
  const auto opener = std::make_shared<OdbcOpener>();
  opener->options = std::move(options);
  return [opener, server = std::move(server)](const std::stop_token& stop) {
    const auto sockets = std::make_shared<SocketSet>(ConnectScope::current());
    const ConnectScope scope(sockets);
    const auto connect = [=](const SqlServer& to, const std::string&, const SqlPassword& password, Moment) {
      return connect_odbc(opener, sockets, to, password);
    };
    return session_opener(server, connect, false)(stop);
  };
}

}  // namespace holdfast

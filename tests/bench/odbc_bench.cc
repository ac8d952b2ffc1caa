// The odbc target: the real program with a backlog in files, against a plain ODBC loop with the same driver, rows,
// batch and server. `drain_odbc` binds arrays, as Oracle does, on MariaDB.
#include "tests/bench/drain.h"

#ifdef HOLDFAST_ODBC

#include <fmt/format.h>
#include <sqlext.h>

#include <algorithm>
#include <bit>

#include "forwarder/targets/sql/odbc/odbc_source.h"
#include "spool/base/check.h"
#include "tests/bench/meter.h"

namespace holdfast {
namespace {

constexpr std::size_t kBatch = 256, kKeyStride = 80, kDigestSize = 32;

// Prepared and bound once. PostgreSQL's driver is faster with all rows in one statement, so it gets that.
class OdbcLoop {
 public:
  OdbcLoop(const std::string& at, const OdbcOptions& options) : arrays_(options.database == OdbcDatabase::mysql) {
    SqlServer server;
    server.connect_to = at;
    server.host = "127.0.0.1";
    server.database = DatabaseServer::kDatabase;
    server.user = DatabaseServer::kUser;
    server.tls = SqlTls::off;
    std::string text = odbc_connection_string(server, options, *find_odbc_source(options), DatabaseServer::kPassword);
    check(::SQLAllocHandle(SQL_HANDLE_ENV, nullptr, &environment_));
    check(::SQLSetEnvAttr(environment_, SQL_ATTR_ODBC_VERSION, number(SQL_OV_ODBC3), 0));
    check(::SQLAllocHandle(SQL_HANDLE_DBC, environment_, &connection_));
    check(::SQLDriverConnect(connection_, nullptr, reinterpret_cast<SQLCHAR*>(text.data()), SQL_NTS, nullptr, 0,
                             nullptr, SQL_DRIVER_NOPROMPT));
    check(::SQLSetConnectAttr(connection_, SQL_ATTR_AUTOCOMMIT, number(SQL_AUTOCOMMIT_OFF), 0));
    claim_ = prepare("inbox (message_id, content_digest)", "(?,?)", {&keys_, &digests_});
    effect_ = prepare("effects (body)", "(?)", {&bodies_});
  }
  OdbcLoop(const OdbcLoop&) = delete;
  OdbcLoop& operator=(const OdbcLoop&) = delete;
  ~OdbcLoop() {
    ::SQLDisconnect(connection_);
    ::SQLFreeHandle(SQL_HANDLE_DBC, connection_);
    ::SQLFreeHandle(SQL_HANDLE_ENV, environment_);
  }

  void send(std::uint64_t first) {
    for (std::size_t row = 0; row < kBatch; ++row) {
      const std::string key = fmt::format("seq:{}:PLAIN:{}:1714564800123456789", kBenchSite, first + row);
      keys_.lengths[row] = static_cast<SQLLEN>(key.copy(&keys_.bytes[row * kKeyStride], kKeyStride));
    }
    check(::SQLExecute(claim_));
    check(::SQLExecute(effect_));
    check(::SQLEndTran(SQL_HANDLE_DBC, connection_, SQL_COMMIT));
  }

 private:
  struct Column {
    std::size_t stride;
    bool binary;
    std::string bytes = std::string(stride * kBatch, 'x');
    std::vector<SQLLEN> lengths = std::vector<SQLLEN>(kBatch, static_cast<SQLLEN>(stride));
  };

  static void check(SQLRETURN code) { CHECK(code == SQL_SUCCESS); }
  static SQLPOINTER number(std::uintptr_t value) { return std::bit_cast<SQLPOINTER>(value); }

  SQLHSTMT prepare(const std::string& into, const std::string& places, const std::vector<Column*>& columns) const {
    const std::size_t rows = arrays_ ? 1 : kBatch;
    std::string text = "INSERT INTO " + into + " VALUES " + places;
    for (std::size_t row = 1; row < rows; ++row) text += ',' + places;
    SQLHSTMT statement = nullptr;
    check(::SQLAllocHandle(SQL_HANDLE_STMT, connection_, &statement));
    check(::SQLPrepare(statement, reinterpret_cast<SQLCHAR*>(text.data()), SQL_NTS));
    check(::SQLSetStmtAttr(statement, SQL_ATTR_PARAMSET_SIZE, number(kBatch / rows), 0));
    SQLUSMALLINT place = 0;
    for (std::size_t row = 0; row < rows; ++row) {
      for (Column* column : columns) {
        check(::SQLBindParameter(statement, ++place, SQL_PARAM_INPUT, column->binary ? SQL_C_BINARY : SQL_C_CHAR,
                                 column->binary ? SQL_VARBINARY : SQL_VARCHAR, column->stride, 0,
                                 &column->bytes[row * column->stride], static_cast<SQLLEN>(column->stride),
                                 &column->lengths[row]));
      }
    }
    return statement;
  }

  const bool arrays_;
  Column keys_{kKeyStride, false}, digests_{kDigestSize, true}, bodies_{kPayload, true};
  SQLHANDLE environment_ = nullptr, connection_ = nullptr, claim_ = nullptr, effect_ = nullptr;
};

void measure_driver(const std::string& name, DatabaseKind kind, const Scale& scale) {
  const OdbcOptions options{.database = kind == DatabaseKind::mysql ? OdbcDatabase::mysql : OdbcDatabase::postgres};
  if (!DatabaseServer::why_none(kind).empty() || !find_odbc_source(options).ok()) return;
  Upstream upstream = database_upstream(kind, kBatch);
  upstream.target = [native = upstream.target](const std::string& at) {
    return "type = \"odbc\"\ndialect" + native(at).substr(std::string_view("type").size());
  };
  upstream.limit = [options](const std::string& at, std::uint64_t count) {
    OdbcLoop loop(at, options);
    Meter meter(count);
    for (std::uint64_t sent = 0; !meter.see(sent); sent += kBatch) loop.send(sent + 1);
    return meter.rate();
  };
  Edge edge(scale.quick ? 10'240 : 51'200);
  const Pair pair = drain(edge, upstream, scale.quick ? 3 : 5);
  report(name, pair.ours, pair.limit, "records/s");
}

}  // namespace

void measure_odbc(const Scale& scale) {
  measure_driver("drain_odbc", DatabaseKind::mysql, scale);
  measure_driver("drain_odbc_postgres", DatabaseKind::postgres, scale);
}

}  // namespace holdfast

#else

void holdfast::measure_odbc(const Scale&) {}

#endif

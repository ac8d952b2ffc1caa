#include "forwarder/targets/sql/odbc/odbc_driver.h"

#ifdef HOLDFAST_ODBC

#include <dlfcn.h>
#include <sqlext.h>

#include <algorithm>
#include <array>
#include <bit>
#include <list>
#include <mutex>
#include <type_traits>
#include <utility>

#include "spool/base/ascii.h"
#include "spool/base/portable.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

static_assert(std::is_same_v<SQLLEN, long> && OdbcParameter::kNull == SQL_NULL_DATA);
static_assert(sizeof(SQLWCHAR) == sizeof(char16_t) && std::endian::native == std::endian::little);

constexpr std::size_t kMaxPrepared = 16;     // of a connection: the statements of a few tables
constexpr SQLSMALLINT kMaxDiagnostics = 64;  // read for one call; an array can have one for each row

struct DriverManager {
  void* library;

  template <typename Function>
  Function find(const char* name) {
    void* const symbol = ::dlsym(library, name);
    complete = complete && symbol != nullptr;
    return reinterpret_cast<Function>(symbol);
  }
  bool complete = true;

// NOLINTNEXTLINE(bugprone-macro-parentheses): the argument is a name
#define HOLDFAST_ODBC_FUNCTION(name) decltype(&::SQL##name) name = find<decltype(&::SQL##name)>("SQL" #name)
  HOLDFAST_ODBC_FUNCTION(AllocHandle);
  HOLDFAST_ODBC_FUNCTION(BindParameter);
  HOLDFAST_ODBC_FUNCTION(DataSources);
  HOLDFAST_ODBC_FUNCTION(DescribeCol);
  HOLDFAST_ODBC_FUNCTION(Disconnect);
  HOLDFAST_ODBC_FUNCTION(DriverConnect);
  HOLDFAST_ODBC_FUNCTION(Drivers);
  HOLDFAST_ODBC_FUNCTION(EndTran);
  HOLDFAST_ODBC_FUNCTION(ExecDirect);
  HOLDFAST_ODBC_FUNCTION(Execute);
  HOLDFAST_ODBC_FUNCTION(Fetch);
  HOLDFAST_ODBC_FUNCTION(FreeHandle);
  HOLDFAST_ODBC_FUNCTION(FreeStmt);
  HOLDFAST_ODBC_FUNCTION(GetData);
  HOLDFAST_ODBC_FUNCTION(GetDiagRec);
  HOLDFAST_ODBC_FUNCTION(MoreResults);
  HOLDFAST_ODBC_FUNCTION(NumResultCols);
  HOLDFAST_ODBC_FUNCTION(Prepare);
  HOLDFAST_ODBC_FUNCTION(RowCount);
  HOLDFAST_ODBC_FUNCTION(SetConnectAttr);
  HOLDFAST_ODBC_FUNCTION(SetEnvAttr);
  HOLDFAST_ODBC_FUNCTION(SetStmtAttr);
#undef HOLDFAST_ODBC_FUNCTION
};

// Tries again after a failure, so installing the package needs no restart. The library is never unloaded.
const DriverManager* driver_manager() {
  static std::mutex mutex;
  static std::optional<DriverManager> loaded;
  const std::lock_guard lock(mutex);
  if (!loaded) {
    if (void* const library = ::dlopen("libodbc.so.2", RTLD_NOW)) loaded = DriverManager{library};
  }
  return loaded && loaded->complete ? &*loaded : nullptr;
}

// ODBC passes numbers as pointers.
SQLPOINTER as_attribute(std::uintptr_t number) {
  return std::bit_cast<SQLPOINTER>(number);
}

SQLCHAR* odbc_text(std::string& text) {
  return reinterpret_cast<SQLCHAR*>(text.data());
}

struct FreeHandle {
  const DriverManager* api = nullptr;
  SQLSMALLINT type = 0;
  void operator()(SQLHANDLE handle) const { api->FreeHandle(type, handle); }
};
using Handle = std::unique_ptr<void, FreeHandle>;

// Null if it cannot be allocated.
Handle allocate(const DriverManager& api, SQLSMALLINT type, SQLHANDLE parent) {
  SQLHANDLE handle = nullptr;
  if (!SQL_SUCCEEDED(api.AllocHandle(type, parent, &handle))) handle = nullptr;
  return {handle, {&api, type}};
}

Result<Handle> open_environment() {
  const DriverManager* const api = driver_manager();
  if (api == nullptr && is_portable())
    return Error{ErrorKind::unavailable, "the portable build cannot load ODBC drivers; install the Debian package"};
  if (api == nullptr)
    return Error{ErrorKind::unavailable, "the ODBC driver manager libodbc.so.2 is not installed; install libodbc2"};
  Handle environment = allocate(*api, SQL_HANDLE_ENV, nullptr);
  if (!environment ||
      !SQL_SUCCEEDED(api->SetEnvAttr(environment.get(), SQL_ATTR_ODBC_VERSION, as_attribute(SQL_OV_ODBC3), 0)))
    return Error{ErrorKind::unavailable, "the ODBC driver manager cannot start; check /etc/odbcinst.ini"};
  return environment;
}

// SQLDrivers and SQLDataSources both list a name and a text.
OdbcAttributes list_entries(SQLHANDLE environment, decltype(&::SQLDrivers) next) {
  constexpr SQLSMALLINT kSize = 4096;
  OdbcAttributes entries;
  for (SQLUSMALLINT direction = SQL_FETCH_FIRST;; direction = SQL_FETCH_NEXT) {
    std::string name(kSize, '\0'), text(kSize, '\0');
    SQLSMALLINT unused = 0;
    if (!SQL_SUCCEEDED(
            next(environment, direction, odbc_text(name), kSize - 1, &unused, odbc_text(text), kSize - 2, &unused)))
      return entries;
    name.resize(name.find('\0'));
    text.resize(text.find(std::string_view("\0\0", 2)));
    entries.emplace_back(std::move(name), std::move(text));
  }
}

// Of a driver's attributes, which are separated by NUL.
std::string library_in(std::string_view attributes) {
  constexpr std::string_view kKey = "Driver=";
  while (!attributes.empty()) {
    const std::string_view one = attributes.substr(0, attributes.find('\0'));
    if (equal_ignoring_case(one.substr(0, kKey.size()), kKey)) return std::string(one.substr(kKey.size()));
    attributes.remove_prefix(std::min(one.size() + 1, attributes.size()));
  }
  return "";
}

class ManagedDriver final : public OdbcDriver {
 public:
  ManagedDriver(Handle environment, Handle connection)
      : api_(*environment.get_deleter().api),
        environment_(std::move(environment)),
        connection_(std::move(connection)) {}

  ~ManagedDriver() override {
    if (!connected_) return;
    api_.EndTran(SQL_HANDLE_DBC, connection_.get(), SQL_ROLLBACK);  // Oracle commits when a session logs off
    prepared_.clear();
    api_.Disconnect(connection_.get());
  }

  OdbcResult connect(std::string& connection_string) override {
    connected_ = check(api_.DriverConnect(connection_.get(), nullptr, odbc_text(connection_string), SQL_NTS, nullptr, 0,
                                          nullptr, SQL_DRIVER_NOPROMPT),
                       connection_);
    return take_result();
  }

  OdbcResult execute(OdbcStatement& statement, std::chrono::seconds timeout) override {
    if (statement.arrays.empty()) {
      const Handle direct = new_statement();
      if (!direct) return take_result();
      set_timeout(direct, timeout);
      if (check(api_.ExecDirect(direct.get(), odbc_text(statement.text), SQL_NTS), direct)) read_results(direct);
    } else if (const Handle* prepared = prepare(statement.text)) {
      set_timeout(*prepared, timeout);
      for (OdbcArray& array : statement.arrays) {
        if (result_.ok) execute_array(*prepared, array, statement.needs_row_count);
      }
      if (!result_.ok) prepared_.clear();  // they may no longer fit their tables
    }
    return take_result();
  }

  void forget_prepared() override { prepared_.clear(); }

  OdbcResult begin_transaction() override {
    set_autocommit(SQL_AUTOCOMMIT_OFF);
    return take_result();
  }

  // Turning autocommit on would commit a transaction that is still open.
  OdbcResult end_transaction(bool commit) override {
    if (check(api_.EndTran(SQL_HANDLE_DBC, connection_.get(), commit ? SQL_COMMIT : SQL_ROLLBACK), connection_))
      set_autocommit(SQL_AUTOCOMMIT_ON);
    return take_result();
  }

 private:
  OdbcResult take_result() { return std::exchange(result_, {}); }

  // Adds the call's diagnostics to the result. Returns whether it and all earlier calls succeeded.
  bool check(SQLRETURN code, const Handle& handle) {
    if (code == SQL_SUCCESS || code == SQL_NO_DATA) return result_.ok;
    if (code != SQL_SUCCESS_WITH_INFO) result_.ok = false;
    for (SQLSMALLINT number = 1; number <= kMaxDiagnostics; ++number) {
      constexpr SQLSMALLINT kSize = 4096;
      std::string state(SQL_SQLSTATE_SIZE + 1, '\0'), text(kSize, '\0');
      SQLINTEGER native = 0;
      SQLSMALLINT unused = 0;
      if (!SQL_SUCCEEDED(api_.GetDiagRec(handle.get_deleter().type, handle.get(), number, odbc_text(state), &native,
                                         odbc_text(text), kSize - 1, &unused)))
        break;
      result_.diagnostics.push_back({state.substr(0, state.find('\0')), native, text.substr(0, text.find('\0'))});
    }
    return result_.ok;
  }

  void set_autocommit(std::uintptr_t mode) {
    check(api_.SetConnectAttr(connection_.get(), SQL_ATTR_AUTOCOMMIT, as_attribute(mode), SQL_IS_UINTEGER),
          connection_);
  }

  // A driver may refuse or ignore it.
  void set_timeout(const Handle& statement, std::chrono::seconds timeout) const {
    const auto seconds = static_cast<std::uintptr_t>(timeout.count());
    if (seconds > 0) api_.SetStmtAttr(statement.get(), SQL_ATTR_QUERY_TIMEOUT, as_attribute(seconds), 0);
  }

  Handle new_statement() {
    Handle statement = allocate(api_, SQL_HANDLE_STMT, connection_.get());
    if (!statement) check(SQL_ERROR, connection_);
    return statement;
  }

  const Handle* prepare(std::string& text) {
    const auto known = std::ranges::find_if(prepared_, [&](const auto& one) { return one.first == text; });
    if (known != prepared_.end()) {
      prepared_.splice(prepared_.begin(), prepared_, known);
    } else {
      Handle statement = new_statement();
      if (!statement || !check(api_.Prepare(statement.get(), odbc_text(text), SQL_NTS), statement)) return nullptr;
      prepared_.emplace_front(text, std::move(statement));
      if (prepared_.size() > kMaxPrepared) prepared_.pop_back();
    }
    return &prepared_.front().second;
  }

  bool bind(const Handle& statement, SQLUSMALLINT number, OdbcParameter& parameter) {
    const bool binary = parameter.type == OdbcParameter::Type::binary;
    const bool wide = parameter.type == OdbcParameter::Type::utf16;
    const auto from = static_cast<SQLSMALLINT>(binary ? SQL_C_BINARY : wide ? SQL_C_WCHAR : SQL_C_CHAR);
    const SQLSMALLINT as_short = binary ? SQL_VARBINARY : SQL_VARCHAR;
    const SQLSMALLINT as_long = binary ? SQL_LONGVARBINARY : SQL_LONGVARCHAR;
    const std::size_t size = std::max<std::size_t>(1, parameter.stride / (wide ? sizeof(SQLWCHAR) : 1) - 1);
    return check(
        api_.BindParameter(statement.get(), number, SQL_PARAM_INPUT, from, parameter.is_long ? as_long : as_short, size,
                           0, parameter.buffer.data(), static_cast<SQLLEN>(parameter.stride), parameter.lengths.data()),
        statement);
  }

  // ODBC lets a driver report failed rows with no more than a warning.
  void execute_array(const Handle& statement, OdbcArray& array, bool needs_row_count) {
    statuses_.assign(array.rows, SQL_PARAM_SUCCESS);
    const auto set = [&](SQLINTEGER attribute, SQLPOINTER value) {
      // A warning means that the driver substituted another value.
      const SQLRETURN code = api_.SetStmtAttr(statement.get(), attribute, value, 0);
      return check(code == SQL_SUCCESS ? code : SQLRETURN{SQL_ERROR}, statement);
    };
    if (!set(SQL_ATTR_PARAMSET_SIZE, as_attribute(array.rows)) || !set(SQL_ATTR_PARAM_STATUS_PTR, statuses_.data()))
      return;
    SQLUSMALLINT number = 0;
    for (OdbcParameter& parameter : array.parameters) {
      if (!bind(statement, ++number, parameter)) return;
    }
    if (!check(api_.Execute(statement.get()), statement)) return;
    const auto failed = [](SQLUSMALLINT status) { return status == SQL_PARAM_ERROR || status == SQL_PARAM_UNUSED; };
    if (array.rows > 1 && std::ranges::any_of(statuses_, failed)) result_.ok = false;
    if (SQLLEN count = -1; array.rows > 1 && needs_row_count)
      result_.ok =
          result_.ok && SQL_SUCCEEDED(api_.RowCount(statement.get(), &count)) && std::cmp_equal(count, array.rows);
    if (result_.ok) read_results(statement);
    api_.FreeStmt(statement.get(), SQL_RESET_PARAMS);
  }

  void read_results(const Handle& statement) {
    SQLRETURN more = SQL_NO_DATA;
    do {
      SQLSMALLINT columns = 0;
      SQLLEN affected = 0;
      if (!check(api_.NumResultCols(statement.get(), &columns), statement)) return;
      if (columns > 0) read_rows(statement, static_cast<SQLUSMALLINT>(columns));
      if (columns == 0 && SQL_SUCCEEDED(api_.RowCount(statement.get(), &affected)) && affected > 0)
        result_.rows.affected += static_cast<std::size_t>(affected);
      if (result_.ok) more = api_.MoreResults(statement.get());
    } while (check(more, statement) && more != SQL_NO_DATA);
    api_.FreeStmt(statement.get(), SQL_CLOSE);
  }

  void read_rows(const Handle& statement, SQLUSMALLINT columns) {
    std::vector<bool> binary;
    for (SQLUSMALLINT column = 1; column <= columns; ++column) {
      std::array<SQLCHAR, 256> name{};
      SQLSMALLINT type = 0, unused = 0;
      SQLULEN size = 0;
      const SQLRETURN code =
          api_.DescribeCol(statement.get(), column, name.data(), name.size(), &unused, &type, &size, &unused, &unused);
      if (!SQL_SUCCEEDED(code) && !check(code, statement)) return;
      binary.push_back(type == SQL_BINARY || type == SQL_VARBINARY || type == SQL_LONGVARBINARY);
    }
    for (SQLRETURN code = 0; result_.ok && (code = api_.Fetch(statement.get())) != SQL_NO_DATA;) {
      if (!check(code, statement)) return;
      auto& cells = result_.rows.rows.emplace_back();
      for (SQLUSMALLINT column = 1; column <= columns; ++column)
        cells.push_back(read_cell(statement, column, binary[column - 1U]));
    }
  }

  SqlCell read_cell(const Handle& statement, SQLUSMALLINT column, bool binary) {
    const std::size_t terminator = binary ? 0 : sizeof(SQLWCHAR);
    std::string bytes;
    for (std::size_t part = 512;; part = std::max(part, bytes.size())) {
      const std::size_t before = bytes.size();
      bytes.resize(before + part + terminator);
      SQLLEN left = 0;
      const SQLRETURN code = api_.GetData(statement.get(), column, binary ? SQL_C_BINARY : SQL_C_WCHAR, &bytes[before],
                                          static_cast<SQLLEN>(part + terminator), &left);
      if (!SQL_SUCCEEDED(code) && !check(code, statement)) return std::nullopt;
      if (left == SQL_NULL_DATA) return std::nullopt;
      const bool last = left != SQL_NO_TOTAL && static_cast<std::size_t>(left) <= part;
      bytes.resize(before + (last ? static_cast<std::size_t>(left) : part));
      if (last) break;
    }
    if (binary) return bytes;
    std::string text;
    if (!append_utf16_as_utf8(bytes, TextEncoding::utf16_le, text)) result_.ok = false;
    return text;
  }

  const DriverManager& api_;
  const Handle environment_;
  const Handle connection_;
  bool connected_ = false;
  std::vector<SQLUSMALLINT> statuses_;                  // of the array that is executed
  std::list<std::pair<std::string, Handle>> prepared_;  // most recently used first
  OdbcResult result_;                                   // of the call in progress
};

}  // namespace

Result<OdbcInstallation> read_odbc_installation() {
  const auto environment = open_environment();
  if (!environment.ok()) return environment.error();
  const DriverManager& api = *environment->get_deleter().api;
  OdbcInstallation installation{list_entries(environment->get(), api.Drivers),
                                list_entries(environment->get(), api.DataSources)};
  for (auto& driver : installation.drivers) driver.second = library_in(driver.second);
  return installation;
}

Result<std::unique_ptr<OdbcDriver>> OdbcDriver::create() {
  auto environment = open_environment();
  if (!environment.ok()) return environment.error();
  Handle connection = allocate(*environment->get_deleter().api, SQL_HANDLE_DBC, environment->get());
  if (!connection) return Error{ErrorKind::unavailable, "the ODBC driver manager is out of memory"};
  return std::unique_ptr<OdbcDriver>(std::make_unique<ManagedDriver>(*std::move(environment), std::move(connection)));
}

}  // namespace holdfast

#else

namespace holdfast {

Result<OdbcInstallation> read_odbc_installation() {
  return Error{ErrorKind::unavailable,
               "this holdfast was built without ODBC; install unixodbc-dev, and build it with -DHOLDFAST_ODBC=ON"};
}

Result<std::unique_ptr<OdbcDriver>> OdbcDriver::create() {
  return read_odbc_installation().error();
}

}  // namespace holdfast

#endif

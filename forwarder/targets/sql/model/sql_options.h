// A target in a database, as values: which server, and what becomes of a record in which table
// (docs/reference/targets/sql.md). Names of tables and columns have passed their rules here (sql_name.h).
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "forwarder/reading/value_source.h"
#include "forwarder/time/local_time.h"
#include "forwarder/time/time_format.h"
#include "spool/base/clock.h"
#include "spool/record/identity.h"

namespace holdfast {

class SqlDialect;

// What a record becomes:
// - inbox: its key is claimed in the inbox table; only a key that was claimed now goes on to the table, in the same
//   transaction.
// - upsert: the row of its effect key is made, or set to what the record says.
// - insert_ignore: the row of its effect key is made; one that is there stays. As in mode inbox, the record is rejected
//   if that row has other values (sql_repeat.h).
// - insert: likewise, but one that is there must be this very record's (content_digest), else the record is rejected.
// - append: a row, every time it is sent.
enum class SqlMode : std::uint8_t { inbox, upsert, insert_ignore, insert, append };

// Of a Unix time. The value is the number of digits that are a fraction of a second.
enum class UnixTimeUnit : std::uint8_t { seconds = 0, milliseconds = 3, microseconds = 6, nanoseconds = 9 };

// The most that PostgreSQL allows in a table.
inline constexpr std::size_t kMaxSqlColumns = 1600;

struct SqlColumn : ValueSource {
  std::string name;
  bool required = false;  // a record without it is rejected; otherwise it is NULL
  std::string type;       // for the printed schema; empty: what fits the source
  // The column may round a number or a time. Otherwise a record that would lose digits is rejected.
  bool allow_rounding = false;
  bool updated = true;  // by an upsert; otherwise it keeps the value that the row was inserted with
  // The unit of numbers for a timestamp or date column. Without one, their size must show it.
  std::optional<UnixTimeUnit> time_unit{};
  bool rarely_filled = false;       // it raises no warning if it is always NULL
  bool may_differ = false;          // between two records about one effect
  // The table's `zones`: what an abbreviation like "PST" means, as an offset like "-08:00".
  std::vector<std::pair<std::string, std::string>> zones{};
  std::optional<TimeFormat> time_format{};
  std::optional<LocalZone> time_zone{};  // the table's
  std::vector<SqlColumn> parts{};           // joined
  bool is_optional = false;                 // one of SqlTable::optional_columns
  // The source "other_fields": a payload_text without what the row's other columns hold.
  bool is_other_fields = false;

  bool is_payload() const { return source == ColumnSource::payload || source == ColumnSource::payload_text; }
  bool is_whole_payload() const { return is_payload() && !is_other_fields; }
  bool may_drop_infinity() const { return allow_rounding && !required; }
  // The parts of a list, or else the column itself.
  std::span<const SqlColumn> sources() const { return parts.empty() ? std::span(this, 1) : std::span(parts); }
  bool uses(ColumnSource kind) const { return std::ranges::count(sources(), kind, &SqlColumn::source) > 0; }
  bool uses_item() const { return uses(ColumnSource::item) || uses(ColumnSource::item_key); }
  bool reads_json() const { return uses(ColumnSource::field) || uses(ColumnSource::item); }
  bool needs_payload() const { return is_payload() || uses(ColumnSource::payload_text) || reads_json(); }
};

// The identity of the effect, which follows the business operation. Nothing in it: the delivery's own key.
using EffectKey = std::optional<IdentityRule>;

struct SqlTable {
  std::vector<std::string> subjects;  // patterns; the first table that matches takes the record
  std::string name;                   // "refunds" or "ledger.refunds"
  SqlMode mode = SqlMode::inbox;
  std::string inbox = "inbox";          // inbox: the table of claims
  std::optional<EffectKey> effect_key;  // always there with upsert, insert_ignore and insert; never with append
  std::string effect_column = "effect_key";
  std::string version_column;  // upsert: what is there stays when its value here is larger
  std::vector<SqlColumn> columns;
  int line = 0;  // of the configuration
  // The array or object whose elements each become a row. Without keys, it is the payload itself.
  std::optional<FieldPath> rows{};
  // If there are any, the effect key is made of these sources, and `effect_key` has no rule.
  std::vector<SqlColumn> effect_parts{};
  // Written only if the server's table has them: see with_optional_columns(). They never prevent the rejection of a
  // new record. A value that does not fit is NULL, except that of is_other_fields, which is in no other column.
  std::vector<SqlColumn> optional_columns{};
  std::optional<bool> refill_restores{};  // as configured
  // The `time_zone` of this appliance's sources, by their names and ids. It applies if the table has none.
  std::map<std::string, LocalZone> source_zones{};

  // Whether a refill inserts a missing row whose record the inbox remembers.
  bool restores_rows() const { return refill_restores.value_or(mode != SqlMode::inbox || !effect_key); }
  bool has_payload_column() const {
    return std::ranges::any_of(columns, &SqlColumn::is_payload) ||
           std::ranges::any_of(optional_columns, &SqlColumn::is_payload);
  }
};

enum class SqlTls : std::uint8_t { off, verify_full };

struct SqlServer {
  std::string host;  // a name, an address, or the absolute path of a socket (postgres: of its directory)
  std::uint16_t port = 0;
  std::string database;
  std::string user;
  std::string password_file;  // read anew for each connection; empty: none
  SqlTls tls = SqlTls::verify_full;
  std::string tls_ca;  // empty: the system's
  std::string tls_cert;
  std::string tls_key;
  // A host:port to connect to in place of host and port, for certification. Names in certificates are compared with
  // `host` all the same (mysql: with this one, its library knows no other).
  std::string connect_to;
  std::string client_name = "holdfast";
  Nanoseconds connect_limit = std::chrono::seconds(10);
  // The server gives up a statement after so long, and a wait for a lock after a third of it. No answer, and nothing
  // that reached its machine, for half as long again: the connection is given up.
  Nanoseconds statement_limit = std::chrono::seconds(30);
};

struct SqlTargetOptions {
  std::string site;
  SqlServer server;
  std::vector<SqlTable> tables;
  std::size_t batch = 256;             // records of a transaction, at most
  std::size_t batch_bytes = 4u << 20;  // of what they make of the statement, likewise; one larger record goes alone
};

}  // namespace holdfast

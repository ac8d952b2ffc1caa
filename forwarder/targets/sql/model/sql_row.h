// What a record gives to a table: its keys, its digest, a value for each column. Pure.
#pragma once

#include <array>
#include <memory>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "forwarder/target.h"
#include "forwarder/targets/sql/model/sql_connection.h"
#include "forwarder/targets/sql/model/sql_items.h"
#include "forwarder/targets/sql/model/sql_options.h"
#include "forwarder/targets/sql/model/sql_type.h"

namespace holdfast {

// The column that tells one content from another under the same key.
inline constexpr const char* kDigestColumn = "content_digest";

struct SqlRow {
  std::size_t place = 0;  // of the record in its window
  std::string key;        // of the delivery, as it travels
  std::string effect;     // the effect's own key, likewise; empty: the table has none
  // BLAKE2b-256 of the subject's length (8 bytes, little-endian), the subject and the payload: so that anybody with the
  // message can recompute it. Headers do not count: another arrival of the same message may have others.
  std::array<std::uint8_t, 32> digest{};
  std::vector<SqlValue> values;  // one a column; may borrow from the record
  std::size_t bytes = 0;         // of all that
  // With SqlTable::rows, the record has no values itself, but a row for each item, with keys from sql_item_key().
  bool has_items = false;
  std::vector<SqlRow> items{};
  std::string_view item_json{};  // of such a row; points into the payload
  bool key_is_exclusive = false;  // see has_exclusive_key()
  bool is_claimable = false;      // of an upsert: another device may bring the same message; see claims_upserts()
  // If the payload has NaN or Infinity: the message as valid JSON, from which fields and items are read.
  std::shared_ptr<const Envelope> finite{};
  std::vector<std::size_t> dropped_infinity{};  // the columns that have NULL in its place
  std::string_view payload{};  // from which the fields were read
  std::string other_site{};    // of a record from another device; empty in its items
  bool has_own_time = false;   // its timestamp is the time of receipt, not that of a file or a row

  // What the record writes to the table.
  std::span<const SqlRow> table_rows() const { return has_items ? std::span(items) : std::span(this, 1); }
};

// The row, or why the record can never be one: a value that is required and not there, a field that is no value, text
// that is not UTF-8 or holds a NUL (PostgreSQL has no such text). A field that is missing or null is NULL,
// unless all fields are missing and no column keeps the payload: such a row would lose the record's content.
// `types` has one entry per column, and a value that its type would alter is rejected. Empty: values are not checked.
std::variant<SqlRow, Outcome> sql_row(const SqlDialect& dialect, const SqlTable& table, const std::string& site,
                                      const Delivery& delivery, std::size_t place, std::span<const SqlType> types = {});

// Why the column is NULL in `row`, if a path is the cause; otherwise empty. It quotes no value.
std::string explain_null_field(const SqlColumn& column, const Envelope& envelope, const SqlRow& row);

}  // namespace holdfast

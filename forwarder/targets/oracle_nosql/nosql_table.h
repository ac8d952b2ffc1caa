// The table of an oracle_nosql target: its definition, and the row that stores a record. Pure.
// docs/reference/targets/oracle_nosql.md specifies the row.
#pragma once

#include <string>
#include <string_view>

#include "forwarder/target.h"
#include "forwarder/targets/oracle_nosql/nson.h"

namespace holdfast {

// The configuration restricts the names, so that they need no quoting.
struct NosqlTable {
  std::string name_space;  // empty: the store's default
  std::string name;
  std::string key_column = "record_key";
  std::string value_column = "record_json";
  std::string key_prefix = {};

  std::string full_name() const { return name_space.empty() ? name : name_space + ':' + name; }
};

std::string nosql_table_ddl(const NosqlTable& table);

// Each writes one map. The wire key must be UTF-8.
void write_nosql_key(NsonWriter& out, const NosqlTable& table, const Delivery& delivery);
void write_nosql_row(NsonWriter& out, const NosqlTable& table, const Delivery& delivery);

// Whether `row` has the record's subject and payload. Headers and origin may differ between arrivals under one key.
bool nosql_row_holds(const NsonValue& row, const NosqlTable& table, const Envelope& envelope);

}  // namespace holdfast

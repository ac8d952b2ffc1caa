// What proves that the row under a record's effect key is that record's effect, and that a claim in a shared inbox is
// for this table. Pure.
#pragma once

#include <map>
#include <vector>

#include "forwarder/targets/sql/model/sql_row.h"
#include "forwarder/targets/sql/model/sql_schema.h"

namespace holdfast {

// Whether the table's effect key is the record's key, or contains it.
bool is_keyed_by_record(const SqlTable& table);

// The indexes of the columns that must agree: all that come from the payload, the subject or the producer's headers,
// without SqlColumn::may_differ. Empty in a mode that does not compare.
std::vector<std::size_t> compared_columns(const SqlTable& table);

// Those of them that read a JSON field other than the effect key's.
std::vector<std::size_t> compared_fields(const SqlTable& table);

// The compared columns that are left out, because the user may not read them. Grants for release 0.5.0 had to cover
// only the fields, or the payload if the table has no field but its key.
std::vector<std::size_t> waived_columns(const SqlTable& table, const SqlLayout& layout);

// What unproven_columns() needs of a stored row, as far as the user may read it.
std::vector<std::size_t> fetched_columns(const SqlTable& table, const SqlLayout& layout);

using SqlStoredRow = std::map<std::size_t, SqlCell>;  // by the column's index

// Whether a column shows that the row was made from the record's payload.
bool proves_payload(const SqlDialect& dialect, const SqlTable& table, const SqlLayout& layout, const SqlRow& row,
                    const SqlStoredRow& stored);

// The compared columns that differ, or were neither fetched nor waived. A column is proven, whatever it holds now, if
// other columns show that the row was made from this record or from the same content.
std::vector<std::size_t> unproven_columns(const SqlDialect& dialect, const SqlTable& table, const SqlLayout& layout,
                                          const SqlRow& row, const SqlStoredRow& stored);

// The inbox's optional column for claim_owner(). A claim without a value there counts for every table.
inline constexpr const char* kOwnerColumn = "holdfast_table";

// The schema of a table, or on MySQL its database. A name without one gets the server's usual default.
std::string schema_of_table(const SqlDialect& dialect, const SqlServer& server, const std::string& name);

// The table's name. It has the schema only if that is not the inbox's, so a database may be restored under a new name.
std::string claim_owner(const SqlDialect& dialect, const SqlServer& server, const SqlTable& table);

// The key under which a record is claimed if another table has its own key.
std::string second_claim_key(const std::string& owner, const std::string& key);

}  // namespace holdfast

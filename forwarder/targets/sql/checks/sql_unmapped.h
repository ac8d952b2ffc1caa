// The fields of a JSON payload that no column stores. One of them may be the new name of a missing field. Pure.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "forwarder/targets/sql/model/sql_repeat.h"

namespace holdfast {

// Values as written, by their paths. They point into the JSON.
using SqlFields = std::map<std::string, std::string_view>;

// Leaves out nulls and the effect key. An array is one field, unless a column reads from it. `item` may be empty.
SqlFields unmapped_fields(const SqlTable& table, std::string_view payload, std::string_view item);

// Whether the row's message lacks a field that the column reads. A field that is null is not missing.
bool lacks_field(const SqlColumn& column, const SqlRow& row);

// The column that is NULL both in `row` and in `stored` perhaps only because its field has another name now. Call it
// only if proves_payload() has failed. Without a stored payload, every unmapped field counts as a difference.
std::optional<std::size_t> doubtful_column(const SqlTable& table, const SqlLayout& layout, const SqlRow& row,
                                           const SqlStoredRow& stored,
                                           const std::function<bool(std::size_t column)>& may_be_renamed);

}  // namespace holdfast

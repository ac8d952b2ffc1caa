// The elements or members of a payload that each become a row, for a table with `rows`. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "forwarder/outcome.h"
#include "spool/record/envelope.h"
#include "spool/record/payload_field.h"

namespace holdfast {

// A record's rows are built in memory and written in one transaction.
inline constexpr std::size_t kMaxSqlItems = 10'000;
inline constexpr std::size_t kMaxSqlItemBytes = std::size_t{64} << 20;  // of all their values

struct SqlItem {
  std::string key;        // the index, from 0, or the member's name
  std::string_view json;  // points into the payload
  bool is_member = false;
};

// The items, or the record's rejection. A path without keys is the payload itself, of which `payload` is the view.
std::variant<std::vector<SqlItem>, Outcome> sql_items(const FieldPath& path, const Envelope& envelope,
                                                      const PayloadView& payload);

// `record_key`, '#' and the item's key, as a wire key. Tables store it, so it must never change.
std::string sql_item_key(const std::string& record_key, const SqlItem& item);

}  // namespace holdfast

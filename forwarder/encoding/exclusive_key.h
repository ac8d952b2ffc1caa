// Which idempotency keys name one message for certain. Pure.
#pragma once

#include <algorithm>
#include <array>
#include <string_view>

#include "forwarder/encoding/dropped_file.h"
#include "spool/due.h"

namespace holdfast {

// Whether no other message can have the record's key. An id that a producer chose is not exclusive, because it can
// recur at another site, or after the ledger has forgotten it.
inline bool has_exclusive_key(const DueRecord& record) {
  constexpr auto kPrefixes = std::to_array<std::string_view>({"gen:", "seq:", "refused:", "hash:", "hub:", "file:"});
  // The id of a piece, or of a file up to release 0.7.0, has a random number.
  if (record.key.starts_with("req:")) return find_header(record.envelope, kModifiedHeader).has_value();
  return std::ranges::any_of(kPrefixes, [&](std::string_view prefix) { return record.key.starts_with(prefix); });
}

}  // namespace holdfast

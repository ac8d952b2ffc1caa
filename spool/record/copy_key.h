// The key under which a copy of a delivered record is stored (spool/IDENTITY.md, "Copies"). A key alone does not make
// a record a copy: see Spool::copy_route(). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "spool/record/types.h"

namespace holdfast {

// The record as its first site accepted it. One key can have been delivered under several sequences.
struct CopyKey {
  RefillId refill = 0;
  Priority priority = 0;
  Sequence sequence = 0;
  std::string_view key;  // a part of the parsed text
};

std::string copy_key(RefillId refill, Priority priority, Sequence sequence, std::string_view key);
// Accepts only what copy_key() writes.
std::optional<CopyKey> parse_copy_key(std::string_view text);
// Whether it has the prefix, which no device may use.
inline bool is_copy_key(std::string_view key) {
  return key.starts_with("refill:");
}

}  // namespace holdfast

// What the index knows about a pack of chunks. A member is "live" while it is in custody, and "named" until its unlink
// is durable.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "spool/base/clock.h"
#include "spool/record/types.h"

namespace holdfast {

// The 16 hex digits of a member's file name, as a number.
inline std::uint64_t short_name_value(const RecordId& id) {
  std::uint64_t value = 0;
  for (std::size_t i = 0; i < sizeof value; ++i) value = value << 8U | id.bytes.at(i);
  return value;
}

struct PackKey {
  Sequence directory = 0;  // first_in_directory() of its members
  std::uint64_t id = 0;
  auto operator<=>(const PackKey&) const = default;  // NOLINT(modernize-use-nullptr)
};

struct ShortNames {
  std::uint64_t count = 0;
  // The XOR of their values. Empty if a name was added or removed without its value, until that pack has no names.
  std::optional<std::uint64_t> checksum = 0;
  bool operator==(const ShortNames&) const = default;
};

struct IndexedPack {
  PackKey key;
  std::uint64_t bytes = 0;    // of the file
  std::uint64_t members = 0;  // in the file
  std::uint64_t live = 0;
  ShortNames names{};
  Nanoseconds last_settled{0};  // the running time when a member was last settled, filed or moved
  bool operator==(const IndexedPack&) const = default;
};

struct PackTotals {
  std::uint64_t packs = 0;
  std::uint64_t live_members = 0;
  std::uint64_t partly_removed = 0;  // packs with some, but not all members live
  std::uint64_t unnamed = 0;         // packs without a named member
  // Packs without a live member. They are still on the disk, but no longer in Index::file_bytes().
  std::uint64_t leaving = 0, leaving_bytes = 0;
  bool operator==(const PackTotals&) const = default;
};

}  // namespace holdfast

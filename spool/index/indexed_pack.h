// What the index knows about a pack of chunks. A member is "live" while it is in custody.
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
  std::optional<std::uint64_t> checksum = 0;  // the XOR of their values; 0.4.0 did not always know it

  void add(const ShortNames& more) {
    count += more.count;
    checksum = checksum && more.checksum ? std::optional(*checksum ^ *more.checksum) : std::nullopt;
  }
  bool operator==(const ShortNames&) const = default;
};

struct IndexedPack {
  PackKey key;
  std::uint64_t bytes = 0;    // of the file
  std::uint64_t members = 0;  // in the file
  std::uint64_t live = 0;
  Sequence first = 0, last = 0;  // of the members that were filed
  ShortNames names{};            // including those of removed members, until their directory is checked
  Nanoseconds last_settled{0};   // the running time when a member was last settled, filed or moved
  bool operator==(const IndexedPack&) const = default;
};

// A partly removed pack is rewritten if it meets one of them. Times are running times.
struct RewriteCriteria {
  Nanoseconds settled_until = Nanoseconds::min();            // its last settlement is no later
  Nanoseconds withdrawn_settled_until = Nanoseconds::min();  // the same, and it has a member that must not return
  bool frees_half = false;                                   // by an estimate
};

struct PackTotals {
  std::uint64_t packs = 0;
  std::uint64_t live_members = 0;
  std::uint64_t adoptable_members = 0;  // what a rebuild would find in the packs that have a live member
  std::uint64_t partly_removed = 0;     // packs with some, but not all members live
  // Packs without a live member. They are still on the disk, but no longer in Index::file_bytes().
  std::uint64_t leaving = 0, leaving_bytes = 0;
  bool operator==(const PackTotals&) const = default;
};

}  // namespace holdfast

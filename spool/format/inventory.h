// The content of one slot of the inventory (spool/FORMAT.md, "Inventory"). Pure.
#pragma once

#include <optional>

#include "crypto/digest.h"
#include "spool/record/types.h"

namespace holdfast {

inline constexpr const char* kInventoryPath = "inventory";
inline constexpr std::size_t kInventorySlotBytes = 4096;

struct Inventory {
  std::uint64_t generation = 0;
  std::uint64_t epoch = 0;  // identifies the index
  // The files hold at least `records` with sequences from `first` to below `end`.
  Sequence first = 0, end = 0;
  std::uint64_t records = 0;
  std::uint64_t retired_base =
      0;                      // journal segments up to this base may hold discarded records, and are not read again
  std::uint64_t targets = 0;  // bit n: records wait for a target whose number is n modulo 64
  bool operator==(const Inventory&) const = default;
};

Bytes encode_inventory(const Inventory& inventory, const Namer& namer, const Memo& memo = {});
// Ignores the rest of the slot.
std::optional<Inventory> decode_inventory(ByteView slot, const Namer& namer);
// The version is 0 if the slot has no valid memo.
Memo decode_inventory_memo(ByteView slot, const Namer& namer);

}  // namespace holdfast

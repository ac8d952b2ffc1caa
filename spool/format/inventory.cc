#include "spool/format/inventory.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::string_view kInventoryMagic = "HFI1";

}  // namespace

Bytes encode_inventory(const Inventory& inventory, const Namer& namer) {
  Bytes bytes;
  ByteWriter out(bytes);
  out.raw(as_bytes(kInventoryMagic));
  for (const std::uint64_t number : {inventory.generation, inventory.epoch, inventory.first, inventory.end,
                                     inventory.records, inventory.retired_base, inventory.targets})
    out.u64(number);
  out.raw(namer.manifest_mac(bytes).bytes);
  return bytes;
}

std::optional<Inventory> decode_inventory(ByteView slot, const Namer& namer) {
  ByteReader in(slot);
  in.raw(kInventoryMagic.size());
  const Inventory inventory{in.u64(), in.u64(), in.u64(), in.u64(), in.u64(), in.u64(), in.u64()};
  const Bytes expected = encode_inventory(inventory, namer);
  if (slot.size() < expected.size() || !std::ranges::equal(expected, slot.first(expected.size()))) return std::nullopt;
  return inventory;
}

}  // namespace holdfast

#include "spool/format/inventory.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::string_view kInventoryMagic = "HFI1";

bool slot_starts_with(ByteView slot, ByteView expected) {
  return slot.size() >= expected.size() && std::ranges::equal(expected, slot.first(expected.size()));
}

}  // namespace

Bytes encode_inventory(const Inventory& inventory, const Namer& namer, const Memo& memo) {
  Bytes bytes;
  ByteWriter out(bytes);
  out.raw(as_bytes(kInventoryMagic));
  for (const std::uint64_t number : {inventory.generation, inventory.epoch, inventory.first, inventory.end,
                                     inventory.records, inventory.retired_base, inventory.targets})
    out.u64(number);
  out.raw(namer.manifest_mac(bytes).bytes);
  if (memo.version == 0) return bytes;
  out.u64(memo.version);
  out.prefixed(memo.content);
  out.raw(namer.manifest_mac(bytes).bytes);
  return bytes;
}

std::optional<Inventory> decode_inventory(ByteView slot, const Namer& namer) {
  ByteReader in(slot);
  in.raw(kInventoryMagic.size());
  const Inventory inventory{in.u64(), in.u64(), in.u64(), in.u64(), in.u64(), in.u64(), in.u64()};
  if (!slot_starts_with(slot, encode_inventory(inventory, namer))) return std::nullopt;
  return inventory;
}

Memo decode_inventory_memo(ByteView slot, const Namer& namer) {
  const auto inventory = decode_inventory(slot, namer);
  if (!inventory) return {};
  ByteReader in(slot.subspan(encode_inventory(*inventory, namer).size()));
  const std::uint64_t version = in.u64();
  const ByteView content = in.prefixed();
  Memo memo{version, Bytes(content.begin(), content.end())};
  if (version == 0 || !slot_starts_with(slot, encode_inventory(*inventory, namer, memo))) return {};
  return memo;
}

}  // namespace holdfast

// How far a hub's spool has got with one device. A receipt gives it to the device, which repeats it in its reports. A
// hub that was restored or rebuilt then finds that it has confirmed more than it knows
// (appliance/gateway/balance/RULES.md).
#pragma once

#include <array>
#include <cstdint>

#include "crypto/bytes.h"
#include "spool/columns/varint.h"

namespace holdfast {

struct HubMark {
  static constexpr std::uint64_t kFirstCheckpoint = std::uint64_t{1} << 33;

  std::uint32_t hub = 0;       // identifies the spool, also after a move or a restore
  std::uint16_t run = 0;       // random for each time that it was opened, so a restored copy does not repeat it
  std::uint64_t position = 0;  // how many records it had taken, from all devices
  std::uint64_t records = 0;   // how many of those came from this device

  // The mark of a stateless gateway (B8): `hub` identifies its fleet view, and `position` a durable write to that.
  bool is_checkpoint() const { return records == 0 && position >= kFirstCheckpoint; }
  bool is_of_same_run(const HubMark& other) const { return hub == other.hub && run == other.run; }
  bool operator==(const HubMark&) const = default;
};

inline constexpr std::uint64_t kLargestTotal = std::uint64_t{1} << 48;  // keeps sums over a fleet in range

void write_fixed(VarintWriter& out, auto value) {
  std::array<std::uint8_t, sizeof value> bytes{};
  store_le(bytes.data(), value);
  out.raw(bytes);
}

template <typename Number>
Number read_fixed(VarintReader& in) {
  const ByteView bytes = in.raw(sizeof(Number));
  return in.good() ? load_le<Number>(bytes.data()) : Number{0};
}

// A hub's mark as receipts, reports and state files have it (forwarder/bundle/FORMAT.md). Pure.
inline void write_mark(const HubMark& mark, VarintWriter& out) {
  write_fixed(out, mark.hub);
  write_fixed(out, mark.run);
  out.number(mark.position);
  out.number(mark.records);
}

inline HubMark read_mark(VarintReader& in) {
  return {read_fixed<std::uint32_t>(in), read_fixed<std::uint16_t>(in), in.number(kLargestTotal),
          in.number(kLargestTotal)};
}

}  // namespace holdfast

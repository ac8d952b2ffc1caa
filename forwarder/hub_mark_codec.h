// A hub's mark as receipts, reports and state files have it (forwarder/bundle/FORMAT.md). Pure.
#pragma once

#include <array>
#include <cstdint>

#include "crypto/bytes.h"
#include "forwarder/hub_mark.h"
#include "spool/columns/varint.h"

namespace holdfast {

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

// The fields by which a hub asks a device for a refill, and learns its progress (FORMAT.md, "Refills"). Pure.
#pragma once

#include <cstdint>
#include <optional>

#include "forwarder/refill_link.h"
#include "spool/columns/varint.h"

namespace holdfast {

struct RefillAnswer {
  std::optional<RefillOrder> order{};  // empty: the hub wants none

  bool operator==(const RefillAnswer&) const = default;
};

// Both decoders ignore what follows the known fields.
Bytes encode_refill_report(const RefillReport& report);
std::optional<RefillReport> decode_refill_report(ByteView bytes);
Bytes encode_refill_answer(const RefillAnswer& answer);
std::optional<RefillAnswer> decode_refill_answer(ByteView bytes);

// The last field of a bundle's metadata, an offer or a part. It is absent for 0, which means that there are no copies.
void write_named_refill(std::uint64_t id, VarintWriter& out);
std::uint64_t read_named_refill(VarintReader& in);

}  // namespace holdfast

#include "appliance/service/carry/bundle_list.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::string_view kListMagic = "HFCL\x02", kPartListMagic = "HFCL\x03";  // with the version

void write_listed_parts(const ListedParts& parts, ByteWriter& out) {
  out.raw(parts.transfer);
  out.u64(parts.size);
  out.u32(parts.number);
  out.u8(parts.answered ? 1 : 0);
  out.prefixed(as_bytes(parts.hold));
  for (const std::vector<ByteRange>* ranges : {&parts.written, &parts.received}) {
    out.u32(static_cast<std::uint32_t>(ranges->size()));
    for (const ByteRange& range : *ranges) {
      out.u64(range.first);
      out.u64(range.end);
    }
  }
}

std::optional<ListedParts> read_listed_parts(ByteReader& in) {
  ListedParts parts;
  std::ranges::copy(in.raw(parts.transfer.size()), parts.transfer.begin());
  parts.size = in.u64();
  parts.number = in.u32();
  parts.answered = in.u8() != 0;
  parts.hold = as_text(in.prefixed());
  for (std::vector<ByteRange>* ranges : {&parts.written, &parts.received}) {
    const std::uint32_t count = in.u32();
    if (count > ListedParts::kMostRanges) return std::nullopt;
    ranges->resize(count);
    for (ByteRange& range : *ranges) {
      range.first = in.u64();
      range.end = in.u64();
      if (!is_part_range(range, parts.size)) return std::nullopt;
    }
  }
  return parts;
}

}  // namespace

Bytes encode_bundle_list(const BundleList& list) {
  Bytes bytes;
  ByteWriter out(bytes);
  out.raw(as_bytes(list.parts ? kPartListMagic : kListMagic));
  out.prefixed(as_bytes(list.load.target));
  out.u64(static_cast<std::uint64_t>(list.load.wall_ns));
  out.u8(list.load.clock_trusted ? 1 : 0);
  out.u32(list.load.run);
  out.raw(list.load.device);
  out.raw(list.load.gateway);
  out.u32(static_cast<std::uint32_t>(list.records.size()));
  for (const ListedRecord& record : list.records) {
    out.u8(record.priority);
    out.u64(record.sequence);
    out.raw(record.id.bytes);
    out.raw(record.digest.bytes);
  }
  if (list.parts) write_listed_parts(*list.parts, out);
  out.u32(crc32c(bytes));
  return bytes;
}

std::optional<BundleList> decode_bundle_list(ByteView bytes) {
  ByteReader in(bytes);
  const std::string_view magic = as_text(in.raw(kListMagic.size()));
  if (magic != kListMagic && magic != kPartListMagic) return std::nullopt;
  BundleList list;
  list.load.target = as_text(in.prefixed());
  list.load.wall_ns = static_cast<std::int64_t>(in.u64());
  list.load.clock_trusted = in.u8() != 0;
  list.load.run = in.u32();
  std::ranges::copy(in.raw(list.load.device.size()), list.load.device.begin());
  std::ranges::copy(in.raw(list.load.gateway.size()), list.load.gateway.begin());
  const std::uint32_t count = in.u32();
  if (count == 0 || count > kCarriedBundleRecords) return std::nullopt;
  list.records.resize(count);
  for (ListedRecord& record : list.records) {
    record.priority = in.u8();
    record.sequence = in.u64();
    std::ranges::copy(in.raw(record.id.bytes.size()), record.id.bytes.begin());
    std::ranges::copy(in.raw(record.digest.bytes.size()), record.digest.bytes.begin());
    if (record.priority >= kPriorities || record.sequence == 0) return std::nullopt;
  }
  if (magic == kPartListMagic) {
    list.parts = read_listed_parts(in);
    if (!list.parts || count != 1) return std::nullopt;
  }
  const std::uint32_t checksum = in.u32();
  if (!in.done() || checksum != crc32c(bytes.first(bytes.size() - sizeof checksum))) return std::nullopt;
  return list;
}

}  // namespace holdfast

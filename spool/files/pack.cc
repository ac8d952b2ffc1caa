#include "spool/files/pack.h"

#include <algorithm>
#include <cstring>

namespace holdfast {
namespace {

// Tries each place where `needle` occurs at `needle_offset` of a possible header.
std::optional<FrameInPack> find_header_containing(ByteView pack, ByteView needle, std::size_t needle_offset,
                                                  const Namer& namer) {
  for (std::size_t from = needle_offset; from < pack.size();) {
    const void* match = ::memmem(pack.data() + from, pack.size() - from, needle.data(), needle.size());
    if (match == nullptr) break;
    const auto at = static_cast<std::size_t>(static_cast<const std::uint8_t*>(match) - pack.data());
    const auto header = read_header(pack.subspan(at - needle_offset), namer);
    if (header && header->kind == FrameKind::put) return FrameInPack{*header, at - needle_offset};
    from = at + 1;
  }
  return std::nullopt;
}

}  // namespace

std::optional<FrameInPack> find_in_pack(ByteView pack, const RecordId& id, const Namer& namer) {
  return find_header_containing(pack, id.bytes, kFrameIdOffset, namer);
}

std::optional<FrameInPack> first_in_pack(ByteView pack, const Namer& namer) {
  return find_header_containing(pack, kFrameMagic, 0, namer);
}

void keep_only(const FrameInPack& frame, Bytes& pack) {
  pack.resize(std::min(pack.size(), frame.offset + kFrameHeaderSize + frame.header.body_size));
  pack.erase(pack.begin(), pack.begin() + static_cast<std::ptrdiff_t>(frame.offset));
}

Result<Bytes> read_readable_blocks(File& file, std::size_t size) {
  Bytes bytes(size);
  const auto whole = file.read_at(0, bytes);
  if (whole) return bytes;
  if (whole.error().kind != ErrorKind::corrupt) return whole.error();
  for (std::size_t at = 0; at < size; at += kDirectAlignment) {
    const auto block = std::span(bytes).subspan(at, std::min(kDirectAlignment, size - at));
    const auto read = file.read_at(at, block);
    if (!read && read.error().kind != ErrorKind::corrupt) return read.error();
    if (!read) std::ranges::fill(block, std::uint8_t{0});
  }
  return bytes;
}

}  // namespace holdfast

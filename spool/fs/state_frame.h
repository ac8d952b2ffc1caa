// The checksummed frame of a small state file. Every new format uses it.
//
// Little-endian: a magic of four characters, the CRC-32C of the body, the body's length as a u32, then the body. Any
// bytes after the body are ignored, so a frame can be read from a slot of a SlotFile.
#pragma once

#include <optional>
#include <string_view>

#include "crypto/digest.h"

namespace holdfast {

inline constexpr std::size_t kStateFrameHeaderBytes = 12;

inline Bytes encode_state_frame(std::string_view magic, ByteView body) {
  Bytes frame(magic.begin(), magic.end());
  ByteWriter out(frame);
  out.u32(crc32c(body));
  out.prefixed(body);
  return frame;
}

// The body, which points into `frame`. Nothing if the frame is torn, damaged, or has another magic.
inline std::optional<ByteView> decode_state_frame(std::string_view magic, ByteView frame) {
  ByteReader in(frame);
  if (as_text(in.raw(magic.size())) != magic) return std::nullopt;
  const std::uint32_t checksum = in.u32();
  const ByteView body = in.prefixed();
  if (!in.good() || crc32c(body) != checksum) return std::nullopt;
  return body;
}

}  // namespace holdfast

// A 64-bit number as 16 hexadecimal digits in lower case, as in generated keys and short file names. Both are written
// several times for each record. Pure.
#pragma once

#include <cstddef>
#include <cstdint>

namespace holdfast {

inline constexpr std::size_t kDigitsOfHex64 = 16;

// `out` has space for kDigitsOfHex64 characters.
inline void write_hex64(std::uint64_t number, char* out) {
#pragma GCC unroll 16
  for (std::size_t at = 0; at < kDigitsOfHex64; ++at) out[at] = "0123456789abcdef"[(number >> (60 - (4 * at))) & 0xf];
}

}  // namespace holdfast

// A 64-bit number as 16 hexadecimal digits in lower case, as in generated keys and short file names. Both are written
// several times for each record. Pure.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>

namespace holdfast {

inline constexpr std::size_t kDigitsOfHex64 = 16;

// `out` has space for kDigitsOfHex64 characters.
inline void write_hex64(std::uint64_t number, char* out) {
  static constexpr auto kPairs = [] {
    std::array<std::array<char, 2>, 256> pairs{};
    for (std::size_t byte = 0; byte < pairs.size(); ++byte)
      pairs[byte] = {"0123456789abcdef"[byte / 16], "0123456789abcdef"[byte % 16]};
    return pairs;
  }();
#pragma GCC unroll 8
  for (std::size_t at = 0; at < kDigitsOfHex64; at += 2)
    std::memcpy(out + at, kPairs[static_cast<std::uint8_t>(number >> (56 - (4 * at)))].data(), 2);
}

}  // namespace holdfast

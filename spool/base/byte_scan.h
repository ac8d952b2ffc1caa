// A search for unusual bytes, for checks that run on every record. Pure.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace holdfast {

// Like std::ranges::any_of, but the compiler tests 16 bytes at once if `matches` only compares its byte with constants.
template <typename Predicate>
bool any_byte(std::string_view text, Predicate matches) {
  constexpr std::size_t kScanned = 16;
  if (text.size() < kScanned) return std::ranges::any_of(text, matches);
  const auto block_matches = [&](std::size_t first) {
    std::uint8_t found = 0;
    for (std::size_t at = 0; at < kScanned; ++at)
      found |= static_cast<std::uint8_t>(matches(static_cast<std::uint8_t>(text[first + at])));
    return found != 0;
  };
  const std::size_t last = text.size() - kScanned;  // this block may overlap the one before it
  for (std::size_t first = 0; first < last; first += kScanned) {
    if (block_matches(first)) return true;
  }
  return block_matches(last);
}

}  // namespace holdfast

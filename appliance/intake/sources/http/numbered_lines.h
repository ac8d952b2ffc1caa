// How `holdfast send --lines` puts several messages into one request. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "crypto/text.h"

namespace holdfast {

// With this header, each line of the body is stored as if it had come in a request of its own. The Idempotency-Key is
// "ID#N" for the first line, and N rises with each line. The response then has the field "numbered".
inline constexpr std::string_view kNumberedLinesHeader = "Holdfast-Numbered-Lines";

// The N of an id "ID#N".
inline std::optional<std::uint64_t> line_number_of(std::string_view id) {
  constexpr std::size_t kMostDigits = 18;  // so that adding to it cannot overflow
  const std::size_t mark = id.rfind('#');
  if (mark == std::string_view::npos) return std::nullopt;
  const std::string_view digits = id.substr(mark + 1);
  return digits.size() > kMostDigits || digits.starts_with('0') ? std::nullopt : parse_decimal<std::uint64_t>(digits);
}

}  // namespace holdfast

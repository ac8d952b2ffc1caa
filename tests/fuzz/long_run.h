// A fuzzer's inputs are short, but a power loss leaves megabytes of one byte.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "crypto/digest.h"

namespace holdfast {

// For one input in `one_in`: the text with one of its bytes repeated `size` times. The text's checksum chooses both.
inline std::optional<std::string> with_long_run(std::string_view text, std::size_t size, unsigned one_in) {
  const std::uint32_t choice = crc32c(as_bytes(text));
  if (text.empty() || choice % one_in != 0) return std::nullopt;
  const std::size_t at = choice / one_in % text.size();
  const bool is_filler = (choice >> 31U) != 0;
  return std::string(text).insert(at, size, is_filler ? "\0\xff"[(choice >> 30U) & 1U] : text[at]);
}

}  // namespace holdfast

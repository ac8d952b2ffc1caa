#include "spool/record/copy_key.h"

#include <fmt/format.h>

#include <charconv>

namespace holdfast {

std::string copy_key(RefillId refill, Priority priority, Sequence sequence, std::string_view key) {
  return fmt::format("refill:{:016x}:{}:{}:{}", refill, unsigned{priority}, sequence, key);
}

std::optional<CopyKey> parse_copy_key(std::string_view text) {
  if (!is_copy_key(text)) return std::nullopt;
  CopyKey copy{.key = text.substr(text.find(':') + 1)};
  const auto take = [&copy](auto& number, int base) {
    const std::size_t colon = copy.key.find(':');
    if (colon == std::string_view::npos) return false;
    const char* const first = &copy.key.front();
    copy.key.remove_prefix(colon + 1);
    return std::from_chars(first, first + colon, number, base).ec == std::errc();
  };
  if (!take(copy.refill, 16) || !take(copy.priority, 10) || !take(copy.sequence, 10)) return std::nullopt;
  const bool is_canonical = text.starts_with(copy_key(copy.refill, copy.priority, copy.sequence, ""));
  return is_canonical && copy.refill != 0 && copy.priority < kPriorities ? std::optional(copy) : std::nullopt;
}

}  // namespace holdfast

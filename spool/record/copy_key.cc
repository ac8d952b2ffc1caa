#include "spool/record/copy_key.h"

#include <fmt/compile.h>
#include <fmt/format.h>

#include <charconv>

namespace holdfast {
namespace {

fmt::memory_buffer copy_prefix(RefillId refill, Priority priority, Sequence sequence) {
  fmt::memory_buffer prefix;
  fmt::format_to(fmt::appender(prefix), FMT_COMPILE("refill:{:016x}:{}:{}:"), refill, unsigned{priority}, sequence);
  return prefix;
}

}  // namespace

std::string copy_key(RefillId refill, Priority priority, Sequence sequence, std::string_view key) {
  fmt::memory_buffer text = copy_prefix(refill, priority, sequence);
  text.append(key);
  return fmt::to_string(text);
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
  const fmt::memory_buffer prefix = copy_prefix(copy.refill, copy.priority, copy.sequence);
  const bool is_canonical = text.starts_with(std::string_view(prefix.data(), prefix.size()));
  return is_canonical && copy.refill != 0 && copy.priority < kPriorities ? std::optional(copy) : std::nullopt;
}

}  // namespace holdfast

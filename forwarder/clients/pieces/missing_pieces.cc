#include "forwarder/clients/pieces/missing_pieces.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

#include "crypto/text.h"
#include "forwarder/code.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::string_view kBeforeMissingPieces = ", because piece";
constexpr std::size_t kMostMissingRanges = 20;  // a receipt has 1 KiB for the whole detail

// Empty if it is malformed.
PieceNumbers named_pieces(std::string_view detail, std::uint32_t count) {
  const std::size_t at = detail.rfind(kBeforeMissingPieces);  // the file's name comes first, and may be anything
  if (at == std::string_view::npos) return {};
  detail.remove_prefix(at + kBeforeMissingPieces.size());
  (void)take_until(detail, " ");
  std::string_view ranges = take_until(detail, " of ");
  if (parse_decimal<std::uint32_t>(take_until(detail, " ")) != count) return {};
  PieceNumbers numbers;
  for (std::uint32_t last = 0; !ranges.empty();) {
    std::string_view range = take_until(ranges, ",");
    const std::uint32_t first = parse_decimal<std::uint32_t>(take_until(range, "-")).value_or(0);
    if (first <= last) return {};
    last = range.empty() ? first : parse_decimal<std::uint32_t>(range).value_or(0);
    if (last < first || last > count) return {};
    for (std::uint32_t number = first; number <= last; ++number) numbers.insert(number);
  }
  return numbers;
}

}  // namespace

std::string missing_pieces_detail(std::string_view name, const PieceNumbers& missing, std::uint32_t count) {
  std::vector<std::pair<std::uint32_t, std::uint32_t>> ranges;
  for (const std::uint32_t number : missing) {
    if (ranges.empty() || (ranges.back().second + 1 < number && ranges.size() < kMostMissingRanges))
      ranges.emplace_back(number, number);
    ranges.back().second = number;
  }
  std::string list;
  for (const auto& [first, last] : ranges) {
    list += fmt::format("{}{}", list.empty() ? "" : ",", first);
    if (last > first) list += fmt::format("-{}", last);
  }
  const bool is_one = missing.size() == 1;
  return fmt::format("cannot join {}{}{} {} of {} {} missing; {}", name, kBeforeMissingPieces, is_one ? "" : "s", list,
                     count, is_one ? "is" : "are", code_named("pieces_missing").remedy);
}

PieceNumbers parse_missing_pieces(std::string_view detail, std::uint32_t count) {
  PieceNumbers numbers = named_pieces(detail, count);
  if (!numbers.empty()) return numbers;
  for (std::uint32_t number = 1; number <= count; ++number) numbers.insert(number);
  return numbers;
}

}  // namespace holdfast

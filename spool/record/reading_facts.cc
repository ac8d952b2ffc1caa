#include "spool/record/reading_facts.h"

namespace holdfast {
namespace {

// By their bits in the first number.
constexpr std::array kFactFlags{&ReadingFacts::has_own_time,  &ReadingFacts::is_exact,   &ReadingFacts::lacks_time,
                                &ReadingFacts::is_later_hour, &ReadingFacts::has_waited, &ReadingFacts::names_file};

}  // namespace

FactNumbers fact_numbers(const ReadingFacts& facts) {
  std::uint64_t flags = 0;
  for (std::size_t bit = 0; bit < kFactFlags.size(); ++bit) flags |= facts.*kFactFlags[bit] ? 1U << bit : 0U;
  return {flags,          static_cast<std::uint64_t>(facts.own_time_ns),
          facts.settings, facts.step,
          facts.shift_ms, facts.first_sequence};
}

unsigned fact_mask(const FactNumbers& numbers) {
  unsigned mask = 0;
  for (std::size_t index = 0; index < numbers.size(); ++index) mask |= numbers[index] != 0 ? 1U << index : 0U;
  return mask;
}

std::optional<ReadingFacts> facts_from_numbers(bool is_marked, const FactNumbers& numbers) {
  if (numbers[0] >> kFactFlags.size() != 0) return std::nullopt;
  ReadingFacts facts{.is_marked = is_marked,
                     .own_time_ns = static_cast<std::int64_t>(numbers[1]),
                     .settings = numbers[2],
                     .step = numbers[3],
                     .shift_ms = numbers[4],
                     .first_sequence = numbers[5]};
  for (std::size_t bit = 0; bit < kFactFlags.size(); ++bit) facts.*kFactFlags[bit] = ((numbers[0] >> bit) & 1U) != 0;
  return facts;
}

}  // namespace holdfast

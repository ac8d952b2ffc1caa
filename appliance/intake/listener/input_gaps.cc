#include "appliance/intake/listener/input_gaps.h"

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

constexpr std::string_view kNotRetried = "holdfast could not accept data, and no retry followed";
constexpr Nanoseconds kFurtherRetryWithin = std::chrono::hours(1);  // a backoff grows

}  // namespace

void InputGaps::note_missed(std::uint64_t requests, std::string_view problem, Nanoseconds now) {
  if (requests == 0) return;
  if (missed_.requests == 0) missed_.series = static_cast<std::uint64_t>(now.count()) | 1;
  missed_.requests += requests;
  missed_.problem = problem;
}

void InputGaps::note_deferred(std::uint32_t digest, Nanoseconds now) {
  const bool is_known = awaited_.contains(digest);
  if (!is_known && awaited_.size() == kMostAwaited) return note_missed(1, kNotRetried, now);
  awaited_[digest] = {now, is_known};
}

void InputGaps::give_up(Nanoseconds now) {
  // A producer that has been repeating its request goes on after the restart.
  note_missed(std::erase_if(awaited_, [](const auto& entry) { return !entry.second.was_repeated; }), kNotRetried, now);
}

MissedInput InputGaps::assess(Nanoseconds now) {
  const auto is_abandoned = [now](const auto& entry) {
    return !entry.second.was_repeated && now - entry.second.refused_at >= kManyRetryWithin;
  };
  if (std::cmp_greater_equal(std::ranges::count_if(awaited_, is_abandoned), kManyRequests)) give_up(now);
  const auto is_overdue = [now](const auto& entry) {
    return now - entry.second.refused_at >= (entry.second.was_repeated ? kFurtherRetryWithin : kRetryWithin);
  };
  note_missed(std::erase_if(awaited_, is_overdue), kNotRetried, now);
  missed_.awaits_retry = awaits_retry();
  return missed_;
}

}  // namespace holdfast

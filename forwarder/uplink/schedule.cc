#include "forwarder/uplink/schedule.h"

#include <algorithm>

#include "forwarder/uplink/local_time.h"
#include "forwarder/uplink/schedule_entry.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxScheduleEntry = 256;  // enough for a different range on each day
constexpr Nanoseconds kScheduleWeek = std::chrono::weeks(1);
constexpr Nanoseconds kLongestStagger = std::chrono::minutes(10);

// From 0 up to, but not including, a week.
Nanoseconds modulo_week(Nanoseconds time) {
  return (time % kScheduleWeek + kScheduleWeek) % kScheduleWeek;
}

}  // namespace

Result<Schedule> Schedule::parse(std::span<const std::string> entries) {
  if (entries.empty())
    return Error{ErrorKind::invalid, R"(is empty; add an entry like "22:00-06:00", or remove the key for all hours)"};
  std::vector<Window> parts;
  for (const std::string& entry : entries) {
    if (entry.size() > kMaxScheduleEntry)
      return Error{ErrorKind::invalid, R"(has an entry of more than 256 bytes; split it, like ["mon", "sat,sun"])"};
    const auto spans = parse_schedule_entry(entry);
    if (!spans) return Error{ErrorKind::invalid, '"' + entry + "\" " + spans.error().text, kBadScheduleEntry};
    for (const WeekSpan& span : *spans) {
      parts.push_back({span.begin, std::min(span.end, kSecondsPerWeek)});
      if (span.end > kSecondsPerWeek) parts.push_back({0, span.end - kSecondsPerWeek});
    }
  }

  Schedule schedule;
  std::vector<Window>& windows = schedule.windows_;
  std::ranges::sort(parts, {}, &Window::begin);
  for (const Window& part : parts) {
    if (windows.empty() || part.begin > windows.back().end) windows.push_back(part);
    windows.back().end = std::max(windows.back().end, part.end);
  }
  // Joins the windows on both sides of Sunday midnight. If they are one, it covers the week, and none is left.
  if (windows.front().begin == 0 && windows.back().end == kSecondsPerWeek) {
    windows.back().end += windows.front().end;
    windows.erase(windows.begin());
  }
  return schedule;
}

SchedulePhase Schedule::at(Nanoseconds since_1970, double stagger) const {
  if (always_open()) return {};
  struct Phase {
    bool open;
    Nanoseconds end;  // if the offset from UTC stays as it is
  };
  const auto phase_at = [&](Nanoseconds time) -> Phase {
    const Nanoseconds local = time + utc_offset_at(time) + std::chrono::days(3);  // 1970 began on a Thursday
    Nanoseconds closed_for = kScheduleWeek;
    for (const Window& window : windows_) {
      const Nanoseconds length = std::chrono::seconds(window.end - window.begin);
      const auto delay = std::chrono::duration_cast<Nanoseconds>(std::min(length / 10, kLongestStagger) * stagger);
      const Nanoseconds elapsed = modulo_week(local - std::chrono::seconds(window.begin) - delay);
      if (elapsed < length - delay) return {true, time + length - delay - elapsed};
      closed_for = std::min(closed_for, kScheduleWeek - elapsed);
    }
    return {false, time + closed_for};
  };

  Phase phase = phase_at(since_1970);
  for (Nanoseconds time = since_1970;;) {
    const auto change = next_offset_change(time, phase.end);
    if (!change) return {phase.open, phase.end};
    time = *change;
    const Phase next = phase_at(time);
    if (next.open != phase.open) return {phase.open, time};
    phase = next;
  }
}

}  // namespace holdfast

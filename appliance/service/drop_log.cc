#include "appliance/service/drop_log.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kShortestDropLogPause = std::chrono::seconds(1);
constexpr Nanoseconds kLongestDropLogPause = std::chrono::minutes(1);

}  // namespace

void DropLog::tick(Nanoseconds now) {
  if (now < next_ || !flush()) return;
  const bool was_quiet = now - next_ >= kLongestDropLogPause;
  pause_ = std::clamp(was_quiet ? Nanoseconds(0) : 2 * pause_, kShortestDropLogPause, kLongestDropLogPause);
  next_ = now + pause_;
}

bool DropLog::flush() {
  const std::vector<DroppedRecords> dropped = custody_.spool->take_dropped();
  for (const DroppedRecords& one : dropped) {
    const bool expired = one.cause == DropCause::expired;
    log_.warning(expired ? Fixed("records expired") : Fixed("records evicted"),
                 {{"route", ConfigName{subjects_of(one)}},
                  {"targets", ConfigName{fmt::format("{}", fmt::join(one.targets, ","))}},
                  {"priority", OwnWords{priority_text(one.priority)}},
                  {"records", one.records},
                  {"oldest", OwnWords{wall_text(one.oldest_wall_ns)}},
                  {"newest", OwnWords{wall_text(one.newest_wall_ns)}}});
  }
  return !dropped.empty();
}

// A [[route]] has no name, and those with the same targets and expiry share a number. The priority tells them apart,
// unless a header has set it.
std::string DropLog::subjects_of(const DroppedRecords& dropped) const {
  std::vector<std::string> same_priority, others;
  for (std::size_t place = 0; place < custody_.routes.size(); ++place) {
    if (custody_.routes[place] != dropped.route) continue;
    if (config_.routes.empty()) return ">";
    const RouteConfig& route = config_.routes[place];
    std::vector<std::string>& subjects = route.priority == dropped.priority ? same_priority : others;
    subjects.insert(subjects.end(), route.subjects.begin(), route.subjects.end());
  }
  const std::vector<std::string>& subjects = same_priority.empty() ? others : same_priority;
  return subjects.empty() ? "(no longer configured)" : fmt::format("{}", fmt::join(subjects, ","));
}

}  // namespace holdfast

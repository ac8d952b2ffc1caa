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
                 {{"route", ConfigName{subjects_of(one.route)}},
                  {"targets", ConfigName{fmt::format("{}", fmt::join(one.targets, ","))}},
                  {"records", one.records},
                  {"oldest", OwnWords{wall_text(one.oldest_wall_ns)}},
                  {"newest", OwnWords{wall_text(one.newest_wall_ns)}}});
  }
  return !dropped.empty();
}

// A [[route]] has no name, and those with the same targets and expiry share a number.
std::string DropLog::subjects_of(RouteNumber route) const {
  std::vector<std::string> subjects;
  for (std::size_t place = 0; place < custody_.routes.size(); ++place) {
    if (custody_.routes[place] != route) continue;
    if (config_.routes.empty()) return ">";
    subjects.insert(subjects.end(), config_.routes[place].subjects.begin(), config_.routes[place].subjects.end());
  }
  return subjects.empty() ? "(no longer configured)" : fmt::format("{}", fmt::join(subjects, ","));
}

}  // namespace holdfast

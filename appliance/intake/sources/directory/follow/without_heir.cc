#include "appliance/intake/sources/directory/follow/without_heir.h"

#include <algorithm>
#include <utility>

#include "spool/base/clock.h"

namespace holdfast {
namespace {

// A writer may still flush its former file. That is told from a second writer only once this time has passed.
constexpr std::int64_t kHandoverNs = Nanoseconds(std::chrono::minutes(5)).count();

}  // namespace

HeirlessOutcome decide_without_heir(const HeirlessFile& file) {
  using Action = HeirlessOutcome::Action;
  using enum HeirlessFile::AtPath;
  const bool needs_copy = file.has_unstored && !file.is_still_open && !file.is_read_as_archive;
  if (file.at_path == nothing)
    return {.action = file.is_still_open ? Action::detach : Action::mark_missing,
            .loses_seen_rows = needs_copy || (file.lacks_header && !file.is_read_as_archive),
            .may_lose_unseen_rows = file.may_have_grown && !file.was_finished};
  if (needs_copy && file.at_path == unfinished_upload) return {.action = Action::wait};
  return {.action = Action::restart,
          .loses_seen_rows = needs_copy && file.at_path != whole_upload,
          .may_lose_unseen_rows = file.may_have_grown || (file.grew_before_truncation && !file.is_still_open)};
}

WritingPeriod writing_period_of(const FilePosition& position) {
  // An upload under a temporary name gives an old file a new birth time.
  const bool was_replaced = position.created_ns >= Nanoseconds(kEarliestTrueTime).count() &&
                            position.born_ns - kHandoverNs > position.created_ns;
  return {position.born_ns != 0 && !was_replaced ? position.born_ns : position.created_ns, position.modified_ns};
}

bool is_finished(const WritingPeriod& file, std::span<const WritingPeriod> others) {
  return std::ranges::any_of(others, [&](const WritingPeriod& other) {
    if (std::pair(other.modified_ns, other.began_ns) <= std::pair(file.modified_ns, file.began_ns)) return false;
    const std::int64_t handover = other.modified_ns > file.modified_ns + kHandoverNs ? kHandoverNs : 0;
    return other.began_ns + handover >= file.modified_ns;
  });
}

bool was_written_during(const WritingPeriod& file, std::span<const WritingPeriod> others) {
  return std::ranges::any_of(others, [&](const WritingPeriod& other) {
    return std::max(file.began_ns, other.began_ns) + kHandoverNs < std::min(file.modified_ns, other.modified_ns);
  });
}

}  // namespace holdfast

// What becomes of a displaced file whose content no file in the directory has, and which loss that is. POSITIONS.md has
// the table. Pure.
#pragma once

#include <cstdint>
#include <span>

#include "appliance/intake/sources/directory/files/position.h"

namespace holdfast {

struct HeirlessFile {
  enum class AtPath : std::uint8_t {
    nothing,  // that the position may read
    other_content,
    unfinished_upload,  // shorter, with the same beginning, and not yet quiet
    whole_upload,       // at least as long, with the same beginning; or a ring that keeps the unstored rows
  };

  AtPath at_path = AtPath::nothing;  // uploads matter only if the file has unstored rows and is not open
  bool is_still_open = false;        // so it can be read to its end
  bool has_unstored = false;
  bool lacks_header = false;
  bool is_read_as_archive = false;  // by another position
  bool may_have_grown = false;      // while holdfast was stopped, or could not reach it
  bool was_finished = false;        // before that time
  bool grew_before_truncation = false;
};

struct HeirlessOutcome {
  enum class Action : std::uint8_t { mark_missing, detach, wait, restart };

  Action action = Action::mark_missing;
  bool loses_seen_rows = false;       // source_file_lost
  bool may_lose_unseen_rows = false;  // source_file_replaced; after a restart, only if the new rows show no overlap
};

HeirlessOutcome decide_without_heir(const HeirlessFile& file);

// When a file was written, in nanoseconds since 1970.
struct WritingPeriod {
  std::int64_t began_ns = 0, modified_ns = 0;
};

WritingPeriod writing_period_of(const FilePosition& position);
// Whether the file had stayed unchanged since a later one began. All periods are as seen at the same time.
bool is_finished(const WritingPeriod& file, std::span<const WritingPeriod> others);
// Whether one of the others was written at the same time as the file, for longer than a handover takes.
bool was_written_during(const WritingPeriod& file, std::span<const WritingPeriod> others);

}  // namespace holdfast

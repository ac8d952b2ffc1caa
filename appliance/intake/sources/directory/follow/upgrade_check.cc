#include "appliance/intake/sources/directory/follow/upgrade_check.h"

#include <algorithm>

#include "appliance/base/locked_file.h"
#include "appliance/intake/drop_directory.h"
#include "appliance/intake/rows/date_text.h"
#include "appliance/intake/sources/directory/files/name_filter.h"
#include "appliance/intake/sources/directory/follow/heirs.h"

namespace holdfast {
namespace {

bool has_unix_times(const DirectoryOptions& options, FileSystem& fs, const FilePosition& position) {
  const auto file = fs.open(position.path, OpenMode::read);
  if (position.is_missing || position.is_rotated || !file) return false;
  const std::vector<FileRow> rows = first_rows(options, **file);
  return !rows.empty() && !is_dated(rows.back(), options) &&
         find_date_text(as_text(rows.back().content())).is_unix_time();
}

// A renamed file is older than its position.
bool was_copied_to_any_name(const DirectoryOptions& options, const FilePosition& position) {
  return position.is_rotated && position.path != position.first_path && takes_file(options, position.path) &&
         !is_named_after(position.path, position.first_path, Loggers::several) &&
         (position.born_ns == 0 || position.born_ns > position.created_ns);
}

}  // namespace

void check_former_positions(const DirectoryOptions& options, bool states_loggers, const KeyLines& lines,
                            Findings& findings) {
  const auto state = open_state_directory(options.state_dir);
  const auto fs = open_posix_file_system(options.directory);
  if (!state || !fs) return;
  auto stored = PositionStore(**state, options.id_or_name()).load();
  if (!stored) return;
  std::vector<FilePosition>& positions = stored->positions;
  std::erase_if(positions, [](const FilePosition& one) { return one.has_file_ids; });
  const auto copied = std::ranges::find_if(positions, [&](auto& one) { return was_copied_to_any_name(options, one); });
  if (!states_loggers && copied != positions.end())
    findings.error(lines, "loggers",
                   "is missing, so the next copy like " + printable_path(copied->path) +
                       R"( would be sent again; set it to "one" if one logger writes all files, or else to "several")");
  if (options.rows_are_unique.has_value()) return;
  const auto timed = std::ranges::find_if(positions, [&](auto& one) { return has_unix_times(options, **fs, one); });
  if (timed != positions.end())
    findings.error(lines, "rows_are_unique",
                   "is missing, so the rows of " + printable_path(timed->path) +
                       " would be sent again if it is overwritten; set it to true or name the column in "
                       "csv.time if their long number is a Unix time, or else set it to false");
}

}  // namespace holdfast

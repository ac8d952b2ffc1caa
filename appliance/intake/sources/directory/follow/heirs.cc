#include "appliance/intake/sources/directory/follow/heirs.h"

#include <algorithm>

#include "appliance/intake/sources/directory/files/name_filter.h"
#include "appliance/intake/sources/directory/follow/known_rows.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

bool is_numbered_copy_of(const std::string& path, const std::string& original) {
  return path.starts_with(original) && without_rotation_suffix(path).value_or(path).size() <= original.size() &&
         path != original;
}

bool is_unmodified(const FilePosition& position, const PathStamp& stamp) {
  return stamp.modified_ns <= position.modified_ns && position.modified_ns <= latest_time_of(stamp);
}

// Each rotation may put another file under such a path.
bool has_path_of_a_copy(const FilePosition& position) {
  return position.is_rotated || rotation_number(position.path).has_value() || is_logrotate_backup(position.path);
}

// As from "log.1" to "log.2.gz", unlike a logger that removes "data.1" when it begins "data.2".
bool is_renumbered(FileSystem& fs, const FilePosition& position, const std::string& path, const PathStamp& stamp) {
  const std::optional<unsigned> number = rotation_number(position.path);
  if (!number || rotation_number(path) <= number ||
      without_rotation_suffix(path) != without_rotation_suffix(position.path))
    return false;
  const std::string compression = path.substr(without_compression_suffix(path).size());
  return stamp.modified_ns <= position.modified_ns + (position.is_rotated ? kCoarsestFileTime.count() : 0) ||
         times_of(fs).stamp(position.path).ok() || times_of(fs).stamp(position.path + compression).ok();
}

bool is_rotated_copy(const DirectoryOptions& options, FileSystem& fs, const FilePosition& position,
                     const std::string& path, const PathStamp& stamp) {
  return may_be_as_recent(path, stamp, position.modified_ns) &&
         (is_named_after(path, position.path, options.loggers) || is_renumbered(fs, position, path, stamp));
}

// The number alone proves nothing, because a free inode is used again.
bool is_same_inode(const FollowedFile& file, const PathStamp& stamp) {
  const FilePosition& position = file.position();
  const bool has_birth = stamp.born_ns != 0 && position.born_ns != 0;
  return position.has_inode_of(stamp) && (has_birth || (file.is_open() && position.archive_size == 0));
}

bool is_in_subdirectory(const std::string& path, const std::string& of_file) {
  const std::string directory = parent_path(of_file);
  return parent_path(path) != directory && (directory.empty() || path.starts_with(directory + '/'));
}

// As from "a.log" to "done/a.log".
bool is_moved_down(const FilePosition& position, const std::string& path) {
  return last_name(path) == last_name(position.path) && is_in_subdirectory(path, position.path);
}

// Whether something other than its text links the candidate to the file.
bool is_related(const DirectoryOptions& options, FileSystem& fs, const FollowedFile& file, const std::string& path,
                const PathStamp& stamp) {
  const FilePosition& position = file.position();
  if (is_same_inode(file, stamp) || (position.has_inode_of(stamp) && is_moved_down(position, path))) return true;
  const bool is_archive = without_compression_suffix(path) != path;
  return (is_unmodified(position, stamp) && (is_archive || stamp.size == position.size)) ||
         is_rotated_copy(options, fs, position, path, stamp);
}

// Whether the candidate is a backup of another file, even if their text is equal. A script that copies a log to such a
// name and truncates it leaves the log's inode in place.
bool is_other_backup(FileSystem& fs, const FilePosition& position, const std::string& path, const PathStamp& stamp) {
  if (!is_logrotate_backup(path) || position.has_inode_of(stamp)) return false;
  if (path == position.path) return !is_unmodified(position, stamp);
  const auto at_path = times_of(fs).stamp(position.path);
  return !at_path || !position.has_inode_of(*at_path);
}

// A title may have a date that never changes, so the last of the shared rows decides.
bool shares_dated_rows(const DirectoryOptions& options, const FilePosition& position, File& candidate) {
  const std::vector<FileRow> rows = first_rows(options, candidate);
  const std::size_t shared = std::min(rows.size(), position.leading.size());
  return shared > 0 && is_dated(rows[shared - 1], options);
}

// As from "current.csv" to "2026-03-02.csv": the old name is in use again, or the new one would not be read anyway.
bool may_have_any_name(const DirectoryOptions& options, FileSystem& fs, const FilePosition& position,
                       const std::string& path, const PathStamp& stamp) {
  return !has_path_of_a_copy(position) && !differ_only_in_numbers(path, position.path) &&
         may_be_as_recent(path, stamp, position.modified_ns) &&
         (!takes_file(options, path) || times_of(fs).stamp(position.path).ok());
}

// Whether more than equal text speaks for the candidate. A foreign one belongs to another followed name.
bool is_linked(const DirectoryOptions& options, FileSystem& fs, const FollowedFile& file, const std::string& path,
               const PathStamp& stamp, Evidence evidence, bool is_foreign) {
  const FilePosition& position = file.position();
  if (is_other_backup(fs, position, path, stamp)) return false;
  // A rotated archive does not grow.
  if (position.archive_size != 0 && has_path_of_a_copy(position) && stamp.size != position.archive_size &&
      stamp.modified_ns > position.modified_ns && !is_same_inode(file, stamp))
    return false;
  if (evidence == Evidence::shorter_copy) return is_rotated_copy(options, fs, position, path, stamp);
  const bool is_copied_down = is_moved_down(position, path) && may_be_as_recent(path, stamp, position.modified_ns);
  return path == position.path || is_related(options, fs, file, path, stamp) ||
         (!is_foreign && (is_copied_down || may_have_any_name(options, fs, position, path, stamp)));
}

// As "south/log" and "south/log.1" are for "north/log": that directory has a log of the same name.
bool is_beside_namesake(FileSystem& fs, const FilePosition& position, const std::string& path) {
  const std::string directory = parent_path(path);
  return directory != parent_path(position.first_path) && directory != parent_path(position.path) &&
         !is_in_subdirectory(path, position.first_path) &&
         times_of(fs).stamp((directory.empty() ? "" : directory + '/') + last_name(position.first_path)).ok();
}

// For a candidate that has the file's rows. That proves nothing, because two loggers can write equal rows.
bool is_of_same_logger(const DirectoryOptions& options, FileSystem& fs, const FollowedFile& file,
                       const std::string& path, const PathStamp& stamp, bool is_of_other_log) {
  const FilePosition& position = file.position();
  // Loggers on one schedule write in the same second.
  const bool has_exact_time = stamp.modified_ns == position.modified_ns && latest_time_of(stamp) == stamp.modified_ns;
  if (options.loggers == Loggers::one || path == position.path || is_same_inode(file, stamp) || has_exact_time)
    return true;
  if (is_beside_namesake(fs, position, path)) return false;
  if (file.is_unread() || is_rotated_copy(options, fs, position, path, stamp)) return true;
  return !is_of_other_log && !takes_file(options, path);  // no logger's rows would be read from it
}

// What can be ruled out without opening the candidate.
bool may_be_heir(const DirectoryOptions& options, FileSystem& fs, const FollowedFile& file, const std::string& path,
                 const PathStamp& stamp, Evidence evidence) {
  const FilePosition& position = file.position();
  if (file.is_unread() != (evidence == Evidence::inode_alone)) return false;
  // A rotated copy seldom changes, so the log that it was made from chooses first.
  const bool may_be_next_copy = has_path_of_a_copy(position) && !is_unmodified(position, stamp);
  if (path == position.path) return evidence == (may_be_next_copy ? Evidence::anchors : Evidence::same_path);
  if (may_be_next_copy && evidence < Evidence::anchors && !is_same_inode(file, stamp)) return false;
  if (evidence == Evidence::same_path) return false;
  const bool has_inode = stamp.inode != 0 && position.has_inode_of(stamp);
  if (evidence == Evidence::inode) return has_inode;
  if (evidence == Evidence::inode_alone) {  // weak without a birth time, because an inode is used again
    return has_inode && has_stem_of(path, position.path) &&
           stamp.size >= (position.archive_size != 0 ? position.archive_size : position.size);
  }
  if (evidence == Evidence::related) return is_related(options, fs, file, path, stamp);
  // An old archive outside `include` may begin with the same lines.
  const bool is_recent = may_be_as_recent(path, stamp, position.modified_ns);
  return takes_file(options, path) ||
         (is_recent && (evidence == Evidence::anchors || is_numbered_copy_of(path, position.path)));
}

std::optional<Sighting> compare_content(const DirectoryOptions& options, const FollowedFile& file,
                                        const std::string& path, const OpenContent& content, Evidence evidence) {
  const FilePosition& position = file.position();
  const PathStamp& stamp = content.stamp;
  const auto holds = [&](const FileAnchor& anchor) {
    const auto result = anchor_holds(*content.file, position, anchor);
    return result.ok() && *result;
  };
  // An archive lacks the lines that a late writer has added to its original, which is still open.
  if (content.is_archive && (evidence == Evidence::related || evidence == Evidence::anchors) && file.is_open()) {
    const auto seen = content.sighting();
    if (seen.ok() && file.begins_with(*content.file, seen->size)) return *seen;
  }
  // An archive that has only been renamed is not expanded again.
  if (content.is_archive && stamp.size == position.archive_size && stamp.modified_ns == position.modified_ns &&
      (evidence == Evidence::inode || holds(position.head)))
    return Sighting{stamp, position.size, true};
  if (evidence != Evidence::shorter_copy && !holds(position.head)) return std::nullopt;
  if (file.is_unread()) {
    const bool was_archive = without_compression_suffix(position.path) != position.path;
    if (content.is_archive != was_archive ||
        (was_archive && stamp.modified_ns != position.modified_ns && !is_same_inode(file, stamp)))
      return std::nullopt;
    return Sighting{stamp};
  }
  if (evidence == Evidence::shorter_copy) {  // rows were added and read between the copy and the truncation
    const std::uint64_t known = position.tail.offset + position.tail.size;
    if (content.is_archive ? stamp.modified_ns + kCoarsestFileTime.count() < position.modified_ns : stamp.size >= known)
      return std::nullopt;
    const auto seen = content.sighting();
    if (!seen || seen->size >= known) return std::nullopt;
    const std::vector<FileRow> rows = first_rows(options, *content.file);
    const bool is_distinct = rows.size() > 1 || options.csv || is_numbered_copy_of(path, position.path);
    return file.begins_like(rows) && is_distinct ? std::optional(*seen) : std::nullopt;
  }
  const auto seen = content.sighting();
  if (!seen || (path == position.path && seen->size < position.size && file.has_unstored())) return std::nullopt;
  return holds(position.tail) ? std::optional(*seen) : std::nullopt;
}

}  // namespace

std::optional<Heir> find_heir(FollowContext& context, FileSystem& fs, const FollowedFile& file,
                              const Stamps& candidates, const std::map<std::string, std::string>& families,
                              const RotatedNames& names, Evidence evidence) {
  // Several rotated copies may begin alike. The file's own is the first that was written after it was last seen.
  const auto rank = [&](const PathStamp& stamp) {
    const bool is_older = latest_time_of(stamp) < file.position().modified_ns;
    return std::pair(is_older, is_older ? -stamp.modified_ns : stamp.modified_ns);
  };
  std::optional<Heir> wanted, spare;  // the source would not read the latter by itself
  for (const auto& [path, stamp] : candidates) {
    if (!may_be_heir(context.options, fs, file, path, stamp, evidence)) continue;
    const auto family = families.find(path);
    std::optional<Heir>& best = family != families.end() || takes_file(context.options, path) ? wanted : spare;
    if (best && (is_unmodified(file.position(), best->second.stamp) || rank(stamp) >= rank(best->second.stamp)))
      continue;
    const auto content = context.contents.open(fs, path);
    if (!content || content->stamp.inode != stamp.inode) continue;
    const auto seen = compare_content(context.options, file, path, *content, evidence);
    if (!seen) continue;
    const bool is_foreign = family != families.end() && family->second != file.position().first_path;
    // Rows without dates can be equal in two files.
    if (!is_linked(context.options, fs, file, path, stamp, evidence, is_foreign) &&
        !shares_dated_rows(context.options, file.position(), *content->file))
      continue;
    if (!is_of_same_logger(context.options, fs, file, path, content->stamp,
                           is_foreign && names.copies_from(family->second)))
      continue;
    best = Heir(path, *seen);
    if (evidence == Evidence::same_path || (&best == &wanted && is_unmodified(file.position(), stamp))) break;
  }
  if (!wanted || !spare) return wanted ? wanted : spare;
  if (rank(wanted->second.stamp) < rank(spare->second.stamp)) return wanted;
  // A backup that was made before the rotation must not leave the rotated copy to be read from its start.
  const auto backup = context.contents.open(fs, spare->first), copy = context.contents.open(fs, wanted->first);
  return backup.ok() && copy.ok() && is_prefix_of(*backup->file, spare->second.size, *copy->file) ? wanted : spare;
}

Result<std::optional<Heir>> find_heir_by_name(FollowContext& context, FileSystem& fs, const FollowedFile& file,
                                              const Stamps& copies,
                                              const std::map<std::string, std::string>& originals) {
  const FilePosition& position = file.position();
  std::optional<Heir> oldest;
  if (!file.is_displaced() || !file.is_unread() || (position.is_rotated && !file.has_unstored())) return oldest;
  const std::optional<PathStamp> open = file.departed_stamp(fs);
  // On FAT, a copy that has stayed in its place has another inode after each mount.
  const auto at_path = copies.find(position.path);
  const bool has_stayed = at_path != copies.end() && at_path->second.modified_ns == position.modified_ns;
  for (const auto& [path, stamp] : copies) {
    if (has_stayed && path != position.path) continue;
    const std::string& original = originals.at(path);
    const bool is_own = original == position.first_path || original == without_rotation_suffix(position.first_path);
    const bool is_archive = without_compression_suffix(path) != path;
    if (!is_own || (is_archive ? !may_be_as_recent(path, stamp, position.modified_ns)
                               : latest_time_of(stamp) < position.modified_ns))
      continue;
    if (is_logrotate_backup(position.path) || is_other_backup(fs, position, path, stamp)) continue;
    if (oldest && stamp.modified_ns >= oldest->second.stamp.modified_ns) continue;
    const auto content = context.contents.open(fs, path);
    if (content ? content->stamp.inode != stamp.inode : content.error().kind == ErrorKind::not_found)
      return Error{ErrorKind::unavailable, "a rotation is in progress"};
    const auto seen = content ? content->sighting() : content.error();
    if (!seen || (!open && seen->size < position.size && is_archive &&
                  without_compression_suffix(position.path) == position.path))
      continue;
    if (!open || (seen->size == 0 ? open->size == 0 : is_prefix_of(*content->file, seen->size, file.open_file())))
      oldest = Heir(path, *seen);
  }
  return oldest;
}

bool has_returned(FollowContext& context, FileSystem& fs, const FollowedFile& missing, const std::string& path) {
  const FilePosition& position = missing.position();
  const auto content = context.contents.open(fs, path);
  const auto holds = content ? anchors_hold(*content->file, position) : content.error();
  if (!holds.ok() || !*holds) return false;
  const PathStamp& stamp = content->stamp;
  return ((path == position.path && !has_path_of_a_copy(position)) ||
          (is_related(context.options, fs, missing, path, stamp) && !is_other_backup(fs, position, path, stamp)) ||
          shares_dated_rows(context.options, position, *content->file)) &&
         is_of_same_logger(context.options, fs, missing, path, stamp, false);
}

bool keeps_unstored_rows(FollowContext& context, const FilePosition& position, File& content) {
  constexpr std::uint64_t kMostSearchedBytes = 1 << 20;  // each scan may repeat the search
  constexpr std::size_t kRowsSearchedTogether = 256;
  const std::uint64_t stored = position.cursor.offset;
  if (position.history_end() == 0 || stored > std::min(position.size, kMostSearchedBytes)) return false;
  const auto last = KnownRows().digest_at(context.store, position, position.history_end() - 1);
  RowReader reader(context.options);
  for (RowCursor at; last && at.offset < stored;) {
    const auto chunk = reader.read(content, at, kRowsSearchedTogether, false);
    if (!chunk || chunk->rows.empty()) break;
    for (const FileRow& row : chunk->rows) {
      if (row_digest(position, row) != *last) continue;
      return is_known_by_text(row, context.options) && row.end.offset < stored &&
             chunk->file_size >= row.end.offset + position.size - stored;
    }
    at = chunk->rows.back().end;
  }
  return false;
}

std::vector<FileRow> first_rows(const DirectoryOptions& options, File& file) {
  auto chunk = RowReader(options).read(file, {}, kLeadingRows, false);
  return chunk ? std::move(chunk->rows) : std::vector<FileRow>();
}

bool may_be_as_recent(const std::string& path, const PathStamp& stamp, std::int64_t modified_ns) {
  constexpr Nanoseconds kLongestRotation = std::chrono::minutes(10);
  const Nanoseconds slack = without_compression_suffix(path) == path ? kCoarsestFileTime : kLongestRotation;
  return stamp.modified_ns + slack.count() >= modified_ns;
}

std::int64_t latest_time_of(const PathStamp& stamp) {
  constexpr std::int64_t kSecond = 1'000'000'000;
  return stamp.modified_ns % kSecond == 0 ? stamp.modified_ns + kSecond - 1 : stamp.modified_ns;
}

}  // namespace holdfast

#include "appliance/sources/directory/follow/heirs.h"

#include "appliance/sources/directory/files/name_filter.h"
#include "appliance/sources/directory/follow/rotated_names.h"

namespace holdfast {
namespace {

bool is_numbered_copy_of(const std::string& path, const std::string& original) {
  return path.starts_with(original) && without_rotation_suffix(path).value_or(path).size() <= original.size() &&
         path != original;
}

// What can be ruled out without opening the candidate.
bool may_be_heir(const DirectoryOptions& options, const FollowedFile& file, const std::string& path,
                 const PathStamp& stamp, Evidence evidence) {
  const FilePosition& position = file.position();
  if ((path == position.path) != (evidence == Evidence::same_path)) return false;
  if (file.is_unread() != (evidence == Evidence::inode_alone)) return false;
  const bool has_inode = stamp.inode != 0 && stamp.inode == position.inode;
  if (evidence == Evidence::inode) return has_inode;
  if (evidence == Evidence::inode_alone) {  // weak without a birth time, because an inode is used again
    return has_inode && position.has_inode_of(stamp) && has_stem_of(path, position.path) &&
           stamp.size >= (position.archive_size != 0 ? position.archive_size : position.size);
  }
  if (evidence == Evidence::same_path) return true;
  // An old archive outside `include` may begin with the same lines.
  const bool is_recent = may_be_as_recent(path, stamp, position.modified_ns);
  return takes_file(options, path) ||
         (is_recent && (evidence == Evidence::anchors || is_numbered_copy_of(path, position.path)));
}

std::optional<Sighting> examine_heir(FollowContext& context, FileSystem& fs, const FollowedFile& file,
                                     const std::string& path, const PathStamp& listed, Evidence evidence) {
  const FilePosition& position = file.position();
  const auto content = context.contents.open(fs, path);
  if (!content || content->stamp.inode != listed.inode) return std::nullopt;
  const PathStamp& stamp = content->stamp;
  const auto holds = [&](const FileAnchor& anchor) {
    const auto result = anchor_holds(*content->file, position, anchor);
    return result.ok() && *result;
  };
  // An archive lacks the lines that a late writer has added to its original, which is still open.
  if (content->is_archive && evidence == Evidence::anchors && file.is_open() &&
      has_stem_of(path, position.first_path)) {
    const auto seen = content->sighting();
    if (seen.ok() && file.begins_with(*content->file, seen->size)) return *seen;
  }
  // An archive that has only been renamed is not expanded again.
  if (content->is_archive && stamp.size == position.archive_size && stamp.modified_ns == position.modified_ns &&
      (evidence == Evidence::inode || holds(position.head)))
    return Sighting{stamp, position.size, true};
  if (evidence != Evidence::shorter_copy && !holds(position.head)) return std::nullopt;
  if (file.is_unread()) {
    const bool was_archive = without_compression_suffix(position.path) != position.path;
    if (content->is_archive != was_archive || (was_archive && stamp.modified_ns != position.modified_ns))
      return std::nullopt;
    return Sighting{stamp};
  }
  if (evidence == Evidence::shorter_copy) {  // rows were added and read between the copy and the truncation
    const std::uint64_t known = position.tail.offset + position.tail.size;
    if (content->is_archive ? stamp.modified_ns + kCoarsestFileTime.count() < position.modified_ns
                            : stamp.size >= known)
      return std::nullopt;
    const auto seen = content->sighting();
    if (!seen || seen->size >= known) return std::nullopt;
    const std::vector<FileRow> rows = first_rows(context.options, *content->file);
    const bool is_distinct = rows.size() > 1 || context.options.csv || is_numbered_copy_of(path, position.path);
    return file.begins_like(rows) && is_distinct ? std::optional(*seen) : std::nullopt;
  }
  const auto seen = content->sighting();
  if (!seen || (evidence == Evidence::same_path && seen->size < position.size && file.has_unstored()))
    return std::nullopt;
  return holds(position.tail) ? std::optional(*seen) : std::nullopt;
}

}  // namespace

std::optional<Heir> find_heir(FollowContext& context, FileSystem& fs, const FollowedFile& file,
                              const Stamps& candidates, Evidence evidence) {
  for (const auto& [path, stamp] : candidates) {
    if (!may_be_heir(context.options, file, path, stamp, evidence)) continue;
    if (const auto seen = examine_heir(context, fs, file, path, stamp, evidence)) return Heir(path, *seen);
  }
  return std::nullopt;
}

Result<std::optional<Heir>> find_heir_by_name(FollowContext& context, FileSystem& fs, const FollowedFile& file,
                                              const Stamps& copies,
                                              const std::map<std::string, std::string>& originals) {
  const FilePosition& position = file.position();
  std::optional<Heir> oldest;
  if (!file.is_displaced() || !file.is_unread() || (position.is_rotated && !file.has_unstored())) return oldest;
  const std::optional<PathStamp> open = file.departed_stamp(fs);
  for (const auto& [path, stamp] : copies) {
    const std::string& original = originals.at(path);
    const bool is_own = original == position.first_path || original == without_rotation_suffix(position.first_path);
    const bool is_archive = without_compression_suffix(path) != path;
    if (!is_own || (is_archive ? !may_be_as_recent(path, stamp, position.modified_ns)
                               : latest_time_of(stamp) < position.modified_ns))
      continue;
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

bool has_anchors_of(FollowContext& context, FileSystem& fs, const std::string& path, const FilePosition& position) {
  const auto content = context.contents.open(fs, path);
  const auto holds = content ? anchors_hold(*content->file, position) : content.error();
  return holds.ok() && *holds;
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

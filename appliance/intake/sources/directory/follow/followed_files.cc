#include "appliance/intake/sources/directory/follow/followed_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include "appliance/intake/drop_directory.h"
#include "appliance/intake/sources/directory/files/logger.h"
#include "appliance/intake/sources/directory/files/lost_files.h"
#include "appliance/intake/sources/directory/files/name_filter.h"
#include "forwarder/settings/quantity.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostFollowedFiles = 20'000;  // each takes up to 5 KiB, and its CSV names
constexpr std::uint64_t kFollowBatchBytes = std::uint64_t{8} << 20;
constexpr std::size_t kRowsWhilePaused = 256;
constexpr Nanoseconds kFollowSlice = std::chrono::seconds(1);
constexpr Nanoseconds kFollowWarningLasts = std::chrono::hours(24);
constexpr Nanoseconds kOldFragmentAge = std::chrono::hours(24);  // a slow logger's buffer holds half a line for hours

constexpr std::size_t kMostNamedLinks = 16;
constexpr std::size_t kMostOpenFollowedFiles = 128;  // each takes two descriptors
// Copies that are renamed without a pause are then judged as they are, which may repeat rows.
constexpr Nanoseconds kLongestUnstableTime = std::chrono::minutes(2);
constexpr Nanoseconds kPauseInRotation = std::chrono::milliseconds(10);

bool is_read_with(const FollowedFile& file, std::size_t max) {
  return file.is_readable() && (max > 0 || file.has_known_rows());
}

bool is_local_disk(FileSystem& fs) {
  const auto space = fs.space();
  return space.ok() && std::ranges::none_of(std::array{"vfat", "exfat", "fuse", "nfs", "cifs", "smb2", "9p"},
                                            [&](const char* type) { return space->type == type; });
}

// Until an archive is expanded, its position has its compressed size.
bool lacks_unstored_rows(const Sighting& heir, const FollowedFile& file) {
  const bool is_unexpanded =
      file.position().archive_size == 0 && without_compression_suffix(file.path()) != file.path();
  return file.has_unstored() &&
         (is_unexpanded ? std::max(heir.stamp.size, heir.size) : heir.size) < file.position().size;
}

// Further rotations may have raised its number since the listing, because a scan waits for positions to be synced.
Result<OpenContent> open_renumbered(FileContents& contents, FileSystem& fs, const FilePosition& position) {
  constexpr unsigned kMostRotationsInAScan = 16;  // after more, rows may be repeated
  const std::optional<unsigned> number = rotation_number(position.path);
  const std::string plain = without_compression_suffix(position.path);
  for (unsigned added = 0; number && added <= kMostRotationsInAScan; ++added) {
    const std::string path =
        fmt::format("{}.{}{}", plain.substr(0, plain.rfind('.')), *number + added, position.path.substr(plain.size()));
    if (const auto stamp = times_of(fs).stamp(path); stamp.ok() && position.has_inode_of(*stamp))
      return contents.open(fs, path);
  }
  return contents.open(fs, position.path);
}

bool is_displaced_file(const FollowedFile& file) {
  return file.is_displaced();
}

}  // namespace

FollowedFiles::FollowedFiles(const DirectoryOptions& options, const Clock& clock, FileSystem& state, LossNotice& lost,
                             LossNotice& replaced)
    : context_{options, clock,    PositionStore(state, options.id_or_name()),
               lost,    replaced, DaySeries({state, options.id_or_name(), ""})} {}

Result<void> FollowedFiles::load() {
  auto stored = context_.store.load();
  if (!stored) return stored.error();
  const auto baseline = context_.store.load_baseline();
  if (!baseline && baseline.error().kind != ErrorKind::not_found) return baseline.error();
  is_baseline_saved_ = baseline.ok();
  if (baseline) baseline_ = *baseline;
  if (stored->damaged > 0) context_.damage_at = context_.clock.monotonic();
  context_.store.remove_leftovers(*stored);
  // A crash during a rotation can leave two positions with one path. The newer one has it, unless it is blank.
  std::ranges::sort(stored->positions, std::greater(), [](const FilePosition& position) {
    return std::pair(!position.leading.empty(), position.created_ns);
  });
  for (FilePosition& position : stored->positions) {
    if (std::exchange(position.was_reported, false) && !position.is_missing) {  // it is judged again
      position.was_replaced = true;
      HOLDFAST_TRY(context_.store.save(position));  // F7
      context_.replaced.withdraw(kFollowedLossPrefix + position.path);
    }
    FollowedFile& file = files_.emplace_back(context_, std::move(position));
    if (file.position().is_missing) {
      if (!file.has_unstored()) continue;
      note_loss(file);
      file.note_missing();
    } else if (!takes_path(options_, file.path()) && !takes_path(options_, file.position().first_path)) {
      file.forget_waiting_line();
      file.note_missing();
    } else if (!owners_.emplace(file.path(), &file).second) {
      file.displace();
    }
  }
  note_series();
  sort_files();
  return {};
}

// A rotation renames several files in turn. The second pass finds those that the first saw too early.
bool FollowedFiles::observe_all(FileSystem& fs) {
  for (FollowedFile& file : files_) {
    // No anchor shows that a file without rows has grown and was truncated again.
    if (file.is_unread() && file.is_open() && !file.is_displaced() && !file.is_detached() &&
        catcher_.truncated_size(file.path()) > file.position().size)
      file.displace();
    file.observe(fs);
  }
  if (std::ranges::none_of(files_, is_displaced_file)) return false;
  for (FollowedFile& file : files_) file.observe(fs);
  return true;
}

const RotatedNames& FollowedFiles::names() {
  if (names_) return *names_;
  RotatedNames& names = names_.emplace(options_);
  for (const FollowedFile& file : files_) names.add(file.position());
  return names;
}

Result<FollowedFiles::Listing> FollowedFiles::list(FileSystem& fs, bool lists_all, bool seeks_heirs) {
  using enum DirectoryTree::Interest;
  Listing found;
  unlisted_ = {};
  std::erase_if(links_, [&](const std::string& path) {
    const auto stamp = times_of(fs).stamp(path);
    return !stamp || stamp->type != NameType::other;
  });
  Nanoseconds pause = kPausePerCall * static_cast<std::int64_t>(owners_.size());
  const bool seeks_copies = lists_all || context_.clock.monotonic() <= context_.seeks_copies_until;
  const DirectoryTree::Visit visit = [&](std::string path, NameType type) {
    if (is_temporary_name(last_name(path))) return skipped;
    if (type != NameType::file) {
      if (links_.size() < kMostNamedLinks && takes_file(options_, path)) links_.insert(std::move(path));
      return skipped;
    }
    const auto owner = owners_.find(path);
    const bool is_owned = owner != owners_.end(), is_included = is_owned || takes_file(options_, path);
    if (is_owned && !(seeks_heirs && (owner->second->is_displaced() || owner->second->is_unread()))) return wanted;
    const std::optional<std::string> original = seeks_heirs || !is_included ? names().original_of(path) : std::nullopt;
    if (!is_included && !seeks_heirs && !(original && (seeks_copies || !owners_.contains(*original)))) return skipped;
    const auto stamp = times_of(fs).stamp(path);
    if (original) found.originals.emplace(path, *original);
    if (stamp) {
      found.files.emplace(std::move(path), *stamp);
    } else if (is_included && stamp.error().kind != ErrorKind::not_found) {
      unlisted_.note_unreadable(path, stamp.error());
    }
    return is_included ? wanted : skipped;
  };
  tree_.begin_scan(fs, lists_all || seeks_heirs);
  while (const std::optional<std::string> directory = tree_.next()) {
    if (const auto listed = tree_.list(fs, *directory, visit)) {
      pause += *listed;
    } else if (directory->empty()) {
      return listed.error();
    } else if (listed.error().kind != ErrorKind::not_found) {
      unlisted_.note_unreadable(*directory, listed.error());
    }
  }
  next_scan_ = context_.clock.monotonic() + std::max(pause, kShortestScanPause);
  return found;
}

Result<void> FollowedFiles::scan(FileSystem& fs, bool marks) {
  const Nanoseconds began = context_.clock.monotonic();
  marks = marks || marks_again_;
  context_.wants_scan = false;
  if (is_first_scan_ || marks) is_local_disk_ = is_local_disk(fs);
  if (is_first_scan_ && is_local_disk_) catcher_.watch_directory("");
  note_baseline(fs);
  const std::size_t departed = hand_over_caught(fs);
  Listing listing;
  const auto is_arranged = arrange(fs, marks || is_first_scan_ || departed > 0, listing);
  if (!is_arranged) return is_arranged.error();
  remove_expired();
  marks_again_ = marks && !*is_arranged;
  if (*is_arranged) {
    is_first_scan_ = has_new_inodes_ = false;
    unstable_since_.reset();
    follow_new_files(listing.files);
    follow_caught(fs, departed);
    hand_over_caught(fs);
  } else {
    unstable_since_ = unstable_since_.value_or(began);
  }
  keep_files_open(fs);
  if (!*is_arranged)
    next_scan_ = context_.clock.monotonic() +
                 std::max(kPauseInRotation, kPausePerName * static_cast<std::int64_t>(owners_.size()));
  for (FollowedFile& file : files_) {
    file.end_wait(began);
    file.judge_waiting_line(fs);
    seek_successor(file);
    if (marks) file.mark();
  }
  if (std::ranges::none_of(files_, &FollowedFile::is_pending)) context_.contents.release();
  sort_files();
  return {};
}

// Rotated files are also the first to find their heirs, so that a newer file which begins alike cannot take one.
void FollowedFiles::sort_files() {
  const auto order = [](const FollowedFile& file) {
    const FilePosition& position = file.position();
    return std::tuple(!position.is_rotated && !file.is_detached(), position.modified_ns,
                      logger_path(position.first_path).size() == position.first_path.size());
  };
  files_.sort([&](const FollowedFile& a, const FollowedFile& b) { return order(a) < order(b); });
}

// The copies that exist when a source first sees its directory are older than anything that it was asked to read.
void FollowedFiles::note_baseline(FileSystem& fs) {
  if (!baseline_) {
    const auto listing = list(fs, true, true);
    if (!listing) return;
    std::int64_t from = INT64_MIN;
    for (const auto& [path, stamp] : listing->files) {
      if (without_rotation_suffix(path) || without_compression_suffix(path) != path)
        from = std::max(from, latest_time_of(stamp) + 1);
    }
    baseline_ = from;
  }
  if (!is_baseline_saved_) is_baseline_saved_ = context_.store.save_baseline(*baseline_).ok();
}

std::int64_t FollowedFiles::copies_from(const std::string& original) {
  return names().copies_from(original).value_or(baseline_.value_or(INT64_MAX));
}

Result<bool> FollowedFiles::arrange(FileSystem& fs, bool marks, Listing& listing) {
  using enum Evidence;
  const bool has_displaced = observe_all(fs);
  names_.reset();
  auto listed = list(fs, marks, has_displaced);
  if (!listed) return listed.error();
  listing = *std::move(listed);
  if (has_displaced) {
    place_displaced(fs, listing, std::array{inode, same_path, related, anchors, shorter_copy, inode_alone});
    drop_unread_archives_with_owners();
    names_.reset();  // the new names show the pattern of the others
    for (const auto& [path, stamp] : listing.files) {
      if (auto original = names().original_of(path)) listing.originals.insert_or_assign(path, *std::move(original));
    }
  }
  std::erase_if(listing.originals, [&](const auto& one) {
    const auto owner = owners_.find(one.first);
    return !listing.files.contains(one.first) && owner != owners_.end() && !owner->second->is_displaced();
  });
  const auto displaced = std::ranges::count_if(files_, is_displaced_file);
  const bool gives_up = unstable_since_ && context_.clock.monotonic() >= *unstable_since_ + kLongestUnstableTime;
  Stamps unseen;
  for (const auto& [path, original] : listing.originals) {
    const auto file = listing.files.find(path);
    if (file != listing.files.end() && is_unseen_copy(fs, path, file->second, original)) unseen.insert(*file);
  }
  if (!unseen.empty() || has_displaced || (marks && !listing.originals.empty())) {
    auto stable = is_stable(fs, listing, marks, has_displaced);
    if (!stable) return stable.error();
    observe_all(fs);
    if ((!*stable || std::ranges::count_if(files_, is_displaced_file) != displaced) && !gives_up) return false;
    if (!*stable && !has_displaced) return true;
  }
  // A file that is not known by its rows is continued by the oldest copy that is not older than it.
  for (FollowedFile& file : files_) {
    const auto heir = find_heir_by_name(context_, fs, file, unseen, listing.originals);
    if (!heir && !gives_up) return false;
    if (!heir || !heir->has_value()) continue;
    const auto& [path, seen] = **heir;
    if (lacks_unstored_rows(seen, file) && !file.departed_stamp(fs)) note_loss(file);
    catcher_.forget_sizes(file.path());
    give_path(path, file);
    file.continue_at(path, seen);
    unseen.erase(path);
  }
  for (const auto& [path, stamp] : unseen) {
    if (const auto log = owners_.find(listing.originals.at(path)); log != owners_.end() && log->second->is_unread())
      log->second->forget_waiting_line_in(fs, path);  // no anchor has shown that it was rotated
    const auto owner = owners_.find(path);
    if (!takes_file(options_, path) && (owner == owners_.end() || owner->second->is_displaced()))
      follow(path, stamp, listing.originals.at(path));
  }
  if (!has_displaced) return true;
  for (FollowedFile& file : files_) {
    if (file.is_displaced()) settle_without_heir(fs, file, listing);
  }
  advance_copies_from();
  save(false);  // before a new file takes the old name of one that has moved
  return true;
}

Result<bool> FollowedFiles::is_stable(FileSystem& fs, Listing& listing, bool lists_all, bool seeks_heirs) {
  const auto again = list(fs, lists_all, seeks_heirs);
  if (!again) return again.error();
  // The copy of such a log may get a position of its own. With its former size, the log would seem to lose those rows.
  for (auto& [path, stamp] : listing.files) {
    const auto now = again->files.find(path);
    if (now != again->files.end() && now->second.inode == stamp.inode && now->second.size < stamp.size)
      stamp = now->second;
  }
  const auto is_unchanged = [&](const auto& copy) {
    if (takes_file(options_, copy.first) && !names().copies_from(copy.second)) return true;  // an ordinary new file
    const auto owner = owners_.find(copy.first);
    const auto before = listing.files.find(copy.first);
    const auto after = again->files.find(copy.first);
    if (before == listing.files.end()) return owner != owners_.end() && !owner->second->is_displaced();
    return after != again->files.end() && before->second.inode == after->second.inode;
  };
  return std::ranges::all_of(listing.originals, is_unchanged) && std::ranges::all_of(again->originals, is_unchanged);
}

void FollowedFiles::place_displaced(FileSystem& fs, Listing& listing, std::span<const Evidence> evidences) {
  std::map<std::string, std::string> families = listing.originals;
  for (const auto& [path, owner] : owners_) {
    if (listing.files.contains(path) && (!owner->is_blank() || names().was_rotated(path)))
      families.emplace(path, owner->position().first_path);
  }
  for (const FollowedFile& file : files_) {  // a name stays followed while its file is missing
    const std::string& name = file.position().first_path;
    if (file.position().is_missing && !file.is_blank() && options_.loggers != Loggers::one)
      families.emplace(name, name);
  }
  for (const Evidence evidence : evidences) {
    for (FollowedFile& file : files_) {
      if (!file.is_displaced()) continue;
      const bool has_left = evidence == Evidence::same_path && has_departed(fs, file);
      const auto heir =
          has_left ? std::nullopt : find_heir(context_, fs, file, listing.files, families, names(), evidence);
      if (!heir) continue;
      const auto& [path, seen] = *heir;
      if (evidence == Evidence::same_path && seen.stamp.inode != file.position().inode &&
          seen.stamp.modified_ns == file.position().modified_ns)
        has_new_inodes_ = true;
      if (lacks_unstored_rows(seen, file) && !(seen.is_archive && file.departed_stamp(fs))) note_loss(file);
      catcher_.forget_sizes(file.path());
      give_path(path, file);
      if (evidence == Evidence::shorter_copy) {
        file.restart_at(path, seen);
      } else {
        file.continue_at(path, seen);
      }
      listing.files.erase(path);
    }
  }
}

bool FollowedFiles::is_unseen_copy(FileSystem& fs, const std::string& path, const PathStamp& stamp,
                                   const std::string& original) {
  if (latest_time_of(stamp) < copies_from(original) || has_unread_compression(path)) return false;
  // A copy may have only just begun. A backup by logrotate is a renamed log, which its writer may still have open.
  const bool is_backup = is_logrotate_backup(path);
  if (stamp.size == 0) return is_backup;
  const auto content = context_.contents.open(fs, path);
  if (!content) return content.error().kind != ErrorKind::not_found;  // following it reports the error
  const std::string plain = without_compression_suffix(path);
  const auto is_in = [&](const std::string& other, std::uint64_t size) {
    const auto whole = context_.contents.open(fs, other);
    return whole.ok() && is_prefix_of(*content->file, size, *whole->file);
  };
  const auto seen = content->sighting();
  if (!seen) return plain == path || !times_of(fs).stamp(plain).ok();
  if (plain != path && is_in(plain, seen->size)) return false;
  const std::vector<FileRow> rows = first_rows(options_, *content->file);
  // A file that was created after the copy may begin with equal readings.
  const auto current = times_of(fs).stamp(original);
  const auto precedes = [&](const PathStamp& log) {
    // logrotate creates the log right after its backup, often within one tick of the file system's clock.
    if (is_backup) return stamp.born_ns != 0 && log.born_ns >= stamp.born_ns;
    return log.born_ns > stamp.modified_ns && log.modified_ns > latest_time_of(stamp);
  };
  const bool precedes_original =
      current.ok() && precedes(*current) && !rows.empty() && !is_dated(rows.back(), options_);
  if (seen->size > 0 && !precedes_original && is_in(original, seen->size)) return false;
  return std::ranges::none_of(owners_, [&](const auto& owner) {
    const FollowedFile& other = *owner.second;
    return other.position().first_path == original && other.path() != path && !other.is_displaced() &&
           stamp.modified_ns <= other.position().modified_ns && other.begins_like(rows) &&
           is_in(other.path(), seen->size);
  });
}

void FollowedFiles::follow(const std::string& path, const PathStamp& stamp, const std::string& first_path) {
  FilePosition position = new_file_position(first_path, context_.clock.wall().since_1970.count());
  position.copies_from_ns = names()
                                .copies_from(first_path)
                                .value_or(std::min(copies_from(first_path),
                                                   path == first_path ? latest_time_of(stamp) + 1 : stamp.modified_ns));
  // At the front, a copy is saved before the position whose old state leads to it.
  FollowedFile& file =
      *files_.emplace(path == first_path ? files_.end() : files_.begin(), context_, std::move(position));
  give_path(path, file);
  file.restart_at(path, {stamp});
  ++new_files_;
}

void FollowedFiles::seek_successor(FollowedFile& file) {
  constexpr std::uint64_t kSmallestBuffer = 512;  // a writer that holdfast cannot see may hold the rest of the line
  if (!file.awaits_successor(new_files_) || file.position().size % kSmallestBuffer == 0 ||
      catcher_.is_unclosed(file.path()))
    return;
  const WritingPeriod period = writing_period_of(file.position());
  const auto is_next = [&](const auto& owner) {
    const std::array other{writing_period_of(owner.second->position())};
    return is_finished(period, other) && !was_written_during(period, other) &&
           differ_only_in_date(owner.first, file.path());
  };
  const auto after = owners_.upper_bound(file.path());  // usually the next one
  file.note_successor(std::any_of(after, owners_.end(), is_next) || std::any_of(owners_.begin(), after, is_next),
                      new_files_);
}

void FollowedFiles::follow_new_files(const Stamps& files) {
  for (const auto& [path, stamp] : files) {
    if (owners_.contains(path) || !takes_file(options_, path)) continue;
    if (owners_.size() < kMostFollowedFiles) {
      follow(path, stamp, path);
    } else {
      unlisted_.note_problem(path, "follow",
                             fmt::format("a source follows at most {} files", count_text(kMostFollowedFiles)),
                             "remove old files, or narrow `include`");
    }
  }
}

// Every copy up to now has a position. An older one that turns up without a position has been read before.
void FollowedFiles::advance_copies_from() {
  std::map<std::string_view, std::int64_t> newest;
  for (const FollowedFile& file : files_) {
    const FilePosition& position = file.position();
    if (!position.is_rotated || file.is_unread() || position.modified_ns > context_.clock.wall().since_1970.count())
      continue;
    std::int64_t& time = newest.try_emplace(position.first_path, INT64_MIN).first->second;
    time = std::max(time, position.modified_ns - kCoarsestFileTime.count());
  }
  for (FollowedFile& file : files_) {
    if (const auto time = newest.find(file.position().first_path); time != newest.end())
      file.read_copies_from(time->second);
  }
  names_.reset();
}

bool FollowedFiles::is_copy(const std::string& path) {
  const std::optional<std::string> original = names().original_of(path);
  return without_compression_suffix(path) != path || (original && names().copies_from(*original));
}

bool FollowedFiles::has_followed_copy(const FollowedFile& file) const {
  return file.is_unread() && std::ranges::any_of(owners_, [&](const auto& owner) {
           return without_rotation_suffix(owner.first) == file.path() &&
                  owner.second->position().first_path != file.path() &&
                  owner.second->stamp().changed_ns + kCoarsestFileTime.count() >= file.position().modified_ns;
         });
}

bool FollowedFiles::may_lack_rows(const FollowedFile& file, const Listing& listing) {
  const FilePosition& position = file.position();
  if (file.was_seen() || position.is_rotated || file.has_unstored() || position.archive_size != 0) return false;
  if (is_copy(file.path())) return false;
  bool is_explained = false;
  for (const auto& [path, stamp] : listing.files) {
    const auto original = listing.originals.find(path);
    const bool is_own = original != listing.originals.end() && original->second == file.path();
    // Of an archive that cannot be read, only the time tells whether the file had changed.
    if (is_own && has_unread_compression(path) && stamp.modified_ns > position.modified_ns) return true;
    if (is_own && has_unread_compression(path) && latest_time_of(stamp) >= position.modified_ns) is_explained = true;
    if (!file.is_unread()) continue;
    // A file without rows is known only by its inode and its time.
    const bool is_untouched = stamp.modified_ns == position.modified_ns && stamp.size == position.size;
    // Another logger's file of the same name may have reused the inode.
    const bool is_renamed =
        position.has_inode_of(stamp) && has_stem_of(path, file.path()) && last_name(path) != last_name(file.path());
    if (is_untouched || (path == file.path() ? has_new_inodes_ || !is_local_disk_ : is_renamed)) is_explained = true;
  }
  return !is_explained;
}

// An included copy may be compressed before it is read. Its archive is then followed as a new file.
bool FollowedFiles::is_read_as_archive(const FollowedFile& file) const {
  const FilePosition& position = file.position();
  if (is_logrotate_backup(position.path)) return false;  // logrotate never compresses it
  const std::optional<std::string> original = without_rotation_suffix(position.path);
  return file.is_unread() && original && std::ranges::any_of(owners_, [&](const auto& owner) {
           return without_compression_suffix(owner.first) != owner.first &&
                  without_rotation_suffix(owner.first) == original && owner.second != &file &&
                  may_be_as_recent(owner.first, owner.second->stamp(), position.modified_ns) &&
                  (owner.second->is_unread() || owner.second->position().size >= position.size);
         });
}

std::string FollowedFiles::series_of(const std::string& path) const {
  return options_.loggers == Loggers::one ? "" : parent_path(path);
}

void FollowedFiles::note_series() {
  series_.clear();
  for (const FollowedFile& file : files_)
    series_[series_of(file.position().first_path)].push_back(writing_period_of(file.position()));
}

bool FollowedFiles::reuses_name_of(const FollowedFile& missing, const FollowedFile& file) const {
  if (missing.path() != file.path() || missing.position().modified_ns == file.position().modified_ns) return false;
  return std::ranges::any_of(files_, [&](const FollowedFile& other) {
    return other.path() != file.path() &&
           is_finished(writing_period_of(missing.position()), std::array{writing_period_of(other.position())});
  });
}

// An archive is followed as a new file while it is written. Once renamed, it may become the heir of its original.
void FollowedFiles::drop_unread_archives_with_owners() {
  for (FollowedFile& file : files_) {
    if (!file.is_displaced() || !file.is_unread() || without_compression_suffix(file.path()) == file.path()) continue;
    const auto has_it = [&](const auto& owner) {
      const PathStamp stamp = owner.second->stamp();
      return !owner.second->is_displaced() && stamp.inode != 0 && file.position().has_inode_of(stamp) &&
             (stamp.born_ns != 0 || stamp.modified_ns <= file.position().modified_ns);
    };
    if (std::ranges::none_of(owners_, has_it)) continue;
    file.close();
    release_path(file);
    file.note_missing();
  }
}

bool FollowedFiles::has_departed(FileSystem& fs, FollowedFile& file) {
  const std::optional<PathStamp> open = file.departed_stamp(fs);
  if (!open) return false;
  const auto contains = [&](const std::string& path) {
    const auto content = context_.contents.open(fs, path);
    return content.ok() && file.is_contained_in(*content->file);
  };
  if (contains(file.path())) return false;
  // Its new name, or its archive, may have been taken for a new file.
  return !file.is_unread() || !is_followed(fs, file.open_file(), *open, &file);
}

Result<HeirlessFile::AtPath> FollowedFiles::compare_upload(FileSystem& fs, FollowedFile& file, const PathStamp& stamp) {
  using enum HeirlessFile::AtPath;
  const FilePosition& position = file.position();
  const auto content = context_.contents.open(fs, file.path());
  const auto has_head = content ? anchor_holds(*content->file, position, position.head) : content.error();
  if (!has_head) return has_head.error();
  if (!*has_head && position.archive_size == 0 && keeps_unstored_rows(context_, position, *content->file))
    return whole_upload;
  if (stamp.size >= (position.archive_size != 0 ? position.archive_size : position.size))
    return *has_head ? whole_upload : other_content;
  return (*has_head || stamp.size < position.head.size) && file.awaits_upload(stamp) ? unfinished_upload
                                                                                     : other_content;
}

Result<HeirlessFile> FollowedFiles::examine_heirless(FileSystem& fs, FollowedFile& file,
                                                     const std::optional<PathStamp>& at_path, const Listing& listing) {
  const FilePosition& position = file.position();
  const auto owner = owners_.find(file.path());
  const bool owns_path = owner != owners_.end() && owner->second == &file;
  HeirlessFile facts{.is_still_open = has_departed(fs, file),
                     .has_unstored = file.has_unstored(),
                     .lacks_header = file.lacks_header(),
                     .is_read_as_archive = is_read_as_archive(file),
                     .may_have_grown = owns_path && may_lack_rows(file, listing)};
  if (!owns_path || !at_path || at_path->type != NameType::file ||
      !(takes_file(options_, file.path()) || (file.is_unread() && at_path->inode == position.inode))) {
    if (!facts.may_have_grown) return facts;
    facts.was_finished =
        !names().was_rotated(file.path()) && is_finished(writing_period_of(position), series_[series_of(file.path())]);
    return facts;
  }
  facts.at_path = HeirlessFile::AtPath::other_content;
  if (facts.has_unstored && !facts.is_still_open) {
    const auto upload = compare_upload(fs, file, *at_path);
    if (!upload) return upload.error();
    facts.at_path = *upload;
  }
  // As with `copytruncate` to another directory. The next copy under a name may be shorter, and get the same inode.
  catcher_.note_stamp(file.path(), *at_path);
  facts.grew_before_truncation =
      catcher_.truncated_size(file.path()) > position.size && !is_copy(file.path()) && !has_followed_copy(file);
  return facts;
}

void FollowedFiles::settle_without_heir(FileSystem& fs, FollowedFile& file, const Listing& listing) {
  using Action = HeirlessOutcome::Action;
  const auto stamp = times_of(fs).stamp(file.path());
  if (!stamp && stamp.error().kind != ErrorKind::not_found) return file.block(stamp.error());
  const auto facts = examine_heirless(fs, file, stamp ? std::optional(*stamp) : std::nullopt, listing);
  if (!facts) return file.block(facts.error());
  const HeirlessOutcome outcome = decide_without_heir(*facts);
  if (outcome.action == Action::wait) return;
  if (outcome.loses_seen_rows) note_loss(file);
  catcher_.forget_sizes(file.path());
  if (outcome.action == Action::restart) {
    restart(fs, file, file.path(), *stamp);
    if (outcome.may_lose_unseen_rows) file.note_replaced();
    return;
  }
  if (outcome.may_lose_unseen_rows) context_.note_loss(context_.replaced, kRemovedFilePrefix + file.path());
  if (outcome.action == Action::mark_missing) file.close();
  release_path(file);
  file.note_missing();
}

void FollowedFiles::restart(FileSystem& fs, FollowedFile& file, const std::string& path, const PathStamp& stamp) {
  const std::optional<std::string> original = names().original_of(path);
  bool is_other_file = file.position().has_moved_away || (original && names().copies_from(*original));
  if (has_departed(fs, file)) {
    is_other_file = is_other_file || file.departed_stamp(fs).value_or(PathStamp()).links > 0;
    files_.emplace_front(context_, file.position_of_rest()).take_rest_of(file);
  }
  file.restart_at(path, {stamp});
  if (is_other_file) file.forget_former_content(true);
}

std::size_t FollowedFiles::hand_over_caught(FileSystem& fs) {
  for (CaughtFile& one : catcher_.take()) caught_.push_back(std::move(one));
  std::set<std::uint64_t> inodes;
  std::erase_if(caught_, [&](CaughtFile& one) {
    const std::uint64_t inode = stamp_of_open(*one.file).value_or(PathStamp()).inode;
    const auto owner = std::ranges::find_if(files_, [&](const FollowedFile& file) { return file.has_inode(inode); });
    if (owner != files_.end()) owner->offer(std::move(one.file));
    return inode == 0 || owner != files_.end() || !inodes.insert(inode).second;
  });
  const auto staying = std::stable_partition(caught_.begin(), caught_.end(), [&](const CaughtFile& one) {
    const auto at_path = times_of(fs).stamp(one.path);
    return !at_path || at_path->inode != stamp_of_open(*one.file).value_or(PathStamp()).inode;
  });
  return static_cast<std::size_t>(staying - caught_.begin());
}

void FollowedFiles::follow_caught(FileSystem& fs, std::size_t count) {
  for (CaughtFile& one : std::span(caught_).first(count)) {
    const std::optional<PathStamp> stamp = stamp_of_open(*one.file);
    if (!stamp || attach_to_archive(fs, one, *stamp) || is_followed(fs, *one.file, *stamp, nullptr)) continue;
    FilePosition position = new_file_position(one.path, context_.clock.wall().since_1970.count());
    position.is_rotated = true;
    position.modified_ns = stamp->modified_ns;
    position.copies_from_ns = copies_from(one.path);
    files_.emplace_front(context_, std::move(position)).read_departed(std::move(one.file));
  }
  caught_.erase(caught_.begin(), caught_.begin() + static_cast<std::ptrdiff_t>(count));
}

// The open file may have a line that came too late for its archive.
bool FollowedFiles::attach_to_archive(FileSystem& fs, CaughtFile& caught, const PathStamp& stamp) {
  if (stamp.links > 0) return false;
  for (auto file = files_.rbegin(); file != files_.rend(); ++file) {
    const FilePosition& position = file->position();
    if (position.is_missing || file->is_open() || file->is_displaced() || !has_stem_of(position.path, caught.path) ||
        !may_be_as_recent(position.path, file->stamp(), stamp.modified_ns))
      continue;
    if (const auto holds = anchors_hold(*caught.file, position); !holds.ok() || !*holds) continue;
    const auto content = open_renumbered(context_.contents, fs, position);
    if (!content || !content->is_archive || content->stamp.inode != position.inode) continue;
    const auto seen = content->sighting();
    if (!seen || seen->size == 0 || !is_prefix_of(*content->file, seen->size, *caught.file)) continue;
    file->offer(std::move(caught.file));
    file->continue_at(position.path, *seen);
    return true;
  }
  return false;
}

bool FollowedFiles::is_followed(FileSystem& fs, File& open, const PathStamp& stamp, const FollowedFile* except) {
  return std::ranges::any_of(files_, [&](const FollowedFile& other) {
    if (&other == except) return false;
    if (other.has_inode(stamp.inode)) return true;
    // A file that still has a name is not the original of an archive, nor an upload that was begun again.
    if (other.position().is_missing || stamp.links > 0 ||
        !may_be_as_recent(other.path(), other.stamp(), stamp.modified_ns))
      return false;
    const auto content = context_.contents.open(fs, other.path());
    return content.ok() && stamp.size > 0 && is_prefix_of(open, stamp.size, *content->file);
  });
}

void FollowedFiles::keep_files_open(FileSystem& fs) {
  auto open = static_cast<std::size_t>(std::ranges::count_if(files_, &FollowedFile::is_open));
  // Frequent rotations must not keep the current files from being opened.
  for (auto file = files_.begin(); file != files_.end() && open > kMostOpenFollowedFiles / 2; ++file) {
    if (!file->is_open() || !(file->is_detached() || file->position().is_rotated) || file->is_pending()) continue;
    if (file->has_unstored()) continue;
    file->close();
    --open;
  }
  for (auto file = files_.rbegin(); file != files_.rend(); ++file) {
    const bool was_open = file->is_open();
    open -= was_open ? 1U : 0U;
    file->keep_open(fs, is_local_disk_ && open < kMostOpenFollowedFiles);
    open += file->is_open() ? 1U : 0U;
    // A copy is opened while it is written, but no logger will append to the next file under its name.
    if (file->is_open() && !was_open && !file->position().is_rotated && !is_copy(file->path()))
      catcher_.watch(file->path());
  }
}

void FollowedFiles::remove_expired() {
  for (auto file = files_.begin(); file != files_.end();) {
    if (!file->check_expiry()) {
      ++file;
      continue;
    }
    context_.store.remove(file->position());
    readers_.erase(to_hex(file->position().id));
    file = files_.erase(file);
  }
}

void FollowedFiles::release_path(const FollowedFile& file) {
  if (const auto owner = owners_.find(file.path()); owner != owners_.end() && owner->second == &file)
    owners_.erase(owner);
}

// A displaced owner may still find its own heir.
void FollowedFiles::give_path(const std::string& path, FollowedFile& file) {
  release_path(file);
  FollowedFile* former = std::exchange(owners_[path], &file);
  if (former == nullptr || former->is_displaced()) return;
  former->close();
  former->forget_waiting_line();
  former->note_missing();
}

void FollowedFiles::note_loss(FollowedFile& file) {
  context_.note_loss(context_.lost, kFollowedLossPrefix + file.path());
  file.forget_waiting_line();
}

bool FollowedFiles::introduce(FileSystem& fs, FollowedFile& file, std::span<const FileRow> rows) {
  FollowedFile *by_content = nullptr, *by_path = nullptr;
  bool may_be_copy = false;
  for (FollowedFile& other : files_) {
    const FilePosition& position = other.position();
    const bool is_alike = other.begins_like(rows);
    const bool is_of_other_log = options_.loggers != Loggers::one && file.position().is_rotated &&
                                 file.position().first_path != position.first_path;
    if (!position.is_missing) {
      may_be_copy = may_be_copy || is_alike;
    } else if (is_alike && file.is_blank() && !is_of_other_log && has_returned(context_, fs, other, file.path())) {
      if (by_content == nullptr || position.tail.offset + position.tail.size > by_content->position().cursor.offset)
        by_content = &other;
    } else if (position.path == file.path() && !other.is_blank() && (is_alike || !position.is_rotated)) {
      if (by_path == nullptr || !position.is_rotated) by_path = &other;
    }
  }
  if (!file.is_blank()) by_content = by_path = nullptr;
  if (by_content == nullptr && may_be_copy && file.wait_as_copy()) return false;
  FollowedFile* former = by_content != nullptr ? by_content : by_path;
  if (former == nullptr) return true;
  const PathStamp stamp = file.stamp();
  const Sighting seen{stamp, file.position().size, file.position().archive_size != 0};
  const bool has_grown = by_content != nullptr && seen.size > former->position().size;
  const bool is_other_file = !has_grown && !options_.has_unique_rows() && reuses_name_of(*former, file);
  // Its disk was only absent.
  if (by_content != nullptr && stamp.modified_ns == former->position().modified_ns &&
      seen.size > former->position().size)
    context_.lost.withdraw(kFollowedLossPrefix + former->path());
  if (by_content != nullptr) context_.replaced.withdraw(kRemovedFilePrefix + former->path());
  const bool was_open = file.is_open();
  give_path(file.path(), *former);
  if (by_content != nullptr && !is_other_file) {
    former->continue_at(file.path(), seen);
  } else {
    restart(fs, *former, file.path(), stamp);
    if (is_other_file) former->forget_former_content(false);
  }
  former->keep_open(fs, was_open);
  former->mark();
  return false;
}

// A rotation may fall into the hour that a zone repeats, or between equal rows of one time.
void FollowedFiles::continue_times(FollowedFile& file) const {
  const std::string_view log = logger_path(file.position().first_path);
  for (const FollowedFile& other : files_) {
    const FilePosition& position = other.position();
    if ((position.is_rotated || position.first_path.size() > log.size()) && &other != &file &&
        position.modified_ns <= file.position().modified_ns && logger_path(position.first_path) == log)
      file.continue_times_of(other);
  }
}

bool FollowedFiles::can_read(std::size_t max) const {
  return std::ranges::any_of(files_, [max](const FollowedFile& file) { return is_read_with(file, max); });
}

std::vector<Incoming> FollowedFiles::read(FileSystem& fs, std::size_t max) {
  const Nanoseconds until = context_.clock.monotonic() + kFollowSlice;
  std::vector<Incoming> batch;
  bool has_reached_an_end = false;
  std::uint64_t bytes = 0;
  for (FollowedFile& file : files_) {
    const std::size_t before = batch.size();
    while (is_read_with(file, max)) {
      if (context_.clock.monotonic() >= until) return batch;
      // A first look needs enough rows to tell the file from others, however small the batch is.
      const bool only_looks = max == 0 || (file.is_unread() && max - before < kLeadingRows);
      if (file.position().count == 0) continue_times(file);
      std::optional<RowChunk> chunk = file.read(fs, only_looks ? kRowsWhilePaused : max - before);
      if (context_.wants_scan) return batch;  // a new file may be the heir of this one
      if (!chunk) break;
      if (file.is_unread() && !file.is_detached() && !chunk->rows.empty() && !introduce(fs, file, chunk->rows)) break;
      has_reached_an_end = has_reached_an_end || chunk->is_last;
      file.take(*std::move(chunk), only_looks ? nullptr : &batch);
    }
    if (batch.size() == before) continue;
    readers_[batch.back().receipt] = &file;
    for (const Incoming& message : std::span(batch).subspan(before)) bytes += message.envelope.payload.size();
    // The rest of a file goes before the next one.
    if (batch.size() >= max || bytes >= kFollowBatchBytes || file.has_more()) break;
  }
  if (has_reached_an_end) {
    for (FollowedFile& file : files_) seek_successor(file);
  }
  return batch;
}

void FollowedFiles::acknowledge(std::span<const Incoming> committed) {
  for (const Incoming& message : committed) {
    if (const auto reader = readers_.find(message.receipt); reader != readers_.end())
      reader->second->acknowledge(message);
  }
}

void FollowedFiles::note_out_of_reach() {
  for (FollowedFile& file : files_) file.note_out_of_reach();
  note_series();
}

void FollowedFiles::save(bool at_once) {
  const Nanoseconds now = context_.clock.monotonic();
  if (at_once || now >= next_notice_sync_) {
    (void)context_.lost.sync();
    (void)context_.replaced.sync();
    next_notice_sync_ = now + kFollowSlice;
  }
  // The intake's watchdog allows a minute.
  for (FollowedFile& file : files_) {
    if (file.save_if_due(at_once) && context_.clock.monotonic() > now + 5 * kFollowSlice) return;
  }
}

MarkedFiles FollowedFiles::marked_files() const {
  MarkedFiles marked{.has_unread = context_.wants_scan || marks_again_, .blocked = unlisted_.size()};
  if (owners_.empty()) marked.blocked += links_.size();
  for (const FollowedFile& file : files_) file.add_to(marked);
  return marked;
}

std::vector<Alert> FollowedFiles::obstacles() const {
  std::vector<Alert> alerts = BlockedFiles::alerts({&unlisted_, &context_.blocked}, options_);
  // With no `include`, a link among other files is usually another name for one of them.
  if (!links_.empty() && (!options_.include.empty() || owners_.empty()) &&
      std::ranges::none_of(alerts, [](const Alert& alert) { return alert.code == "source_file_blocked"; }))
    alerts.push_back(not_a_file_alert(*links_.begin(), links_.size(), owners_.empty()));
  const auto unsaved =
      std::ranges::find_if(files_, [](const FollowedFile& file) { return !file.state_error().empty(); });
  if (unsaved != files_.end())
    alerts.push_back(
        {"source_state_unsaved", "",
         fmt::format("cannot keep the position of {}: {}", printable_path(unsaved->path()), unsaved->state_error()),
         "make the state directory writable, or free disk space", Health::attention, true,
         "new lines wait in the file"});
  return alerts;
}

void FollowedFiles::report(SourceStatus& status) const {
  status.alerts = obstacles();
  const Nanoseconds now = context_.clock.monotonic();
  if (context_.damage_at && now < *context_.damage_at + kFollowWarningLasts)
    status.alerts.push_back(damaged_position_alert());
  else if (context_.repeat && !options_.rows_are_unique.has_value() &&
           now < context_.repeat->second + kFollowWarningLasts)
    status.alerts.push_back(repeated_rows_alert(context_.repeat->first));
  if (context_.carriage_return_at && now < *context_.carriage_return_at + kLineEndingAlertLasts)
    status.alerts.push_back(line_endings_alert());
  const Nanoseconds wall = context_.clock.wall().since_1970;
  const auto is_unfinished = [&](const FollowedFile& file) { return file.fragment_age(now, wall) >= kOldFragmentAge; };
  if (const auto first = std::ranges::find_if(files_, is_unfinished); first != files_.end()) {
    const auto count = static_cast<std::size_t>(std::count_if(first, files_.end(), is_unfinished));
    status.alerts.push_back(unfinished_line_alert(first->path(), count, kOldFragmentAge));
  }
  std::uint64_t waiting = 0, skipped_lines = 0;
  for (const FollowedFile& file : files_) {
    status.pending += file.is_pending() ? 1U : 0U;
    waiting += file.is_waiting() ? 1U : 0U;
    skipped_lines += file.position().is_missing ? 0 : file.skipped_lines();
  }
  const std::uint64_t blocked = context_.blocked.size(),
                      ready = status.pending - std::min(status.pending, waiting + blocked);
  status.counters = {{"files_followed", owners_.size()},
                     {"files_ready", ready},
                     {"files_not_quiet", waiting},
                     {"files_blocked", blocked},
                     {"files_skipped", tree_.skipped()}};
  if (options_.csv) status.counters["lines_skipped"] = skipped_lines;
  std::string& text = status.labels["waiting"];
  append_files(text, owners_.size(), "followed");
  append_files(text, ready, "with new lines");
  append_files(text, waiting, "not yet quiet");
  append_files(text, blocked, "blocked");
  append_files(text, tree_.skipped(), "skipped by name or type");
}

}  // namespace holdfast

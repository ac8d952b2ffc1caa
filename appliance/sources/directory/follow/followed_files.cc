#include "appliance/sources/directory/follow/followed_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/intake/drop_directory.h"
#include "appliance/sources/directory/files/lost_files.h"
#include "appliance/sources/directory/files/name_filter.h"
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

bool is_read_with(const FollowedFile& file, std::size_t max) {
  return file.is_readable() && (max > 0 || file.is_unread() || file.position().is_matching);
}

bool has_anchors_of(FileSystem& fs, const std::string& path, const FilePosition& position) {
  const auto file = fs.open(path, OpenMode::read);
  const auto holds = file ? anchors_hold(**file, position) : file.error();
  return holds.ok() && *holds;
}

// "level.csv.1" and "level-0301.csv" for "level.csv".
bool has_stem_of(const std::string& path, const std::string& original) {
  const std::string name = last_name(original);
  return last_name(path).find(name.substr(0, name.find('.'))) != std::string::npos;
}

// "log.1" and "log-20260301" for "log", but not "log.lock".
bool is_numbered_copy(const std::string& path, const std::string& original) {
  return path.starts_with(original) && path.find_first_not_of("0123456789.-_", original.size()) == std::string::npos;
}

// A numbered copy, or "old/level-0302.csv" if "level.csv" has become "old/level-0301.csv". But not "log2" for "log".
bool is_rotated_name(std::string path, const std::string& original, std::string heir) {
  const auto is_numeral = [](char c) { return c >= '0' && c <= '9'; };
  const std::string name = last_name(path), first = last_name(original), stem = first.substr(0, first.rfind('.'));
  if (!name.starts_with(stem) || is_numeral(name[stem.size()])) return false;
  if (is_numbered_copy(path, original)) return true;
  if (heir == original || parent_path(path) != parent_path(heir)) return false;
  std::erase_if(path, is_numeral);
  std::erase_if(heir, is_numeral);
  return path == heir;
}

// "old/log.1" for "log".
bool is_numbered_copy_below(const std::string& path, const std::string& original) {
  const std::string name = last_name(original);
  return path.starts_with(original.substr(0, original.size() - name.size())) && last_name(path) != name &&
         is_numbered_copy(last_name(path), name);
}

std::string without_compression_suffix(const std::string& path) {
  for (const std::string_view suffix : {".gz", ".xz", ".zst", ".bz2", ".lz4", ".zip"}) {
    if (path.ends_with(suffix)) return path.substr(0, path.size() - suffix.size());
  }
  return path;
}

}  // namespace

FollowedFiles::FollowedFiles(const DirectoryOptions& options, const Clock& clock, FileSystem& state, LossNotice& lost,
                             LossNotice& replaced)
    : context_{options, clock, PositionStore(state, options.id_or_name()), replaced}, lost_(lost) {}

Result<void> FollowedFiles::load() {
  auto stored = context_.store.load();
  if (!stored) return stored.error();
  if (stored->damaged > 0) context_.damage_at = context_.clock.monotonic();
  context_.store.remove_leftovers(*stored);
  // A crash during a rotation can leave two positions with one path. The newer one has it, unless it is blank.
  std::ranges::sort(stored->positions, std::greater(), [](const FilePosition& position) {
    return std::pair(!position.leading.empty(), position.created_ns);
  });
  for (FilePosition& position : stored->positions) {
    FollowedFile& file = files_.emplace_back(context_, std::move(position));
    if (file.position().is_missing) {
      if (!file.has_unstored()) continue;
      note_loss(file);
      file.note_missing();
    } else if (!takes_path(options_, file.path()) && !takes_path(options_, file.position().first_path)) {
      file.note_missing();
    } else if (!owners_.emplace(file.path(), &file).second) {
      file.displace();
    }
  }
  return {};
}

// A rotation renames several files in turn. The second pass finds those that the first saw too early.
bool FollowedFiles::observe_all(FileSystem& fs) {
  for (FollowedFile& file : files_) file.observe(fs);
  if (std::ranges::none_of(files_, [](const FollowedFile& file) { return file.is_displaced(); })) return false;
  for (FollowedFile& file : files_) file.observe(fs);
  return true;
}

Result<FollowedFiles::Stamps> FollowedFiles::list(FileSystem& fs, bool lists_all, bool seeks_heirs) {
  using enum DirectoryTree::Interest;
  Stamps found;
  unlisted_ = {};
  Nanoseconds pause = kPausePerCall * static_cast<std::int64_t>(owners_.size());
  const DirectoryTree::Visit visit = [&](std::string path, NameType type) {
    if (type != NameType::file || is_temporary_name(last_name(path))) return skipped;
    const auto owner = owners_.find(path);
    const bool is_owned = owner != owners_.end(), is_included = is_owned || takes_file(options_, path);
    if (is_owned ? seeks_heirs && (owner->second->is_displaced() || owner->second->is_unread())
                 : is_included || seeks_heirs) {
      if (const auto stamp = times_of(fs).stamp(path)) {
        found.emplace(std::move(path), *stamp);
      } else if (is_included && stamp.error().kind != ErrorKind::not_found) {
        unlisted_.note_unreadable(path, stamp.error());
      }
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
  context_.wants_scan = false;
  const bool has_displaced = observe_all(fs);
  auto found = list(fs, marks, has_displaced);
  if (!found) return found.error();
  if (has_displaced) place_displaced(fs, *found);
  for (auto file = files_.begin(); file != files_.end();) {
    if (!file->check_expiry()) {
      ++file;
      continue;
    }
    context_.store.remove(file->position());
    readers_.erase(to_hex(file->position().id));
    file = files_.erase(file);
  }
  // Before a new file takes the old name of one that has moved.
  if (has_displaced) save(false);
  for (const auto& [path, stamp] : *found) {
    if (owners_.contains(path) || !takes_file(options_, path)) continue;
    if (owners_.size() >= kMostFollowedFiles) {
      unlisted_.note_problem(path, "follow",
                             fmt::format("a source follows at most {} files", count_text(kMostFollowedFiles)),
                             "remove old files, or narrow `include`");
      continue;
    }
    FollowedFile& file =
        files_.emplace_back(context_, new_file_position(path, context_.clock.wall().since_1970.count()));
    file.restart_at(path, stamp);
    owners_[path] = &file;
  }
  for (FollowedFile& file : files_) {
    file.end_wait(began);
    if (marks) file.mark();
  }
  files_.sort([](const FollowedFile& a, const FollowedFile& b) {
    return std::pair(!a.position().is_rotated, a.position().modified_ns) <
           std::pair(!b.position().is_rotated, b.position().modified_ns);
  });
  return {};
}

std::vector<FileRow> FollowedFiles::first_rows(FileSystem& fs, const std::string& path) const {
  const auto file = fs.open(path, OpenMode::read);
  auto chunk = file ? RowReader(options_).read(**file, {}, kLeadingRows, false) : file.error();
  return chunk ? std::move(chunk->rows) : std::vector<FileRow>();
}

bool FollowedFiles::is_copy_of(FileSystem& fs, const std::string& path, const std::string& original) const {
  const std::vector<FileRow> copied = first_rows(fs, path), current = first_rows(fs, original);
  return copied.size() <= current.size() &&
         std::equal(copied.begin(), copied.end(), current.begin(),
                    [](const FileRow& a, const FileRow& b) { return a.payload == b.payload; });
}

bool FollowedFiles::is_heir(FileSystem& fs, const FollowedFile& file, const Stamps::value_type& candidate,
                            Evidence evidence) const {
  const FilePosition& position = file.position();
  const std::string& path = candidate.first;
  const PathStamp& stamp = candidate.second;
  if ((path == position.path) != (evidence == Evidence::same_path)) return false;
  const bool is_long_enough = stamp.size >= position.tail.offset + position.tail.size;
  switch (evidence) {
    case Evidence::inode:  // alone it proves nothing, because a deleted file's inode is used again
      // A file without rows needs no position under a name that is read anyway, except to end its unfinished line.
      if (stamp.inode == 0 || stamp.inode != position.inode ||
          (file.is_blank() && takes_file(options_, path) && (position.size == 0 || owners_.contains(path))))
        return false;
      return file.is_unread() ? has_stem_of(path, position.path) : has_anchors_of(fs, path, position);
    case Evidence::name:  // an empty file was filled, copied and truncated while holdfast was stopped
      return file.was_written_unseen() && is_numbered_copy(path, position.path) &&
             stamp.modified_ns > position.modified_ns && !takes_file(options_, path) &&
             !is_copy_of(fs, path, position.path);
    case Evidence::same_path:
      return !file.is_unread() && (stamp.size >= position.size || !file.has_unstored()) &&
             has_anchors_of(fs, path, position);
    case Evidence::anchors:  // an old archive outside `include` may begin with the same lines
      return !file.is_unread() && is_long_enough &&
             (stamp.modified_ns + kCoarsestFileTime.count() >= position.modified_ns || takes_file(options_, path)) &&
             has_anchors_of(fs, path, position);
    case Evidence::shorter_copy: {  // rows were added and read between the copy and the truncation
      if (is_long_enough || !takes_file(options_, path)) return false;
      const std::vector<FileRow> rows = first_rows(fs, path);
      return file.begins_like(rows) && (rows.size() > 1 || options_.csv || is_numbered_copy(path, position.path));
    }
  }
  return false;
}

void FollowedFiles::place_displaced(FileSystem& fs, Stamps& candidates) {
  using enum Evidence;
  std::vector<Departure> departures;
  for (FollowedFile& file : files_) {
    if (file.is_displaced() && !file.position().is_rotated)
      departures.push_back({&file, file.path(), file.position().modified_ns, file.stamp() == PathStamp()});
  }
  for (const Evidence evidence : {inode, name, same_path, anchors, shorter_copy}) {
    for (FollowedFile& file : files_) {
      if (!file.is_displaced()) continue;
      const auto heir =
          std::ranges::find_if(candidates, [&](const auto& one) { return is_heir(fs, file, one, evidence); });
      if (heir == candidates.end()) continue;
      if (file.has_unstored() && heir->second.size < file.position().size) note_loss(file);
      give_path(heir->first, file);
      if (evidence == shorter_copy) {
        file.restart_at(heir->first, heir->second);
      } else {
        file.continue_at(heir->first, heir->second);
      }
      candidates.erase(heir);
    }
  }
  for (const Departure& departure : departures) adopt_unseen(fs, departure, candidates);
  for (FollowedFile& file : files_) {
    if (file.is_displaced()) settle_without_heir(fs, file);
  }
}

void FollowedFiles::adopt_unseen(FileSystem& fs, const Departure& departure, const Stamps& candidates) {
  FollowedFile& file = *departure.file;
  if (!file.is_displaced() && file.path() == departure.path) return;
  bool has_compressed = false, has_unchanged_copy = false;
  for (const auto& [path, stamp] : candidates) {
    const std::string plain = without_compression_suffix(path);
    const bool is_archived = plain != path && is_numbered_copy_below(plain, departure.path);
    if (path == departure.path || !(is_archived || is_rotated_name(plain, departure.path, file.path()))) continue;
    if (stamp.modified_ns <= departure.modified_ns) {
      has_unchanged_copy = has_unchanged_copy || stamp.modified_ns + kCoarsestFileTime.count() > departure.modified_ns;
      continue;
    }
    if (takes_file(options_, path)) continue;
    if (const auto owner = owners_.find(path); owner != owners_.end() && !owner->second->is_displaced()) continue;
    if (plain != path) {
      has_compressed = true;
      continue;
    }
    // A file that shows no rows may be unreadable, which following it reports.
    const std::vector<FileRow> rows = first_rows(fs, path);
    if (!rows.empty() && (file.begins_like(rows) || is_copy_of(fs, path, departure.path))) continue;
    // At the front, it is saved before the position whose old state leads to it.
    FollowedFile& unseen =
        files_.emplace_front(context_, new_file_position(departure.path, context_.clock.wall().since_1970.count()));
    give_path(path, unseen);
    unseen.restart_at(path, stamp);
  }
  // With unstored rows, settle_without_heir() reports the loss.
  if (!departure.was_stopped || !file.is_displaced() || file.has_unstored()) return;
  if (has_compressed) return note_loss(file);
  if (has_unchanged_copy || file.is_unread() || !candidates.contains(departure.path)) return;
  const std::vector<FileRow> rows = first_rows(fs, departure.path);
  if (rows.size() < file.position().leading.size() || !file.begins_like(rows)) file.note_replaced();
}

void FollowedFiles::settle_without_heir(FileSystem& fs, FollowedFile& file) {
  const FilePosition& position = file.position();
  const auto owner = owners_.find(file.path());
  const auto stamp = times_of(fs).stamp(file.path());
  if (!stamp && stamp.error().kind != ErrorKind::not_found) return file.block(stamp.error());
  const bool keeps_path =
      owner != owners_.end() && owner->second == &file &&
      (takes_file(options_, file.path()) || (stamp.ok() && file.is_unread() && stamp->inode == position.inode));
  if (!stamp || stamp->type != NameType::file || !keeps_path) {
    if (file.has_unstored()) note_loss(file);
    release_path(file);
    return file.note_missing();
  }
  if (file.has_unstored()) {
    const auto opened = fs.open(file.path(), OpenMode::read);
    const auto has_head = opened ? anchor_holds(**opened, position, position.head) : opened.error();
    if (!has_head) return file.block(has_head.error());
    const bool is_shorter = stamp->size < position.size;
    if (is_shorter && (*has_head || stamp->size < position.head.size) && file.awaits_upload(*stamp)) return;
    if (is_shorter || !*has_head) note_loss(file);
  }
  file.restart_at(file.path(), *stamp);
}

void FollowedFiles::release_path(const FollowedFile& file) {
  if (const auto owner = owners_.find(file.path()); owner != owners_.end() && owner->second == &file)
    owners_.erase(owner);
}

// A displaced owner may still find its own heir.
void FollowedFiles::give_path(const std::string& path, FollowedFile& file) {
  release_path(file);
  FollowedFile* former = std::exchange(owners_[path], &file);
  if (former != nullptr && !former->is_displaced()) former->note_missing();
}

// The notice is saved before the position that no longer shows the loss.
void FollowedFiles::note_loss(const FollowedFile& file) {
  lost_.add(kFollowedLossPrefix + file.path());
  (void)lost_.sync();
}

bool FollowedFiles::introduce(FileSystem& fs, FollowedFile& file, std::span<const FileRow> rows) {
  FollowedFile *by_content = nullptr, *by_path = nullptr;
  bool may_be_copy = false;
  for (FollowedFile& other : files_) {
    const FilePosition& position = other.position();
    const bool is_alike = other.begins_like(rows);
    if (!position.is_missing) {
      may_be_copy = may_be_copy || is_alike;
    } else if (is_alike && has_anchors_of(fs, file.path(), position)) {
      if (by_content == nullptr || position.tail.offset + position.tail.size > by_content->position().cursor.offset)
        by_content = &other;
    } else if (position.path == file.path() && !other.is_blank() && (is_alike || !position.is_rotated)) {
      by_path = &other;
    }
  }
  if (!file.is_blank()) by_content = by_path = nullptr;
  if (by_content == nullptr && may_be_copy && file.wait_as_copy()) return false;
  FollowedFile* former = by_content != nullptr ? by_content : by_path;
  if (former == nullptr) return true;
  const PathStamp stamp = file.stamp();
  // Its disk was only absent.
  if (by_content != nullptr && stamp.modified_ns == former->position().modified_ns &&
      stamp.size > former->position().size)
    lost_.withdraw(kFollowedLossPrefix + former->path());
  give_path(file.path(), *former);
  if (by_content != nullptr) {
    former->continue_at(file.path(), stamp);
  } else {
    former->restart_at(file.path(), stamp);
  }
  former->mark();
  return false;
}

bool FollowedFiles::can_read(std::size_t max) const {
  return std::ranges::any_of(files_, [max](const FollowedFile& file) { return is_read_with(file, max); });
}

std::vector<Incoming> FollowedFiles::read(FileSystem& fs, std::size_t max) {
  const Nanoseconds until = context_.clock.monotonic() + kFollowSlice;
  std::vector<Incoming> batch;
  std::uint64_t bytes = 0;
  for (FollowedFile& file : files_) {
    const std::size_t before = batch.size();
    while (is_read_with(file, max)) {
      if (context_.clock.monotonic() >= until) return batch;
      // A first look needs enough rows to tell the file from others, however small the batch is.
      const bool only_looks = max == 0 || (file.is_unread() && max - before < kLeadingRows);
      std::optional<RowChunk> chunk = file.read(fs, only_looks ? kRowsWhilePaused : max - before);
      if (!chunk || (file.is_unread() && !chunk->rows.empty() && !introduce(fs, file, chunk->rows))) break;
      file.take(*std::move(chunk), only_looks ? nullptr : &batch);
    }
    if (batch.size() == before) continue;
    readers_[batch.back().receipt] = &file;
    for (const Incoming& message : std::span(batch).subspan(before)) bytes += message.envelope.payload.size();
    // The rest of a file goes before the next one.
    if (batch.size() >= max || bytes >= kFollowBatchBytes || file.has_more()) break;
  }
  return batch;
}

void FollowedFiles::acknowledge(std::span<const Incoming> committed) {
  for (const Incoming& message : committed) {
    if (const auto reader = readers_.find(message.receipt); reader != readers_.end())
      reader->second->acknowledge(message);
  }
}

void FollowedFiles::save(bool at_once) {
  const Nanoseconds now = context_.clock.monotonic();
  if (at_once || now >= next_notice_sync_) {
    (void)lost_.sync();  // the device's LossStore keeps a loss that cannot be saved here
    (void)context_.replaced.sync();
    next_notice_sync_ = now + kFollowSlice;
  }
  // The intake's watchdog allows a minute.
  for (FollowedFile& file : files_) {
    if (file.save_if_due(at_once) && context_.clock.monotonic() > now + 5 * kFollowSlice) return;
  }
}

MarkedFiles FollowedFiles::marked_files() const {
  MarkedFiles marked{.has_unread = context_.wants_scan, .blocked = unlisted_.size()};
  for (const FollowedFile& file : files_) file.add_to(marked);
  return marked;
}

std::vector<Alert> FollowedFiles::obstacles() const {
  std::vector<Alert> alerts = BlockedFiles::alerts({&unlisted_, &context_.blocked}, options_.max_record_bytes);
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
  if (context_.carriage_return_at && now < *context_.carriage_return_at + kLineEndingAlertLasts)
    status.alerts.push_back(line_endings_alert());
  const Nanoseconds wall = context_.clock.wall().since_1970;
  const auto is_unfinished = [&](const FollowedFile& file) { return file.fragment_age(now, wall) >= kOldFragmentAge; };
  if (const auto first = std::ranges::find_if(files_, is_unfinished); first != files_.end()) {
    const auto count = static_cast<std::size_t>(std::count_if(first, files_.end(), is_unfinished));
    status.alerts.push_back(unfinished_line_alert(first->path(), count, kOldFragmentAge));
  }
  std::uint64_t waiting = 0;
  for (const FollowedFile& file : files_) {
    status.pending += file.is_pending() ? 1U : 0U;
    waiting += file.is_waiting() ? 1U : 0U;
  }
  const std::uint64_t blocked = context_.blocked.size(),
                      ready = status.pending - std::min(status.pending, waiting + blocked);
  status.counters = {{"files_followed", owners_.size()},
                     {"files_ready", ready},
                     {"files_not_quiet", waiting},
                     {"files_blocked", blocked},
                     {"files_skipped", tree_.skipped()}};
  std::string& text = status.labels["waiting"];
  append_files(text, owners_.size(), "followed");
  append_files(text, ready, "with new lines");
  append_files(text, waiting, "not yet quiet");
  append_files(text, blocked, "blocked");
  append_files(text, tree_.skipped(), "skipped by name or type");
}

}  // namespace holdfast

#include "appliance/intake/sources/directory/drop/drop_scanner.h"

#include <fmt/format.h>

#include <algorithm>
#include <unordered_set>
#include <utility>

#include "appliance/intake/drop_directory.h"
#include "appliance/intake/sources/directory/files/file_messages.h"
#include "appliance/intake/sources/directory/files/name_filter.h"
#include "forwarder/settings/quantity.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

constexpr int kQuietPeriodsBeforeAlert = 8;                  // most uploads end sooner
constexpr int kChangesBeforeAlert = 3;                       // with rare scans, one change can span those periods
constexpr Nanoseconds kScanSlice = std::chrono::seconds(1);  // a cold card can take minutes for a whole scan
constexpr Nanoseconds kRetryBlockedFile = std::chrono::seconds(30);
constexpr std::size_t kMostTrackedFiles = 200'000;  // about 40 MiB
// So many files are checked in every scan, so that their quiet time starts soon after their last change. Others are
// checked only when it is over.
constexpr std::size_t kMostEarlyStamps = 500;
constexpr Nanoseconds kShortestCheckGap = std::chrono::milliseconds(100);  // between scans
constexpr Nanoseconds kCheckGapPerFile = std::chrono::microseconds(20);    // each check passes over all entries

}  // namespace

void DropScanner::begin_scan(FileSystem& fs) {
  const Nanoseconds now = clock_.monotonic();
  is_scanning_ = true;
  only_checks_ = kept_ != nullptr && !hurries() && now < next_scan_;
  if (only_checks_) {
    for (const auto& [path, entry] : entries_) {
      if (entry.state == State::waiting && now >= entry.ready_at) to_stamp_.push_back(path);
    }
    return;
  }
  scan_ = static_cast<std::uint8_t>(scan_ % 255 + 1);
  marks_ = must_mark_;
  hurries_ = false;
  is_census_ = kept_ != nullptr && kept_->wants_census();
  if (is_census_) kept_->begin_census();
  tree_.begin_scan(fs, marks_ || is_census_);
}

Result<void> DropScanner::scan(FileSystem& fs) {
  const Nanoseconds until = clock_.monotonic() + kScanSlice;
  if (!is_scanning()) begin_scan(fs);
  for (;;) {
    if (clock_.monotonic() >= until) return {};
    if (!to_stamp_.empty()) {
      stamp_for_scan(fs, to_stamp_.back());
      to_stamp_.pop_back();
      continue;
    }
    if (!to_sift_.empty()) {
      sift(fs, std::move(to_sift_.front()));
      to_sift_.pop_front();
      continue;
    }
    if (only_checks_) {
      pause_ = {};
      queue_newly_ready();
      return {};
    }
    const std::optional<std::string> path = tree_.next();
    if (!path) break;
    if (auto listed = list(fs, *path); !listed) {
      if (path->empty()) return listed;
      if (listed.error().kind != ErrorKind::not_found) unlisted_.note_error(*path, "enter", listed.error());
    }
  }
  finish_scan();
  if (is_census_) kept_->end_census();
  if (marks_ && untracked_.beyond_limit == 0) must_mark_ = false;
  return {};
}

void DropScanner::mark_files() {
  must_mark_ = hurries_ = true;
  marks_ = false;  // a scan in progress may have missed some
  for (auto& [path, entry] : entries_) {
    entry.marking = Marking::none;
    if (entry.state == State::blocked && entry.ready_at != Nanoseconds::max()) entry.ready_at = clock_.monotonic();
  }
}

MarkedFiles DropScanner::marked_files() const {
  if (must_mark_) return {.has_unread = true};
  MarkedFiles files{.blocked = blocked_directories_.size()};
  for (const auto& [path, entry] : entries_) {
    if (entry.marking == Marking::none) continue;
    if (entry.state == State::blocked) {
      ++files.blocked;
    } else if ((entry.marking == Marking::changing || entry.is_open) && !options_.keeps_growing_files()) {
      ++files.changing;
    } else if (entry.state == State::waiting &&
               (options_.ready == Ready::quiet || (kept_ != nullptr && entry.ready_at > clock_.monotonic()))) {
      ++files.not_quiet;
      files.first_quiet_at = std::min(files.first_quiet_at, entry.ready_at);
    } else {
      return {.has_unread = true};
    }
  }
  return files;
}

void DropScanner::reset() {
  must_mark_ = true;  // the marks are lost with the entries
  hurries_ = false;
  entries_.clear();
  ready_.clear();
  tree_.reset();
  to_stamp_.clear();
  to_sift_.clear();
  newly_ready_.clear();
  counted_ = {};
  unlisted_ = {};
  pause_ = {};
  finish_scan();
}

Result<void> DropScanner::list(FileSystem& fs, const std::string& directory) {
  using enum DirectoryTree::Interest;
  const Nanoseconds now = clock_.monotonic();
  const bool needs_marker = options_.ready == Ready::marker;
  std::unordered_set<std::string> marked;
  Result<void> listed_markers;
  if (writers_ != nullptr) writers_->watch(directory);
  if (needs_marker) {
    // A listing of its own, so that files without a marker take no memory.
    listed_markers = fs.list(directory, [&](std::string_view name, NameType type) {
      if (type != NameType::file) return true;
      pause_ += kPausePerName / 4;
      if (name.ends_with(kMarkerSuffix)) marked.emplace(name.substr(0, name.size() - kMarkerSuffix.size()));
      return true;
    });
  }
  if (kept_ != nullptr) kept_->begin_directory();
  const auto pause = tree_.list(fs, directory, [&](std::string path, NameType type) {
    if (type != NameType::file || !takes_file(options_, path))
      return needs_marker && path.ends_with(kMarkerSuffix) ? none : skipped;
    if (needs_marker && (marked.empty() || !marked.contains(last_name(path)))) {
      if (kept_ != nullptr && kept_->skips(fs, path)) return none;
      ++counted_.without_marker;
    } else if (kept_ != nullptr) {
      to_sift_.push_back(std::move(path));
      return none;
    } else {
      see_file(std::move(path), now);
    }
    return wanted;
  });
  if (!pause) return pause.error();
  pause_ += *pause;
  return listed_markers;
}

void DropScanner::sift(FileSystem& fs, std::string path) {
  if (is_census_) kept_->note_present(path);
  if (!options_.keeps_files) pause_ += kPausePerCall;  // otherwise the tree has counted it
  const bool is_taken = kept_->is_taken(path);
  if (!is_taken && !entries_.contains(path) && kept_->skips(fs, path)) return;
  tree_.keep_active(parent_path(path));  // a file that is being sent may change
  if (!is_taken) see_file(std::move(path), clock_.monotonic());
}

void DropScanner::see_file(std::string path, Nanoseconds now) {
  auto found = entries_.find(path);
  if (found == entries_.end()) {
    if (entries_.size() >= kMostTrackedFiles) {
      ++counted_.beyond_limit;
      return;
    }
    found = entries_.emplace(path, Entry()).first;
  }
  Entry& entry = found->second;
  if (marks_ && entry.marking == Marking::none) entry.marking = Marking::unobserved;
  if (std::exchange(entry.scan, scan_) == scan_ || entry.state == State::ready) return;
  if (entry.state != State::waiting || now >= entry.ready_at || ++early_stamps_ <= kMostEarlyStamps)
    to_stamp_.push_back(std::move(path));
}

DropScanner::Entry* DropScanner::observe(FileSystem& fs, const std::string& path) {
  const auto found = entries_.find(path);
  if (found == entries_.end()) return nullptr;
  Entry& entry = found->second;
  const Nanoseconds before = clock_.monotonic();
  const auto stamp = times_of(fs).stamp(path);
  if (!stamp || stamp->type != NameType::file) {
    if (stamp || stamp.error().kind == ErrorKind::not_found) {
      forget(path);
    } else {
      entry.stamp = {};  // its quiet time starts again
      block(path, "inspect", stamp.error());
    }
    return nullptr;
  }
  const Nanoseconds least_wait = kept_ != nullptr ? kept_->least_wait(fs, path, *stamp) : Nanoseconds(0);
  const Nanoseconds wait = std::max(least_wait, options_.ready == Ready::quiet ? options_.quiet : Nanoseconds(0));
  const bool waits = wait > Nanoseconds(0);
  if (entry.marking == Marking::observed && waits && *stamp != entry.stamp) entry.marking = Marking::changing;
  if (entry.marking == Marking::unobserved) entry.marking = Marking::observed;
  const bool has_changed = entry.state == State::unstamped || *stamp != entry.stamp;
  const bool was_open = entry.is_open, had_waited = entry.state == State::waiting || entry.state == State::ready;
  const Nanoseconds due = entry.ready_at;
  if (writers_ != nullptr && (waits || options_.ready != Ready::marker) &&
      (has_changed || was_open || before >= entry.ready_at))
    entry.is_open = writers_->writer_of(path, entry.stamp, *stamp) == Writer::active;
  if (has_changed) {
    if (entry.state == State::waiting) {
      entry.changing_for += before - (entry.ready_at - wait);
    } else {
      entry.changing_for = {};
      entry.changes = 0;
    }
    if (entry.changes < kChangesBeforeAlert) ++entry.changes;
    if (waits && entry.changes == kChangesBeforeAlert &&
        entry.changing_for >= kQuietPeriodsBeforeAlert * options_.quiet)
      never_quiet_.insert(path);
    entry.stamp = *stamp;
    entry.state = State::waiting;
    entry.ready_at = waits ? clock_.monotonic() + wait : before;
    blocked_files_.clear(path);
    if (!can_be_sent(options_, path, stamp->size)) {
      entry.state = State::blocked;
      entry.ready_at = Nanoseconds::max();
      blocked_files_.note_too_large(path, stamp->size);
    }
  }
  if ((entry.is_open || was_open) && entry.ready_at != Nanoseconds::max()) {
    entry.state = State::waiting;
    entry.ready_at = before + (entry.is_open ? std::max(wait, kShortestScanPause) : wait);
    blocked_files_.clear(path);
  }
  if (options_.keeps_growing_files() && had_waited && entry.state == State::waiting && entry.ready_at > due) {
    entry.ready_at = due;
    entry.is_growing = true;
  }
  return before >= entry.ready_at ? &entry : nullptr;
}

void DropScanner::stamp_for_scan(FileSystem& fs, const std::string& path) {
  const auto found = entries_.find(path);
  if (found == entries_.end()) return;
  const State before = found->second.state;
  Entry* ready = observe(fs, path);
  // Each file's first and last stamp are part of taking it. The others recur while it waits.
  if (before == State::blocked || (before == State::waiting && ready == nullptr)) pause_ += kPausePerCall;
  if (ready == nullptr) return;
  ready->state = State::ready;
  newly_ready_.emplace_back(ready->stamp.modified_ns, path);
}

// It ends a scan or a check.
void DropScanner::queue_newly_ready() {
  std::ranges::sort(newly_ready_);
  for (auto& [modified, path] : std::exchange(newly_ready_, {})) ready_.push_back(std::move(path));
  to_stamp_.shrink_to_fit();
  is_scanning_ = false;
  if (kept_ == nullptr) return;
  if (entries_.empty()) kept_->note_idle();
  next_check_ = Nanoseconds::max();
  for (const auto& [path, entry] : entries_) {
    if (entry.state == State::waiting) next_check_ = std::min(next_check_, entry.ready_at);
  }
  const Nanoseconds pause = kShortestCheckGap + (kCheckGapPerFile * static_cast<std::int64_t>(entries_.size()));
  next_check_ = std::max(next_check_, clock_.monotonic() + pause);
}

void DropScanner::finish_scan() {
  const auto is_gone = [this](const std::string& path) { return !entries_.contains(path); };
  if (std::erase_if(entries_, [this](const auto& entry) { return entry.second.scan != scan_; }) > 0)
    std::erase_if(ready_, is_gone);
  blocked_files_.clear_if(is_gone);
  queue_newly_ready();
  std::erase_if(never_quiet_,
                [&](const std::string& path) { return is_gone(path) || entries_.at(path).state != State::waiting; });
  counted_.skipped = tree_.skipped();
  untracked_ = std::exchange(counted_, {});
  blocked_directories_ = std::exchange(unlisted_, {});
  early_stamps_ = 0;
  next_scan_ = clock_.monotonic() + std::max(kShortestScanPause, std::exchange(pause_, {}));
}

std::vector<std::string> DropScanner::take_ready(FileSystem& fs, std::size_t files, std::size_t records,
                                                 std::uint64_t bytes) {
  const Nanoseconds until = clock_.monotonic() + kScanSlice;
  std::vector<std::string> taken;
  std::uint64_t taken_records = 0, taken_bytes = 0;
  const auto wants_more = [&] { return taken.size() < files && taken_records < records && taken_bytes < bytes; };
  for (std::size_t left = ready_.size(); left > 0 && wants_more() && clock_.monotonic() < until; --left) {
    if (kept_ != nullptr && kept_->is_full()) break;
    std::string path = std::move(ready_.front());
    ready_.pop_front();
    if (waits_for_examination(path)) {
      ready_.push_back(std::move(path));
      continue;
    }
    // Again, because a full spool may have kept it waiting for days.
    Entry* entry = observe(fs, path);
    if (entry == nullptr || !is_unsent(fs, path, *entry, until)) continue;
    const std::optional<std::size_t> count = count_records(fs, path, *entry, records);
    if (!count) continue;
    entry->state = State::waiting;
    taken_records += *count;
    taken_bytes += entry->stamp.size;
    taken.push_back(std::move(path));
  }
  return taken;
}

// Large files are examined one at a time, so that a short run finishes some. Small ones pass.
bool DropScanner::waits_for_examination(const std::string& path) const {
  if (kept_ == nullptr || kept_->unfinished() == path) return false;
  const auto first = entries_.find(kept_->unfinished()), own = entries_.find(path);
  return first != entries_.end() && first->second.state == State::ready && own != entries_.end() &&
         own->second.stamp.size > options_.piece_bytes;
}

bool DropScanner::is_unsent(FileSystem& fs, const std::string& path, const Entry& entry, Nanoseconds until) {
  if (kept_ == nullptr) return true;
  const auto verdict = kept_->examine(fs, path, entry.stamp, entry.is_growing, until);
  if (!verdict) {
    block(path, "read", verdict.error());
  } else if (*verdict == KeptFiles::Verdict::sent) {
    forget(path);
  } else if (*verdict == KeptFiles::Verdict::unfinished) {
    entries_.at(path).state = State::ready;
    ready_.push_back(path);
  }
  return verdict.ok() && *verdict == KeptFiles::Verdict::unsent;
}

// Tried before the claim, so that a file which cannot be sent stays where its producer put it.
std::optional<std::size_t> DropScanner::count_records(FileSystem& fs, const std::string& path, Entry& entry,
                                                      std::size_t enough) {
  Bytes content;
  std::uint64_t size = options_.splits() ? entry.stamp.size : 1;
  if (options_.csv) size = std::min<std::uint64_t>(size, kCsvStartBytes + 1);  // the last byte shows that more follows
  const auto read = read_range(fs, path, 0, static_cast<std::size_t>(size), content);
  if (!read) {
    block(path, "read", read.error());
    return std::nullopt;
  }
  const auto lines = count_messages(options_, content, enough);
  if (lines) return *lines;
  entry.state = State::blocked;
  entry.ready_at = Nanoseconds::max();
  blocked_files_.note_not_text(path, lines.error());
  return std::nullopt;
}

std::optional<Alert> DropScanner::never_quiet_alert() const {
  if (options_.keeps_growing_files()) return std::nullopt;
  if (auto alert = writers_ != nullptr ? writers_->alert(kQuietPeriodsBeforeAlert * options_.quiet) : std::nullopt)
    return alert;
  if (never_quiet_.empty()) return std::nullopt;
  return changing_file_alert(*never_quiet_.begin(), never_quiet_.size(), options_.quiet);
}

void DropScanner::forget(const std::string& path) {
  blocked_files_.clear(path);
  entries_.erase(path);
}

void DropScanner::block(const std::string& path, const char* verb, const Error& error) {
  const auto found = entries_.find(path);
  if (found == entries_.end() || error.kind == ErrorKind::not_found) return forget(path);
  found->second.state = State::blocked;
  found->second.ready_at = clock_.monotonic() + kRetryBlockedFile;
  blocked_files_.note_error(path, verb, error);
}

}  // namespace holdfast

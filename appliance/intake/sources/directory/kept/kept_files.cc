#include "appliance/intake/sources/directory/kept/kept_files.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/intake/drop_directory.h"
#include "appliance/intake/sources/directory/files/file_messages.h"
#include "appliance/intake/sources/directory/files/name_filter.h"
#include "crypto/digest.h"
#include "forwarder/settings/quantity.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

constexpr std::size_t kKeptHeadBytes = 4096;
constexpr std::size_t kSamplesInDirectory = 4;  // a few files may be the same on every card
constexpr Nanoseconds kFatTick = std::chrono::seconds(2);
constexpr Nanoseconds kRetryKeptList = std::chrono::seconds(5);
constexpr Nanoseconds kCensusPause = std::chrono::minutes(10);

// FAT and exFAT. Their change times only repeat another time that the writer has chosen.
bool has_coarse_times(const PathStamp& stamp) {
  return Nanoseconds(stamp.changed_ns) % std::chrono::milliseconds(10) == Nanoseconds(0);
}

// The file's size up to the end of its last whole line, also in UTF-16.
Result<std::uint64_t> size_of_whole_lines(FileSystem& fs, const std::string& path, std::uint64_t size) {
  constexpr std::uint64_t kSearchedBytes = std::uint64_t{1} << 20;
  const std::uint64_t from = size - std::min(size, kSearchedBytes);
  Bytes tail;
  HOLDFAST_TRY(read_range(fs, path, static_cast<std::size_t>(from), static_cast<std::size_t>(size - from), tail));
  const std::size_t end = as_text(tail).find_last_of("\r\n") + 1;
  if (end == 0) return std::uint64_t{0};
  return from + end + ((from + end) % 2 == 1 && end < tail.size() && tail[end] == 0 ? 1 : 0);
}

// A last line that was sent without its ending is not new if it only gains that.
Result<std::uint64_t> end_of_line_ending(FileSystem& fs, const std::string& path, std::uint64_t offset) {
  constexpr std::size_t kLongestEnding = 4;
  Bytes next;
  HOLDFAST_TRY(read_range(fs, path, static_cast<std::size_t>(offset), kLongestEnding, next));
  return offset + std::min(next.size(), as_text(next).find_first_not_of(std::string_view("\r\n\0", 3)));
}

// Whether the file that had this version is now "PATH.1", and another has its path. A copy would be born later.
bool was_rotated_away(FileSystem& fs, const std::string& path, const KeptVersion& version) {
  const std::int64_t written_ns = version.is_growing() ? version.modified_ns : version.changed_ns;
  const std::string rotated_path = path + ".1";
  const auto current = times_of(fs).stamp(path), rotated = times_of(fs).stamp(rotated_path);
  if (!current || !rotated || current->born_ns <= written_ns || rotated->born_ns == 0 ||
      rotated->born_ns > written_ns || rotated->size < version.size)
    return false;
  const auto head = read_kept_head(fs, rotated_path, version.size);
  return head.ok() && *head == version.head;
}

}  // namespace

Result<std::uint32_t> read_kept_head(FileSystem& fs, const std::string& path, std::uint64_t size) {
  Bytes head;
  HOLDFAST_TRY(read_range(fs, path, 0, static_cast<std::size_t>(std::min<std::uint64_t>(size, kKeptHeadBytes)), head));
  return crc32c(head);
}

bool is_same_local_time(std::int64_t one_ns, std::int64_t other_ns) {
  constexpr auto kZoneStep = static_cast<std::uint64_t>(Nanoseconds(std::chrono::minutes(15)).count());
  constexpr std::uint64_t kMostZoneSteps = 104;  // from UTC-12 to UTC+14
  const std::uint64_t distance =
      static_cast<std::uint64_t>(std::max(one_ns, other_ns)) - static_cast<std::uint64_t>(std::min(one_ns, other_ns));
  return distance % kZoneStep == 0 && distance / kZoneStep <= kMostZoneSteps;
}

std::unique_ptr<KeptFiles> KeptFiles::open(const DirectoryOptions& options, KeptList list, const Clock& clock) {
  const Result<void> loaded = list.load();
  const bool is_new = !loaded && loaded.error().kind == ErrorKind::not_found;
  if (is_new && !options.keeps_files) return nullptr;
  std::unique_ptr<KeptFiles> kept(new KeptFiles(options, std::move(list), clock));
  kept->is_loaded_ = loaded.ok() || is_new;
  return kept;
}

bool KeptFiles::has_version(FileSystem& fs, const std::string& path, const PathStamp& stamp, bool reads_head) {
  std::vector<KeptVersion*> alike;
  for (auto& [key, version] : list_.versions_of(path)) {
    if (version.size == stamp.size && version.modified_ns == stamp.modified_ns &&
        version.changed_ns == stamp.changed_ns)
      alike.push_back(&version);
  }
  if (!alike.empty() && has_coarse_times(stamp) && (reads_head || alike.size() > 1)) {
    samples_left_ -= std::min<std::size_t>(samples_left_, 1);
    const auto head = read_kept_head(fs, path, kKeptHeadBytes);
    if (std::erase_if(alike, [&](const KeptVersion* one) { return head.ok() && one->head != *head; }) > 0)
      doubts_stamps_ = true;
  }
  for (KeptVersion* version : alike) version->is_present = true;
  return !alike.empty();
}

void KeptFiles::begin_directory() {
  samples_left_ = kSamplesInDirectory;
  doubts_stamps_ = false;
}

bool KeptFiles::skips(FileSystem& fs, const std::string& path) {
  if (list_.versions_of(path).empty()) return false;
  const auto stamp = times_of(fs).stamp(path);
  return stamp.ok() && has_version(fs, path, *stamp, samples_left_ > 0 || doubts_stamps_);
}

Nanoseconds KeptFiles::least_wait(FileSystem& fs, const std::string& path, const PathStamp& stamp) const {
  if (!options_.keeps_files) return Nanoseconds(0);
  // A change within the same tick would leave the stamp as it is, and never be noticed.
  const Nanoseconds tick = has_coarse_times(stamp) ? kFatTick : Nanoseconds(0);
  if (options_.ready != Ready::marker) return tick;
  // Markers stay, so an older one says nothing about this content.
  const auto marker = times_of(fs).stamp(path + std::string(kMarkerSuffix));
  return marker.ok() && marker->modified_ns >= stamp.modified_ns ? tick : std::max(tick, options_.quiet);
}

// A short version before the latest may be an earlier day's report, which a new one can begin like. "log.csv.1" and
// "log.csv.bak" may begin with any version of "log.csv".
void KeptFiles::find_beginning(Reading& reading, ByteView piece) {
  const auto compare = [&](const KeptVersion& version, bool is_own) {
    if (version.size <= std::max(reading.offset, reading.beginning.size) ||
        version.size > reading.offset + piece.size())
      return;
    const auto last = sha256(piece.first(static_cast<std::size_t>(version.size - reading.offset)));
    if (!std::equal(version.digest.begin(), version.digest.end(), chain_digest(reading.digest, last).begin())) return;
    reading.beginning = version;
    reading.is_own = is_own;
  };
  const std::string& path = reading.path;
  for (const auto& [key, version] : list_.versions_of(path)) {
    if (&version == list_.latest_of(path) || (version.size >= kKeptHeadBytes && version.size < reading.stamp.size))
      compare(version, true);
  }
  if (last_name(path).find('.') == std::string::npos) return;
  for (const auto& [key, version] : list_.versions_of(path.substr(0, path.rfind('.')))) compare(version, false);
}

Result<std::optional<KeptFiles::Reading>> KeptFiles::read_digest(FileSystem& fs, const std::string& path,
                                                                 const PathStamp& stamp, Nanoseconds until) {
  Reading reading = reading_.path == path ? std::exchange(reading_, {}) : Reading();
  if (reading.stamp != stamp) reading = {path, stamp};
  const auto file = fs.open(path, OpenMode::read);
  if (!file) return file.error();
  for (Bytes piece; reading.offset < stamp.size;) {
    piece.resize(static_cast<std::size_t>(std::min(options_.piece_bytes, stamp.size - reading.offset)));
    const auto read = (*file)->read_at(reading.offset, piece);
    if (!read) return read.error();
    if (options_.splits()) find_beginning(reading, ByteView(piece).first(*read));
    reading.digest = chain_digest(reading.digest, sha256(ByteView(piece).first(*read)));
    reading.offset += piece.size();
    if (reading.offset < stamp.size && clock_.monotonic() >= until) {
      reading_ = std::move(reading);
      return std::optional<Reading>();
    }
  }
  return std::optional(std::move(reading));
}

Result<KeptFiles::Verdict> KeptFiles::examine(FileSystem& fs, const std::string& path, PathStamp stamp, bool is_growing,
                                              Nanoseconds until) {
  const KeptVersion* const latest = list_.latest_of(path);
  if (latest == nullptr && !options_.keeps_files) return Verdict::unsent;
  if (is_growing) {
    const auto size = size_of_whole_lines(fs, path, stamp.size);
    if (!size) return size.error();
    if (*size == 0) return Verdict::sent;
    stamp.size = *size;
    stamp.changed_ns = -1;
    until = Nanoseconds::max();  // the next call would find another size
  }
  const auto head = read_kept_head(fs, path, stamp.size);
  if (!head) return head.error();
  // It has no new line, or is being uploaded again. The next scan finds it once more.
  if (is_growing && latest != nullptr && latest->head == *head && stamp.size <= latest->size) return Verdict::sent;
  KeptVersion found{latest == nullptr ? 0 : latest->number + 1, *head, stamp.size, stamp.modified_ns, stamp.changed_ns};
  // An earlier content with a new time is a change back, which the destination must get.
  std::vector<const KeptVersion*> candidates;
  for (const auto& [key, version] : list_.versions_of(path)) {
    const bool is_current = &version == latest && options_.keeps_files;
    if (version.size == found.size && (version.head == found.head || version.head == 0) &&
        (is_current || is_same_local_time(version.modified_ns, found.modified_ns)))
      candidates.push_back(&version);
  }
  KeptVersion sent;
  bool grew = false;
  // The digest of a file in pieces comes from its transfer.
  if (!candidates.empty() || (options_.keeps_files && !travels_in_pieces(options_, path, stamp.size))) {
    const auto read = read_digest(fs, path, stamp, until);
    if (!read) return read.error();
    const std::optional<Reading>& reading = *read;
    if (!reading) return Verdict::unfinished;
    sent = reading->beginning;
    grew = reading->is_own;
    std::copy_n(reading->digest.begin(), found.digest.size(), found.digest.begin());
  }
  for (const KeptVersion* candidate : candidates) {
    if (candidate->digest != found.digest) continue;
    found.number = candidate->number;
    list_.remember(path, found);
    return Verdict::sent;
  }
  if (!options_.keeps_files) return Verdict::unsent;
  is_full_ = list_.size() + taken_.size() + examined_.size() >= list_.limit();
  if (is_full_) return Verdict::unfinished;
  if (grew && was_rotated_away(fs, path, sent)) {
    sent = {};
  } else if (grew) {
    found.number = sent.number;  // or a later file might pass for a continuation of that beginning
  }
  const auto end = sent.size == 0 ? std::uint64_t{0} : end_of_line_ending(fs, path, sent.size);
  if (!end) return end.error();
  sent.size = *end;
  examined_[path] = {found, sent};
  return Verdict::unsent;
}

bool KeptFiles::remember_absent(const PiecedFile& file, const PieceDigest& digest) {
  if (!is_saved() || is_taken(file.path)) return false;
  const KeptVersion* const latest = list_.latest_of(file.path);
  KeptVersion version{latest == nullptr ? 0 : latest->number + 1, 0, file.size, file.modified_ns};
  std::copy_n(digest.begin(), version.digest.size(), version.digest.begin());
  if (latest == nullptr || latest->digest != version.digest) list_.remember(file.path, version);
  save();
  return is_saved();
}

void KeptFiles::note_present(const std::string& path) {
  if (KeptVersion* latest = list_.latest_of(path)) latest->is_present = true;
}

void KeptFiles::end_census() {
  const std::size_t forgotten = list_.forget_absent();
  if (forgotten == 0) {
    next_census_ = clock_.monotonic() + kCensusPause;
    return;
  }
  is_full_ = false;
  next_census_ = Nanoseconds::min();
  ++finds_;
  last_find_ = fmt::format(
      "the list of sent files was full, so it has forgotten the oldest {} that are no longer in the "
      "directory; they are sent again if they return",
      count_text(forgotten));
}

void KeptFiles::note_claims(std::size_t count) {
  if (count == 0) return;
  ++finds_;
  last_find_ = fmt::format("files that were claimed before keep_files was set stay in {}/{} after they are sent: {}",
                           options_.directory, kClaimsDirectory, count_text(count));
}

void KeptFiles::save() {
  if (is_saved() || clock_.monotonic() < retry_at_) return;
  Result<void> done = is_loaded_ ? Result<void>() : unless_missing(list_.load());
  is_loaded_ = done.ok();
  if (is_loaded_) done = list_.save();
  list_error_ = done ? "" : done.error().text;
  if (!done) retry_at_ = clock_.monotonic() + kRetryKeptList;
}

std::optional<Alert> KeptFiles::blocking_alert() const {
  const char* safety = "new files wait in the directory";
  if (!list_error_.empty())
    return Alert{"source_state_unsaved",
                 "",
                 fmt::format("cannot {} the list of sent files: {}", is_loaded_ ? "save" : "read", list_error_),
                 "make the state directory readable and writable, or free disk space",
                 Health::attention,
                 true,
                 safety};
  if (!is_full_ || next_census_ == Nanoseconds::min()) return std::nullopt;
  return Alert{"source_file_blocked",
               "",
               fmt::format("the list of sent files has reached its limit of {}, and all of them are still in {}",
                           count_text(list_.limit()), options_.directory),
               "move old files away, or leave them out with `exclude`. The source continues within ten minutes",
               Health::attention,
               true,
               safety};
}

void KeptFiles::report(SourceStatus& status) const {
  if (auto alert = blocking_alert()) status.alerts.push_back(*std::move(alert));
  status.counters["files_remembered"] = list_.size();
  if (list_.damaged_blocks() > 0) {
    ++status.finds;
    status.last_find = fmt::format(
        "a part of {} is damaged or was cut off by a power loss, so its files are read again", list_.name());
  }
  status.finds += finds_;
  if (finds_ > 0) status.last_find = last_find_;
}

}  // namespace holdfast

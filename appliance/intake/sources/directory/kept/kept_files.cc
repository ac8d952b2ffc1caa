#include "appliance/intake/sources/directory/kept/kept_files.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/intake/drop_directory.h"
#include "appliance/intake/sources/directory/files/file_messages.h"
#include "appliance/intake/sources/directory/files/name_filter.h"
#include "crypto/digest.h"
#include "forwarder/settings/quantity.h"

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

Result<std::uint32_t> read_kept_head(FileSystem& fs, const std::string& path) {
  Bytes head;
  HOLDFAST_TRY(read_range(fs, path, 0, kKeptHeadBytes, head));
  return crc32c(head);
}

}  // namespace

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
    const auto head = read_kept_head(fs, path);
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

Result<std::optional<PieceDigest>> KeptFiles::read_digest(FileSystem& fs, const std::string& path,
                                                          const PathStamp& stamp, Nanoseconds until) {
  Reading reading = reading_.path == path ? std::exchange(reading_, {}) : Reading();
  if (reading.stamp != stamp) reading = {path, stamp};
  const auto file = fs.open(path, OpenMode::read);
  if (!file) return file.error();
  for (Bytes piece; reading.offset < stamp.size;) {
    piece.resize(static_cast<std::size_t>(std::min(options_.piece_bytes, stamp.size - reading.offset)));
    const auto read = (*file)->read_at(reading.offset, piece);
    if (!read) return read.error();
    reading.digest = chain_digest(reading.digest, sha256(ByteView(piece).first(*read)));
    reading.offset += piece.size();
    if (reading.offset < stamp.size && clock_.monotonic() >= until) {
      reading_ = std::move(reading);
      return std::optional<PieceDigest>();
    }
  }
  return std::optional(reading.digest);
}

Result<KeptFiles::Verdict> KeptFiles::examine(FileSystem& fs, const std::string& path, const PathStamp& stamp,
                                              Nanoseconds until) {
  const KeptVersion* const latest = list_.latest_of(path);
  if (latest == nullptr && !options_.keeps_files) return Verdict::unsent;
  const auto head = read_kept_head(fs, path);
  if (!head) return head.error();
  KeptVersion found{latest == nullptr ? 0 : latest->number + 1, *head, stamp.size, stamp.modified_ns, stamp.changed_ns};
  // An earlier content with a new time is a change back, which the destination must get.
  std::vector<const KeptVersion*> candidates;
  for (const auto& [key, version] : list_.versions_of(path)) {
    const bool is_current = &version == latest && options_.keeps_files;
    if (version.size == found.size && (version.head == found.head || version.head == 0) &&
        (is_current || is_same_local_time(version.modified_ns, found.modified_ns)))
      candidates.push_back(&version);
  }
  // The digest of a file in pieces comes from its transfer.
  if (!candidates.empty() || (options_.keeps_files && !travels_in_pieces(options_, path, stamp.size))) {
    const auto read = read_digest(fs, path, stamp, until);
    if (!read) return read.error();
    const std::optional<PieceDigest>& digest = *read;
    if (!digest) return Verdict::unfinished;
    std::copy_n(digest->begin(), found.digest.size(), found.digest.begin());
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
  examined_[path] = found;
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

#include "appliance/service/carry/carried_lists.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "forwarder/encoding/hex_escape.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr const char *kListDirectory = "carry", *kPartListDirectory = "carry/parts";
constexpr const char* kFinishedName = "/finished";
constexpr std::size_t kDigestBytes = std::tuple_size_v<ShortDigest>;
// A load that lies further in the future means that the clock was set back.
constexpr Nanoseconds kClockStepTolerance = std::chrono::minutes(1);

std::uint32_t fingerprint_of(const ContentDigest& digest) {
  return load_le<std::uint32_t>(digest.bytes.data());
}

Result<void> as_list_result(const Result<void>& result) {
  if (result) return {};
  return Error{ErrorKind::unavailable, "cannot store the list of carried records: " + result.error().text +
                                           "; check the disk of appliance.state_dir"};
}

}  // namespace

std::optional<ShortDigest> parse_short_digest(std::string_view hex) {
  ShortDigest digest{};
  if (!read_hex(hex, digest)) return std::nullopt;
  return digest;
}

CarriedLists::CarriedLists(FileSystem& files, const Clock& clock, std::uint32_t run,
                           std::map<std::string, Nanoseconds> resend_after, ListsOf kind)
    : files_(files),
      clock_(clock),
      run_(run),
      resend_after_(std::move(resend_after)),
      directory_(kind == ListsOf::parts ? kPartListDirectory : kListDirectory) {}

std::string CarriedLists::list_path(const ShortDigest& bundle, bool carried) const {
  return directory_ + '/' + to_hex(bundle) + (carried ? ".carried" : ".listed");
}

std::unique_lock<std::mutex> CarriedLists::lock_and_load() {
  std::unique_lock lock(mutex_);
  if (std::exchange(loaded_, true)) return lock;
  std::vector<std::string> names;
  (void)files_.list(directory_, [&](std::string_view name, NameType) {
    names.emplace_back(name);
    return true;
  });
  for (const std::string& name : names) load_file(name);
  std::ranges::sort(marks_);
  if (const auto bytes = read_file(files_, directory_ + kFinishedName, kFinishedKept * kDigestBytes)) {
    for (ByteView rest = *bytes; rest.size() >= kDigestBytes; rest = rest.subspan(kDigestBytes))
      std::ranges::copy(rest.first(kDigestBytes), finished_.emplace_back().begin());
  }
  return lock;
}

void CarriedLists::load_file(const std::string& name) {
  const auto bundle = parse_short_digest(std::string_view(name).substr(0, name.find('.')));
  if (!bundle) return;
  const bool carried = name.ends_with(".carried");
  const std::string path = list_path(*bundle, carried);
  const auto bytes = read_file(files_, path, kMaxBundleListBytes);
  if (!bytes) return;
  const auto list = decode_bundle_list(*bytes);
  if (!list) {
    (void)files_.remove(path);
    return;
  }
  Entry& entry = insert(*bundle, *list);
  entry.summary.carried = carried;
  if (carried) add_marks(entry, *list);
}

CarriedLists::Entry& CarriedLists::insert(const ShortDigest& bundle, const BundleList& list) {
  const Sequence last = std::ranges::max(list.records, {}, &ListedRecord::sequence).sequence;
  return entries_[bundle] = {
             {bundle, list.load, list.records.size(), last, false, {}, list.records.front().id, list.parts},
             ++last_number_};
}

std::optional<BundleList> CarriedLists::read_list(const std::string& path) {
  const auto bytes = read_file(files_, path, kMaxBundleListBytes);
  return bytes ? decode_bundle_list(*bytes) : std::nullopt;
}

Result<void> CarriedLists::write_file(const std::string& path, ByteView bytes) {
  return overwrite_file(files_, path, bytes, FileSync::content_and_name);
}

Result<void> CarriedLists::make_directories() {
  const auto make = [this](const std::string& path, const char* parent) {
    const Result<void> made = files_.make_directory(path);
    return made || made.error().kind == ErrorKind::exists ? files_.sync_directory(parent) : made;
  };
  HOLDFAST_TRY(make(kListDirectory, ""));
  return directory_ == kListDirectory ? Result<void>() : make(directory_, kListDirectory);
}

Result<void> CarriedLists::add(const ShortDigest& bundle, const BundleList& list) {
  const auto lock = lock_and_load();
  if (entries_.empty()) HOLDFAST_TRY(as_list_result(make_directories()));
  const std::string path = list_path(bundle, false);
  if (const Result<void> written = write_file(path, encode_bundle_list(list)); !written) {
    (void)files_.remove(path);
    return as_list_result(written);
  }
  insert(bundle, list);
  return {};
}

Result<void> CarriedLists::update(const ShortDigest& bundle, const ListedParts& parts) {
  const auto lock = lock_and_load();
  const auto found = entries_.find(bundle);
  const std::string path = list_path(bundle, false);
  auto list = found == entries_.end() ? std::nullopt : read_list(path);
  if (!list || list->parts == parts) return {};
  list->parts = parts;
  HOLDFAST_TRY(as_list_result(write_file(path, encode_bundle_list(*list))));
  found->second.summary.parts = parts;
  return {};
}

// The caller sorts the marks.
void CarriedLists::add_marks(Entry& entry, const BundleList& list) {
  entry.marked_at = clock_.monotonic();
  entry.summary.resend_in = time_left(entry);
  if (!entry.summary.resend_in) return;
  marking_[entry.number] = list.load.target;
  for (const ListedRecord& record : list.records)
    marks_.push_back({record.sequence, fingerprint_of(record.digest), entry.number});
}

Result<void> CarriedLists::mark(std::span<const ShortDigest> bundles) {
  const auto lock = lock_and_load();
  if (entries_.empty()) return {};  // the directory may not exist
  Result<void> renamed;
  for (const ShortDigest& bundle : bundles) {
    const auto found = entries_.find(bundle);
    const auto list = found == entries_.end() ? std::nullopt : read_list(list_path(bundle, false));
    if (!list) continue;
    renamed = files_.rename(list_path(bundle, false), list_path(bundle, true), Rename::replace);
    if (!renamed) break;
    found->second.summary.carried = true;
    add_marks(found->second, *list);
  }
  std::ranges::sort(marks_);
  return as_list_result(renamed ? files_.sync_directory(directory_) : renamed);
}

void CarriedLists::end_marks(Entry& entry) {
  entry.summary.resend_in.reset();
  if (marking_.erase(entry.number) > 0) ++releases_;
  if (marking_.empty()) std::vector<Mark>().swap(marks_);
}

Result<void> CarriedLists::unmark(const ShortDigest& bundle) {
  const auto lock = lock_and_load();
  const auto found = entries_.find(bundle);
  if (found == entries_.end() || !found->second.summary.carried) return {};
  end_marks(found->second);
  HOLDFAST_TRY(as_list_result(files_.rename(list_path(bundle, true), list_path(bundle, false), Rename::replace)));
  found->second.summary.carried = false;
  return as_list_result(files_.sync_directory(directory_));
}

std::vector<ShortDigest> CarriedLists::marked_before(const BundleLoad& load, std::span<const ListedRecord> records) {
  const auto lock = lock_and_load();
  std::set<std::uint32_t> numbers;
  for (const ListedRecord& record : records) {
    const auto first = std::ranges::lower_bound(marks_, record.sequence, {}, &Mark::sequence);
    for (const Mark& mark : std::span(first, std::ranges::upper_bound(marks_, record.sequence, {}, &Mark::sequence))) {
      if (mark.fingerprint == fingerprint_of(record.digest) && marking_.contains(mark.list)) numbers.insert(mark.list);
    }
  }
  std::vector<ShortDigest> bundles;
  for (const auto& [bundle, entry] : entries_) {
    const BundleLoad& other = entry.summary.load;
    const bool earlier = std::tie(other.run, other.wall_ns) < std::tie(load.run, load.wall_ns);
    if (earlier && other.target == load.target && numbers.contains(entry.number)) bundles.push_back(bundle);
  }
  return bundles;
}

ListState CarriedLists::state_of(const ShortDigest& bundle) {
  const auto lock = lock_and_load();
  if (const auto found = entries_.find(bundle); found != entries_.end())
    return found->second.summary.carried ? ListState::carried : ListState::listed;
  return std::ranges::find(finished_, bundle) == finished_.end() ? ListState::unknown : ListState::finished;
}

std::optional<BundleList> CarriedLists::read(const ShortDigest& bundle) {
  const auto lock = lock_and_load();
  const auto found = entries_.find(bundle);
  return found == entries_.end() ? std::nullopt : read_list(list_path(bundle, found->second.summary.carried));
}

std::vector<ListSummary> CarriedLists::summaries() {
  const auto lock = lock_and_load();
  end_overdue_marks();
  std::vector<ListSummary> all;
  all.reserve(entries_.size());
  for (const auto& [bundle, entry] : entries_) all.push_back(entry.summary);
  std::ranges::sort(all, {}, [](const ListSummary& one) { return std::tie(one.load.run, one.load.wall_ns, one.last); });
  return all;
}

// Whichever clock runs out first ends the mark. A wall clock that stands still, or starts anew at each boot, is thus
// overruled by the running time or by the number of runs.
std::optional<Nanoseconds> CarriedLists::time_left(const Entry& entry) const {
  const BundleLoad& load = entry.summary.load;
  const auto limit = resend_after_.find(load.target);
  const WallTime wall = clock_.wall();
  const Nanoseconds wall_age = wall.since_1970 - Nanoseconds(load.wall_ns);
  const bool many_runs = run_ > load.run && run_ - load.run >= kMostRunsWithoutClock;
  if (limit == resend_after_.end() || wall_age < -kClockStepTolerance) return std::nullopt;
  if (many_runs && !(wall.trusted && load.clock_trusted)) return std::nullopt;
  const Nanoseconds left = limit->second - std::max(wall_age, clock_.monotonic() - entry.marked_at);
  return left > Nanoseconds(0) ? std::optional(left) : std::nullopt;
}

void CarriedLists::end_overdue_marks() {
  for (auto& [bundle, entry] : entries_) {
    if (!entry.summary.resend_in) continue;
    entry.summary.resend_in = time_left(entry);
    if (!entry.summary.resend_in) end_marks(entry);
  }
}

std::uint64_t CarriedLists::releases() {
  const auto lock = lock_and_load();
  end_overdue_marks();
  return releases_;
}

bool CarriedLists::is_marked(const std::string& target, Sequence sequence,
                             const std::function<ContentDigest()>& digest) {
  const auto lock = lock_and_load();
  auto mark = std::ranges::lower_bound(marks_, sequence, {}, &Mark::sequence);
  for (; mark != marks_.end() && mark->sequence == sequence; ++mark) {
    const auto list = marking_.find(mark->list);
    if (list != marking_.end() && list->second == target && mark->fingerprint == fingerprint_of(digest())) return true;
  }
  return false;
}

void CarriedLists::prune(const std::function<bool(const ListSummary&)>& gone, std::uint64_t most_records) {
  std::vector<ListSummary> kept;
  std::vector<ShortDigest> removed;
  std::uint64_t records = 0;
  for (const ListSummary& list : summaries()) {
    if (gone(list)) {
      removed.push_back(list.bundle);
    } else {
      kept.push_back(list);
      records += list.records;
    }
  }
  std::ranges::stable_sort(kept, {}, [](const ListSummary& list) { return list.resend_in.has_value(); });
  for (auto list = kept.begin(); records > most_records; ++list) {
    removed.push_back(list->bundle);
    records -= list->records;
  }
  const auto lock = lock_and_load();
  for (const ShortDigest& bundle : removed) {
    auto node = entries_.extract(bundle);
    if (node.empty()) continue;
    end_marks(node.mapped());
    (void)files_.remove(list_path(bundle, node.mapped().summary.carried));
    finished_.push_back(bundle);
    if (finished_.size() > kFinishedKept) finished_.pop_front();
  }
  std::erase_if(marks_, [&](const Mark& mark) { return !marking_.contains(mark.list); });
  if (removed.empty()) return;
  Bytes digests;
  for (const ShortDigest& bundle : finished_) ByteWriter(digests).raw(bundle);
  (void)write_file(directory_ + kFinishedName, digests);
}

}  // namespace holdfast

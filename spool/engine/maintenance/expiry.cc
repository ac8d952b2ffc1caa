#include "spool/engine/maintenance/expiry.h"

#include <algorithm>
#include <set>
#include <utility>

#include "spool/engine/records/record_reader.h"

namespace holdfast {
namespace {

// A power cut loses the running time since the last save. Saves therefore follow each other closely in a young run,
// so that a device that is switched off every few minutes keeps four fifths of each run, and rarely in an old one.
constexpr int kRunShareBetweenSaves = 4;
constexpr Nanoseconds kShortestSavePause = std::chrono::seconds(2);
constexpr Nanoseconds kLongestSavePause = std::chrono::minutes(10);
// Each drop is a synced transaction, so records that expire one after another are gathered.
constexpr int kExpiryShareBetweenDrops = 4;
constexpr Nanoseconds kShortestDropPause = std::chrono::seconds(1);
constexpr Nanoseconds kLongestDropPause = std::chrono::minutes(1);
// Bounds how long one step reads records to learn their subjects.
constexpr std::uint64_t kMaxExpiryReadBytes = std::uint64_t{16} << 20;

constexpr int kAgeErrorShare = 100;
// The records under one mark expire together, so this also limits the rate of transactions.
constexpr Nanoseconds kLeastAgeError = std::chrono::milliseconds(250);

std::set<TargetNumber> target_set(const Manifest& manifest, RouteNumber route) {
  const std::vector<TargetNumber> targets = all_targets(route_of(manifest, route));
  return {targets.begin(), targets.end()};
}

// Appends the records from `first` up to `below` that only the journal has, at most one page of them. Returns the
// sequence below which the list is complete.
Sequence list_journal_page(const StateLock& state, Sequence first, Sequence below, std::vector<PendingRecord>& page) {
  std::size_t listed = 0;
  for (const JournalRecords::Segment& segment : state->custody.records().segments()) {
    auto record = std::ranges::lower_bound(segment.records, first, {}, &JournalRecord::sequence);
    for (; record != segment.records.end() && record->sequence < below; ++record) {
      if (!state->custody.in_custody(*record)) continue;
      if (listed++ == kPage) return record->sequence;
      page.push_back({row_of(*record, {}), false});
    }
  }
  return below;
}

}  // namespace

AgeMarks::AgeMarks(std::vector<AgeMark> saved, Nanoseconds shortest, Nanoseconds longest)
    : marks_(std::move(saved)), least_error_(std::max(shortest / kAgeErrorShare, kLeastAgeError)), longest_(longest) {}

bool AgeMarks::note(Sequence next, Nanoseconds now) {
  if (!marks_.empty() && next <= marks_.back().below) return false;
  if (marks_.size() >= 2 && now - marks_[marks_.size() - 2].running_time <= least_error_) marks_.pop_back();
  marks_.push_back({next, now});
  return true;
}

Sequence AgeMarks::older_than(Nanoseconds age, Nanoseconds now) const {
  const auto younger = std::ranges::upper_bound(marks_, now - age, {}, &AgeMark::running_time);
  return younger == marks_.begin() ? 0 : std::prev(younger)->below;
}

const std::vector<AgeMark>& AgeMarks::thinned(Nanoseconds now) {
  std::vector<AgeMark> kept;
  for (const AgeMark& mark : marks_) {
    const Nanoseconds age = now - mark.running_time;
    if (age >= longest_) kept.clear();
    const Nanoseconds error = std::max(least_error_, age / kAgeErrorShare);
    if (kept.size() >= 2 && mark.running_time - kept[kept.size() - 2].running_time <= error) kept.pop_back();
    kept.push_back(mark);
  }
  marks_ = std::move(kept);
  return marks_;
}

Nanoseconds effective_expiry(const Manifest& manifest, RouteNumber route, const std::vector<RouteNumber>& configured) {
  const Nanoseconds never{0};
  const Nanoseconds own = expiry_of(manifest, route);
  if (own == never || own == kCopyRouteMark) return never;
  std::set<Nanoseconds> offered;
  for (const RouteNumber other : configured) {
    if (target_set(manifest, other) == target_set(manifest, route)) offered.insert(expiry_of(manifest, other));
  }
  if (offered.empty() || offered.contains(own)) return own;
  return offered.contains(never) ? never : std::max(own, *offered.rbegin());
}

void Expiry::set_configured_routes(std::vector<RouteNumber> routes, Spool::RouteFor route_for) {
  configured_ = std::move(routes);
  route_for_ = std::move(route_for);
  enabled_ = std::ranges::any_of(configured_, [&](RouteNumber one) { return expiry_of(manifest_, one).count() > 0; });
  by_route_.clear();
}

// Again whenever the manifest has gained a route.
void Expiry::start() {
  const bool first_time = scans_.empty();
  by_route_.clear();
  scans_.clear();
  for (std::size_t number = 1; number <= manifest_.routes.size(); ++number) {
    by_route_.push_back(effective_expiry(manifest_, static_cast<RouteNumber>(number), configured_));
    if (by_route_.back().count() > 0) scans_[by_route_.back()] = {};
  }
  std::vector<AgeMark> known =
      first_time ? catalog_.lock_index()->age_marks() : marks_.thinned(catalog_.running_time());
  marks_ = AgeMarks(std::move(known), scans_.begin()->first, scans_.rbegin()->first);
}

Result<bool> Expiry::step() {
  if (!enabled_) return false;
  if (by_route_.size() != manifest_.routes.size()) start();
  const Sequence next = storage_.next_sequence();  // before the time, or a later record would be covered (R110)
  const Nanoseconds now = catalog_.running_time();
  marks_changed_ = marks_.note(next, now) || marks_changed_;

  const std::uint64_t rescans = rescan_count(catalog_.lock_state());
  const bool rescan = std::exchange(rescans_, rescans) != rescans;
  bool more = false;
  for (auto& [expiry, scan] : scans_) {
    if (rescan) scan.examined_below = 1;
  }
  for (auto& [expiry, scan] : scans_) {
    const Sequence below = marks_.older_than(expiry, now);
    if (scan.examined_below >= below || now < scan.paused_until) continue;
    const auto unfinished = expire_page(expiry, std::min(below, committed_below(storage_)), scan);
    if (!unfinished) return unfinished.error();
    if (!*unfinished && std::exchange(scan.dropped, false))
      scan.paused_until = now + std::clamp(expiry / kExpiryShareBetweenDrops, kShortestDropPause, kLongestDropPause);
    more = more || *unfinished;
  }
  const Nanoseconds pause =
      std::clamp((saved_at_ - began_) / kRunShareBetweenSaves, kShortestSavePause, kLongestSavePause);
  if (now - saved_at_ >= pause) HOLDFAST_TRY(save_ages());  // (R114)
  return more;
}

Result<bool> Expiry::expire_page(Nanoseconds expiry, Sequence below, Scan& scan) {
  const Sequence examined_below = scan.examined_below;
  std::vector<PendingRecord> page;
  Sequence end = list_journal_page(catalog_.lock_state(), examined_below, below, page);
  const auto limit = static_cast<std::size_t>(std::min<Sequence>(kPage, end - examined_below));
  auto rows = catalog_.lock_index()->list(examined_below - 1, limit);
  if (!rows) return rows.error();
  if (rows->size() == kPage) end = std::min(end, rows->back().sequence + 1);
  for (IndexedRecord& row : *rows) page.push_back({std::move(row), true});
  std::erase_if(page, [&](const PendingRecord& record) {
    const std::size_t place = static_cast<std::size_t>(record.row.route) - 1;
    if (record.row.sequence >= end || place >= by_route_.size()) return true;
    // A record with a shorter expiry is still here if the route of its subject has extended it.
    return by_route_[place] == Nanoseconds(0) || by_route_[place] > expiry;
  });
  if (route_for_) HOLDFAST_TRY(keep_extended(expiry, page, end));
  HOLDFAST_TRY(drop_records(storage_, catalog_, changes_, DropCause::expired, page));
  scan.examined_below = end;
  scan.dropped = scan.dropped || !page.empty();
  return end < below;
}

// Takes the records out of `page` that may wait for longer than `age` now. Lowers `end` if it stops early.
Result<void> Expiry::keep_extended(Nanoseconds age, std::vector<PendingRecord>& page, Sequence& end) {
  std::ranges::sort(page, {}, [](const PendingRecord& record) { return record.row.sequence; });
  std::vector<PendingRecord> expired;
  std::uint64_t bytes = 0;
  for (PendingRecord& record : page) {
    // The configuration does not change within a run, so records of this run are not read.
    if (record.row.sequence < storage_.first_sequence()) {
      if (bytes >= kMaxExpiryReadBytes) {
        end = record.row.sequence;
        break;
      }
      bytes += record.row.size;
      const auto extended = is_extended(record, age);
      if (!extended) return extended.error();
      if (*extended) continue;
    }
    expired.push_back(std::move(record));
  }
  page = std::move(expired);
  return {};
}

// Several [[route]] tables can share a stored route, and a table can change its targets. Only the subject tells which
// one applies to a record now (R131). A record that cannot be read stays, until delivery quarantines it.
Result<bool> Expiry::is_extended(const PendingRecord& record, Nanoseconds age) {
  const auto opened = read_queued_record(storage_, catalog_, record.row.id, record.row.sequence, record.in_file);
  if (!opened && is_spool_failure(opened.error().kind)) return opened.error();
  if (!opened) return true;
  const OpenedBody* whole = std::get_if<OpenedBody>(&*opened);
  const std::optional<RouteNumber> route = whole != nullptr ? route_for_(whole->body.envelope) : std::nullopt;
  const Nanoseconds configured = route ? expiry_of(manifest_, *route) : Nanoseconds(0);
  return configured == Nanoseconds(0) || configured > age;
}

// Catalog::apply stores the running time in the same transaction, so no stored mark is ahead of it (R110).
Result<void> Expiry::save_ages() {
  if (!enabled_ || scans_.empty()) return {};
  const Sequence next = storage_.next_sequence();
  saved_at_ = catalog_.running_time();
  marks_changed_ = marks_.note(next, saved_at_) || marks_changed_;
  const std::vector<AgeMark>& marks = marks_.thinned(saved_at_);
  const bool has_files = catalog_.lock_index()->records() > 0;
  if (!has_files && catalog_.lock_state()->custody.counts().live == 0) return {};
  IndexChange change;
  if (marks_changed_) change.age_marks = marks;
  HOLDFAST_TRY(catalog_.apply(change, Durability::durable));
  marks_changed_ = false;
  return {};
}

}  // namespace holdfast

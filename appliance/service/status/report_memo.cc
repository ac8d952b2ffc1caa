#include "appliance/service/status/report_memo.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include "crypto/digest.h"
#include "forwarder/hub_mark.h"
#include "forwarder/partial_report.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kReportMemoVersion = 1;
constexpr std::size_t kMostKeptMarks = 8;
// A stick can be lost, and a hub can crash before it has saved what it found.
constexpr std::uint64_t kReportsOfEachMark = 2;
// The last mark of a hub that no longer responds is then dropped. The fleet view has long taken note of it.
constexpr std::uint64_t kMostReportsOfAMark = 100;
// Syncing a count is a write of its own. After a few in a row, the hub compares a count that is up to this old.
constexpr Nanoseconds kSyncCountEvery = std::chrono::minutes(10);
constexpr int kCountSyncsInARow = 6;

std::uint32_t memo_key(std::string_view target) {
  return crc32c(as_bytes(target));
}

}  // namespace

ReportMemo::ReportMemo(Spool& spool, const std::vector<std::string>& targets, std::map<std::string, HubScope> scopes)
    : spool_(spool), scopes_(std::move(scopes)) {
  for (const std::string& name : targets)
    targets_[memo_key(name)].count.series = static_cast<std::uint16_t>(memo_key(name) + spool.run().number);
  const Bytes memo = spool.memo();
  VarintReader in(memo);
  if (in.number() != kReportMemoVersion) return;
  while (in.good() && !in.done()) {
    const auto key = static_cast<std::uint32_t>(in.number(UINT32_MAX));
    Target entry{in.number(),           in.number(UINT32_MAX), in.number(INT64_MAX / 1'000'000),
                 in.number(UINT32_MAX), in.number(),           {}};
    for (std::size_t left = in.size(kMostKeptMarks); left > 0; --left)
      entry.marks.push_back({read_mark(in), in.number()});
    if (!in.good()) return;
    if (const auto known = targets_.find(key); known != targets_.end()) {
      entry.count = std::move(known->second.count);
      known->second = std::move(entry);
    } else if (const auto owner = targets_.find(~key); owner != targets_.end()) {
      owner->second.count = {entry.withheld, entry.run, entry.withheld, entry.gone, std::move(entry.marks)};
    }
  }
}

const HubScope& ReportMemo::scope_of(std::string_view target) const {
  static const HubScope kWholeSpool;
  const auto found = scopes_.find(std::string(target));
  return found == scopes_.end() ? kWholeSpool : found->second;
}

bool ReportMemo::share_hub(const std::string& one, const std::string& other) const {
  return std::ranges::count(scope_of(one).siblings, other) + std::ranges::count(scope_of(other).siblings, one) > 0;
}

void ReportMemo::save() {
  VarintWriter out;
  out.number(kReportMemoVersion);
  const auto add = [&](std::uint32_t key, const std::array<std::uint64_t, 5>& numbers,
                       const std::vector<KeptMark>& marks) {
    VarintWriter one;
    one.number(key);
    for (const std::uint64_t number : numbers) one.number(number);
    one.number(marks.size());
    for (const KeptMark& kept : marks) {
      write_mark(kept.mark, one);
      one.number(kept.reports);
    }
    if (out.bytes().size() + one.bytes().size() <= Spool::kMostMemoBytes) out.raw(one.bytes());
  };
  for (const auto& [key, target] : targets_)
    add(key, {target.withheld, target.run, target.monotonic_ms, target.seconds, target.gone}, target.marks);
  for (const auto& [key, target] : targets_)
    add(~key, {target.count.records, target.count.series, 0, 0, target.count.syncing}, target.count.checkpoints);
  spool_.set_memo(out.bytes());
}

void ReportMemo::Count::note_checkpoint(const HubMark& mark) {
  const auto known =
      std::ranges::find_if(checkpoints, [&](const KeptMark& kept) { return kept.mark.is_of_same_run(mark); });
  if (known != checkpoints.end()) {
    if (known->mark.position >= mark.position) return;
    checkpoints.erase(known);
  }
  if (checkpoints.size() >= ConfirmedCount::kMostCheckpoints)
    checkpoints.erase(std::ranges::max_element(checkpoints, {}, &KeptMark::reports));
  checkpoints.push_back({mark});
}

// Only the reports after a later checkpoint count, because the gateway may have been restored just before that.
void ReportMemo::Count::note_reported(const ConfirmedCount& reported) {
  if (reported.checkpoints.empty()) return;
  const std::uint64_t latest = std::ranges::max(reported.checkpoints, {}, &HubMark::position).position;
  for (KeptMark& kept : checkpoints) {
    const bool is_superseded = kept.mark.position < latest && &kept != &checkpoints.back();
    if (is_superseded && std::ranges::count(reported.checkpoints, kept.mark) > 0) ++kept.reports;
  }
  std::erase_if(checkpoints, [](const KeptMark& kept) { return kept.reports >= kReportsOfEachMark; });
}

void ReportMemo::note_receipt(std::string_view target, std::span<const Outcome> outcomes, Path path) {
  std::optional<HubMark> received;
  std::uint64_t added = 0, confirmed = 0;
  for (const Outcome& outcome : outcomes) {
    if (is_accepted(outcome)) ++confirmed;
    if (outcome.mark) received = outcome.mark;
    if (outcome.mark && !outcome.is_repeat_at_hub) ++added;
  }
  const std::lock_guard lock(mutex_);
  const auto found = targets_.find(memo_key(target));
  if (confirmed == 0 || found == targets_.end()) return;
  found->second.count.records += confirmed;
  if (received && received->is_checkpoint()) {
    found->second.count.note_checkpoint(*received);
  } else if (received) {
    keep_mark(found->second.marks, *received, added, path);
  }
  save();
}

void ReportMemo::sync_counts(Nanoseconds now) {
  const std::lock_guard lock(mutex_);
  const auto is_durable = [](const auto& entry) { return entry.second.count.durable == entry.second.count.records; };
  if (std::ranges::all_of(targets_, is_durable) || syncs_spent_until_ >= now + kCountSyncsInARow * kSyncCountEvery)
    return;
  syncs_spent_until_ = std::max(syncs_spent_until_, now) + kSyncCountEvery;
  // The memo must change, because the spool does not sync one that it has already written lazily.
  for (auto& [key, target] : targets_) target.count.syncing = target.count.records;
  save();
  if (!spool_.sync_memo()) return;
  for (auto& [key, target] : targets_) target.count.durable = target.count.records;
}

void ReportMemo::keep_mark(std::vector<KeptMark>& marks, HubMark mark, std::uint64_t added, Path path) {
  const auto known = std::ranges::find_if(marks, [&](const KeptMark& kept) { return kept.mark.is_of_same_run(mark); });
  const auto highest = std::ranges::max_element(
      marks, {}, [&](const KeptMark& kept) { return std::pair(kept.mark.hub == mark.hub, kept.mark.records); });
  if (known != marks.end()) {
    const HubMark before = known->mark;
    if (std::tie(mark.position, mark.records) <= std::tie(before.position, before.records)) return;
    const bool continues = mark.position > before.position && before.records == highest->mark.records;
    mark.records = std::max(mark.records, before.records + (continues ? added : 0));
    marks.erase(known);
  } else if (highest != marks.end() && highest->mark.hub == mark.hub && mark.records < highest->mark.records + added) {
    // The hub has crashed or was restored, and may have forgotten the reports of that mark. Or the receipt is old.
    highest->reports = 0;
    if (path == Path::link || mark.position > highest->mark.position) mark.records = highest->mark.records + added;
  } else if (highest != marks.end() && highest->mark.hub != mark.hub) {
    // It may have been rebuilt, with a fleet view that has seen none of the other marks.
    for (KeptMark& kept : marks) kept.reports = 0;
  }
  marks.push_back({mark});
  if (marks.size() > kMostKeptMarks) marks.erase(std::ranges::max_element(marks, {}, &KeptMark::reports));
}

void ReportMemo::complete(std::string_view target, DeviceHealth& report) const {
  const std::lock_guard lock(mutex_);
  const auto found = targets_.find(memo_key(target));
  if (!report.totals || found == targets_.end()) return;
  SpoolTotals& totals = *report.totals;
  totals.spool = static_cast<std::uint32_t>(spool_.run().spool);
  totals.gone += found->second.withheld;
  for (const std::string& sibling : scope_of(target).siblings) totals.gone += targets_.at(memo_key(sibling)).withheld;
  const Count& count = found->second.count;
  ConfirmedCount confirmed{static_cast<std::uint16_t>(count.series), count.records, count.durable};
  confirmed.checkpoints.reserve(count.checkpoints.size());
  for (const KeptMark& kept : count.checkpoints) confirmed.checkpoints.push_back(kept.mark);
  totals.confirmed = std::move(confirmed);
  // Those that a hub may not have seen come first, the oldest first. The latest ones fill the rest.
  std::vector<KeptMark> marks = found->second.marks;
  const auto reported = std::stable_partition(marks.begin(), marks.end(),
                                              [](const KeptMark& kept) { return kept.reports < kReportsOfEachMark; });
  std::ranges::stable_sort(marks.begin(), reported, {}, &KeptMark::reports);
  std::reverse(reported, marks.end());
  for (const KeptMark& kept : marks) {
    if (totals.marks.size() < SpoolTotals::kMostMarks) {
      totals.marks.push_back(kept.mark);
    } else if (kept.reports == 0) {
      note_undated_input(totals);
    }
  }
}

void ReportMemo::note_reported(std::string_view name, const DeviceHealth& report) {
  const std::lock_guard lock(mutex_);
  const auto found = targets_.find(memo_key(name));
  if (!report.totals || !report.stamp || found == targets_.end()) return;
  Target& target = found->second;
  target.run = report.stamp->run;
  target.monotonic_ms = report.stamp->monotonic_ms;
  target.seconds = report.totals->knows_time ? static_cast<std::uint64_t>(report.totals->made_at.count()) : 0;
  target.gone = report.totals->gone;
  target.was_partial = omits_undated_input(*report.totals);
  if (report.totals->confirmed) target.count.note_reported(*report.totals->confirmed);
  std::vector<KeptMark>& marks = target.marks;
  for (KeptMark& kept : marks) kept.reports += std::ranges::count(report.totals->marks, kept.mark) > 0 ? 1U : 0U;
  for (auto kept = marks.begin(); kept != marks.end();) {
    const auto replaces = [&](const KeptMark& other) {
      return other.mark.hub == kept->mark.hub &&
             (other.mark.records > kept->mark.records || (other.mark.records == kept->mark.records && &other > &*kept));
    };
    const bool is_spent = (kept->reports >= kReportsOfEachMark && std::ranges::any_of(marks, replaces)) ||
                          (kept->reports >= kMostReportsOfAMark && &*kept != &marks.back());
    kept = is_spent ? marks.erase(kept) : std::next(kept);
  }
  save();
}

Result<void> ReportMemo::note_withheld(std::string_view target, std::uint64_t records) {
  const std::lock_guard lock(mutex_);
  const auto found = targets_.find(memo_key(target));
  if (found == targets_.end() || records == 0) return {};
  found->second.withheld += records;
  save();
  return unless_full(spool_.sync_memo());
}

void ReportMemo::carry_over(std::string_view target, std::uint64_t records) {
  const std::lock_guard lock(mutex_);
  const auto found = targets_.find(memo_key(target));
  if (found == targets_.end() || records <= found->second.withheld) return;
  found->second.withheld = records;
  save();
}

bool ReportMemo::is_due(std::string_view name, const DeviceHealth& now, const TimeSource* times) const {
  const std::lock_guard lock(mutex_);
  const auto found = targets_.find(memo_key(name));
  if (!now.totals || found == targets_.end()) return false;
  const Target& last = found->second;
  if (last.run == 0 || last.gone != now.totals->gone || (last.was_partial && !omits_undated_input(*now.totals)))
    return true;
  const RunTime at{static_cast<std::uint32_t>(last.run), std::chrono::milliseconds(last.monotonic_ms)};
  if (const auto since = times != nullptr ? times->time_since(at) : std::nullopt) return *since >= kReportEvery;
  if (last.seconds == 0 || !now.totals->knows_time) return true;
  return std::chrono::abs(now.totals->made_at - std::chrono::seconds(last.seconds)) >= kReportEvery;
}

}  // namespace holdfast

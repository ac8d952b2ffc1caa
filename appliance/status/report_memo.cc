#include "appliance/status/report_memo.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "crypto/digest.h"
#include "forwarder/hub_mark_codec.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kReportMemoVersion = 1;
constexpr std::size_t kMostKeptMarks = 8;
// A stick can be lost, and a hub can crash before it has saved what it found.
constexpr std::uint64_t kReportsOfEachMark = 2;
// The last mark of a hub that no longer responds is then dropped. The fleet view has long taken note of it.
constexpr std::uint64_t kMostReportsOfAMark = 100;

std::uint32_t memo_key(std::string_view target) {
  return crc32c(as_bytes(target));
}

}  // namespace

ReportMemo::ReportMemo(Spool& spool, const std::vector<std::string>& targets) : spool_(spool) {
  for (const std::string& name : targets) targets_[memo_key(name)];
  const Bytes memo = spool.memo();
  VarintReader in(memo);
  if (in.number() != kReportMemoVersion) return;
  while (in.good() && !in.done()) {
    const auto known = targets_.find(static_cast<std::uint32_t>(in.number(UINT32_MAX)));
    Target target{in.number(),           in.number(UINT32_MAX), in.number(INT64_MAX / 1'000'000),
                  in.number(UINT32_MAX), in.number(),           {}};
    for (std::size_t left = in.size(kMostKeptMarks); left > 0; --left)
      target.marks.push_back({read_mark(in), in.number()});
    if (in.good() && known != targets_.end()) known->second = std::move(target);
  }
}

void ReportMemo::save() {
  VarintWriter out;
  out.number(kReportMemoVersion);
  for (const auto& [key, target] : targets_) {
    VarintWriter one;
    for (const std::uint64_t number : {std::uint64_t{key}, target.withheld, target.run, target.monotonic_ms,
                                       target.seconds, target.gone, std::uint64_t{target.marks.size()}})
      one.number(number);
    for (const KeptMark& kept : target.marks) {
      write_mark(kept.mark, one);
      one.number(kept.reports);
    }
    if (out.bytes().size() + one.bytes().size() <= Spool::kMostMemoBytes) out.raw(one.bytes());
  }
  spool_.set_memo(out.bytes());
}

void ReportMemo::note_receipt(std::string_view target, std::span<const Outcome> outcomes, Path path) {
  std::optional<HubMark> received;
  std::uint64_t added = 0;
  for (const Outcome& outcome : outcomes) {
    if (outcome.mark) received = outcome.mark;
    if (outcome.mark && !outcome.is_repeat_at_hub) ++added;
  }
  const std::lock_guard lock(mutex_);
  const auto found = targets_.find(memo_key(target));
  if (!received || found == targets_.end()) return;
  HubMark mark = *received;
  std::vector<KeptMark>& marks = found->second.marks;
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
  save();
}

void ReportMemo::complete(std::string_view target, DeviceHealth& report) const {
  const std::lock_guard lock(mutex_);
  const auto found = targets_.find(memo_key(target));
  if (!report.totals || found == targets_.end()) return;
  SpoolTotals& totals = *report.totals;
  totals.spool = static_cast<std::uint32_t>(spool_.run().spool);
  totals.gone += found->second.withheld;
  // Those that a hub may not have seen come first, the oldest first. The latest ones fill the rest.
  std::vector<KeptMark> marks = found->second.marks;
  const auto reported = std::stable_partition(marks.begin(), marks.end(),
                                              [](const KeptMark& kept) { return kept.reports < kReportsOfEachMark; });
  std::ranges::stable_sort(marks.begin(), reported, {}, &KeptMark::reports);
  std::reverse(reported, marks.end());
  for (const KeptMark& kept : marks) {
    if (totals.marks.size() < SpoolTotals::kMostMarks) {
      totals.marks.push_back(kept.mark);
    } else {
      totals.is_partial = totals.is_partial || kept.reports == 0;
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
  target.was_partial = report.totals->is_partial;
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
  if (last.run == 0 || last.gone != now.totals->gone || (last.was_partial && !now.totals->is_partial)) return true;
  const RunTime at{static_cast<std::uint32_t>(last.run), std::chrono::milliseconds(last.monotonic_ms)};
  if (const auto since = times != nullptr ? times->time_since(at) : std::nullopt) return *since >= kReportEvery;
  if (last.seconds == 0 || !now.totals->knows_time) return true;
  return std::chrono::abs(now.totals->made_at - std::chrono::seconds(last.seconds)) >= kReportEvery;
}

}  // namespace holdfast

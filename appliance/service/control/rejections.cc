#include "appliance/service/control/rejections.h"

#include <algorithm>
#include <utility>

#include "appliance/base/json.h"
#include "crypto/frame.h"
#include "forwarder/delivery/fault_report.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostRejections = 1000;  // for each target; a page of `spool list`
constexpr std::size_t kMostRejectionTextBytes = 1024;
constexpr std::size_t kMostRejectionsFileBytes = std::size_t{16} << 20;  // it is read whole
// The file is written whole, so a target that rejects everything would otherwise wear the disk.
constexpr Nanoseconds kSavePausePerRejection = std::chrono::seconds(1);

}  // namespace

Rejections::Rejections(Spool& spool, FileSystem& state_directory, const SecretKey& spool_key)
    : spool_(spool),
      directory_(state_directory),
      key_(spool_key.derive("holdfast/1 rejections")),
      namer_(spool_key.derive("holdfast/1 rejections header")) {
  load();
  forget_settled(true);
}

void Rejections::load() {
  const auto bytes = read_file(directory_, kRejectionsFile, kMostRejectionsFileBytes);
  has_file_ = bytes.ok() || bytes.error().kind != ErrorKind::not_found;
  if (!bytes) return;
  const auto header = read_header(*bytes, namer_);
  if (!header) return;
  const auto body = open_frame(*header, *bytes, key_, namer_);
  if (!body) return;
  const Json saved = parse_json(as_text(*body)).value_or(Json());
  for (const TargetStatus& target : spool_.status().targets) {
    for (const Json& one : saved.list()) {
      const bool is_refusal = one["refused_by"].text() == target.name;
      if (!is_refusal && one["target"].text() != target.name) continue;
      const auto number = [&](const char* key) { return static_cast<std::int64_t>(one[key].number()); };
      const Sequence sequence = one["sequence"].count();
      entries_[target.number][sequence] = {
          {target.number, sequence, one["id"].text(), one["error"].text(), one["target_said"].text(),
           one["count"].count(), number("retried_in"), is_refusal},
          true};
      charges_[target.number] = {number("period"), number("period_bytes")};
    }
  }
}

void Rejections::note(TargetNumber target, const DueRecord& record, const Outcome& outcome, RetryCharge charge) {
  LastRejection rejection{target, record.sequence, record.id().short_hex(), rejection_error(outcome),
                          outcome.words.substr(0, kMostRejectionTextBytes)};
  if (outcome.kind != OutcomeKind::rejected) {
    rejection.error =
        outcome.response.empty() ? std::string(outcome.state) : outcome.response.text() + ", " + outcome.state;
    return note_refusal(std::move(rejection));
  }
  const std::lock_guard lock(mutex_);
  auto& entries = entries_[target];
  Entry& entry = entries[record.sequence];
  const LastRejection& last = entry.rejection;
  entry.is_new = entry.is_new || last.is_refusal;
  const std::uint64_t before = last.id == rejection.id ? last.count : 0;
  const bool is_charged = before >= kQuickAttempts && charge.period >= 0;
  rejection.count = std::min<std::uint64_t>(before + 1, kQuickAttempts);
  rejection.retried_in = is_charged ? charge.period : last.retried_in;
  if (RetryCharge& sum = charges_[target]; is_charged)
    sum = {charge.period, charge.bytes + (sum.period == charge.period ? sum.bytes : 0)};
  if (is_charged || before != rejection.count || last.error != rejection.error ||
      last.target_said != rejection.target_said)
    entry.is_saved = false;
  entry.rejection = std::move(rejection);
  keep_within_limit(entries);
}

void Rejections::note_refusal(LastRejection refusal) {
  refusal.is_refusal = true;
  const std::lock_guard lock(mutex_);
  charges_.try_emplace(refusal.target);
  auto& entries = entries_[refusal.target];
  Entry& entry = entries[refusal.sequence];
  const LastRejection& last = entry.rejection;
  if (last.id == refusal.id && !last.is_refusal) return;
  if (last.id != refusal.id || last.error != refusal.error || last.target_said != refusal.target_said)
    entry.is_saved = false;
  entry.rejection = std::move(refusal);
  entry.refusal_number = ++refusals_;
  keep_within_limit(entries);
}

void Rejections::keep_within_limit(std::map<Sequence, Entry>& entries) {
  if (entries.size() <= kMostRejections) return;
  const auto stalest = std::ranges::min_element(entries, {}, [](const auto& one) {
    return one.second.rejection.is_refusal ? one.second.refusal_number : UINT64_MAX;
  });
  entries.erase(stalest->second.rejection.is_refusal ? stalest : std::prev(entries.end()));
}

PastRejections Rejections::past(TargetNumber target, const DueRecord& record) const {
  const std::lock_guard lock(mutex_);
  const auto entries = entries_.find(target);
  if (entries == entries_.end()) return {};
  const auto entry = entries->second.find(record.sequence);
  if (entry == entries->second.end() || entry->second.rejection.id != record.id().short_hex()) return {};
  return {entry->second.rejection.count, entry->second.rejection.retried_in, charges_.at(target)};
}

void Rejections::renew_retry_share(const std::string& target) {
  for (const TargetStatus& known : spool_.status().targets) {
    if (known.name != target) continue;
    const std::lock_guard lock(mutex_);
    charges_[known.number] = {};
    for (auto& [sequence, entry] : entries_[known.number]) {
      entry.rejection.retried_in = -1;
      entry.is_saved = false;
    }
  }
}

std::vector<LastRejection> Rejections::of(const RecordSummary& record) const {
  std::vector<LastRejection> found;
  const std::lock_guard lock(mutex_);
  for (const auto& [target, entries] : entries_) {
    const auto entry = entries.find(record.sequence);
    if (entry == entries.end() || std::ranges::count(record.waiting, target) == 0) continue;
    if (entry->second.rejection.id == record.id.short_hex()) found.push_back(entry->second.rejection);
  }
  return found;
}

std::vector<RejectionView> Rejections::views() const {
  std::vector<RejectionView> views;
  const std::lock_guard lock(mutex_);
  for (const auto& [target, entries] : entries_) {
    const auto first = std::ranges::find_if(entries, [](const auto& one) { return !one.second.rejection.is_refusal; });
    if (first == entries.end()) continue;
    const LastRejection& oldest = first->second.rejection;
    views.push_back({target, oldest.id, oldest.error});
  }
  return views;
}

// Unless `thoroughly`, it stops at each target's oldest record that is still queued.
void Rejections::forget_settled(bool thoroughly) {
  std::unique_lock lock(mutex_);
  for (auto& [target, entries] : entries_) {  // no target is ever erased
    for (auto entry = entries.begin(); entry != entries.end();) {
      const Sequence sequence = entry->first;
      lock.unlock();
      const auto gone = spool_.no_longer_due(target, {&sequence, 1});
      lock.lock();
      if (!gone || (gone->empty() && !thoroughly)) break;
      if (!gone->empty()) entries.erase(sequence);
      entry = entries.upper_bound(sequence);
    }
  }
}

void Rejections::maintain(Nanoseconds now) {
  forget_settled(false);
  if (now >= next_save_) next_save_ = now + kSavePausePerRejection * static_cast<std::int64_t>(save(false));
}

void Rejections::close() {
  forget_settled(false);
  save(true);
}

// Most rejections are final a moment later, so a new one alone is no reason to write.
std::size_t Rejections::save(bool also_for_new) {
  std::unique_lock lock(mutex_);
  bool is_due = false, is_empty = true;
  for (auto& [target, entries] : entries_) {
    is_empty = is_empty && entries.empty();
    for (auto& [sequence, entry] : entries) {
      const bool is_new = std::exchange(entry.is_new, false);
      is_due = is_due || (!entry.is_saved && (also_for_new || (!is_new && !entry.rejection.is_refusal)));
    }
  }
  lock.unlock();
  if (is_empty && std::exchange(has_file_, false)) (void)directory_.remove(kRejectionsFile);
  if (!is_due) return 0;
  forget_settled(true);
  std::vector<LastRejection> all;
  lock.lock();
  for (auto& [target, entries] : entries_) {
    for (auto& [sequence, entry] : entries) {
      entry.is_saved = true;
      all.push_back(entry.rejection);
    }
  }
  const auto charges = charges_;
  lock.unlock();
  const auto fields = [&](const LastRejection& one) {
    return Json::Fields{{one.is_refusal ? "refused_by" : "target", spool_.target_name(one.target)},
                        {"sequence", one.sequence},
                        {"id", one.id},
                        {"error", one.error},
                        {"target_said", one.target_said},
                        {"count", one.count},
                        {"retried_in", one.retried_in},
                        {"period", charges.at(one.target).period},
                        {"period_bytes", charges.at(one.target).bytes}};
  };
  has_file_ = true;
  (void)write(json_text(json_list(all, fields)));
  return all.size();
}

Result<void> Rejections::write(const std::string& body) {
  if (sealed_frame_size(body.size()) > kMostRejectionsFileBytes) return Error{ErrorKind::full, "too many rejections"};
  FrameHeader header;
  header.kind = FrameKind::note;
  header.data_key_id = 1;
  Bytes frame;
  seal_frame(header, as_bytes(body), key_, namer_, frame);
  return replace_file(directory_, kRejectionsFile, frame, FileSync::content_and_name);
}

}  // namespace holdfast

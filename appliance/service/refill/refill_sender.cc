#include "appliance/service/refill/refill_sender.h"

#include <utility>

#include "appliance/service/status/spool_use.h"
#include "crypto/digest.h"
#include "forwarder/encoding/file_piece.h"

namespace holdfast {
namespace {

constexpr Priority kPriorityOfCopies = kPriorities - 1;
// Of one read. They bound the memory, and the time for which the target gets no new record.
constexpr std::size_t kRefillPageRecords = 8192, kRefillPageBytes = std::size_t{4} << 20;
// Copies must neither pause the intake nor cause an eviction.
constexpr double kFullestForCopies = 0.8;
constexpr std::uint64_t kWindowsPerFreeSpace = 4;
constexpr std::uint64_t kMostQuarantinedCopies = 1000;                // a full quarantine would block new messages
constexpr Nanoseconds kRecountCopiesEvery = std::chrono::minutes(1);  // a damaged copy leaves without notice

std::optional<Piece> piece_in(const DueRecord& record) {
  return is_piece(record.envelope) ? parse_piece(record.envelope) : std::nullopt;
}

std::string refilled_file_key(const DueRecord& record, const Piece& piece) {
  return piece.file.id + record.site("");
}

std::uint64_t loss_mark_of(const SpoolStatus& spool) {
  return (std::uint64_t{crc32c(as_bytes(spool.era))} << 32) + spool.totals.lost;
}

// A copy that needs most of the share could wait for ever, so it starts while half of the share is left (K5).
bool fits_budget_alone(std::size_t bytes, const CopyAllowance& allowance) {
  const std::int64_t cost = allowance.cost ? allowance.cost(bytes) : 0;
  return cost <= allowance.left || (cost > allowance.share / 4 * 3 && allowance.left > allowance.share / 2);
}

// At least one.
std::size_t records_within_budget(std::span<const DueRecord> records, const CopyAllowance& allowance) {
  if (!allowance.cost) return records.size();
  std::int64_t left = std::min(allowance.left, allowance.window_cost);
  std::size_t count = 0;
  for (; count < records.size(); ++count) {
    left -= allowance.cost(records[count].bytes);
    if (left < 0) break;
  }
  return std::max<std::size_t>(count, 1);
}

// K4. It has no position in a stream, because the ledger would take it for a redelivery.
Arrival copy_of(DueRecord record, RefillId id, RouteNumber route, const std::string& own_site) {
  Provenance first{record.site(own_site), record.first_accepted()};
  Arrival copy;
  copy.identity = {copy_key(id, record.priority, first.accepted.sequence, record.key), Strategy::message_id};
  copy.envelope = std::move(record.envelope);
  copy.envelope.provenance = std::move(first);
  copy.route = route;
  copy.priority = kPriorityOfCopies;
  return copy;
}

}  // namespace

// A cancelled file needs none.
bool RefilledFiles::FileSeen::has_data() const {
  return is_cancelled || std::ranges::find(pieces, false) == pieces.end();
}

void RefilledFiles::note(const DueRecord& record) {
  const auto piece = piece_in(record);
  if (!piece) return;
  FileSeen& file = files_[refilled_file_key(record, *piece)];
  file.pieces.resize(piece->file.count());
  if (piece->kind == PieceKind::data) file.pieces[piece->number - 1] = true;
  file.has_end = file.has_end || piece->kind == PieceKind::end;
  file.is_cancelled = file.is_cancelled || piece->kind == PieceKind::cancel;
}

bool RefilledFiles::are_all_whole() const {
  return std::ranges::all_of(files_, [](const auto& entry) {
    return entry.second.has_data() && (entry.second.has_end || entry.second.is_cancelled);
  });
}

bool RefilledFiles::lacks_data_for(const DueRecord& record) const {
  const auto piece = piece_in(record);
  const auto file = piece ? files_.find(refilled_file_key(record, *piece)) : files_.end();
  return file != files_.end() && !file->second.has_data();
}

bool RefilledFiles::is_early_end(const DueRecord& record) const {
  const auto piece = piece_in(record);
  if (!piece || piece->kind != PieceKind::end) return false;
  const auto file = files_.find(refilled_file_key(record, *piece));
  return file == files_.end() || !file->second.has_data();
}

// A record without a route may have been the target's, under a source or subject that has since been renamed.
Result<KeptPage> RefillSender::read_page(KeptCursor& cursor, std::size_t records, std::size_t bytes) {
  KeptQuery query = query_;
  query.horizon_is_gap = was_within_horizon_;
  query.accepts = [&](const DueRecord& record) {
    if (query_.accepts && !query_.accepts(record)) return false;
    const std::optional<bool> is_routed = routing_(record.envelope);
    if (!is_routed) cursor.has_gap = true;
    return is_routed.value_or(false);
  };
  return spool_.read_kept(query, cursor, records, bytes);
}

Result<void> RefillSender::count(StoredRefill& refill) {
  count_cursor_.after = std::max(count_cursor_.after, refill.cursor.after);
  const auto page = read_page(count_cursor_, kRefillPageRecords, kRefillPageBytes);
  if (!page) return page.error();
  refill.is_too_early = refill.is_too_early || page->meets_horizon;
  counted_ += page->records.size();
  for (const DueRecord& record : page->records) counted_files_.note(record);
  if (!page->is_last) return {};
  refill.total = counted_;
  if (!counted_files_.are_all_whole()) refill.cursor.has_gap = true;  // K10
  return {};
}

Result<RefillStep> RefillSender::step(StoredRefill& refill, const CopyAllowance& allowance) {
  wait_ = RefillWait::none;
  // The hub may already have delivered a record whose receipt is lost or on a stick, and would drop its resend.
  if (refill.is_from_hub && !refill.total && !allowance.has_only_refused) {
    const auto oldest = spool_.oldest_due(query_.target);
    if (!oldest) return oldest.error();
    if (oldest->value_or(refill.below) < refill.below) return RefillStep::waits;
  }
  if (!refill.total) {
    HOLDFAST_TRY(count(refill));
    return RefillStep::continues;
  }
  if (refill.state == RefillState::waiting) {
    if (allowance.records == 0) return RefillStep::waits;
    refill.state = RefillState::sending;
    is_first_sender_ = true;
    refill.loss_mark = loss_mark_of(spool_.status());
    recounted_at_ = clock_.monotonic();
    return RefillStep::continues;
  }
  if (needs_recount(allowance)) HOLDFAST_TRY(recount(refill));
  if (refill.is_read) return queued_ == 0 ? end(refill) : RefillStep::waits;
  // Copies that have failed stay in the window, and the rest of it can show that the target works.
  if (queued_ >= allowance.records) return RefillStep::waits;
  // The allowance knows nothing of the copies that wait in a held lane.
  CopyAllowance rest = allowance;
  if (rest.cost)
    rest.left -= static_cast<std::int64_t>(queued_) * rest.cost(static_cast<std::size_t>(copy_space_.average_bytes()));
  return commit_window(refill, rest);
}

void RefillSender::note_settled(StoredRefill& refill, const Outcome& outcome) {
  queued_ -= std::min<std::uint64_t>(queued_, 1);
  copy_space_.note_settled(clock_.monotonic());
  if (is_accepted(outcome)) refill.sent = std::min(refill.sent + 1, refill.committed);
  if (outcome.kind == OutcomeKind::duplicate) ++refill.already_there;
}

RefillSender::Space RefillSender::free_space(const StoredRefill& refill) const {
  ApplianceStatus status;
  status.spool = spool_.status();
  status.max_bytes = options_.limits.max_bytes;
  status.max_records = options_.limits.max_records;
  status.min_free_bytes = options_.limits.min_free_bytes;
  if (spool_fill(status) >= kFullestForCopies) return {};
  const std::uint64_t failed = refill.committed - std::min(refill.committed, refill.sent + queued_);
  if (std::min(failed, status.spool.quarantined) >= kMostQuarantinedCopies ||
      (failed > 0 && status.spool.quarantine_bytes > options_.limits.quarantine_max_bytes / 2))
    return {};
  const std::uint64_t unused = capacity_bytes(status) - status.spool.disk_bytes;
  return {(status.max_records - status.spool.in_custody) / kWindowsPerFreeSpace + 1, unused / kWindowsPerFreeSpace,
          copy_space_.left(unused, status.spool.kept.bytes, queued_, clock_.monotonic())};
}

bool RefillSender::needs_recount(const CopyAllowance& allowance) const {
  if (!recounted_at_) return true;
  return queued_ > 0 && allowance.records > 0 &&
         (spool_.removals() != removals_ || clock_.monotonic() - *recounted_at_ >= kRecountCopiesEvery);
}

// The spool's account decides, because counts in memory miss what a crash, an eviction or an operator has done.
Result<void> RefillSender::recount(StoredRefill& refill) {
  removals_ = spool_.removals();
  recounted_at_ = clock_.monotonic();
  HOLDFAST_TRY(spool_.sync_settlements());
  auto all = spool_.held_copies();
  if (!all) return all.error();
  const HeldCopies held = (*all)[refill.id];
  queued_ = held.waiting;
  const std::uint64_t unsent = held.waiting + held.quarantined + spool_.dropped_copies(refill.id);
  refill.sent = refill.committed - std::min(refill.committed, unsent);
  refill.may_have_lost_copies = all->contains(0) || loss_mark_of(spool_.status()) != refill.loss_mark;
  return {};
}

Result<RefillStep> RefillSender::commit_window(StoredRefill& refill, const CopyAllowance& allowance) {
  const Space space = free_space(refill);
  const auto next_must_wait = [&] {
    if (next_bytes_ > space.bytes) wait_ = RefillWait::space;
    if (next_bytes_ > 0 && !fits_budget_alone(next_bytes_, allowance)) wait_ = RefillWait::budget;
    return wait_ != RefillWait::none;
  };
  if (next_must_wait() || (space.bytes > 0 && space.beside_kept == 0)) return RefillStep::waits;
  const auto records = std::min<std::uint64_t>(allowance.records - queued_, std::max<std::uint64_t>(space.records, 1));
  const auto bytes = std::min<std::uint64_t>({allowance.bytes, space.bytes, space.beside_kept, kRefillPageBytes});
  KeptCursor cursor = refill.cursor;
  was_within_horizon_ = was_within_horizon_ || !refill.is_too_early;
  auto page = read_page(cursor, static_cast<std::size_t>(records), static_cast<std::size_t>(bytes));
  if (!page) return page.error();
  if (page->meets_horizon && !cursor.has_gap) refill.is_too_early = true;  // nothing was removed (K16)
  const std::span<DueRecord> found = page->records;
  next_bytes_ = found.empty() ? 0 : found.front().bytes;
  if (next_must_wait()) return RefillStep::waits;
  next_bytes_ = 0;
  if (queued_ > 0 && !found.empty() && copy_space_.average_bytes() == 0) {
    copy_space_.note_committed(found.front().bytes);  // it stands for the copies of an earlier run
    return RefillStep::continues;
  }
  const std::size_t taken = found.empty() ? 0 : records_within_budget(found, allowance);
  if (taken < found.size()) cursor.after = found[taken - 1].sequence;
  for (const DueRecord& record : found.first(taken)) sent_files_.note(record);
  const std::size_t copied = cursor.has_gap || refill.is_too_early ? leave_out_cut_files(found.first(taken)) : taken;
  if (copied > 0) HOLDFAST_TRY(commit(refill.id, found.first(copied)));
  refill.cursor = cursor;
  refill.is_read = page->is_last && taken == found.size();
  refill.committed += copied;
  refill.total = std::max(refill.total.value_or(0), refill.committed);
  return copied > 0 ? RefillStep::committed : RefillStep::continues;
}

// K10. A closing piece without its data would wait for ever, and the refill would never end. Returns the number of
// other records, which it moves to the front.
std::size_t RefillSender::leave_out_cut_files(std::span<DueRecord> records) {
  const auto left_out = std::ranges::remove_if(records, [&](const DueRecord& record) {
    return counted_files_.lacks_data_for(record) || sent_files_.is_early_end(record);
  });
  return records.size() - left_out.size();
}

Result<void> RefillSender::commit(RefillId id, std::span<DueRecord> records) {
  const auto route = spool_.copy_route({query_.target});
  if (!route) return route.error();
  std::vector<Arrival> copies;
  copies.reserve(records.size());
  for (const DueRecord& record : records) copy_space_.note_committed(record.bytes);
  for (DueRecord& record : records)
    copies.emplace_back(copy_of(std::move(record), id, *route, spool_.site())).is_new = is_first_sender_;
  const auto verdicts = spool_.put_batch(copies);
  if (!verdicts) return verdicts.error();
  if (!std::ranges::all_of(*verdicts, &Verdict::taken))
    return Error{ErrorKind::full, "a refill cannot go on, because the quarantine is full"};
  const auto added = static_cast<std::size_t>(std::ranges::count(*verdicts, VerdictKind::accepted, &Verdict::kind));
  queued_ += added;
  if (added < copies.size()) recounted_at_.reset();  // an earlier run may have sent the others
  return {};
}

Result<RefillStep> RefillSender::end(StoredRefill& refill) {
  HOLDFAST_TRY(recount(refill));
  if (queued_ > 0) return RefillStep::waits;
  if (refill.is_too_early && refill.committed < refill.total) refill.cursor.has_gap = true;
  const bool is_whole = !refill.lacks_copies() && !refill.is_too_early;
  refill.state = is_whole ? RefillState::done : RefillState::incomplete;
  if (is_whole) refill.total = refill.sent;  // the routes may have changed since the count
  return RefillStep::ended;
}

}  // namespace holdfast

#include "spool/ledger/ledger.h"

#include <algorithm>

#include "spool/ledger/id_ledger.h"
#include "spool/ledger/position_ledger.h"

namespace holdfast {

Ledger::Ledger(Database& database, std::unique_ptr<PositionLedger> positions, std::unique_ptr<IdLedger> ids)
    : database_(database), positions_(std::move(positions)), ids_(std::move(ids)) {}
Ledger::~Ledger() = default;

Result<std::unique_ptr<Ledger>> Ledger::open(Database& database) {
  auto positions = PositionLedger::open(database);
  if (!positions.ok()) return positions.error();
  auto ids = IdLedger::open(database);
  if (!ids.ok()) return ids.error();
  return std::unique_ptr<Ledger>(new Ledger(database, *std::move(positions), *std::move(ids)));
}

Result<void> Ledger::remember(const LedgerBatch& batch, Nanoseconds now) {
  for (const auto& [stream, of_stream] : batch.positions())
    HOLDFAST_TRY(positions_->remember(stream, {of_stream.begin(), of_stream.end()}));
  return batch.ids().empty() ? Result<void>{} : ids_->remember(batch.ids(), now);
}

void Ledger::keep() {
  positions_->keep();
  ids_->keep();
}
void Ledger::undo() {
  positions_->undo();
  ids_->undo();
}

// One lazy transaction around `work`. What it forgets may come back after a power cut, and is forgotten again.
template <typename Work>
Result<bool> Ledger::alone(Work work) {
  HOLDFAST_TRY(database_.begin(Durability::lazy));
  auto more = work();
  if (auto committed = database_.commit_or_roll_back(more.ok() ? Result<void>() : more.error()); !committed.ok()) {
    undo();
    return committed.error();
  }
  keep();
  return more;
}

bool Ledger::maybe_seen(const RecordId& id, const std::optional<StreamPosition>& position) const {
  return position ? positions_->maybe_seen(*position) : ids_->maybe_seen(prefix_of(id));
}

Result<std::optional<Seen>> Ledger::find(const RecordId& id, const std::optional<StreamPosition>& position) {
  const auto seen = [](const auto& found) -> Result<std::optional<Seen>> {
    if (!found.ok()) return found.error();
    return *found ? std::optional(Seen{(*found)->content, (*found)->record}) : std::nullopt;
  };
  return position ? seen(positions_->find(*position)) : seen(ids_->find(prefix_of(id)));
}

Result<std::optional<Seen>> Ledger::find_by_start(const RecordId& id) {
  const auto found = ids_->find_by_start(prefix_of(id));
  if (!found.ok()) return found.error();
  return *found ? std::optional(Seen{(*found)->content, (*found)->record}) : std::nullopt;
}

std::uint64_t Ledger::highest_record() const {
  return ids_->highest_record();
}

bool Ledger::may_have_forgotten(const std::optional<StreamPosition>& position, std::uint64_t oldest) const {
  if (position) return positions_->may_have_forgotten(*position);
  const std::uint64_t forgotten = ids_->forgotten();
  return forgotten != 0 && forgotten >= oldest;
}

Result<bool> Ledger::prune(Nanoseconds now, const IdLimits& limits) {
  IdLedger& ids = *ids_;
  ids.set_window(limits.window);
  ids.set_largest_run(limits.largest_run);
  ids.free_idle_filters(now);
  const std::optional<IdLedger::OldestRun> oldest = ids.oldest_run();
  if (!oldest) return false;
  const bool dispensable = ids.ids() - oldest->ids >= limits.enough_ids;
  // What was remembered since is as young as can be.
  const IdLedger::Limits bounds{std::min(dispensable ? Nanoseconds::max() : now - limits.window, limits.needed_since),
                                limits.oldest_record, limits.max_ids, limits.fitting_ids};
  if (!ids.has_old(bounds)) return false;
  auto more = alone([&]() -> Result<bool> {
    HOLDFAST_TRY(ids.forget_oldest(bounds));
    return ids.has_old(bounds);
  });
  if (more.ok()) forgotten_until_ = oldest->newest;
  return more;
}

Result<bool> Ledger::prune_positions(std::uint64_t stream_tag, const PositionFloor& floor, Nanoseconds now,
                                     const PositionLimits& limits) {
  PositionLedger& positions = *positions_;
  return alone([&]() -> Result<bool> {
    // What is not known says nothing of the stream: a start does not begin the window anew (R71).
    if (floor.gone) HOLDFAST_TRY(positions.note_floor(stream_tag, *floor.gone, now, limits.window));
    const std::uint64_t known = positions.positions(stream_tag);
    if (known <= limits.max_positions) {
      const std::uint64_t below = positions.forgettable_below(stream_tag, now, limits.window);
      return positions.forget_below(stream_tag, below, kPrunedRows);
    }
    const std::uint64_t rows = (known - limits.max_positions) / kPositionsInRow + 1;
    const auto most = static_cast<std::size_t>(std::min<std::uint64_t>(rows, kPrunedRows));
    return positions.forget_below(stream_tag, floor.acknowledged, most);
  });
}

Result<std::vector<StreamPosition>> Ledger::last_positions(std::uint64_t stream_tag, std::uint64_t at_or_below) {
  const auto last = positions_->last(stream_tag, at_or_below);
  if (!last.ok()) return last.error();
  std::vector<StreamPosition> positions;
  for (const PositionEntry& entry : *last) positions.push_back({stream_tag, entry.sequence, entry.timestamp_ns});
  return positions;
}

Result<std::optional<std::uint64_t>> Ledger::first_sequence(std::uint64_t stream_tag) {
  return positions_->first(stream_tag);
}

std::uint64_t Ledger::positions(std::uint64_t stream_tag) const {
  return positions_->positions(stream_tag);
}

std::uint64_t Ledger::ids() const {
  return ids_->ids();
}
std::size_t Ledger::memory_bytes() const {
  return ids_->memory_bytes();
}

}  // namespace holdfast

// The parts of the spool's API that concern expiry, eviction and other removals.

#include <algorithm>

#include "spool/engine/parts.h"

namespace holdfast {

void Spool::set_configured_routes(const std::vector<RouteNumber>& routes, RouteFor route_for) {
  parts_->upkeep.lock()->expiry.set_configured_routes(routes, std::move(route_for));
}

std::vector<DroppedRecords> Spool::take_dropped() {
  std::vector<DroppedRecords> all;
  const auto state = parts_->catalog.lock_state();
  for (auto& [key, dropped] : std::exchange(state->dropped, {})) {
    for (const RouteTarget& end : state->custody.route(dropped.route))
      dropped.targets.push_back(state->manifest.targets.at(static_cast<std::size_t>(end.target) - 1));
    all.push_back(std::move(dropped));
  }
  return all;
}

std::uint64_t Spool::removals() const {
  return parts_->catalog.removals();
}

// Forwarders call it before they send records that they read earlier (R116).
Result<std::vector<Sequence>> Spool::no_longer_due(TargetNumber target, std::span<const Sequence> sequences) {
  if (const auto error = parts_->storage.life.over()) return *error;
  std::vector<Sequence> gone;
  for (const Sequence sequence : sequences) {
    // With the index locked, no record moves from the journal to a file.
    const auto index = parts_->catalog.lock_index();
    const auto found = index->find(sequence);
    if (!found) return parts_->storage.life.fail(found.error());
    const auto state = parts_->catalog.lock_state();
    const JournalRecord* record = state->custody.records().find(sequence);
    bool due = false;
    if (const std::optional<IndexedRecord>& row = *found) {
      due = std::ranges::count(row->waiting, target) > 0;
    } else if (record != nullptr && record->place == Place::journal) {
      due = (record->waiting & bit_of(state->custody.route(record->route), target)) != 0;
    }
    if (!due || state->unwritten.hides(sequence, target)) gone.push_back(sequence);
  }
  return gone;
}

}  // namespace holdfast

// What is remembered of streams and identities.

#include <algorithm>

#include "spool/engine/parts.h"

namespace holdfast {
namespace {

// A place is remembered under the one where it is the identity, else under the other.
using Tags = std::array<std::uint64_t, 2>;

template <typename Visit>
void visit_journal(JournalRecords& records, const Tags& tags, Visit visit) {
  for (const auto& segment : records.segments()) {
    for (const auto& [record, position] : segment.positions) {
      if (std::ranges::count(tags, position.stream_tag) > 0) visit(position);
    }
  }
}

}  // namespace

Result<std::vector<StreamPosition>> Spool::last_committed(const std::string& stream, std::uint64_t at_or_below) {
  Parts& parts = *parts_;
  const Tags tags{parts.storage.places.tag(stream, true), parts.storage.places.tag(stream, false)};
  std::vector<StreamPosition> found;
  const auto take = [&](const StreamPosition& position) {
    if (position.sequence > at_or_below || (!found.empty() && position.sequence < found.front().sequence)) return;
    if (!found.empty() && position.sequence > found.front().sequence) found.clear();
    found.push_back(position);
  };
  visit_journal(parts.catalog.lock_state()->custody.records(), tags, take);
  const auto index = parts.catalog.lock_index();
  for (const std::uint64_t tag : tags) {
    const auto older = index->ledger().last_positions(tag, at_or_below);
    if (!older) return parts.storage.life.fail(older.error());
    std::ranges::for_each(*older, take);
  }
  return found;
}

Result<std::optional<std::uint64_t>> Spool::first_committed(const std::string& stream) {
  Parts& parts = *parts_;
  const Tags tags{parts.storage.places.tag(stream, true), parts.storage.places.tag(stream, false)};
  std::optional<std::uint64_t> first;
  const auto take = [&](std::uint64_t sequence) { first = std::min(first.value_or(sequence), sequence); };
  visit_journal(parts.catalog.lock_state()->custody.records(), tags,
                [&](const StreamPosition& position) { take(position.sequence); });
  const auto index = parts.catalog.lock_index();
  for (const std::uint64_t tag : tags) {
    const auto older = index->ledger().first_sequence(tag);
    if (!older) return parts.storage.life.fail(older.error());
    if (*older) take(**older);
  }
  return first;
}

Result<void> Spool::remember_places(std::span<const Arrival* const> arrivals) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  IndexChange change;
  for (const Arrival* arrival : arrivals) {
    const Origin& origin = local_origin(arrival->envelope);
    change.remember.push_back({RecordId{}, parts.storage.places.of(origin, false), true, ContentDigest{}});
  }
  return parts.storage.life.checked(parts.catalog.apply(change, Durability::durable));
}

Result<bool> Spool::knows_place(const Arrival& arrival) {
  Parts& parts = *parts_;
  const Origin& origin = local_origin(arrival.envelope);
  const auto index = parts.catalog.lock_index();
  for (const bool positional : {true, false}) {
    const StreamPosition place = parts.storage.places.of(origin, positional);
    const auto seen = index->ledger().find(RecordId{}, place);
    if (!seen) return parts.storage.life.fail(seen.error());
    if (seen->has_value()) return true;
  }
  return false;
}

void Spool::note_stream(const std::string& source, const StreamFloor& floor) {
  Parts& parts = *parts_;
  const auto state = parts.catalog.lock_state();
  state->told_floors.note(source, floor, parts.catalog.running_time());
}

}  // namespace holdfast

#include "appliance/service/refill/superseded_copies.h"

#include <map>
#include <utility>

namespace holdfast {
namespace {

constexpr std::size_t kQuarantineRowsAtOnce = 1024;

bool covers_period(const RefillPeriod& outer, const RefillPeriod& inner) {
  // A period by delivery includes the records that were accepted in it, but not the reverse.
  return outer.since <= inner.since && inner.until <= outer.until && (outer.by_delivery || !inner.by_delivery);
}

// `earlier` has the periods of the target's refills whose copies may be in the quarantine.
Result<bool> is_superseded(Spool& spool, const QuarantinedRecord& row, const std::map<RefillId, RefillPeriod>& earlier,
                           const RefillPeriod& delivered) {
  const auto read = spool.read(row);
  if (!read) return read.error();
  const auto* record = std::get_if<OpenedRecord>(&*read);
  if (record == nullptr || row.target == TargetNumber{}) return false;
  const std::optional<Provenance>& first = record->body.envelope.provenance;
  const auto refill = earlier.find(parse_copy_key(record->body.key).value_or(CopyKey()).refill);
  if (!first || refill == earlier.end()) return false;
  const auto route = spool.copy_route({row.target});
  if (!route) return route.error();
  // Of a record without a trusted time, only the period of its refill is known.
  const Nanoseconds accepted(first->accepted.wall_ns);
  const RefillPeriod period = first->accepted.clock_trusted ? RefillPeriod{accepted, accepted} : refill->second;
  return row.route == *route && covers_period(delivered, period);  // (R278)
}

// Only the caller's thread quarantines records for their target, so none can have come between them.
Result<void> drop_neighbours(Spool& spool, std::span<const QuarantinedRecord> rows) {
  if (rows.empty()) return {};
  RecordFilter filter;
  filter.target = rows.front().target;
  filter.after = rows.front().sequence - 1;
  filter.through = rows.back().sequence;
  filter.at_most = rows.size();
  HOLDFAST_TRY(spool.drop_quarantined(filter, false));
  return {};
}

}  // namespace

Result<void> drop_superseded_copies(Spool& spool, const StoredRefill& done, std::span<const StoredRefill> refills) {
  std::map<RefillId, RefillPeriod> earlier;
  for (const StoredRefill& refill : refills) {
    if (refill.state == RefillState::incomplete && refill.target == done.target && refill.sent < refill.committed)
      earlier.emplace(refill.id, refill.period);
  }
  for (Sequence after = 0; !earlier.empty();) {
    const auto rows = spool.list_quarantine(after, kQuarantineRowsAtOnce);
    if (!rows) return rows.error();
    if (rows->empty()) break;
    // Each deletion also rewrites files, so neighbours go together.
    std::span<const QuarantinedRecord> run;
    for (const QuarantinedRecord& row : *rows) {
      const auto goes = is_superseded(spool, row, earlier, done.period);
      if (!goes) return goes.error();
      if (*goes) {
        run = {run.empty() ? &row : run.data(), run.size() + 1};
      } else {
        HOLDFAST_TRY(drop_neighbours(spool, std::exchange(run, {})));
      }
    }
    HOLDFAST_TRY(drop_neighbours(spool, run));
    after = rows->back().sequence;
  }
  return {};
}

}  // namespace holdfast

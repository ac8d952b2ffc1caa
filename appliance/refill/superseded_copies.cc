#include "appliance/refill/superseded_copies.h"

#include <map>

namespace holdfast {
namespace {

constexpr std::size_t kQuarantineRowsAtOnce = 1024;

bool covers_period(const RefillPeriod& outer, const RefillPeriod& inner) {
  return outer.since <= inner.since && inner.until <= outer.until;
}

// `earlier` has the periods of the target's refills whose copies may be in the quarantine.
bool is_superseded(const OpenedRecord& record, const std::map<RefillId, RefillPeriod>& earlier,
                   const RefillPeriod& delivered) {
  const std::optional<Provenance>& first = record.body.envelope.provenance;
  const auto refill = earlier.find(parse_copy_key(record.body.key).value_or(CopyKey()).refill);
  if (!first || refill == earlier.end()) return false;
  // Of a record without a trusted time, only the period of its refill is known.
  const Nanoseconds accepted(first->accepted.wall_ns);
  return covers_period(delivered, first->accepted.clock_trusted ? RefillPeriod{accepted, accepted} : refill->second);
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
    for (const QuarantinedRecord& row : *rows) {
      const auto read = spool.read(row);
      if (!read) return read.error();
      const auto* record = std::get_if<OpenedRecord>(&*read);
      if (record == nullptr || !is_superseded(*record, earlier, done.period)) continue;
      RecordFilter one;
      one.sequence = row.sequence;
      one.after = row.sequence - 1;
      one.through = row.sequence;
      HOLDFAST_TRY(spool.drop_quarantined(one, false));
    }
    after = rows->back().sequence;
  }
  return {};
}

}  // namespace holdfast

#include "appliance/intake/large_file.h"

#include <algorithm>

#include "spool/spool.h"

namespace holdfast {

RecordFate fate_of_closing(Spool& spool, const ClosingRecord& closing) {
  const auto fate = spool.fate(closing.id);
  if (!fate) return RecordFate::queued;
  if (const std::optional<RecordFate>& known = *fate) return *known;
  const auto next = spool.list(std::max<Sequence>(closing.sequence, 1) - 1, 1);
  if (!next) return RecordFate::queued;
  const bool may_be_queued = !next->empty() && (closing.sequence == 0 || next->front().id == closing.id);
  return may_be_queued ? RecordFate::queued : RecordFate::unknown;
}

}  // namespace holdfast

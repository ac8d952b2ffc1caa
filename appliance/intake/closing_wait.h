// Which targets still lack the records of a file in pieces (P2 and P6 in forwarder/clients/pieces/RULES.md).
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "appliance/intake/large_file.h"
#include "spool/spool.h"

namespace holdfast {

inline bool waits_only_for_optional(const RecordSummary& record, const std::vector<TargetStatus>& targets) {
  return !record.waiting.empty() && std::ranges::all_of(record.waiting, [&](TargetNumber number) {
    const auto target = std::ranges::find(targets, number, &TargetStatus::number);
    return target != targets.end() && target->optional;
  });
}

// Nothing if no target waits for it, or the spool cannot tell.
inline std::optional<RecordSummary> find_queued_closing(Spool& spool, const ClosingRecord& closing) {
  if (fate_of_closing(spool, closing) != RecordFate::queued) return std::nullopt;
  const auto listed = spool.list(std::max<Sequence>(closing.sequence, 1) - 1, 1);
  std::optional<RecordSummary> found;
  if (listed.ok() && !listed->empty() && listed->front().id == closing.id) {
    found = listed->front();
  } else if (const auto opened = spool.show(closing.id.short_hex())) {  // after a crash or a requeue
    found = opened->summary;
  }
  return found && !found->waiting.empty() ? found : std::nullopt;
}

}  // namespace holdfast

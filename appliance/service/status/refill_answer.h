// A refill as `refill list`, `status` and the pages show it. Pure.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

#include "appliance/base/json.h"
#include "forwarder/refill.h"
#include "spool/spool_status.h"

namespace holdfast {

// Totals or an AuditReport as they are shown. Queued and quarantined records still include the copies among them.
template <typename Counts>
Counts without_copies(Counts counts) {
  counts.taken -= std::min(counts.taken, counts.copies.taken);
  counts.delivered -= std::min(counts.delivered, counts.copies.delivered);
  counts.discarded -= std::min(counts.discarded, counts.copies.discarded);
  counts.evicted -= std::min(counts.evicted, counts.copies.evicted);
  return counts;
}

// 16 hexadecimal digits.
std::string refill_id_text(RefillId id);
std::optional<RefillId> parse_refill_id(std::string_view text);

// How far back a spool can go, such as "can refill records since 2026-03-01 10:00:00Z".
std::string kept_reach_text(const KeptStatus& kept);

Json refill_json(const RefillStatus& refill);
// These take the result of refill_json().
bool is_open_refill(const Json& refill);
// Such as "1,200 of 5,000 sent, 40 already there".
std::string refill_progress_text(const Json& refill);

}  // namespace holdfast

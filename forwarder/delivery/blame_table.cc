#include "forwarder/delivery/blame_table.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::uint32_t kLanesOfAFailingSite = 16;  // then only the lane of the whole site is held

// A rejection or a held lane names its cause. Only a budget is reason enough to look for a wider one. A route hold
// has none, nor has a lane that is held for an outage: a gateway says so only if other targets take other lanes.
bool may_have_wider_cause(const FailureEvidence& seen) {
  if (seen.kind == FailureKind::retry) return true;
  if (seen.kind == FailureKind::rejected) return seen.is_metered;
  if (seen.kind != FailureKind::of_lane) return false;
  return !seen.has_free_lane || (seen.is_metered && !seen.reports_outage && !seen.is_of_one_route);
}

bool is_first_attempt_of_site(const FailureEvidence& seen) {
  return seen.is_relayed && seen.is_untried;
}

bool is_widespread(const FailureEvidence& seen) {
  return seen.other_lane_failed && !seen.is_of_one_route && (!is_first_attempt_of_site(seen) || seen.other_site_failed);
}

// With keep_order each subject stops at its first failure, so the site needs no lane.
void charge_site(const FailureEvidence& seen, FailureCharge& charge) {
  charge.counts_site = charge.counts_first_failure;
  // A failed test takes its subject out of the site's lane, so that the next test uses another.
  charge.lane = charge.lane || seen.tests_lane;
  if (seen.keeps_order || (seen.kind == FailureKind::rejected && !charge.ends_patience)) return;
  charge.counts_site_lane = true;
  charge.site = charges_site(seen.site_lanes, charge.ends_patience, seen.is_urgent, seen.patience);
  charge.lane = charge.lane && holds_lanes_of_site(seen.site_lanes);
}

}  // namespace

bool charges_site(std::uint32_t lanes, bool ends_patience, bool is_urgent, std::uint32_t patience) {
  return lanes > (ends_patience && !is_urgent ? 1 : std::max(kLanesOfAFailingSite, patience));
}

bool holds_lanes_of_site(std::uint32_t lanes) {
  return lanes <= kLanesOfAFailingSite;
}

// One branch for each row of the table, in its order. Several may apply.
FailureCharge decide_charge(const FailureEvidence& seen) {
  const bool is_refusal =
      seen.kind == FailureKind::retry || seen.kind == FailureKind::rejected || seen.kind == FailureKind::of_lane;
  FailureCharge charge;
  // 1. No connection, a lost connection, or `hold_target`. A small record among others is not to blame.
  if (seen.kind == FailureKind::of_target) {
    charge.target = true;
    charge.record = seen.is_large || seen.is_test;
  }
  // 2. The target has answered for this record.
  if (seen.kind != FailureKind::of_target) charge.record = true;
  // 3. A cause that concerns the whole subject.
  if (seen.kind == FailureKind::of_subject) charge.subject = true;
  // 4. Another `hold_lane`. A record that has failed before, in a lane that works again, fails by itself.
  if (seen.kind == FailureKind::of_lane) {
    charge.counts_named_lane = seen.is_untried && !seen.tests_lane;
    charge.lane = seen.tests_lane || (seen.is_untried && seen.named_lanes + 2 >= seen.patience);
  }
  // 5. A large record that has failed before gets no response.
  if (seen.is_large && seen.has_failed_before &&
      (seen.kind == FailureKind::of_target || (is_refusal && seen.has_no_response && !seen.is_of_one_route)))
    charge.lane = true;
  // 6. First attempts fail in a row, for a cause that may be wider than their records.
  if (seen.is_new && may_have_wider_cause(seen)) {
    charge.counts_first_failure = true;
    charge.ends_patience = seen.first_failures + 1 >= seen.patience;
    charge.lane = charge.lane || charge.ends_patience;
    charge.target = charge.ends_patience && (is_widespread(seen) || !seen.has_free_lane);
  }
  // 7. Partly delivered.
  if (seen.kind == FailureKind::partly_delivered) charge.partial_lane = true;
  // 8. It fails again although others were accepted meanwhile.
  if (charge.record && seen.others_were_accepted && !seen.tests_lane && seen.kind != FailureKind::rejected)
    charge.strike = true;

  // The paragraph "Sites" below the table.
  if (is_refusal && is_first_attempt_of_site(seen)) charge_site(seen, charge);
  return charge;
}

}  // namespace holdfast

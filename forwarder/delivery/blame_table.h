// The table of rule D3 (RULES.md) as a pure function: what a failure is charged to. Blame gathers the evidence, and
// applies the decision.
#pragma once

#include <cstdint>

namespace holdfast {

// The kinds of failure that the table tells apart.
enum class FailureKind : std::uint8_t {
  of_target,        // no connection, a lost connection, or `hold_target`
  retry,            // `retry`
  rejected,         // `rejected`, still without proof
  of_subject,       // `hold_lane` with a cause that concerns the whole subject
  of_lane,          // any other `hold_lane`
  partly_delivered  // at a gateway, without keep_order
};

struct FailureEvidence {
  FailureKind kind = FailureKind::retry;
  bool has_no_response = false;
  bool reports_outage = false;
  bool is_of_one_route = false;  // a gateway names a target that only some routes use

  // The record and its attempt.
  bool is_new = false;      // it was not waiting for a retry or in a lane
  bool is_untried = false;  // this was its first attempt
  bool is_large = false;
  bool is_urgent = false;
  bool has_failed_before = false;
  bool was_alone = false;  // in its batch
  bool is_test = false;    // of the target or a lane
  bool tests_lane = false;
  bool others_were_accepted = false;  // since its last failure

  // The target.
  bool is_metered = false;
  bool keeps_order = false;
  bool has_free_lane = true;
  std::uint32_t patience = 2;  // so many first attempts fail in a row before more than their records are blamed

  // Since the last accepted record, and before this failure.
  std::uint32_t named_lanes = 0;
  std::uint32_t first_failures = 0;
  bool other_lane_failed = false;  // at a first attempt

  // At a hub, for a record of another site.
  bool is_relayed = false;
  bool other_site_failed = false;  // at a first attempt
  std::uint32_t site_lanes = 0;    // that have failed at a first attempt, including this record's
};

struct FailureCharge {
  bool record = false;
  bool strike = false;
  bool subject = false;       // it becomes a held subject
  bool lane = false;          // of its subject, or of its size if there was no response
  bool partial_lane = false;  // a lane of only partly delivered records
  bool site = false;
  bool target = false;

  // What the failure adds to the evidence for later ones.
  bool counts_named_lane = false;
  bool counts_first_failure = false;
  bool counts_site = false;
  bool counts_site_lane = false;
  bool ends_patience = false;
};

FailureCharge decide_charge(const FailureEvidence& seen);

// Whether so many failed lanes of one site are charged to the site; and whether each is still held as well.
bool charges_site(std::uint32_t lanes, bool ends_patience, bool is_urgent, std::uint32_t patience);
bool holds_lanes_of_site(std::uint32_t lanes);

}  // namespace holdfast

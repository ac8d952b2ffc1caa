// What a forwarder tells of itself: values only. Codes and texts are ours; no subject, key, payload or word of a target
// is in them (I7). Times are monotonic.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "crypto/digest.h"
#include "forwarder/delivery/state/wait_cause.h"
#include "forwarder/retention.h"
#include "forwarder/uplink/uplink_status.h"
#include "spool/record/types.h"

namespace holdfast {

enum class StandingKind : std::uint8_t {
  good,
  doubted,  // several records or lanes have failed, and none was accepted since
  cut_off,  // no connection, or a refusal that does not depend on the record
};

// Records settled since the forwarder was made.
struct FateCounts {
  std::uint64_t delivered = 0, duplicates = 0, duplicates_unexpected = 0, rejected = 0;
  // Of those delivered: the outcome of an earlier try is not known, so the target may have them twice.
  std::uint64_t maybe_repeated = 0;
  std::uint64_t failed = 0;  // attempts after which the record still waited
};

// The code of records that were rejected while nothing else has been accepted.
inline constexpr const char* kRejectedUnproven = "rejected_unproven";

// A record that keeps failing, or that its failures have made wait for more than a minute.
struct FailingRecord {
  RecordId id;
  const char* code = "";  // of its last failure
  std::uint64_t bytes = 0;
  std::uint32_t attempts = 0;
  std::uint64_t wasted_bytes = 0;  // that its failed attempts have cost on the link
  // Empty: the budget's share for retries is spent, so it waits for the next period, `sync` or `target kick`.
  std::optional<Nanoseconds> next_attempt;
  bool others_accepted = false;  // the target has accepted other records between its attempts
  std::string file{};            // of which it is a data piece; may hold any bytes
};

// Which records cannot move until an operator acts (D7).
struct FaultStatus {
  const char* code = "";  // empty: none
  // Each pending record with a lower sequence has met a fault, or waits behind one.
  std::uint64_t before_sequence = 0;
  // Untried records wait behind rejected ones, and one of them can be tested soon.
  bool needs_tests = false;
  std::uint32_t failed_tests = 0;  // since the last kick or successful test
};

struct WindowStatus {
  StandingKind standing = StandingKind::good;
  const char* code = "";  // why something waits: the target's standing, else what failed; "" when nothing does
  std::uint32_t failed_flights = 0;  // in a row, without an accepted record
  std::size_t records = 0;           // in the window
  std::size_t bytes = 0;
  std::size_t refused = 0;  // of those: that wait for another try
  std::size_t lanes_held = 0;
  std::uint64_t lane_records = 0;  // set aside with their lanes, as far as they have been read
  std::size_t apart = 0;           // single records outside the window
  std::size_t stuck = 0;           // single records that are refused again and again, whatever becomes of others
  // With keep_order: subjects that wait behind a record that has failed. They also count in `lanes_held`.
  std::size_t subjects_blocked = 0;
  std::optional<FailingRecord> costliest;  // of those counted in `stuck`
  WaitCauses causes;  // those of the whole target first, then faults before outages; `code` is the first one's
  FateCounts fates;
};

// Of the whole device.
struct ClockStatus {
  std::optional<Nanoseconds> true_time;  // since 1970; empty until this boot has learned it
  std::uint64_t misdated = 0;  // deliveries of this run with a time of receipt before 2020; 0 once that is long over
};

enum class ForwarderState : std::uint8_t {
  idle,              // nothing waits
  flowing,           // what is due goes; a lane or a record may still be held: see `window`
  retrying,          // the target answers, and wants what it was given later
  holding,           // it does not answer, or refuses what does not depend on the record, or all that is left is held
  held_by_operator,  // until resume()
  waiting,           // records wait for an uplink, a stick or the true time: see `link`
};
const char* forwarder_state_text(ForwarderState state);

struct DuplicateCopies {
  std::uint64_t count = 0;
  bool is_unchecked = false;  // see Outcome

  bool operator==(const DuplicateCopies&) const = default;
};

struct ForwarderStatus {
  std::string target;
  ForwarderState state = ForwarderState::idle;
  Nanoseconds since{0};                     // in this state
  std::optional<Nanoseconds> next_attempt;  // when something that waits is tried again
  std::optional<Nanoseconds> step_entered;  // a step is running since then: a hung target is seen by it
  std::optional<Nanoseconds> last_settled;  // when a record was last reported to the spool
  std::optional<Nanoseconds> last_delivered;  // when the target last accepted a record
  WindowStatus window;
  FaultStatus fault;
  std::string last_error;  // the last text of a failed call, kept after it is over
  const char* last_error_code = "";
  Nanoseconds last_error_at{0};
  std::string detail;             // the latest explanation of window.code, or without one of contact_code
  bool reached = true;            // false until the upstream has responded for the first time
  bool was_cut_off = false;       // now, or earlier in the failures that window.failed_flights counts
  bool sends_reports = false;     // to a gateway, over the network
  bool may_report_soon = false;   // because of a kick
  const char* contact_code = "";  // why the last attempt at a first contact failed
  std::vector<RetentionFinding> retention;
  LinkStatus link;
  std::map<RefillId, DuplicateCopies> duplicate_copies{};  // that the target already had, in this run
};

}  // namespace holdfast

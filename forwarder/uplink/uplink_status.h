// What an uplink reports about itself, and what a target reports about its uplinks. Values only.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "forwarder/uplink/uplink_config.h"
#include "spool/base/clock.h"

namespace holdfast {

enum class UplinkState : std::uint8_t { open, urgent_only, closed };

// Why an uplink is in its state.
enum class UplinkReason : std::uint8_t {
  scheduled,        // open: within its hours, or it has none
  operator_opened,  // open: `holdfast uplink open`
  clock_untrusted,  // any state: its hours are unknown, so it has a small allowance
  budget_spent,     // closed, or urgent_only while the reserve lasts
  outside_hours,    // closed
  operator_closed,  // closed until `holdfast uplink open`
  link_down,        // closed: its interface is missing or down, or has no address
};

struct BudgetStatus {
  std::uint64_t bytes = 0;
  std::uint64_t spent = 0;
  std::uint64_t left = 0;     // including the reserve
  std::uint64_t reserve = 0;  // the part of `bytes` that is kept for urgent records
  BudgetPeriod period;
  Nanoseconds renews_in{0};  // of running time, if the clock is not trusted
  std::uint64_t wasted = 0;  // the part of `spent` that failed attempts have cost
};

struct UplinkStatus {
  std::string name;
  std::string interface;
  UplinkState state = UplinkState::open;
  UplinkReason reason = UplinkReason::scheduled;
  std::optional<Nanoseconds> changes_in;  // until its state changes; empty if that is unknown or never
  std::optional<double> rate;             // bytes a second
  std::optional<BudgetStatus> budget;
  std::optional<std::uint64_t> opened_bytes_left;  // of `holdfast uplink open --bytes`
  std::uint64_t total_bytes = 0;                   // never decreases while the process runs
  bool estimated = false;                          // its bytes are estimates, because nothing counts them
  std::optional<Nanoseconds> wall;                 // the time that it follows, which may be a gateway's
  bool clock_trusted = false;
  bool needs_clock = false;  // it has hours, and the clock is not trusted: an alert
  std::string state_error;   // why its spending cannot be saved or was lost, with a remedy: an alert

  std::vector<std::string> targets;   // that list it
  std::uint64_t backlog_records = 0;  // of those targets together
  // When that backlog will be gone over this uplink alone, given its hours, rate and budget. Empty if there is no
  // backlog, or if the time is unknown or longer than a year.
  std::optional<Nanoseconds> drained_in;
};

// Why a target with uplinks does not send. None of these is a failure.
enum class LinkWait : std::uint8_t {
  none,
  closed,     // all its uplinks are closed
  no_route,   // one is open, but the route to the target does not use it
  gathering,  // it collects records before it connects
  budget,     // the next record does not fit into what is left of the budget
  stick,      // its records travel by stick: the target has no network, or they were loaded and await their receipt
  clock,      // its records wait for the true time; also without uplinks
  hub_clock,  // messages from the hub wait for its time, because they have deadlines; likewise
};

struct LinkStatus {
  std::vector<std::string> uplinks;  // as configured; empty for a target without uplinks
  std::string uplink;                // the one that it may use now; empty if none
  LinkWait wait = LinkWait::none;
  std::optional<Nanoseconds> waits_for;  // at most; empty if unknown
  std::string route_interface;           // with no_route: the interface that the route uses; empty if there is no route
  std::uint64_t needed_bytes = 0;        // what the largest record that does not fit would need, with its connection
  bool needed_for_part = false;          // that record goes in parts, and needs so much only to continue
  bool record_exceeds_budget = false;    // a record would not fit even after a renewal: an alert
  bool urgent_waits = false;             // an urgent record does not fit, or is queued while no uplink is usable
};

}  // namespace holdfast

// The words of `holdfast sync`: why a target has records left, and the report. Pure.
#pragma once

#include <cstdint>
#include <string>

#include "appliance/cli/sync/sync_backlog.h"

namespace holdfast {

// What keeps a target from delivering.
enum class SyncObstacle : std::uint8_t {
  none,
  not_configured,
  unreadable,
  paused,
  stick,
  uplink_budget,
  uplink_closed,
  clock,
  no_route,
  hung,
  failing,
  refill,
};
// The field `reason` of `sync --json`.
const char* sync_obstacle_name(SyncObstacle obstacle);

// Each of these gives the cause and the remedy.
std::string sync_obstacle_text(SyncObstacle obstacle, const SyncTarget& target);
std::string shut_uplinks_text(const SyncTarget& target);
std::string hub_clock_wait_text(const SyncTarget& target, bool has_gateway_source);
std::string refill_wait_text(const SyncRefill& refill);
std::string sync_fault_text(const SyncTarget& target, const SyncFault& fault);
// For a source that gives no text of its own.
const char* usual_source_text(SyncSourceState state);

// One line for the outcome, and one for each source or target that has something left. It takes SyncTracker::result().
std::string sync_report_text(const Json& result);

}  // namespace holdfast

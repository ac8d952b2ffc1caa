// The response to the control command `backlog`, as the values that `holdfast sync` decides on. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/service/status/byte_progress.h"
#include "forwarder/delivery/state/forwarder_status.h"

namespace holdfast {

struct SyncUplink {
  UplinkState state = UplinkState::open;
  bool is_down = false, lacks_clock = false;  // the reason for its state
  bool is_chosen = false;                     // the target uses it, or has yet to choose
  std::optional<double> changes_in_s{}, renews_in_s{};
  Json fields{};  // only for sync_text.h
};

// The target's oldest refill that has not ended.
struct SyncRefill {
  enum class Wait : std::uint8_t { none, budget, other };

  Wait wait = Wait::none;
  std::uint64_t unsent = 0;
  std::string id{}, detail{};
};

struct SyncFault {
  std::string code;
  std::uint64_t before_sequence = 0, failed_tests = 0;
  bool needs_tests = false;
};

struct SyncTarget {
  std::string name;
  bool is_configured = false, is_required = false, is_gateway = false;
  bool is_paused = false, is_hung = false;
  bool is_failing = false;  // it retries or holds some records
  bool has_error = false;   // it reports a status code
  bool may_be_sending = false, gathers_beside_stick = false;
  LinkWait wait = LinkWait::none;
  std::uint64_t needed_bytes = 0;  // of budget, for its next record
  std::vector<SyncUplink> uplinks{};
  std::optional<std::uint64_t> oldest_sequence{};  // empty if no readable record waits
  bool has_only_unreadable = false;
  bool has_reached_limit = false;  // of --max-records
  std::uint64_t waiting = 0, skipped = 0;
  std::uint64_t delivered = 0, rejected = 0, dropped = 0;  // in this run of the service
  std::optional<SyncRefill> refill{};
  std::optional<SyncFault> fault{};
  bool sends_reports = false, may_report_soon = false, has_unreported_loss = false;
  Json fields{};  // only for sync_text.h
};

enum class SyncSourceState : std::uint8_t {
  not_asked,
  connecting,
  handshake,
  reading,
  not_ready,
  spool_full,
  blocked,
  unreachable,
  done,
};
const char* sync_source_state_name(SyncSourceState state);

struct SyncSource {
  std::string name;
  SyncSourceState state = SyncSourceState::not_asked;
  std::string text{};
  std::optional<std::string> gateway_target{};  // if it takes messages from a hub
  double ready_in_s = 0;
  bool found_loss = false;
  std::uint64_t awaited_join = 0;  // if only joins are left: the sequence of the newest closing piece (P6)
  bool is_server = false;          // it is no directory
};

struct SyncBacklog {
  std::uint64_t run = 0, next_sequence = 0, records = 0;
  bool has_service = false;  // false: a command has opened the spool
  bool is_local = false;     // this sync delivers by itself
  bool is_rebuilding = false, is_reconciling = false;
  std::uint64_t quarantined = 0, dropped = 0, lost = 0;  // the spool's totals; `dropped` includes `lost`
  bool has_incomplete_refill = false;                    // that no earlier sync has reported
  bool clock_is_unset = false, clock_is_trusted = false, knows_time = false;
  BytesLeft bytes{};
  std::vector<SyncTarget> targets{};
  std::vector<SyncSource> sources{};
  Json::List warnings{};  // see SyncTracker::warnings()

  // Null if there is none.
  const SyncSource* gateway_source() const;
};

// `only_target` is empty for all targets, and selects only whose bytes are counted.
SyncBacklog parse_sync_backlog(const Json& response, const std::string& only_target);

}  // namespace holdfast

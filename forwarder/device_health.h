// What a device tells a gateway about itself. A value, with no subject or payload in it.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "forwarder/hub_mark.h"
#include "forwarder/refill_link.h"
#include "spool/record/reason.h"

namespace holdfast {

// When a report was made, in terms that need no correct clock.
struct ReportStamp {
  std::uint32_t spool = 0;                     // from the digest of its id; a replaced card has another
  std::uint64_t run = 0;                       // how often that spool has been opened
  std::uint64_t monotonic_ms = 0;              // orders the reports of one run
  std::uint64_t next_sequence = 0;             // the backlog has only records below it
  std::optional<std::chrono::seconds> wall{};  // since 1970; empty unless the device trusts its clock

  bool operator==(const ReportStamp&) const = default;
};

// How many records the gateways behind one target have confirmed to a device. Both sides compare it (B2, B8).
struct ConfirmedCount {
  static constexpr std::size_t kMostCheckpoints = 3;

  std::uint16_t series = 0;  // changes when the count starts again, as for a renamed target
  std::uint64_t records = 0;
  std::uint64_t durable = 0;  // no power cut can take `records` below this
  std::vector<HubMark> checkpoints{};

  bool operator==(const ConfirmedCount&) const = default;
};

// What lets a hub balance a site (appliance/gateway/balance/RULES.md). A lost, late or repeated report changes no
// total.
struct SpoolTotals {
  static constexpr std::size_t kMostMarks = 2;  // keeps a report within B7

  std::uint32_t spool = 0;          // from its uuid, so a moved card keeps it
  std::uint8_t epoch = 0;           // from the name of the accounting epoch
  std::uint16_t loss_digest = 0;    // changes with each loss that `gone` does not count; 0 without such an alert
  std::uint64_t gone = 0;           // in this epoch: expired, evicted, discarded or lost
  std::chrono::seconds made_at{0};  // since 1970, by the best clock that the device has
  bool knows_time = false;          // `made_at` is trusted
  bool knows_oldest_age = false;    // DeviceHealth::oldest_age is no guess
  bool is_partial = false;          // it omits a new mark, unread input, or records not in the target's backlog
  std::vector<HubMark> marks{};
  std::uint64_t taken = 0;                    // in this epoch; it goes back on a restored card
  std::optional<ConfirmedCount> confirmed{};  // from version 0.6.0

  bool operator==(const SpoolTotals&) const = default;
};

struct DeviceHealth {
  std::string version;
  std::uint64_t backlog_records = 0;
  std::uint64_t backlog_bytes = 0;
  std::optional<std::chrono::seconds> oldest_age;  // empty without a backlog, or if the clock cannot tell
  std::uint64_t quarantined = 0;
  std::uint64_t disk_bytes = 0, disk_free_bytes = 0;
  std::optional<std::uint64_t> budget_bytes, budget_left;
  // The device counts as late after so long. Empty if it promises no contact, as when it delivers by stick only.
  std::optional<std::chrono::seconds> next_contact_in;
  std::vector<std::string> holds;  // the codes of its alerts, the worst first
  bool waiting = false;            // it waits for an outage to end, and nothing needs attention
  // Reports of earlier releases have neither of these.
  std::optional<ReportStamp> stamp{};
  std::map<Reason, std::uint64_t> quarantine_reasons{};
  bool asks_time = false;                // only in an empty bundle
  std::optional<SpoolTotals> totals{};   // from version 0.5.0
  bool takes_messages = false;           // from the hub; only with totals
  std::optional<RefillReport> refill{};  // if it keeps delivered records; only with totals

  bool operator==(const DeviceHealth&) const = default;
};

}  // namespace holdfast

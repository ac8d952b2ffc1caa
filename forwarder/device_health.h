// What a device tells a gateway about itself. A value, with no subject or payload in it.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace holdfast {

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

  bool operator==(const DeviceHealth&) const = default;
};

}  // namespace holdfast

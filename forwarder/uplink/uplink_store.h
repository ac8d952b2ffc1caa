// What an uplink remembers across restarts, and the file that holds it.
//
// It is a SlotFile with slots of 4 KiB, and each save is synced. A slot is, little-endian: the CRC-32C of the rest,
// "HFU1", a u64 generation, the fields in the order of visit_fields() in uplink_store.cc, and zeros.
// Threads: one at a time. The file system outlives the store.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "forwarder/uplink/uplink_config.h"
#include "spool/base/clock.h"
#include "spool/fs/slot_file.h"

namespace holdfast {

// Whether the wall clock is good enough for schedules. The kernel's flag lapses some hours after NTP stops, so trust
// is kept until the clock is stepped or the device reboots. Pure.
struct ClockTrust {
  // The wall clock minus the monotonic one, when the kernel last vouched for it. Valid only within one boot.
  std::optional<Nanoseconds> offset;

  // `assume`: trust_clock is set.
  bool update(WallTime wall, Nanoseconds monotonic, bool assume) {
    constexpr Nanoseconds kSmallestStep = std::chrono::minutes(1);
    const Nanoseconds now = wall.since_1970 - monotonic;
    if (offset && std::chrono::abs(now - *offset) >= kSmallestStep) offset.reset();
    if (wall.trusted) offset = now;
    return (offset || assume) && wall.since_1970 >= kEarliestTrueTime;
  }
};

// Decides when a budget renews: by a trusted clock, or after a full period of running time. Each calendar period is
// granted at most once, however the clock jumps. Pure.
struct BudgetRenewal {
  BudgetPeriod period;                  // that the numbers below refer to
  std::optional<std::int64_t> current;  // empty until the clock has been trusted
  std::vector<std::int64_t> granted;    // the most recent periods
  Nanoseconds renewed_at{0};            // running time

  // Returns whether the budget renews now. `wall` is empty while the clock is not trusted.
  bool advance(const BudgetPeriod& configured, std::optional<Nanoseconds> wall, Nanoseconds running);
  Nanoseconds renews_in(std::optional<Nanoseconds> wall, Nanoseconds running) const;

 private:
  // Returns whether the period is new.
  bool enter(std::int64_t number);
  Nanoseconds running_time_left(bool trusted, Nanoseconds running) const;
};

struct UplinkRecord {
  std::int64_t total = 0;         // bytes since the file was created
  std::int64_t reserved = 0;      // what `total` may reach before the next save
  std::int64_t period_start = 0;  // `total` when the budget last renewed
  BudgetRenewal renewal;
  Nanoseconds running_time{0};    // never more than the true time that has passed
  std::int64_t allowance = 0;     // bytes left while the hours are unknown; negative in debt
  std::int64_t urgent_spent = 0;  // what urgent records alone have used of the allowance
  Nanoseconds next_allowance{0};
  std::int64_t time_debt = 0;  // what requests for the time have added to `total` since the budget last renewed
  Nanoseconds time_pause{0};   // uptime that must pass before the next such request
  std::int64_t wasted = 0;     // what failed attempts have cost since the budget last renewed
  bool closed = false;         // by the operator
  bool had_budget = false;
  // These identify the uplink when it is renamed (uplink_renames.h).
  std::string interface;
  std::optional<std::size_t> position;  // among the configuration's uplinks
  bool removed = false;                 // from the configuration, rather than renamed

  // The rest is valid only within this boot.
  std::string boot_id;
  Nanoseconds monotonic{0};  // at `running_time`
  ClockTrust clock;
  std::int64_t interface_index = 0, interface_bytes = 0;  // the counter at `total`; index 0: none
  std::optional<Nanoseconds> opened_until;                // monotonic
  std::optional<std::int64_t> opened_up_to;               // a value of `total`
};

class UplinkStore {
 public:
  UplinkStore(FileSystem& files, const std::string& uplink);

  const std::string& path() const { return slots_.path(); }
  // Empty if there is no file yet. `corrupt` if neither slot is valid; a save repairs that.
  Result<std::optional<UplinkRecord>> load();
  // Durable when it returns.
  Result<void> save(const UplinkRecord& record);
  // Gives the file another uplink's name. After an error, the store keeps using the file under the name that it has.
  Result<void> rename(const std::string& uplink);

 private:
  FileSystem& files_;
  SlotFile slots_;
  std::uint64_t generation_ = 0;  // of the newest valid slot; 0 if there is none
};

// The names of the uplinks that have a file, as far as the directory can be read.
std::vector<std::string> stored_uplinks(FileSystem& files);

}  // namespace holdfast

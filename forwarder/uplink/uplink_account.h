// The durable side of an uplink: what it has spent, its running time and its trust in the clock.
//
// Spending is reserved on disk before it happens, so a crash can waste some budget but never forget any. If the file
// cannot be written, counting continues in memory and error() says so. Threads: one at a time.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

#include "forwarder/uplink/network.h"
#include "forwarder/uplink/uplink_config.h"
#include "forwarder/uplink/uplink_store.h"
#include "spool/record_time.h"

namespace holdfast {

// All of these outlive the uplinks.
struct UplinkEnvironment {
  FileSystem& files;  // the state directory
  const Clock& clock;
  const Network& network;
  double stagger = 0;  // this device's place among those with the same hours, from 0 to 1
  // Knows the time that this run has learned, as from a gateway. It may be null, and is called under an uplink's mutex.
  const TimeSource* times = nullptr;
  std::uint32_t run = 0;
};

struct UplinkOrigin {
  std::size_t position = 0;   // among the configuration's uplinks
  std::string former_name{};  // if it was renamed, and takes over that name's state
};

class UplinkAccount {
 public:
  // What an uplink with hours may carry while the clock is not trusted. A larger record leaves a debt.
  static constexpr std::int64_t kAllowance = std::int64_t{64} << 10;
  static constexpr Nanoseconds kAllowanceEvery = std::chrono::hours(6);

  UplinkAccount(const UplinkConfig& config, const UplinkEnvironment& environment, const UplinkOrigin& origin);

  const UplinkRecord& record() const { return record_; }
  // Empty while the clock is not trusted. As of the last advance(), like the other times.
  std::optional<Nanoseconds> wall() const { return wall_; }
  // Without the requests for the time, which the next period pays.
  std::int64_t spent() const { return record_.total - record_.period_start - record_.time_debt; }
  Nanoseconds renews_in() const { return record_.renewal.renews_in(wall_, record_.running_time); }
  // Urgent records do not wait for the debts of ordinary ones, but add to them (D2). Negative in debt.
  std::int64_t urgent_allowance() const { return std::max(record_.allowance, kAllowance - record_.urgent_spent); }
  // How far ahead spending is reserved.
  std::int64_t step() const;
  std::string error() const { return save_error_.empty() ? load_error_ : save_error_; }

  // Reads the clocks, renews what is due, and saves if a crash would otherwise lose too much.
  void advance();
  // Reads the interface's counter. With `charge`, its growth is added to the total.
  void read_interface(bool charge);
  // For traffic that is not charged through the interface's counter.
  void add(std::int64_t bytes) { record_.total += bytes; }
  // Failed attempts have cost so much of the total. A negative amount corrects an estimate. It is saved by release(),
  // or within half a minute.
  void add_waste(std::int64_t bytes) { record_.wasted += bytes; }
  // A negative amount is a refund.
  void use_allowance(std::int64_t bytes, bool urgent);
  // Makes sure that the file covers so many bytes beyond the total.
  void reserve(std::int64_t bytes);
  // Saves the exact figures, when nothing is in flight.
  void release();

  // Requests for the time that the budget cannot pay now (D10). Call these only with a budget.
  bool may_request_time() const { return !wall_ && !time_request_ && record_.time_pause <= Nanoseconds(0); }
  // Saves `estimate` bytes as the cost, which stands if the power fails before the end.
  void begin_time_request(std::int64_t estimate);
  // Charges the total's growth since the beginning, or the estimate if traffic is not measured.
  void end_time_request(bool is_measured);

  // These save at once.
  Result<void> set_opening(Nanoseconds duration, std::optional<std::int64_t> bytes);
  Result<void> set_closed();
  Result<void> set_spent(std::int64_t bytes);

 private:
  struct TimeRequest {
    std::int64_t total_before = 0, estimate = 0;
  };

  void restore(UplinkRecord saved);
  std::int64_t largest_time_debt() const;
  void charge_time_request(UplinkRecord& record, std::int64_t bytes) const;
  Result<void> save();

  const UplinkConfig& config_;
  const UplinkEnvironment environment_;
  UplinkStore store_;
  UplinkRecord record_;
  std::optional<Nanoseconds> wall_;
  std::optional<std::int64_t> reserved_allowance_;  // what the file says while the allowance is in use
  std::optional<std::int64_t> reserved_urgent_;     // likewise, for `urgent_spent`
  std::optional<TimeRequest> time_request_;         // in progress
  Nanoseconds started_{0}, saved_at_{0};            // monotonic
  std::int64_t saved_total_ = 0, saved_waste_ = 0;
  std::string load_error_, save_error_;
};

}  // namespace holdfast

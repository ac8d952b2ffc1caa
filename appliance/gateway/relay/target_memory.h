// What a gateway knows about one required target beyond a single bundle: the records that it has while another target
// lacks them, and whether it has fallen silent. Forgetting a record only means that the target gets it once more.
//
// Threads: any. Times are monotonic.
#pragma once

#include <atomic>
#include <mutex>
#include <set>
#include <string>
#include <utility>

#include "crypto/key_pair.h"
#include "spool/base/clock.h"

namespace holdfast {

class TargetMemory {
 public:
  // Below the ten seconds in which records should reach the other targets.
  static constexpr Nanoseconds kSilentAfter = std::chrono::seconds(8);
  // A record that arrived in parts has until it would be uploaded at this rate, in bytes a second.
  static constexpr std::size_t kSlowestRate = 64U << 10;
  // At least so many records are remembered, and at most twice as many, in 4 MiB.
  static constexpr std::size_t kRecords = 32768;

  explicit TargetMemory(std::string name) : name_(std::move(name)) {}

  const std::string& name() const { return name_; }

  bool is_empty() const;
  bool has(const ShortDigest& record) const;
  // Also makes a known record the last to be forgotten.
  void remember(const ShortDigest& record);
  void forget(const ShortDigest& record);

  // Records that it is still working on, although their device was told to retry. A repeat is not queued behind them.
  void set_unfinished(const ShortDigest& record, bool is_unfinished);
  bool has_unfinished() const;
  bool is_unfinished(const ShortDigest& record) const;

  void note_request(Nanoseconds now);
  // A timeout is no response.
  void note_response(bool more_are_open, Nanoseconds now) { silent_since_ = more_are_open ? now : kNotSilent; }
  bool is_silent(Nanoseconds now) const { return silent_since_.load() <= now - kSilentAfter; }

  // The same for records that arrived in parts. They do not make a target silent.
  void note_large_request(std::size_t bytes, Nanoseconds now);
  void note_large_response(bool more_are_open, Nanoseconds now);
  bool is_overdue(Nanoseconds now) const;
  // Silent or overdue for so long that it counts as down.
  bool is_hung(Nanoseconds now) const { return is_silent(now - kHungAfter) || is_overdue(now - kHungAfter); }

  // Call one of these for each attempt, before note_response(). `is_joined`: the record arrived in parts.
  void note_timeout();
  void note_latency(bool is_joined, Nanoseconds now);
  // Silent or overdue, unless it has recently shown that it is only slow. Its records would then be sent twice.
  bool is_unresponsive(bool is_joined, Nanoseconds now) const;

 private:
  static constexpr Nanoseconds kHungAfter = std::chrono::seconds(30) - kSilentAfter;
  static constexpr Nanoseconds kNotSilent = Nanoseconds::max();
  static constexpr Nanoseconds kSlowFor = std::chrono::hours(1);  // after a late response, or until a timeout

  const std::string name_;
  std::atomic<Nanoseconds> silent_since_{kNotSilent};
  std::atomic<Nanoseconds> slow_until_{Nanoseconds::min()};
  std::atomic<bool> has_timed_out_{false};  // since the last response
  mutable std::mutex mutex_;
  std::set<ShortDigest> recent_, older_;
  std::set<ShortDigest> unfinished_;  // no more than the records that are queued for the target
  Nanoseconds overdue_at_ = kNotSilent;
};

}  // namespace holdfast

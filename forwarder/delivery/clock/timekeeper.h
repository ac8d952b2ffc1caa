// Learns the true time of each boot, and gives each record one time for each target (D10).
//
// A fix pairs the boot clock with the true time, and is durable before it is used. Until a boot has one, a record is
// noted durably before it is sent uncorrected, and then stays so for that target. One write reserves many sequences, so
// after a crash during such a delivery, the records that followed stay uncorrected too.
//
// An estimate is a weaker fix, from a step of the clock or a Date header. Either can be wrong, so it only dates records
// that would otherwise be sent uncorrected, and they stay untrusted. It is durable before it is used, too.
//
// Without a file that can be written, nothing new is learned, and records are still sent. After `io`, methods keep
// failing: the process must exit. While descriptors or memory are short, stamp() and the notes fail with `unavailable`.
//
// Threads: any. The file system and the clock outlive it, and the spool's lock keeps other processes away.
#pragma once

#include <memory>
#include <mutex>

#include "forwarder/delivery/clock/clock_archive.h"
#include "forwarder/delivery/clock/clock_file.h"
#include "forwarder/delivery/clock/open_attempts.h"
#include "forwarder/delivery/state/forwarder_status.h"

namespace holdfast {

class Timekeeper final : public TimeSource {
 public:
  // Saves the new run. With an empty `boot_id`, every run counts as a boot. Can also fail with `unavailable`.
  static Result<std::shared_ptr<Timekeeper>> open(FileSystem& files, const Clock& clock, Spool::Run run,
                                                  const std::string& boot_id);

  std::optional<Nanoseconds> true_time(RunTime at) const override;
  void correct(RunTime at, WallTime& accepted, Envelope& envelope) const override;
  Result<void> correct_as_sent(TargetNumber target, RunTime at, Priority priority, Sequence sequence,
                               WallTime& accepted, Envelope& envelope) const override;
  std::optional<Nanoseconds> time_since(RunTime at) const override;
  Result<void> observe() override;
  Result<void> note_requeue(RunTime accepted, Priority priority, Sequence from, Sequence to) override;
  Result<void> note_retarget(TargetNumber from, TargetNumber to) override;

  // A gateway's clock showed `time` when the boot clock showed `at`. The next observe() reports a failure.
  void learn(Nanoseconds time, Nanoseconds at);
  // Whether a server's date could count: without a fix, if it is verified by TLS or the clock is before 2020.
  bool takes_date(bool is_verified) const;
  // A server's clock has just shown `date`. The next observe() reports a failure.
  void learn_date(Nanoseconds date, bool is_verified);
  // Whether this boot has no fix, although its clock is before 2020 or an earlier boot had one. A device whose earlier
  // boots had only estimates expects none once it has an estimate.
  bool expects_fix() const;
  bool trusts_clock() const { return clock_.wall().trusted; }
  // By the boot clock: when the target began to wait for a fix in this boot.
  std::optional<Nanoseconds> waiting_since(TargetNumber target) const;
  Result<void> begin_wait(TargetNumber target);
  bool is_of_this_boot(RunTime at) const { return at.run >= first_run_of_boot_; }

  // Call before each attempt, with the record as the spool returned it. Gives it its times for that target.
  Result<void> stamp(TargetNumber target, DueRecord& record);
  // Call after each stamp(). A record on a stick counts as delivered.
  enum class Attempt : std::uint8_t { not_stored, unknown, delivered };
  void conclude(TargetNumber target, const DueRecord& record, Attempt attempt);
  // Gives up the target's reservations when its delivery stalls or stops. Repeated stalls rarely write.
  enum class Occasion : std::uint8_t { stall, stop };
  void release(TargetNumber target, Occasion occasion);

  std::optional<Nanoseconds> age_of(const DueRecord& record) const;
  ClockStatus status() const;

 private:
  Timekeeper(FileSystem& files, const Clock& clock) : clock_(clock), file_(files), archive_(files) {}

  // These need the mutex.
  void begin_run(Spool::Run run, const std::string& boot_id);
  void add_fix(Nanoseconds booted_at);
  void add_estimate(Nanoseconds booted_at, Nanoseconds clock_offset);
  Result<const BootTimes*> find_boot(RunTime at) const;  // in the state, or else in the archive; may be null
  bool lacks_expected_fix() const;
  void add_in_flight(BootTimes& boot) const;
  Bytes encode() const;
  bool save();
  Result<void> save_or_remove();
  Result<void> reserve(TargetNumber target, std::uint64_t position);

  const Clock& clock_;
  std::uint32_t first_run_of_boot_ = 0;  // constant after open()
  std::uint32_t known_since_run_ = 0;    // likewise; no later run is missing from the state
  bool earlier_boot_had_fix_ = false;    // likewise

  mutable std::mutex mutex_;  // guards the rest
  ClockFile file_;
  mutable ClockArchive archive_;
  ClockState state_;
  OpenAttempts in_flight_;               // of uncorrected records that no other attempt may have stored
  RecordsByTarget reserved_;             // uncorrected in the file, until the boot's first fix
  bool has_unsaved_refusal_ = false;     // since the first fix
  std::optional<Nanoseconds> retry_at_;  // the file could not be written
  Nanoseconds released_until_{0};
  Nanoseconds date_confirmed_until_{0};  // a server has agreed with the time in use
  Result<void> health_;
  Result<void> resources_;  // the error of the last write, if that was `unavailable`
  std::uint64_t misdated_ = 0;
  Nanoseconds misdated_at_{0};
};

}  // namespace holdfast

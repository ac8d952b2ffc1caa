// Remembers, across restarts, which records one target may already have, by link or by stick. A duplicate of any other
// record means that the target has discarded it.
//
// A record that was sent never counts as unsent, whatever a crash or the disk does; but see `may_be_a_copy` below.
// Sending reserves a long range of sequences in advance, so the file is rarely written. After a crash that whole range
// counts as sent. The reservation is given up when delivery stalls, and at a clean stop.
//
// The file, <state_dir>/sent-<target>.state, is one block of 4 KiB that is overwritten in place. Little-endian: the
// CRC-32C of the rest, "HFS1", the records sent at least once, those sent at least twice, and zeros. Each set is a u32
// count of ranges, then for each the u64 first position and the u64 end; a position is priority * 2^60 + sequence.
// Without a valid file, every existing record counts as sent twice. A failed write removes the file and delays nothing.
//
// Threads: any. The file system and the clock outlive it, and the spool's lock keeps other processes away.
#pragma once

#include <functional>
#include <mutex>
#include <span>
#include <string>
#include <vector>

#include "forwarder/delivery/state/tracked_record.h"
#include "spool/base/clock.h"
#include "spool/fs/file_system.h"

namespace holdfast {

// A bounded set of numbers. When it has too many ranges, it grows by closing its smallest gap.
class RangeSet {
 public:
  struct Range {
    std::uint64_t first = 0, end = 0;
    bool operator==(const Range&) const = default;
  };
  static constexpr std::size_t kMostRanges = 120;  // two sets fit into the file

  void insert(Range range);
  void erase(Range range);
  bool contains(std::uint64_t number) const;
  const std::vector<Range>& ranges() const { return ranges_; }
  bool operator==(const RangeSet&) const = default;

  // A u32 count of ranges, then the u64 first and the u64 end of each.
  void write(ByteWriter& out) const;
  static RangeSet read(ByteReader& in);

 private:
  void limit();

  std::vector<Range> ranges_;  // in order, with gaps between them
};

class SentRecords {
 public:
  // Which later sends need no write.
  enum class Reserve : std::uint8_t {
    none,
    retries,  // of the same records
    ahead,    // also of the next kReservedAhead sequences
  };
  static constexpr Sequence kReservedAhead = Sequence{1} << 20;
  // A link that comes and goes causes so many calls of narrow() to write, and then one per interval.
  static constexpr int kNarrowingBurst = 8;
  static constexpr Nanoseconds kNarrowEvery = std::chrono::minutes(10);

  // Does not touch the disk. `next_sequence` is Spool::next_sequence(). With `may_be_a_copy`, a missing file makes
  // existing records count as unsent instead: their keys may be another device's, and a false alarm is the lesser harm.
  SentRecords(FileSystem& files, const std::string& target, const Clock& clock, std::function<Sequence()> next_sequence,
              bool may_be_a_copy = false);

  // Creates the file if there is none, so that records accepted from now on are known to be unsent after a restart.
  // Call regularly: after a failed sync, in any call, it returns `io`, and the process must exit.
  Result<void> open();
  // Call before the records leave the device. Durable when it returns.
  void add(std::span<const Mark> records, Reserve reserve);
  // Undoes add(): that attempt cannot have reached the target.
  void withdraw(Mark record);
  // Whether the record has been added at most once.
  bool is_first(Mark record);

  // Gives up the range that was reserved ahead, unless that was done too often lately.
  void narrow();
  // Gives up every reservation.
  void close();

  // The records that get their sequences between these two calls count as sent twice: they are requeued ones.
  void begin_requeue();
  void end_requeue();
  // Between them: the target has refused the next requeued record because of its key, so that one counts as unsent.
  void note_next_unsent();
  const std::string& target() const { return target_; }

 private:
  std::unique_lock<std::mutex> lock_and_load();
  bool read();
  void save();
  void save_without_reservations();
  void assume_sent(Sequence first, Sequence end);
  void forget_from(Sequence first);

  FileSystem& files_;
  const std::string target_, path_;
  const Clock& clock_;
  const std::function<Sequence()> next_sequence_;
  const Sequence first_of_run_;
  const bool may_be_a_copy_;

  std::mutex mutex_;  // guards the rest, and the file
  RangeSet once_, twice_;
  RangeSet reserved_;  // in both sets of the file
  bool loaded_ = false, has_file_ = false, failed_ = false, reserved_ahead_ = false;
  Result<void> synced_;
  int requeues_ = 0;
  Nanoseconds narrowed_until_;
};

}  // namespace holdfast

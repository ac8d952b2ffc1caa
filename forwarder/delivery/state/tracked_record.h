// What the scheduler knows about one pending record, and the settings that it works with. Values; times are monotonic.
#pragma once

#include <cstddef>
#include <cstdint>

#include "forwarder/delivery/state/retry_wait.h"
#include "forwarder/send_queue.h"

namespace holdfast {

class RecordLimit;

struct WindowOptions {
  std::size_t records = 1024;  // that are read ahead or in flight
  std::size_t bytes = std::size_t{16} << 20;
  std::size_t held = 1024;  // failed records that are tracked singly, and as many held lanes
  Drain drain = Drain::fifo;
  BackoffOptions backoff{};
  bool keep_order = false;
  std::size_t least_in_flight = 0;  // records that FlightLimit always admits
  Nanoseconds gather{0};            // on any link (D6)
  // Above zero, each call of Target::deliver is one object of at most so many records, and does not grow (D6).
  std::size_t object_records = 0;
  RecordLimit* limit = nullptr;  // outlives the forwarder; null: all records are sent
  bool judges_records = false;   // see TargetTraits::judges_each_record
};

// Enough to read a record again.
struct Mark {
  Sequence sequence = 0;
  Priority priority = 0;

  bool operator==(const Mark&) const = default;
  // One number for both, by which the records of a priority are adjacent.
  std::uint64_t position() const { return (std::uint64_t{priority} << kSequenceBits) + sequence; }
  static Mark at(std::uint64_t position) {
    return {position % (std::uint64_t{1} << kSequenceBits), static_cast<Priority>(position >> kSequenceBits)};
  }
  static constexpr int kSequenceBits = 60;
};

inline bool is_urgent(const std::optional<Mark>& mark) {
  return mark && mark->priority <= kUrgentPriority;
}

struct TrackedRecord {
  DueRecord record;  // without payload and headers unless `loaded`
  bool loaded = true;
  Nanoseconds accepted_at{0};
  Nanoseconds send_by = Nanoseconds::max();  // to arrive before it expires (D6)
  std::optional<Nanoseconds> deadline{};     // of a message from the hub, by the hub's clock (M4)
  Failures failures{};
  std::uint32_t credentials = 0;  // of a relayed request: a checksum of its producer's
  std::uint64_t round = 0;        // Backlog::round() when it was read or last failed

  bool parked = false;         // it has failed, or is kept for a test
  bool blocks = false;         // with keep_order: its subject waits for it
  bool was_passed = false;     // with keep_order: a later record of its subject has been accepted
  bool is_newest = false;      // it was taken from the end of the backlog for a test
  bool was_skipped = false;    // it counts in Lane::skipped
  bool is_returning = false;   // it had failed, was no longer tracked singly, and has been read again
  bool is_state = false;       // D14 applies to it
  bool has_successor = false;  // in its subject and priority, which may not be tracked
  bool in_parts = false;       // while in flight: it is a transfer (D9)

  Mark mark() const { return {record.sequence, record.priority}; }
  bool is_large() const { return record.bytes >= kLargeRecordBytes; }
  bool is_untried() const { return failures.attempts == 0; }
  void unload() {
    if (!std::exchange(loaded, false)) return;
    record.envelope.payload = Bytes();
    record.envelope.headers = std::vector<Header>();
  }
};

}  // namespace holdfast

// Since when messages may have waited at the broker for a subscriber (T5 in forwarder/reading/RULES.md).
//
// An absence begins with the last moment at which the subscriber had acknowledged all that the broker had for it. It
// ends when QueueProbe shows that the broker's queue is empty again, so a backlog that is cut short stays in it.
//
// <state_dir>/source-<id>+absence.state carries its beginning across a restart. It is overwritten without a sync, and
// rarely, so after a crash the absence seems to begin earlier. It is a frame of spool/fs/state_frame.h with the magic
// "HFA1". Its body is little-endian: the wall time as i64 nanoseconds, and a u8 that is 1 if retained messages are
// due. Without a valid file, the absence begins in 2020.
//
// Threads: one at a time. Times are wall times, unless they are named otherwise.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_set>

#include "appliance/intake/sources/mqtt/common/queue_probe.h"

namespace holdfast {

class BrokerAbsence {
 public:
  // Reads the file.
  BrokerAbsence(std::string state_dir, const std::string& source_id);

  // Whether the broker may still send messages that have waited.
  bool lasts() const { return lasts_; }
  Nanoseconds since() const { return since_; }
  // Whether a retain flag may mark an old message. Under MQTT 5, a live one keeps its publisher's flag.
  bool awaits_retained() const { return awaits_retained_; }

  void begin_connection(bool session_present, Nanoseconds now);
  // The subscriber has not taken messages until now.
  void extend(Nanoseconds now);
  // For a new subscription.
  void expect_retained(Nanoseconds now);
  // The connection was alive at that time.
  void note_alive(Nanoseconds time);
  // No acknowledgement is owed. `received` counts as for QueueProbe.
  void note_settled(std::uint64_t received);
  // A message that states a time before the subscriber's return shows that the queue is not empty yet. A subject that
  // repeats its time does not, because it may do so for ever.
  void note_stated_time(std::string_view subject, Nanoseconds time);

  // These follow QueueProbe.
  bool wants_ping(Nanoseconds monotonic) const { return lasts_ && probe_.may_ping(monotonic); }
  Nanoseconds time_to_ping(Nanoseconds monotonic) const { return probe_.time_to_ping(monotonic); }
  void note_ping(std::uint64_t acknowledged, Nanoseconds monotonic) { probe_.note_ping(acknowledged, monotonic); }
  void note_response(std::uint64_t received);

  // Writes the file if that is due. A failure only makes the next absence seem longer.
  void save(bool is_stopping);

 private:
  const std::string state_dir_, name_;
  QueueProbe probe_;
  std::unordered_set<std::uint64_t> stated_;  // recent hashes of a subject and a time
  bool lasts_ = false, awaits_retained_ = false;
  Nanoseconds since_ = kEarliestTrueTime, alive_at_{0}, returned_at_{0};
  std::uint64_t received_ = 0;
  // As of the last save. There is no count until the first one after an absence.
  Nanoseconds saved_since_ = kEarliestTrueTime;
  bool saved_awaits_retained_ = false;
  std::optional<std::uint64_t> saved_received_;
};

}  // namespace holdfast

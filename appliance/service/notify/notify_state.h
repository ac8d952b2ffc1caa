// What the notifier remembers across restarts, and its file (RULES.md, "State").
//
// Threads: one at a time. The file system outlives the file.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/service/notify/conditions.h"
#include "spool/base/clock.h"
#include "spool/fs/slot_file.h"

namespace holdfast {

// The machine's clocks at one moment.
struct ClockReading {
  std::string boot_id;
  Nanoseconds monotonic{0};
  WallTime wall;
};

// How much time passes within a run and between runs, whatever the wall clock does (RULES.md, "Time"). Pure.
class ElapsedTime {
 public:
  explicit ElapsedTime(ClockReading start) : reading_(std::move(start)) {}

  // Call it first. Returns the time since a reading of an earlier run. If the clocks cannot tell, that is `assumed`.
  Nanoseconds resume(const ClockReading& saved, Nanoseconds assumed);
  // Returns the time since the last reading. Once the clock is synchronised, it adds what resume() has missed.
  Nanoseconds advance(ClockReading now);
  const ClockReading& reading() const { return reading_; }

 private:
  ClockReading reading_;
  std::optional<Nanoseconds> counted_until_;  // the true time that the results add up to, while the stop is unproven
};

// Times count from the first start with [notify], and do not depend on the wall clock.
struct KnownCondition {
  std::string scope;
  ConditionKind kind = ConditionKind::fault;
  Nanoseconds since{0};
  Nanoseconds present_for{0}, absent_for{0};  // of running time
  bool is_told = false;
  bool is_muted = false;  // a sequel of something that was told
  std::string problem{};  // for the message about its end. It is not saved, because it may name a subject.
};

struct SendFailure {
  std::string text;  // empty: there is none
  bool is_outage = false;

  bool operator==(const SendFailure&) const = default;
};

struct NotifyState {
  Nanoseconds now{0};
  std::map<std::string, KnownCondition> conditions;
  std::map<std::string, Json> untold_losses;       // each as in a Notice, because its alert may end
  std::map<std::string, std::string> untold_ends;  // the problem by key; only the keys are saved
  std::vector<Nanoseconds> sent_at;                // the latest messages, oldest first
  bool owes_all_clear = false;
  std::optional<Nanoseconds> heartbeat_at;
  SendFailure message_failure, heartbeat_failure;
};

struct SavedNotifyState {
  NotifyState state;
  ClockReading at;
};

class NotifyStateFile {
 public:
  NotifyStateFile(FileSystem& files, std::string name, bool is_of_gateway);

  // Call it first. Nothing if the file is missing or damaged.
  std::optional<SavedNotifyState> load();
  // Durable. After the first success, it needs no free space. A power loss leaves the old or the new state.
  Result<void> save(const SavedNotifyState& saved);

 private:
  std::size_t slot_bytes_;
  SlotFile slots_;
  std::uint64_t generation_ = 0;
  bool has_synced_ = false;
};

// The body of a slot, without its generation. Any JSON gives some state.
Json encode_notify_state(const SavedNotifyState& saved);
SavedNotifyState decode_notify_state(const Json& body);

}  // namespace holdfast

// Notices messages that a stream removes before the source has read them, also across restarts, and raises the alert.
//
// The position is in <state_dir>/source-<id>+read.state (source_state.h). Its entries are the input, "stopped" or
// "running", the sequence that was reached, and the first and last sequence of each gap. It is written at the start, at
// the stop, after a loss and rarely in between. After a crash, the spool's ledger tells how far the source had come.
// The only detail of the LossNotice, <id>+removed, is "<lost> <unknown> <stream>" with the totals since it was cleared.
//
// Threads: any. No call waits for the server.
#pragma once

#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "appliance/intake/source.h"
#include "appliance/intake/sources/nats/nats_source_options.h"
#include "appliance/intake/sources/nats/read_position.h"
#include "appliance/intake/sources/nats/stream_memory.h"
#include "appliance/intake/state/loss_notice.h"

namespace holdfast {

struct Removals {
  std::uint64_t lost = 0, unknown = 0;  // as in ReadPosition::Removed
};

// The name with which the LossNotice of that source is opened.
std::string removed_messages_notice(const std::string& id);
void report_removed_messages(const LossNotice& notice, SourceStatus& status);

class RemovalWatch {
 public:
  // Both outlive it. Without a `state_dir`, it watches nothing.
  RemovalWatch(const NatsSourceOptions& options, const StreamMemory& memory);

  // Before the first pull of each binding. `went_back`: the stream's sequences now belong to other messages.
  void note_bound(const StreamInfo& stream, const ConsumerInfo& consumer, bool went_back);
  // While it is bound. Ask for the consumer first. With a filter, a `pending` of 0 must be newer than `stream`.
  void look(const StreamInfo& stream, const ConsumerInfo& consumer, bool is_paused);
  void note_received(std::uint64_t sequence, std::uint64_t pending);
  // For messages that the source has dropped without storing them.
  void note_unread(const std::vector<std::uint64_t>& sequences);
  // As in ReadPosition.
  void note_waiting(const StreamInfo& stream, std::uint64_t sequence);
  void note_caught_up(std::uint64_t last_sequence);
  bool is_behind() const;
  bool needs_waiting_sequence() const;

  // Repeats a save that failed, and notices that an operator has cleared the alert. Call it every few seconds.
  void refresh();
  // After the last message.
  void stop();
  void report(SourceStatus& status) const;

 private:
  std::optional<ReadPosition> load(const StreamInfo& stream, const ConsumerInfo& consumer) const;
  std::uint64_t count_stored(std::uint64_t first, std::uint64_t last) const;
  void judge(const ReadPosition::Look& look);
  void add_to_notice(Removals found);
  void save(const char* state);

  const NatsSourceOptions& options_;
  const StreamMemory& memory_;
  const SourceStateFile file_;

  std::mutex look_mutex_;  // orders looks and saves; taken first
  std::string input_;      // guarded by it, like the next
  std::uint64_t saved_reached_ = 0;

  // The source calls with its own lock held, so this one is never held while the spool is asked.
  mutable std::mutex mutex_;  // guards the rest
  std::optional<ReadPosition> position_;
  std::optional<LossNotice> notice_;
};

}  // namespace holdfast

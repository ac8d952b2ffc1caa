// Notices messages that a stream removes before the source has read them, also across restarts, and raises the alert.
//
// The position is in <state_dir>/source-<id>+read.state (source_state.h). Its entries are the input, "stopped" or
// "running", the sequence that was reached, and the first and last sequence of each gap. It is written at the start, at
// the stop, after a loss and rarely in between. After a crash, the spool's ledger tells how far the source had come.
// The only detail of the LossNotice, <id>+removed, is "<lost> <unknown> <stream>" with the totals since it was cleared.
//
// Threads: any. No call waits for the server.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "appliance/intake/source.h"
#include "appliance/intake/sources/nats/nats_source_options.h"
#include "appliance/intake/sources/nats/stream_memory.h"
#include "appliance/intake/state/loss_notice.h"
#include "forwarder/clients/nats/nats_messages.h"

namespace holdfast {

// Whether each sequence of the stream is a message for this consumer.
bool reads_every_sequence(const StreamInfo& stream, const ConsumerConfig& consumer);

// How far a source has read its stream, and which messages the stream has removed before that. Pure.
//
// The consumer cannot tell: a purge or an empty pull moves it past removed messages as if they had been read. Nor does
// the server remember their subjects, so for a consumer with a filter, a gap in the sequences proves nothing.
class ReadPosition {
 public:
  static constexpr std::size_t kMostGaps = 4096;        // between two looks; further ones are not counted
  using Gaps = std::map<std::uint64_t, std::uint64_t>;  // the first and last sequence of each

  struct Removed {
    Gaps gone;                  // messages for this consumer that the source has not received
    std::uint64_t unknown = 0;  // messages that it never reached, and whose subjects are not known
  };
  struct Look {
    const StreamInfo& stream;
    const ConsumerInfo& consumer;
    bool was_away = false;  // nothing was being pulled before this look, so no message is in transit
    bool is_paused = false;
  };

  // For a source that has not read this stream yet. What is gone already does not count.
  static ReadPosition at_start(const StreamInfo& stream, const ConsumerInfo& consumer);
  ReadPosition(std::uint64_t reached, Gaps unread) : reached_(reached), unread_(std::move(unread)) {}

  std::uint64_t reached() const { return reached_; }
  // Messages that are known to be for this consumer, and that the source does not have.
  const Gaps& unread() const { return unread_; }

  // `pending`: how many more the server had at that moment.
  void note_received(std::uint64_t sequence, std::uint64_t pending);
  void note_unread(std::uint64_t sequence);
  // That is the consumer's next message, so the sequences before it are of no concern.
  void note_waiting(const StreamInfo& stream, std::uint64_t sequence);
  // Nothing is pending up to that sequence. Ignored if something was, because the stream may have removed it.
  void note_caught_up(std::uint64_t last_sequence);
  // Call before the first message is noted. Returns each removed message once.
  Removed look(const Look& look);
  // Whether the stream may be overtaking the source, so that the next look should come soon.
  bool is_behind() const { return is_behind_ || !unread_.empty(); }
  // Whether only the sequence of a waiting message could prove a loss.
  bool needs_waiting_sequence() const { return !reads_all_ && is_behind_ && unread_.empty(); }

 private:
  void add_gap(std::uint64_t first, std::uint64_t last);
  Gaps take_gaps(std::uint64_t first, std::uint64_t last);

  std::uint64_t reached_;
  Gaps unread_;
  bool reads_all_ = false;
  bool was_paused_ = false;           // at the last look
  bool is_behind_ = false;            // messages have been pending without a break since the last look
  std::uint64_t caught_up_at_ = 0;    // the last message of this binding that had none pending behind it
  std::uint64_t removed_before_ = 0;  // the last removed sequence, at the last look
};

// In decimal: the sequence that was reached, and then the first and last sequence of each gap.
std::vector<std::string> read_position_entries(const ReadPosition& position);
std::optional<ReadPosition> parse_read_position(std::span<const std::string> entries);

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

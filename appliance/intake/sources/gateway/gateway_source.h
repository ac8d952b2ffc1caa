// The source of type "gateway", which takes the messages of a hub's outbox.
#pragma once

#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>

#include "appliance/intake/origin_counter.h"
#include "appliance/intake/sources/gateway/open_messages.h"
#include "appliance/intake/state/source_state.h"
#include "forwarder/bundle/reply.h"
#include "forwarder/message_observer.h"

namespace holdfast {

inline constexpr const char* kInboxStateKind = "gateway";

// Messages from the hub on their way from the gateway target to the intake, and their receipt on its way back
// (appliance/gateway/outbox/RULES.md).
//
// The source's state file has five entries: a boot id, the offset of the hub's clock in that boot, the digests of the
// received and the refused messages that the hub has not confirmed, and the open messages. Losing it costs a repeated
// download, and the outcomes of those.
//
// Threads: any. note_reply(), note_failure(), review() and conclude() may wait for the disk. The clock outlives it.
class MessageInbox final : public MessageReceiver, public MessageObserver {
 public:
  // Reads the file. `target` names the gateway target in texts. With an empty `boot_id`, every run counts as a boot.
  MessageInbox(SourceStateFile file, std::string target, Nanoseconds poll, const Clock& clock, std::string boot_id);

  DownlinkState state() const override;
  void note_wait(DownlinkWait wait, const std::string& cause) override;
  std::optional<Nanoseconds> hub_clock_offset() const override;
  void want_hub_clock() override;
  void on_wake(std::function<void()> wake) override;
  MessageReceipt receipt() const override;
  void note_reply(const DownlinkRequest& request, Nanoseconds asked_at, OutboxAnswer answer) override;
  void note_failure(const MessageFailure& failure) override;
  bool has_failed(const RecordId& id, Sequence sequence, TargetNumber target) const override;
  void note_settled(const RecordId& message) override;
  Result<void> review(Spool& spool, bool all) override;
  bool failed_in_earlier_run(const RecordId& id, std::string_view code) const override;

  // For the source, as in source.h. When it stops, what is not committed is forgotten, and the hub sends it again.
  void set_running(bool is_running);
  std::vector<Incoming> take(std::size_t max, Nanoseconds wait);
  void conclude(std::span<const Incoming> messages);
  void pause(bool paused);
  void interrupt();
  void begin_catch_up();
  CatchUp catch_up();
  SourceStatus status() const;

 private:
  // These need `mutex_`.
  void wake() const;
  bool is_patient() const;
  std::string wait_text() const;
  void take_part(OutboxAnswer& answer);
  // Needs `file_mutex_`, and not the other.
  void save(const MessageReceipt& receipt);

  const SourceStateFile file_;
  const std::string target_, boot_id_;
  const Nanoseconds poll_;
  const Clock& clock_;
  const Nanoseconds created_at_;

  std::mutex file_mutex_;  // taken first; guards the next member, and is held while `receipt_` changes
  std::optional<Nanoseconds> saved_offset_;

  mutable std::mutex mutex_;  // guards the rest
  std::condition_variable arrived_;
  std::function<void()> wake_;
  std::deque<Incoming> messages_;
  std::size_t uncommitted_ = 0;  // those, and the ones that the intake has
  MessageReceipt receipt_;       // without progress
  OpenMessages open_;
  std::optional<std::uint64_t> removals_;  // Spool::removals() at the last complete review
  MessagePart held_;                       // the start of a large message
  OriginCounter origins_;
  std::optional<Nanoseconds> offset_, answered_at_, catch_up_began_, sync_at_;
  std::optional<Nanoseconds> polled_at_;   // by catch_up()
  std::optional<Nanoseconds> stalled_at_;  // the first wait since the last messages, or since the sync began
  std::size_t next_bytes_ = 0;
  DownlinkWait wait_ = DownlinkWait::none;
  std::string cause_, save_error_;
  bool is_running_ = false, has_stepped_ = false, is_paused_ = false, is_interrupted_ = false;
  bool wants_clock_ = false;
  std::uint64_t downloaded_ = 0, parts_ = 0, acknowledged_ = 0, refused_ = 0;
};

// An inbox has one source at a time.
std::unique_ptr<Source> make_gateway_source(std::shared_ptr<MessageInbox> inbox);

}  // namespace holdfast

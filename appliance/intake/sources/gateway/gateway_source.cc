#include "appliance/intake/sources/gateway/gateway_source.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <utility>

#include "crypto/text.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

// The saved offset is a little higher, so that the varying delay of requests causes no write.
constexpr Nanoseconds kSavedOffsetMargin = std::chrono::seconds(1), kLargestOffsetExcess = std::chrono::seconds(30);

// For so long, `sync` lets a failed request be repeated. It asks the source several times a second.
constexpr Nanoseconds kSyncPatience = std::chrono::seconds(10), kSyncPollsWithin = std::chrono::seconds(2);

std::string digests_text(const std::vector<MessageDigest>& digests) {
  std::string text;
  for (const MessageDigest& digest : digests) text += as_text(digest);
  return text;
}

std::vector<MessageDigest> digests_of(std::string_view text, std::size_t most) {
  std::vector<MessageDigest> digests(std::min(text.size() / sizeof(MessageDigest), most));
  for (MessageDigest& digest : digests) {
    std::ranges::copy(as_bytes(text).first(digest.size()), digest.begin());
    text.remove_prefix(digest.size());
  }
  return digests;
}

void remove_digests(std::vector<MessageDigest>& digests, const std::vector<MessageDigest>& confirmed) {
  std::erase_if(digests, [&](const MessageDigest& digest) { return std::ranges::count(confirmed, digest) > 0; });
}

// A record stays queued while any target waits for it, but only the required ones decide its outcome.
Result<void> look_up_messages(Spool& spool, std::span<OpenMessages::Review> reviews) {
  std::vector<TargetStatus> targets;
  const auto is_optional = [&](TargetNumber number) {
    if (targets.empty()) targets = spool.status().targets;
    const auto target = std::ranges::find(targets, number, &TargetStatus::number);
    return target != targets.end() && target->optional;
  };
  for (OpenMessages::Review& review : reviews) {
    const auto fate = spool.fate(review.id);
    if (!fate) return fate.error();
    review.fate = fate->value_or(RecordFate::unknown);
    std::erase_if(review.failed_at, is_optional);
    if (review.fate != RecordFate::queued || review.sequence == 0 || !review.failed_at.empty()) continue;
    const auto listed = spool.list(review.sequence - 1, 1);
    if (!listed) return listed.error();
    if (!listed->empty() && listed->front().id == review.id && !listed->front().waiting.empty() &&
        std::ranges::all_of(listed->front().waiting, is_optional))
      review.fate = RecordFate::delivered;
  }
  return {};
}

class GatewaySource final : public Source {
 public:
  explicit GatewaySource(std::shared_ptr<MessageInbox> inbox) : inbox_(std::move(inbox)) { inbox_->set_running(true); }
  ~GatewaySource() override { inbox_->set_running(false); }
  GatewaySource(const GatewaySource&) = delete;
  GatewaySource& operator=(const GatewaySource&) = delete;

  Result<std::vector<Incoming>> pull(std::size_t max, Nanoseconds wait) override { return inbox_->take(max, wait); }
  Result<void> acknowledge(std::span<const Incoming> committed) override {
    inbox_->conclude(committed);
    return {};
  }
  void pause(bool paused) override { inbox_->pause(paused); }
  void keep_alive() override {}  // the hub keeps a message until it has the receipt
  void begin_catch_up() override { inbox_->begin_catch_up(); }
  CatchUp catch_up() override { return inbox_->catch_up(); }
  SourceStatus status() const override { return inbox_->status(); }
  void interrupt() override { inbox_->interrupt(); }

 private:
  const std::shared_ptr<MessageInbox> inbox_;
};

class GatewaySourceFactory final : public SourceFactory {
 public:
  GatewaySourceFactory(ConfigTable& in, SourceConfig& source) {
    in.required_text("target", target_, any_text_rule);
    source.gateway_target = target_;
    in.duration("poll", poll_, std::chrono::seconds(1), std::chrono::days(365));
    for (const char* key : {"identity", "on_conflict", "on_duplicate"}) {
      if (in.has(key)) in.complain(key, "does not apply, because the hub gives each message its key; remove it");
    }
  }

  // The checks need the targets and the routes; see appliance/service/config/config_rules.cc.
  void validate(const SourceConfig& /*source*/, std::span<const AppliedIdentity> /*identities*/,
                std::span<const SourceConfig> /*earlier*/, Findings& /*findings*/) const override {}
  void check_environment(const KeyLines& /*lines*/, Findings& /*findings*/) const override {}

  std::unique_ptr<Source> create(const SourceConfig& /*source*/, SpoolGate& /*gate*/) const override {
    return make_gateway_source(inbox());
  }
  std::shared_ptr<Downlink> downlink() const override { return inbox(); }
  SourceInput input() const override { return {kInboxStateKind, "hub"}; }
  // A reload replaces the targets, so the source must begin again with their inbox.
  Dependencies dependencies(const std::string& /*site*/) const override { return {std::to_string(instance_)}; }
  std::string address() const override { return "target " + target_; }
  Result<std::unique_ptr<Sender>> create_sender() const override {
    return Error{ErrorKind::invalid, "only the hub can send to this source; run `holdfast outbox send` there"};
  }

 private:
  static std::uint64_t next_instance() {
    static std::atomic<std::uint64_t> instances{0};
    return ++instances;
  }

  // Not before the first use, because the source's id is set after parsing.
  std::shared_ptr<MessageInbox> inbox() const {
    std::call_once(inbox_once_, [this] {
      inbox_ = std::make_shared<MessageInbox>(SourceStateFile(context().state_dir, context().id, kInboxStateKind),
                                              target_, poll_, system_clock(), system_boot_id());
    });
    return inbox_;
  }

  const std::uint64_t instance_ = next_instance();
  std::string target_;
  Nanoseconds poll_{0};
  mutable std::once_flag inbox_once_;
  mutable std::shared_ptr<MessageInbox> inbox_;
};

std::unique_ptr<SourceFactory> parse_gateway_source(ConfigTable& in, SourceConfig& source) {
  return std::make_unique<GatewaySourceFactory>(in, source);
}

}  // namespace

MessageInbox::MessageInbox(SourceStateFile file, std::string target, Nanoseconds poll, const Clock& clock,
                           std::string boot_id)
    : file_(std::move(file)),
      target_(std::move(target)),
      boot_id_(std::move(boot_id)),
      poll_(poll),
      clock_(clock),
      created_at_(clock.monotonic()) {
  const auto entries = file_.load();
  if (!entries || entries->size() < 4) return;
  const auto offset = parse_decimal<std::int64_t>(entries->at(1));
  if (offset && !boot_id_.empty() && entries->at(0) == boot_id_) offset_ = saved_offset_ = Nanoseconds(*offset);
  receipt_.received = digests_of(entries->at(2), kMostMessagesInReply);
  receipt_.refused = digests_of(entries->at(3), kMostMessagesInReply - receipt_.received.size());
  if (entries->size() > 4) open_ = OpenMessages::decode(entries->at(4));
  // An earlier release kept no record ids, so the outcomes of its messages are unknown.
  for (const MessageDigest& digest : receipt_.received) open_.add(digest, {}, 0);
}

void MessageInbox::save(const MessageReceipt& receipt) {
  std::unique_lock lock(mutex_);
  const std::string open = open_.encode();
  lock.unlock();
  const Result<void> saved = file_.save({boot_id_, saved_offset_ ? std::to_string(saved_offset_->count()) : "",
                                         digests_text(receipt.received), digests_text(receipt.refused), open});
  lock.lock();
  save_error_ = saved ? "" : saved.error().text;
}

void MessageInbox::wake() const {
  if (wake_) wake_();
}

void MessageInbox::on_wake(std::function<void()> wake) {
  const std::lock_guard lock(mutex_);
  wake_ = std::move(wake);
}

DownlinkState MessageInbox::state() const {
  const std::lock_guard lock(mutex_);
  const bool has_receipt = (!receipt_.empty() || open_.has_news()) && (uncommitted_ == 0 || is_paused_);
  return {.is_running = is_running_,
          .takes_more = is_running_ && !is_paused_ && uncommitted_ == 0,
          .needs_answer = has_receipt || (wants_clock_ && !offset_),
          .is_awaited = polled_at_ && clock_.monotonic() - *polled_at_ < kSyncPollsWithin && is_patient(),
          .next_bytes = next_bytes_,
          .messages = downloaded_ + parts_,
          .answered_at = answered_at_,
          .sync_at = sync_at_,
          .poll = poll_};
}

void MessageInbox::note_wait(DownlinkWait wait, const std::string& cause) {
  const std::lock_guard lock(mutex_);
  wait_ = wait;
  if (wait != DownlinkWait::none && !stalled_at_) stalled_at_ = clock_.monotonic();
  cause_ = cause;
}

std::optional<Nanoseconds> MessageInbox::hub_clock_offset() const {
  const std::lock_guard lock(mutex_);
  return offset_;
}

void MessageInbox::want_hub_clock() {
  const std::lock_guard lock(mutex_);
  if (!std::exchange(wants_clock_, true)) wake();
}

MessageReceipt MessageInbox::receipt() const {
  const std::lock_guard lock(mutex_);
  MessageReceipt receipt = receipt_;
  // Results get the space that a report has for digests.
  const std::size_t digests = std::min(receipt.received.size() + receipt.refused.size(), kMostMessagesInReply);
  receipt.progress = {open_.unreported((kMostMessagesInReply - digests) * sizeof(MessageDigest)), held_.bytes.size(),
                      held_.message};
  return receipt;
}

void MessageInbox::note_failure(const MessageFailure& failure) {
  std::unique_lock lock(mutex_);
  const bool has_changed = open_.note_failure(failure);
  if (open_.has_news()) wake();
  lock.unlock();
  if (!has_changed) return;
  const std::lock_guard file_lock(file_mutex_);
  save(receipt());
}

bool MessageInbox::has_failed(const RecordId& id, Sequence sequence, TargetNumber target) const {
  const std::lock_guard lock(mutex_);
  return open_.has_failed(id, sequence, target);
}

bool MessageInbox::failed_in_earlier_run(const RecordId& id, std::string_view code) const {
  const std::lock_guard lock(mutex_);
  return open_.failed_in_earlier_run(id, code);
}

void MessageInbox::note_settled(const RecordId& message) {
  const std::lock_guard lock(mutex_);
  open_.note_settled(message);
  wake();
}

// An outcome is saved at once, because the spool may forget the record before the hub can be reached.
Result<void> MessageInbox::review(Spool& spool, bool all) {
  const std::uint64_t removals = spool.removals();
  const std::lock_guard file_lock(file_mutex_);
  std::unique_lock lock(mutex_);
  all = std::exchange(removals_, std::nullopt) != removals || all;
  std::vector<OpenMessages::Review> reviews = open_.take_unreviewed(all);
  lock.unlock();
  // A settlement changes a record's fate only when it is written.
  if (all && !reviews.empty()) HOLDFAST_TRY(unless_full(spool.sync_settlements()));
  HOLDFAST_TRY(look_up_messages(spool, reviews));
  lock.lock();
  removals_ = removals;
  bool has_changed = false;
  for (const OpenMessages::Review& one : reviews) has_changed = open_.apply(one) || has_changed;
  lock.unlock();
  if (has_changed) save(receipt());
  return {};
}

// The last part becomes the answer's message. After a part that does not fit, the message begins again.
void MessageInbox::take_part(OutboxAnswer& answer) {
  MessagePart whole = std::exchange(held_, {});
  if (!answer.part) return;
  const MessagePart& part = *answer.part;
  if (part.offset == 0) whole = {part.message, part.checksum, 0, part.total};
  if (part.offset == whole.bytes.size() && part.checksum == whole.checksum && part.total == whole.total) {
    whole.bytes.insert(whole.bytes.end(), part.bytes.begin(), part.bytes.end());
    if (whole.bytes.size() < whole.total) {
      held_ = std::move(whole);
      ++parts_;
      stalled_at_.reset();
      return;
    }
    if (crc32c(whole.bytes) == whole.checksum)
      answer.messages = decode_messages(whole.bytes).value_or(std::vector<DueRecord>());
  }
  if (answer.messages.empty()) next_bytes_ = 1;
}

void MessageInbox::note_reply(const DownlinkRequest& request, Nanoseconds asked_at, OutboxAnswer answer) {
  const std::lock_guard file_lock(file_mutex_);
  std::unique_lock lock(mutex_);
  bool must_save = false;
  if (answer.hub_time) {
    // The hub read its clock after the request had left, so this can only be too late (M4).
    const Nanoseconds offset = *answer.hub_time - asked_at;
    offset_ = offset;
    must_save = !saved_offset_ || offset > *saved_offset_ || *saved_offset_ - offset > kLargestOffsetExcess;
    if (must_save) saved_offset_ = offset + kSavedOffsetMargin;
  }
  if (answer.next_bytes && asked_at >= answered_at_) {
    answered_at_ = asked_at;
    next_bytes_ = *answer.next_bytes;
  }
  if (answer.next_bytes && !request.receipt.empty()) {
    remove_digests(receipt_.received, request.receipt.received);
    remove_digests(receipt_.refused, request.receipt.refused);
    if (request.receipt.progress) open_.confirm(request.receipt.progress->results);
    must_save = true;
  }
  if (answer.part || !answer.messages.empty() || answer.next_bytes == 0) take_part(answer);
  if (request.bytes > 0 && is_running_ && uncommitted_ == 0 && receipt_.empty()) {
    for (DueRecord& message : answer.messages) {
      Incoming& incoming = messages_.emplace_back();
      incoming.envelope = std::move(message.envelope);
      incoming.envelope.origin = origins_.next(clock_.wall().since_1970.count());
      incoming.stamped_at = clock_.monotonic();
      incoming.receipt = incoming.key = std::move(message.key);
    }
    uncommitted_ = messages_.size();
    downloaded_ += messages_.size();
    if (!messages_.empty()) stalled_at_.reset();
    arrived_.notify_all();
  } else if (!answer.messages.empty()) {
    next_bytes_ = 1;  // they still wait at the hub, and the next reply gives their size
  }
  const MessageReceipt receipt = receipt_;
  lock.unlock();
  if (must_save) save(receipt);
}

void MessageInbox::set_running(bool is_running) {
  const std::lock_guard lock(mutex_);
  is_running_ = is_running;
  is_interrupted_ = is_paused_ = false;
  messages_.clear();
  if (std::exchange(uncommitted_, 0) > 0) next_bytes_ = 1;
  wake();
}

std::vector<Incoming> MessageInbox::take(std::size_t max, Nanoseconds wait) {
  std::unique_lock lock(mutex_);
  arrived_.wait_for(lock, wait, [this] { return !messages_.empty() || is_interrupted_; });
  std::vector<Incoming> taken;
  for (; !messages_.empty() && taken.size() < max; messages_.pop_front()) taken.push_back(std::move(messages_.front()));
  return taken;
}

// If the receipt cannot be saved it is sent all the same, because the messages are in the spool.
void MessageInbox::conclude(std::span<const Incoming> messages) {
  const std::lock_guard file_lock(file_mutex_);
  std::unique_lock lock(mutex_);
  MessageReceipt next = receipt_;
  std::uint64_t refused = 0;
  for (const Incoming& message : messages) {
    const VerdictKind verdict = message.verdict.kind;
    const bool is_refused = message.ignored || verdict == VerdictKind::refused || verdict == VerdictKind::conflict;
    (is_refused ? next.refused : next.received).push_back(message_digest(message.receipt));
    refused += is_refused ? 1 : 0;
    if (!is_refused) open_.add(next.received.back(), message.verdict.id, message.verdict.sequence);
  }
  lock.unlock();
  save(next);
  lock.lock();
  receipt_ = std::move(next);
  uncommitted_ -= std::min(uncommitted_, messages.size());
  acknowledged_ += messages.size();
  refused_ += refused;
  wake();
}

void MessageInbox::pause(bool paused) {
  const std::lock_guard lock(mutex_);
  has_stepped_ = true;
  if (std::exchange(is_paused_, paused) != paused) wake();
}

void MessageInbox::interrupt() {
  const std::lock_guard lock(mutex_);
  is_interrupted_ = true;
  arrived_.notify_all();
}

// A sync without the service starts the source last. A delivery may have asked before that (M6).
void MessageInbox::begin_catch_up() {
  const std::lock_guard lock(mutex_);
  catch_up_began_ = has_stepped_ ? clock_.monotonic() : created_at_;
}

CatchUp MessageInbox::catch_up() {
  using enum CatchUp::State;
  const std::lock_guard lock(mutex_);
  polled_at_ = clock_.monotonic();
  if (std::exchange(sync_at_, catch_up_began_) != catch_up_began_) {
    stalled_at_.reset();
    wake();
    return {connecting};
  }
  const bool is_answered = answered_at_ >= sync_at_;
  if (is_answered && next_bytes_ == 0 && uncommitted_ == 0 && receipt_.empty() && !open_.has_news()) return {};  // (M8)
  if (uncommitted_ > 0 || (is_answered && is_paused_ && receipt_.empty())) return {reading};
  if (wait_ == DownlinkWait::none) return {connecting};
  // The gateway may be about to tell the time, which can renew a budget.
  const bool may_end = wait_ != DownlinkWait::paused && (wait_ != DownlinkWait::budget || !is_answered);
  return {may_end && is_patient() ? connecting : blocked, wait_text()};
}

bool MessageInbox::is_patient() const {
  return !stalled_at_ || clock_.monotonic() < *stalled_at_ + kSyncPatience;
}

std::string MessageInbox::wait_text() const {
  if (wait_ == DownlinkWait::paused)
    return fmt::format("target {0} is paused, so the gateway is not asked; run `holdfast target resume {0}`", target_);
  if (wait_ == DownlinkWait::uplink)
    return fmt::format("target {} has no open uplink; see `holdfast uplink list`", target_);
  if (wait_ != DownlinkWait::budget) return fmt::format("target {} fails: {}", target_, cause_);
  const std::string what = next_bytes_ > 0 ? "a message of " + bytes_text(next_bytes_) : "a request";
  if (!cause_.empty())
    return fmt::format("failed attempts have used their share of the budget, so {} waits. The last one: {}", what,
                       cause_);
  return what + " does not fit into what is left of the budget";
}

SourceStatus MessageInbox::status() const {
  const std::lock_guard lock(mutex_);
  SourceStatus status;
  status.state = SourceState::flowing;
  status.pulled = downloaded_;
  status.acknowledged = acknowledged_;
  status.counters["messages_refused"] = refused_;
  if (!cause_.empty() && wait_ != DownlinkWait::paused && wait_ != DownlinkWait::uplink)
    status.alerts.push_back({"source_not_connected", "", "cannot fetch messages from the hub: " + wait_text(),
                             "if this lasts, check the link and the gateway", Health::waiting});
  if (wait_ == DownlinkWait::budget && next_bytes_ > 0)
    status.alerts.push_back({"downlink_waits_for_budget", "", wait_text() + ". Later messages wait behind it",
                             "raise the budget, use `holdfast uplink open --bytes`, or cancel the message at the hub"});
  if (!save_error_.empty())
    status.alerts.push_back({"source_state_unsaved", "", "cannot save the receipt for the hub: " + save_error_,
                             "free space in the state directory, or make it writable"});
  return status;
}

std::unique_ptr<Source> make_gateway_source(std::shared_ptr<MessageInbox> inbox) {
  return std::make_unique<GatewaySource>(std::move(inbox));
}

SourceType gateway_source_type() {
  return {"gateway", parse_gateway_source, IdentityRule{Strategy::message_id}};
}

}  // namespace holdfast

#include "forwarder/delivery/backlog/message_queue.h"

#include <algorithm>
#include <string_view>

#include "forwarder/delivery/backlog/subject_hold.h"

namespace holdfast {
namespace {

constexpr std::uint32_t kAttemptsOfAMessage = 3;
constexpr Nanoseconds kUnclearFailureLimit = std::chrono::minutes(1);  // enough for an application to restart

enum class MessageFault : std::uint8_t { of_target, unclear, of_message };

MessageFault message_fault_of(const Outcome& outcome) {
  using enum MessageFault;
  const std::string_view code = outcome.state;
  const TargetResponse& response = outcome.response;
  if (outcome.retry_after) return of_target;
  // The URL may contain the subject, and the message may be what ends the connection.
  if (code == "no_endpoint" || code == "no_answer" || code == "response_cut") return unclear;
  if (outcome.kind == OutcomeKind::hold_target || code.empty()) return of_target;
  if (code == "server_error") {
    if (response.is_http(502) || response.is_http(503)) return of_target;
    return response.is_http(500) || response.is_http(501) ? of_message : unclear;
  }
  if (code == "unexpected_answer" || code == "response_too_large") return of_message;
  return is_outage(code) || code == "disk_full" || code == "no_resources" ? of_target : unclear;
}

std::size_t subject_hash_of(const DueRecord& record) {
  return std::hash<std::string>()(record.envelope.subject);
}

}  // namespace

bool MessageQueue::holds_back(const DueRecord& record, Nanoseconds deadline) {
  if (current_ && current_->mark.sequence == record.sequence) return false;
  waiting_[record.sequence] = {record.priority, deadline, subject_hash_of(record)};
  return true;
}

std::optional<Mark> MessageQueue::next() const {
  if (waiting_.empty()) return std::nullopt;
  return Mark{waiting_.begin()->first, waiting_.begin()->second.priority};
}

std::vector<Sequence> MessageQueue::waiting() const {
  return late_at(kNever);
}

std::vector<Sequence> MessageQueue::late_at(Nanoseconds hub_time) const {
  std::vector<Sequence> late;
  for (const auto& [sequence, message] : waiting_) {
    if (message.deadline <= hub_time) late.push_back(sequence);
  }
  return late;
}

void MessageQueue::begin_turn(const DueRecord& record) {
  current_ = {{record.sequence, record.priority}, record.id(), record.key};
  subject_ = subject_hash_of(record);
  failures_ = 0;
  failing_since_ = kNever;
}

void MessageQueue::remove(Sequence sequence) {
  waiting_.erase(sequence);
  if (current_ && current_->mark.sequence == sequence) current_.reset();
}

void MessageQueue::note_failure(const Outcome& outcome, Nanoseconds since) {
  // An application may fail in one way as it stops, and in another as it starts.
  if (message_fault_of(last_failure_) != MessageFault::of_target &&
      message_fault_of(outcome) != MessageFault::of_target && std::string_view(last_failure_.state) != outcome.state)
    failing_since_ = kNever;
  last_failure_ = outcome;
  if (message_fault_of(outcome) == MessageFault::of_target) return;
  ++failures_;
  failing_since_ = std::min(failing_since_, since);
}

const Outcome* MessageQueue::final_failure(Nanoseconds now) const {
  if (!current_ || failures_ < kAttemptsOfAMessage) return nullptr;
  const MessageFault fault = message_fault_of(last_failure_);
  if (fault == MessageFault::of_target) return nullptr;
  if (fault == MessageFault::unclear && now - failing_since_ < kUnclearFailureLimit) return nullptr;
  const bool is_of_subject = refuses_subject(last_failure_, false);
  const auto may_succeed = [&](const auto& entry) { return !is_of_subject || entry.second.subject != subject_; };
  return std::ranges::any_of(waiting_, may_succeed) ? &last_failure_ : nullptr;
}

}  // namespace holdfast

#include "appliance/sources/mqtt/listener/listener_inbox.h"

#include <sys/eventfd.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "appliance/intake/accepted_key.h"
#include "appliance/sources/mqtt/listener/listener_options.h"
#include "crypto/text.h"

namespace holdfast {
namespace {

constexpr char kListenerReportMark = '+';

std::uint64_t listener_number_of(const Incoming& message) {
  std::string_view receipt = message.receipt;
  if (receipt.ends_with(kListenerReportMark)) receipt.remove_suffix(1);
  return parse_decimal<std::uint64_t>(receipt).value_or(UINT64_MAX);
}

void add_listener_report(const Incoming& message, OnConflict on_conflict, ListenerOutcome& outcome) {
  if (message.ignored) {
    outcome.report = kListenerIgnoredReport;
  } else if (const auto key = accepted_key(message, on_conflict)) {
    outcome.report = message.verdict.kind == VerdictKind::duplicate ? kListenerDuplicatePrefix : kListenerStoredPrefix;
    outcome.report.append(*key, 0, kMqttMaxString - outcome.report.size());
  } else {
    outcome.reason = MqttReason::implementation_specific_error;
    outcome.report = reason_text(message.verdict.reason);
  }
}

}  // namespace

std::string listener_receipt(std::uint64_t number, bool wants_report) {
  std::string receipt = std::to_string(number);
  if (wants_report) receipt += kListenerReportMark;
  return receipt;
}

ListenerInbox::ListenerInbox(OnConflict on_conflict)
    : on_conflict_(on_conflict), wake_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  CHECK(wake_.get() >= 0);
}

void ListenerInbox::wake_server() const {
  ::eventfd_write(wake_.get(), 1);
}

void ListenerInbox::add(std::vector<Incoming>& messages) {
  if (messages.empty()) return;
  std::unique_lock lock(mutex_);
  std::ranges::move(messages, std::back_inserter(arrivals_));
  if (!accepting_) decline_arrivals();
  lock.unlock();
  arrived_.notify_one();
  messages.clear();
}

std::vector<ListenerOutcome> ListenerInbox::take_outcomes() {
  const std::lock_guard lock(mutex_);
  return std::exchange(outcomes_, {});
}

std::vector<Incoming> ListenerInbox::pull(std::size_t max, Nanoseconds wait) {
  std::unique_lock lock(mutex_);
  if (wait.count() > 0) arrived_.wait_for(lock, wait, [this] { return stopping_ || !arrivals_.empty(); });
  const auto end = arrivals_.begin() + static_cast<std::ptrdiff_t>(std::min(max, arrivals_.size()));
  std::vector<Incoming> batch(std::make_move_iterator(arrivals_.begin()), std::make_move_iterator(end));
  arrivals_.erase(arrivals_.begin(), end);
  return batch;
}

void ListenerInbox::acknowledge(std::span<const Incoming> committed) {
  std::vector<ListenerOutcome> outcomes;
  outcomes.reserve(committed.size());
  for (const Incoming& message : committed) {
    outcomes.push_back({listener_number_of(message), true});
    if (message.receipt.ends_with(kListenerReportMark)) add_listener_report(message, on_conflict_, outcomes.back());
  }
  post(std::move(outcomes));
}

void ListenerInbox::decline(std::span<const Incoming> messages) {
  std::vector<ListenerOutcome> outcomes;
  outcomes.reserve(messages.size());
  for (const Incoming& message : messages)
    outcomes.push_back({listener_number_of(message), false, message.verdict.kind == VerdictKind::duplicate});
  post(std::move(outcomes));
}

void ListenerInbox::post(std::vector<ListenerOutcome> outcomes) {
  std::unique_lock lock(mutex_);
  if (!outcomes_.empty()) {  // the server has been woken for those
    std::ranges::move(outcomes, std::back_inserter(outcomes_));
    return;
  }
  outcomes_ = std::move(outcomes);
  lock.unlock();
  wake_server();
}

void ListenerInbox::pause(bool paused) {
  if (accepting_ != paused) return;
  const std::lock_guard lock(mutex_);
  accepting_ = !paused && !stopping_;
  if (!accepting_) decline_arrivals();
}

void ListenerInbox::stop() {
  const std::lock_guard lock(mutex_);
  stopping_ = true;
  accepting_ = false;
  decline_arrivals();
  arrived_.notify_all();
}

void ListenerInbox::decline_arrivals() {
  for (; !arrivals_.empty(); arrivals_.pop_front()) outcomes_.push_back({listener_number_of(arrivals_.front()), false});
  wake_server();
}

}  // namespace holdfast

#include "appliance/intake/sources/listener/listener_inbox.h"

#include <fmt/format.h>
#include <sys/eventfd.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "appliance/intake/accepted_key.h"
#include "crypto/text.h"

namespace holdfast {
namespace {

constexpr char kListenerReportMark = '+', kListenerPatienceMark = '=';

std::uint64_t listener_number_of(const Incoming& message) {
  std::string_view receipt = message.receipt;
  if (receipt.ends_with(kListenerReportMark) || receipt.ends_with(kListenerPatienceMark)) receipt.remove_suffix(1);
  return parse_decimal<std::uint64_t>(receipt).value_or(UINT64_MAX);
}

bool is_patient_message(const Incoming& message) {
  return message.receipt.ends_with(kListenerPatienceMark);
}

void add_listener_report(const Incoming& message, OnConflict on_conflict, ListenerOutcome& outcome) {
  if (message.ignored) {
    outcome.report = kListenerIgnoredReport;
  } else if (const auto key = accepted_key(message, on_conflict)) {
    outcome.report = message.verdict.kind == VerdictKind::duplicate ? kListenerDuplicatePrefix : kListenerStoredPrefix;
    outcome.report += *key;
  } else {
    outcome.is_refused = true;
    outcome.report = reason_text(message.verdict.reason);
  }
}

}  // namespace

std::string listener_receipt(std::uint64_t number, ListenerWish wish) {
  std::string receipt = std::to_string(number);
  if (wish != ListenerWish::none) receipt += wish == ListenerWish::report ? kListenerReportMark : kListenerPatienceMark;
  return receipt;
}

std::optional<Result<SendReceipt>> parse_listener_report(const std::string& report, const std::string& source) {
  if (report == kListenerIgnoredReport) return SendReceipt{false, "", true};
  if (report.starts_with(kListenerStoredPrefix)) return SendReceipt{false, report.substr(kListenerStoredPrefix.size())};
  if (report.starts_with(kListenerDuplicatePrefix))
    return SendReceipt{true, report.substr(kListenerDuplicatePrefix.size())};
  if (!reason_from_text(report)) return std::nullopt;
  return Error{ErrorKind::invalid,
               fmt::format("source {} quarantined the message as {}; see `holdfast quarantine list`", source, report)};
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
  if (!accepting_) {
    decline_arrivals();
    wake_server();
  }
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
    const Verdict& verdict = message.verdict;
    const bool is_repeat = verdict.kind == VerdictKind::duplicate ||
                           (verdict.kind == VerdictKind::conflict && on_conflict_ != OnConflict::forward);
    outcomes.push_back({listener_number_of(message), true, false, is_repeat, verdict.sequence});
    if (message.receipt.ends_with(kListenerReportMark)) add_listener_report(message, on_conflict_, outcomes.back());
  }
  post(std::move(outcomes));
}

bool ListenerInbox::decline(std::span<const Incoming> messages) {
  const auto must_be_kept = [](const Incoming& one) {
    return is_patient_message(one) && one.verdict.kind != VerdictKind::duplicate;
  };
  if (std::ranges::any_of(messages, must_be_kept)) return false;
  std::vector<ListenerOutcome> outcomes;
  outcomes.reserve(messages.size());
  for (const Incoming& message : messages)
    outcomes.push_back({listener_number_of(message), false, message.verdict.kind == VerdictKind::duplicate});
  post(std::move(outcomes));
  return true;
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
  wake_server();
}

void ListenerInbox::stop() {
  const std::lock_guard lock(mutex_);
  stopping_ = true;
  accepting_ = false;
  decline_arrivals();
  wake_server();
  arrived_.notify_all();
}

void ListenerInbox::decline_arrivals() {
  std::erase_if(arrivals_, [this](const Incoming& message) {
    if (is_patient_message(message) && !stopping_) return false;
    outcomes_.push_back({listener_number_of(message), false});
    return true;
  });
}

}  // namespace holdfast

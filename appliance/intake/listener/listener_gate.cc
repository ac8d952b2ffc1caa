#include "appliance/intake/listener/listener_gate.h"

#include <algorithm>
#include <array>
#include <utility>

namespace holdfast {
namespace {

// These refuse a message for good. With other causes, a retry can succeed, or the request was never a message.
constexpr auto kCausesOfMissedInput = std::to_array<std::string_view>(
    {"encoded_body", "headers_too_large", "invalid_key", "too_large", "transfer_encoding"});

constexpr std::string_view kNotRetried = "holdfast could not accept data, and no retry followed";
constexpr Nanoseconds kFurtherRetryWithin = std::chrono::hours(1);  // a backoff grows

}  // namespace

void InputGaps::note_missed(std::uint64_t requests, std::string_view problem, Nanoseconds now) {
  if (requests == 0) return;
  if (missed_.requests == 0) missed_.series = static_cast<std::uint64_t>(now.count()) | 1;
  missed_.requests += requests;
  missed_.problem = problem;
}

void InputGaps::note_deferred(std::uint32_t digest, Nanoseconds now) {
  const bool is_known = awaited_.contains(digest);
  if (!is_known && awaited_.size() == kMostAwaited) return note_missed(1, kNotRetried, now);
  awaited_[digest] = {now, is_known};
}

void InputGaps::give_up(Nanoseconds now) {
  // A producer that has been repeating its request goes on after the restart.
  note_missed(std::erase_if(awaited_, [](const auto& entry) { return !entry.second.was_repeated; }), kNotRetried, now);
}

MissedInput InputGaps::assess(Nanoseconds now) {
  const auto is_abandoned = [now](const auto& entry) {
    return !entry.second.was_repeated && now - entry.second.refused_at >= kManyRetryWithin;
  };
  if (std::cmp_greater_equal(std::ranges::count_if(awaited_, is_abandoned), kManyRequests)) give_up(now);
  const auto is_overdue = [now](const auto& entry) {
    return now - entry.second.refused_at >= (entry.second.was_repeated ? kFurtherRetryWithin : kRetryWithin);
  };
  note_missed(std::erase_if(awaited_, is_overdue), kNotRetried, now);
  missed_.awaits_retry = awaits_retry();
  return missed_;
}

void ListenerGate::refresh(std::string listen_error) {
  token_version();
  std::optional<Alert> certificate_alert = certificate_.alert();
  const std::lock_guard lock(mutex_);
  certificate_alert_ = std::move(certificate_alert);
  listen_error_ = std::move(listen_error);
}

Result<void> ListenerGate::refresh_tokens() {
  Result<void> refreshed = tokens_.refresh();
  const std::lock_guard lock(mutex_);
  token_error_ = refreshed ? "" : refreshed.error().text;
  return refreshed;
}

Result<std::optional<std::string>> ListenerGate::authenticate(const std::vector<OfferedToken>& offered) {
  if (!needs_token_) return std::optional<std::string>("");
  const std::lock_guard lock(tokens_mutex_);
  if (const auto refreshed = refresh_tokens(); !refreshed) return Error{ErrorKind::unavailable, refreshed.error().text};
  return tokens_.name_of(offered);
}

std::uint64_t ListenerGate::token_version() {
  if (!needs_token_) return 0;
  const std::lock_guard lock(tokens_mutex_);
  (void)refresh_tokens();
  return tokens_.version();
}

void ListenerGate::note(const ServerRefusal& refusal) {
  const std::lock_guard lock(mutex_);
  refused_.note(refusal, system_clock().monotonic());
  if (retries_too_large_ && refusal.code == "too_large") return;
  const bool is_producer = !needs_token_ || !refusal.client.name.empty();
  if (is_producer && refusal.carried_data && std::ranges::count(kCausesOfMissedInput, refusal.code) > 0)
    gaps_.note_missed(1, refused_.problem_of(refusal.code), system_clock().monotonic());
}

void ListenerGate::note_missed(std::uint64_t requests, std::string_view problem) {
  const std::lock_guard lock(mutex_);
  gaps_.note_missed(requests, problem, system_clock().monotonic());
}

void ListenerGate::note_deferred(std::uint32_t digest) {
  const std::lock_guard lock(mutex_);
  gaps_.note_deferred(digest, system_clock().monotonic());
  may_await_retry_ = true;
}

void ListenerGate::note_accepted(std::uint32_t digest) {
  if (!may_await_retry_) return;
  const std::lock_guard lock(mutex_);
  gaps_.note_accepted(digest);
  may_await_retry_ = gaps_.awaits_retry();
}

void ListenerGate::give_up_retries() {
  const std::lock_guard lock(mutex_);
  gaps_.give_up(system_clock().monotonic());
}

void ListenerGate::note_basic_login(const std::string& address) {
  const std::lock_guard lock(mutex_);
  refused_.note_basic_login(address, system_clock().monotonic());
}

void ListenerGate::report(SourceStatus& status) const {
  status.labels["listen"] = address_;
  const std::lock_guard lock(mutex_);
  status.why = listen_error_.empty() ? token_error_ : listen_error_;
  status.state = status.why.empty() ? SourceState::flowing : SourceState::held;
  refused_.report(status, system_clock().monotonic());
  status.missed = gaps_.assess(system_clock().monotonic());
  if (certificate_alert_) status.alerts.push_back(*certificate_alert_);
}

}  // namespace holdfast

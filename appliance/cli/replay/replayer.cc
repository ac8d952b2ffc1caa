#include "appliance/cli/replay/replayer.h"

#include <fmt/format.h>

#include <algorithm>
#include <thread>
#include <utility>

#include "appliance/service/refill/refill_rules.h"
#include "forwarder/clients/mqtt/mqtt_headers.h"
#include "forwarder/credentials/target_credentials.h"
#include "forwarder/delivery/unexpected_duplicate.h"
#include "forwarder/producer_request.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

constexpr int kReplayAttempts = 3;  // in a row without progress
constexpr Nanoseconds kReplayPause = std::chrono::milliseconds(500);
constexpr Nanoseconds kLongestReplayPause = std::chrono::minutes(1);  // a longer Retry-After counts as an outage

}  // namespace

Replayer::Replayer(const TargetConfig& config, OnRejected on_rejected)
    : config_(config), on_rejected_(std::move(on_rejected)), target_(make_target(config)), lookup_id_(new_refill_id()) {
  target_->ignore_priorities();
  // An offer of parts cannot ask for the hub's count of repeats, but a bundle before it can. flush() reports a failure.
  if (config.traits().gateway) (void)target_->probe();
}

// D15.
Result<void> Replayer::wait_for_pace(const DueRecord& record) {
  const auto wait = [&] { return pace_.wait(record, pace_.rate(), system_clock().monotonic()); };
  if (wait() > Nanoseconds(0)) HOLDFAST_TRY(flush());
  std::this_thread::sleep_for(wait());
  pace_.pay(pace_.rate(), system_clock().monotonic());
  pace_.count(record, system_clock().monotonic());
  return {};
}

Result<void> Replayer::add(DueRecord record, std::string location) {
  if (!config_.traits().gets_query_credentials) remove_query_credentials(record.envelope);
  if (config_.traits().paces_backlog) HOLDFAST_TRY(wait_for_pace(record));
  // The broker may retain a newer value by now.
  if (config_.type == "mqtt")
    std::erase_if(record.envelope.headers, [](const Header& header) { return header.name == kMqttRetainHeader; });
  std::string key = wire_key(record.key);
  const bool is_full = window_.size() >= config_.window || bytes_ + record.bytes > config_.window_bytes;
  if (is_full || keys_.contains(key) || subjects_.contains(record.envelope.subject)) HOLDFAST_TRY(flush());
  keys_.insert(std::move(key));
  if (config_.keep_order) subjects_.insert(record.envelope.subject);
  bytes_ += record.bytes;
  record.copied_priority = record.priority;  // it is a copy, so a target checks what it remembers of the key
  window_.push_back({std::move(record), std::move(location)});
  return {};
}

Result<void> Replayer::flush() {
  for (int failures = 0; !window_.empty();) {
    const Failure failure = attempt();
    const bool has_progressed = std::erase_if(window_, [](const Entry& entry) { return entry.is_finished; }) > 0;
    if (window_.empty()) break;
    bool has_lookups = false;
    for (Entry& entry : window_) {
      if (!std::exchange(entry.needs_lookup, false)) continue;
      entry.record.refill = lookup_id_;
      has_lookups = true;
    }
    if (has_lookups) continue;
    failures = has_progressed ? 0 : failures + 1;
    if (failures == kReplayAttempts || failure.retry_after > kLongestReplayPause)
      return Error{ErrorKind::unavailable, fmt::format("stopped at {}, because target {} is failing: {}",
                                                       window_.front().location, config_.name, failure.text)};
    std::this_thread::sleep_for(std::max(kReplayPause * (failures + 1), failure.retry_after));
  }
  keys_.clear();
  subjects_.clear();
  bytes_ = 0;
  return {};
}

// A table looks for its rows only for a refill's copies (K13). That can be slow, so only known records become copies.
void Replayer::note_accepted(Entry& entry, const Outcome& outcome) {
  const bool is_duplicate = outcome.kind == OutcomeKind::duplicate;
  entry.needs_lookup =
      is_duplicate && outcome.is_unchecked && entry.record.refill == 0 && config_.traits().tables != nullptr;
  entry.is_finished = !entry.needs_lookup;
  if (entry.needs_lookup) return;
  ++(is_duplicate || outcome.is_repeat_at_hub ? counts_.duplicates : counts_.delivered);
  // A receipt does not say how the gateway's targets have recognised a duplicate.
  const bool is_unchecked =
      outcome.is_unchecked || may_be_other_message(entry.record, outcome) || config_.traits().gateway.has_value();
  if (outcome.is_repeat_at_hub) {
    ++counts_.known_to_hub;
  } else if (is_duplicate && is_unchecked) {
    ++counts_.unchecked;
  }
}

Replayer::Failure Replayer::attempt() {
  std::vector<Delivery> deliveries;
  deliveries.reserve(window_.size());
  for (const Entry& entry : window_) deliveries.push_back({&entry.record, wire_key(entry.record.key)});
  Failure failure;
  const Result<void> result = target_->deliver(deliveries, [&](std::size_t place, const Outcome& outcome) {
    Entry& entry = window_.at(place);
    entry.is_finished = is_accepted(outcome) || outcome.kind == OutcomeKind::rejected;
    if (is_accepted(outcome)) {
      note_accepted(entry, outcome);
    } else if (entry.is_finished) {
      ++counts_.rejected;
      Outcome masked = outcome;
      mask_response(masked.words, config_, entry.record.envelope);
      on_rejected_(entry.location, masked);
    } else {
      failure.text = fmt::format("{} ({})", explanation(outcome), outcome.state);
      failure.retry_after = std::max(failure.retry_after, outcome.retry_after.value_or(Nanoseconds(0)));
    }
  });
  if (!result) failure.text = result.error().text;
  return failure;
}

}  // namespace holdfast

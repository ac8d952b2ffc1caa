#include "forwarder/clients/http/request_queue.h"

#include <algorithm>
#include <utility>

#include "forwarder/clients/http/http_outcome.h"
#include "spool/base/check.h"

namespace holdfast {
namespace {

constexpr std::size_t kBatchBytes = 1U << 20;  // of payloads: what is sent again when a request is lost
constexpr auto kSlowRequest = std::chrono::seconds(3);
// Refusals in a row that pause a call. On a free link it is `in_flight`, within these bounds.
constexpr std::size_t kMeteredRefusals = 2, kFewestRefusals = 4, kMostRefusals = 32;

}  // namespace

bool RequestQueue::Request::is_slow(Time now) const {
  return is_large() || now - began >= kSlowRequest;
}

RequestQueue::RequestQueue(Options options, std::span<const Delivery> window, Report report,
                           std::function<std::span<const Delivery>(std::span<const Delivery>)> grown, Unsent unsent)
    : options_(std::move(options)),
      window_(window),
      report_(std::move(report)),
      grown_(std::move(grown)),
      unsent_(std::move(unsent)),
      waiting_(options_.urgent_first),
      sent_(window.size()) {
  waiting_.extend(window_);
}

RequestQueue::Places RequestQueue::take(const HttpCapacity& capacity) {
  const Time now = std::chrono::steady_clock::now();
  if (hold_ && (!options_.finishes_started || hold_->retry_after)) return {};
  if (!hold_) grow(capacity, now);
  for (const bool urgent : {true, false}) {
    if (resumed_.empty() && waiting_.places(urgent).empty()) continue;
    const Slot slot = slot_for(urgent, capacity, now);
    if (slot == Slot::none) continue;
    const auto has_urgency = [&](const auto& entry) {
      return waiting_.is_urgent(*window_[entry.first].record) == urgent;
    };
    const bool resumes = hold_ || std::ranges::any_of(resumed_, has_urgency);
    Places places = resumes ? take_resumed(urgent, slot) : take_waiting(urgent, slot);
    if (places.empty()) continue;
    open_[places.front()] = {places, now, payload_bytes(places), answers_, urgent};
    return places;
  }
  return {};
}

void RequestQueue::grow(const HttpCapacity& capacity, Time now) {
  if ((paused_ && open_.empty()) || (no_contact_ && !outlasts_lost_contact())) return;
  const bool starving = waiting_.empty() && capacity.has_room() && !is_failing();
  if (!starving && now - grown_at_ < kGrowInterval) return;
  grown_at_ = now;
  window_ = grown_(window_);
  waiting_.extend(window_);
  sent_.resize(window_.size());
}

// Only such a request keeps the call going. Otherwise overlapping connection attempts would do so for ever.
bool RequestQueue::outlasts_lost_contact() const {
  return std::ranges::any_of(
      open_, [&](const auto& entry) { return no_contact_ && entry.second.began <= no_contact_->since; });
}

RequestQueue::Slot RequestQueue::slot_for(bool urgent, const HttpCapacity& capacity, Time now) const {
  if (capacity.open >= capacity.most) return Slot::none;
  if (no_contact_ && (!outlasts_lost_contact() || now - no_contact_->latest < kSlowRequest)) return Slot::none;
  const bool one_at_a_time = paused_ || no_contact_ || (metered_ && (answers_ == 0 || refusals_ > 0));
  const bool below_limit = capacity.open < (one_at_a_time ? 1 : capacity.advised);
  if (below_limit && !capacity.link_is_full) return Slot::any;

  std::size_t small_bytes = 0, urgent_requests = 0;
  bool all_slow = true, urgent_are_slow = true;
  for (const auto& [tag, request] : open_) {
    const bool slow = request.is_slow(now);
    all_slow = all_slow && slow;
    urgent_are_slow = urgent_are_slow && (slow || !request.urgent);
    urgent_requests += request.urgent ? 1 : 0;
    small_bytes += request.is_large() ? 0 : request.bytes;
  }
  if (urgent && urgent_requests == 0) return Slot::any;
  if (urgent && urgent_requests == 1 && urgent_are_slow) return Slot::small;
  // Large bodies fill the link for other large ones only.
  if (below_limit) return small_bytes < LinkRoom::kLeast ? Slot::small : Slot::none;
  return all_slow && capacity.open <= capacity.advised ? Slot::small : Slot::none;
}

RequestQueue::Places RequestQueue::take_resumed(bool urgent, Slot slot) {
  const auto first = std::ranges::find_if(
      resumed_, [&](const auto& entry) { return waiting_.is_urgent(*window_[entry.first].record) == urgent; });
  if (first == resumed_.end() || (slot == Slot::small && payload_bytes(first->second) >= kLargeRecordBytes)) return {};
  return std::move(resumed_.extract(first).mapped());
}

// Large and small records never share a request.
RequestQueue::Places RequestQueue::take_waiting(bool urgent, Slot slot) {
  std::deque<std::size_t>& queue = waiting_.places(urgent);
  const std::size_t most_bytes = slot == Slot::small ? kLargeRecordBytes - 1 : kBatchBytes;
  Places places;
  for (std::size_t bytes = 0; !queue.empty() && places.size() < options_.batch; queue.pop_front()) {
    const Delivery& next = window_[queue.front()];
    bytes += next.record->envelope.payload.size();
    if (bytes > most_bytes && (slot == Slot::small || !places.empty())) break;
    if (!places.empty()) {
      const Delivery& first = window_[places.front()];
      if (has_large_payload(*first.record) != has_large_payload(*next.record)) break;
      if (options_.can_join && !options_.can_join(first, next)) break;
    }
    places.push_back(queue.front());
  }
  return places;
}

std::size_t RequestQueue::payload_bytes(const Places& places) const {
  std::size_t bytes = 0;
  for (const std::size_t place : places) bytes += window_[place].record->envelope.payload.size();
  return bytes;
}

RequestQueue::Request RequestQueue::close(std::size_t tag, bool may_have_arrived) {
  auto node = open_.extract(tag);
  CHECK(!node.empty());
  for (const std::size_t place : node.mapped().places) sent_[place] = sent_[place] || may_have_arrived;
  return std::move(node.mapped());
}

RequestQueue::Places RequestQueue::answered(std::size_t tag, bool carried_records) {
  ++answers_;
  no_contact_.reset();
  return close(tag, carried_records).places;
}

// If other requests were answered meanwhile, only this one has failed: a server that hangs over one record, or closes
// the connection on it, does not hold the others.
void RequestQueue::unanswered(std::size_t tag, const HttpResponse& response) {
  Request request = close(tag, response.may_have_arrived);
  if (const auto hold = outcome_of_fault(response)) {
    for (const std::size_t place : request.places) settle(place, *hold);
    return stop(*hold);
  }
  if (!response.may_have_arrived || answers_ == request.answers_before) {
    const Time now = std::chrono::steady_clock::now();
    no_contact_ = {response.fault, no_contact_ ? no_contact_->since : now, now};
  }
  if (!response.may_have_arrived) return resume(std::move(request.places));
  const Outcome outcome = with_detail(retry("no_answer"), options_.fault_text(response.fault));
  for (const std::size_t place : request.places) settle(place, outcome);
}

void RequestQueue::not_sent(std::size_t tag, const Outcome& outcome) {
  (void)close(tag, false);
  settle(tag, outcome);
}

// A retry that is noted as unsent counts as no attempt, but this one follows a request about the record.
void RequestQueue::settle(std::size_t place, const Outcome& outcome) {
  if (is_accepted(outcome)) {
    refusals_ = 0;
    paused_ = false;
  } else if (!sent_[place] && outcome.kind != OutcomeKind::retry) {
    unsent_(place);
  }
  ++reported_;
  report_(place, outcome);
}

void RequestQueue::resume(Places places) {
  const std::size_t first = places.front();
  resumed_[first] = std::move(places);
}

void RequestQueue::refused(const Outcome& outcome) {
  const std::size_t most = metered_ ? kMeteredRefusals : std::clamp(options_.in_flight, kFewestRefusals, kMostRefusals);
  if (++refusals_ >= most || paused_) pause(outcome);
}

void RequestQueue::pause(const Outcome& outcome) {
  if (hold_) return;
  paused_ = true;
  for (const std::size_t place : take_remaining(!options_.finishes_started)) {
    if (!sent_[place]) unsent_(place);
    ++reported_;
    report_(place, outcome);
  }
}

void RequestQueue::stop(const Outcome& hold) {
  if (!hold_ || hold.retry_after > hold_->retry_after) hold_ = hold;
}

RequestQueue::Places RequestQueue::take_remaining(bool resumed_too) {
  Places places;
  if (resumed_too) {
    for (const auto& [first, part] : std::exchange(resumed_, {})) places.insert(places.end(), part.begin(), part.end());
  }
  while (const auto place = waiting_.pop()) places.push_back(*place);
  return places;
}

Result<void> RequestQueue::finish(const Result<void>& carried) {
  for (const std::size_t place : take_remaining(true)) {
    if (hold_ && carried.ok()) {
      settle(place, *hold_);
    } else if (!sent_[place]) {
      unsent_(place);
    }
  }
  if (!carried.ok() || reported_ == window_.size()) return carried;
  const HttpFault fault = no_contact_ ? no_contact_->fault : HttpFault::other;
  return Error{ErrorKind::unavailable, options_.fault_text(fault)};
}

}  // namespace holdfast

#include "forwarder/clients/http/request_loop.h"

#include <algorithm>
#include <utility>

#include "forwarder/clients/http/http_outcome.h"

namespace holdfast {
namespace {

constexpr std::size_t kBatchBytes = 1U << 20;  // of payloads: what is sent again when a request is lost
constexpr auto kSlowRequest = std::chrono::seconds(3);
// So long an urgent record waits for a connection in use, on a link that is too full for a handshake (D2).
constexpr auto kLongestAnswerGap = std::chrono::seconds(12);
// Refusals in a row that pause a call. On a free link it is `in_flight`, within these bounds.
constexpr std::size_t kMeteredRefusals = 2, kFewestRefusals = 4, kMostRefusals = 32;
// Halving stops once the rejected requests add up to so many times the batch. That isolates one or two records.
constexpr std::size_t kHalvingCost = 3;
// A batch passes at most so many times `batch` other records, which bounds the search if every key differs.
constexpr std::size_t kLookAhead = 8;

// 409 may mean that the request is being processed, and other server errors may follow its success.
bool is_refusal_status(int status) {
  return (status >= 400 && status < 500 && status != 409) || status == 503;
}

}  // namespace

Result<void> RequestTarget::hold_all(std::span<const Delivery> window, const Report& report,
                                     const Outcome& hold) const {
  note_unsent(0, window.size());
  for (std::size_t place = 0; place < window.size(); ++place) report(place, hold);
  return {};
}

bool RequestLoop::Request::is_slow(Time now) const {
  return is_large() || now - began >= kSlowRequest;
}

RequestLoop::RequestLoop(const RequestTarget& target, std::span<const Delivery> window, const Report& report,
                         Options options)
    : owner_(target), settings_(std::move(options)), report_(report), waiting_(target.urgent_first()) {
  extend(window);
}

bool RequestLoop::is_answer(const HttpResponse& response) const {
  return is_conclusive(response);
}

std::optional<HttpRequest> RequestLoop::next(HttpCapacity capacity) {
  if (owner_.caller().has_fast_link) {
    capacity.advised = capacity.most;
    capacity.link_is_full = false;
  }
  limit_capacity(capacity);
  for (Places places; !(places = take(capacity)).empty();) {
    RequestOrOutcome built = request(places);
    if (auto* ready = std::get_if<HttpRequest>(&built)) {
      if (settings_.pace != nullptr) settings_.pace->sent(system_clock().monotonic(), places.size());
      ready->tag = places.front();
      open_.at(ready->tag).body_bytes = ready->body.size();
      return std::move(*ready);
    }
    open_.erase(places.front());
    for (const std::size_t place : places) settle(place, std::get<Outcome>(built));
    report_successors();
  }
  return std::nullopt;
}

void RequestLoop::ended(std::size_t tag, const HttpResponse& response) {
  const Request& open = open_.at(tag);
  const bool answered = is_answer(response);
  if (answered ? can_store(tag) : response.may_have_arrived) {
    for (const std::size_t place : open.places) {
      entries_[place].sent = true;
      if (!answered || !is_refusal_status(response.status)) entries_[place].may_be_stored = true;
    }
  }
  if (answered) {
    ++answers_;
    const Time now = std::chrono::steady_clock::now();
    next_answer_by_ = now + std::min<Time::duration>(2 * (now - open.began), kLongestAnswerGap);
    answers_are_slow_ = now - open.began >= kSlowRequest;
    has_free_connection_ = true;
    no_contact_.reset();
    judge(open.places, response);
  } else {
    unanswered(open, response);
  }
  open_.erase(tag);
  report_successors();
}

std::set<std::string_view> RequestLoop::busy_subjects() const {
  std::set<std::string_view> busy;
  if (!settings_.keep_order) return busy;
  for (const auto& [tag, request] : open_) {
    for (const std::size_t place : request.places) busy.insert(subject_at(place));
  }
  return busy;
}

void RequestLoop::report_successors() {
  if (!last_records_.take_new_failure() && failed_subjects_.empty()) return;
  const auto report_if_behind = [&](std::size_t place) {
    const auto failed = failed_subjects_.find(subject_at(place));
    if (failed == failed_subjects_.end()) {
      const std::optional<Outcome> returned = entries_[place].sent ? std::nullopt : last_records_.returned(place);
      if (!returned) return false;
      owner_.note_unsent(place);
      report(place, *returned);
      return true;
    }
    if (!entries_[place].sent) owner_.note_unsent(place);
    const Outcome& cause = failed->second;
    report(place, cause.kind == OutcomeKind::hold_target ? cause : retry(cause.state));
    return true;
  };
  for (auto& [first, part] : std::exchange(resumed_, {})) {
    std::erase_if(part, report_if_behind);
    if (!part.empty()) send_again(std::move(part));
  }
  for (const bool urgent : {true, false}) std::erase_if(waiting_.places(urgent), report_if_behind);
  failed_subjects_.clear();
}

// The records of the next request, which is then open. Empty if none should start now.
RequestLoop::Places RequestLoop::take(const HttpCapacity& capacity) {
  const Time now = std::chrono::steady_clock::now();
  if (hold_ && (!settings_.finishes_started || hold_->retry_after)) return {};
  if (!hold_) grow(capacity, now, waiting_.empty());
  keeps_last_back_ = false;
  Places places = take_due(capacity, now);
  if (places.empty() && keeps_last_back_) {
    grow(capacity, now, true);
    places = take_due(capacity, now);
  }
  return places;
}

RequestLoop::Places RequestLoop::take_due(const HttpCapacity& capacity, Time now) {
  const std::size_t due = records_due();
  if (due == 0) return {};
  for (const bool urgent : {true, false}) {
    if (resumed_.empty() && waiting_.places(urgent).empty()) continue;
    const Slot slot = slot_for(urgent, capacity, now);
    if (slot == Slot::none) continue;
    const auto has_urgency = [&](const auto& entry) {
      return waiting_.is_urgent(*window_[entry.first].record) == urgent;
    };
    const bool resumes = hold_ || std::ranges::any_of(resumed_, has_urgency);
    Places places = resumes ? take_resumed(urgent, slot, due) : take_waiting(urgent, slot, due);
    if (places.empty()) continue;
    open_[places.front()] = {places, now, payload_bytes(places), answers_, urgent};
    has_free_connection_ = false;
    return places;
  }
  has_free_connection_ = false;
  return {};
}

// How many records the next request may have.
std::size_t RequestLoop::records_due() {
  if (settings_.pace == nullptr) return settings_.batch;
  const Nanoseconds now = system_clock().monotonic(), wait = settings_.pace->wait(now);
  if (wait == Nanoseconds(0)) return std::min(settings_.batch, settings_.pace->allowance(now));
  if (!waiting_.empty() || !resumed_.empty()) wait_for_pace(wait);
  return 0;
}

void RequestLoop::grow(const HttpCapacity& capacity, Time now, bool has_none_to_send) {
  if ((paused_ && open_.empty()) || (no_contact_ && !outlasts_lost_contact())) return;
  const bool starving = has_none_to_send && capacity.has_room() && !is_failing();
  if (!starving && now - grown_at_ < kGrowInterval) return;
  grown_at_ = now;
  extend(owner_.grown(window_));
}

void RequestLoop::extend(std::span<const Delivery> window) {
  window_ = window;
  waiting_.extend(window_);
  for (const Delivery& added : window_.subspan(entries_.size())) {
    last_records_.add(entries_.size(), *added.record, grown_at_.time_since_epoch());
    Entry& entry = entries_.emplace_back();
    if (settings_.batch > 1) entry.batch_key = settings_.batch_key(added);
  }
}

// Only such a request keeps the call going. Otherwise overlapping connection attempts would do so for ever.
bool RequestLoop::outlasts_lost_contact() const {
  return std::ranges::any_of(
      open_, [&](const auto& entry) { return no_contact_ && entry.second.began <= no_contact_->since; });
}

RequestLoop::Slot RequestLoop::slot_for(bool urgent, const HttpCapacity& capacity, Time now) const {
  if (capacity.open >= capacity.most) return Slot::none;
  if (no_contact_ && (!outlasts_lost_contact() || now - no_contact_->latest < kSlowRequest)) return Slot::none;
  const bool one_at_a_time = paused_ || no_contact_ || (metered_ && (answers_ == 0 || refusals_ > 0));
  const bool below_limit = capacity.open < (one_at_a_time ? 1 : capacity.advised);
  // An unused slot may need a new connection. On a full link, its handshake takes longer than several requests.
  const bool should_reuse = !below_limit || (urgent && answers_are_slow_ && !has_free_connection_);
  const auto is_small = [](const auto& entry) { return !entry.second.is_large(); };
  if (should_reuse && now < next_answer_by_ && std::ranges::any_of(open_, is_small)) return Slot::none;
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

RequestLoop::Places RequestLoop::take_resumed(bool urgent, Slot slot, std::size_t most_records) {
  const auto first = std::ranges::find_if(
      resumed_, [&](const auto& entry) { return waiting_.is_urgent(*window_[entry.first].record) == urgent; });
  if (first == resumed_.end() || (slot == Slot::small && payload_bytes(first->second) >= kLargeRecordBytes)) return {};
  const std::set<std::string_view> busy = busy_subjects();
  if (std::ranges::any_of(first->second, [&](std::size_t place) { return busy.contains(subject_at(place)); }))
    return {};
  const Nanoseconds now = std::chrono::steady_clock::now().time_since_epoch();
  last_records_.begin_request();
  const auto joins = [&](std::size_t place) { return last_records_.join(place, now); };
  if (!open_.empty() && !std::ranges::all_of(first->second, joins)) return {};
  Places places = std::move(resumed_.extract(first).mapped());
  auto rest = places.begin() + 1;
  for (std::size_t size = batch_size_at(places.front()); rest != places.end(); ++rest) {
    size += batch_size_at(*rest);
    if (size > most_batch_size() || static_cast<std::size_t>(rest - places.begin()) >= most_records) break;
  }
  if (rest != places.end()) send_again({rest, places.end()});
  places.erase(rest, places.end());
  return places;
}

// Large and small records never share a request.
RequestLoop::Places RequestLoop::take_waiting(bool urgent, Slot slot, std::size_t most_records) {
  std::deque<std::size_t>& queue = waiting_.places(urgent);
  const std::size_t most_bytes = slot == Slot::small ? kLargeRecordBytes - 1 : kBatchBytes;
  Places places, passed;
  std::set<std::string_view> blocked = busy_subjects();  // and those of passed records that must not be overtaken
  const Nanoseconds now = std::chrono::steady_clock::now().time_since_epoch();
  last_records_.begin_request();
  for (std::size_t bytes = 0, size = 0; !queue.empty() && places.size() < most_records; queue.pop_front()) {
    const DueRecord& record = *window_[queue.front()].record;
    if (places.empty() && blocked.contains(record.order_subject())) {
      passed.push_back(queue.front());
      continue;
    }
    if (!places.empty()) {
      const auto& batch_key = entries_[places.front()].batch_key;
      const auto& key = entries_[queue.front()].batch_key;
      if (!batch_key || passed.size() >= kLookAhead * settings_.batch) break;
      if (!key || (settings_.keep_order && key != batch_key)) blocked.insert(record.order_subject());
      if (key != batch_key || blocked.contains(record.order_subject())) {
        passed.push_back(queue.front());
        continue;
      }
      if (has_large_payload(*window_[places.front()].record) != has_large_payload(record)) break;
    }
    if (!last_records_.join(queue.front(), now)) {
      keeps_last_back_ = true;
      passed.push_back(queue.front());
      continue;
    }
    bytes += record.envelope.payload.size();
    if (bytes > most_bytes && (slot == Slot::small || !places.empty())) break;
    size += batch_size_at(queue.front());
    if (size > most_batch_size() && !places.empty()) break;
    places.push_back(queue.front());
  }
  queue.insert(queue.begin(), passed.begin(), passed.end());
  return places;
}

std::size_t RequestLoop::payload_bytes(const Places& places) const {
  std::size_t bytes = 0;
  for (const std::size_t place : places) bytes += window_[place].record->envelope.payload.size();
  return bytes;
}

// If other requests were answered meanwhile, only this one has failed: a server that hangs over one record, or closes
// the connection on it, does not hold the others.
void RequestLoop::unanswered(const Request& request, const HttpResponse& response) {
  if (const auto hold = outcome_of_fault(response)) return conclude(request.places, *hold);
  if (!response.may_have_arrived || answers_ == request.answers_before) {
    const Time now = std::chrono::steady_clock::now();
    no_contact_ = {response.fault, no_contact_ ? no_contact_->since : now, now};
  }
  if (!response.may_have_arrived) return send_again(request.places);
  const Outcome outcome = with_detail(retry("no_answer"), settings_.fault_text(response.fault));
  for (const std::size_t place : request.places) settle(place, outcome);
}

void RequestLoop::conclude(const Places& places, const Outcome& outcome) {
  for (const std::size_t place : places) settle(place, outcome);
  react_to(outcome);
}

// A retry that is noted as unsent counts as no attempt, but this one follows a request about the record.
void RequestLoop::settle(std::size_t place, const Outcome& outcome) {
  if (is_accepted(outcome)) {
    refusals_ = 0;
    paused_ = false;
  } else if (!entries_[place].sent && outcome.kind != OutcomeKind::retry) {
    owner_.note_unsent(place);
  }
  report(place, outcome);
}

void RequestLoop::report(std::size_t place, const Outcome& outcome) {
  Entry& entry = entries_[place];
  std::optional<Outcome> failure;
  if (!is_accepted(outcome)) {
    if (settings_.keep_order) failed_subjects_.emplace(subject_at(place), outcome);
    failure = outcome;
    failure->not_stored = !entry.may_be_stored;
    // The server's text was about another record.
    if (!entry.sent && outcome.kind != OutcomeKind::rejected) failure->words.clear();
  }
  entry = {};  // what was kept may refer to the record
  last_records_.remove(place, outcome);
  ++reported_;
  report_(place, failure ? *failure : outcome);
}

void RequestLoop::send_again(Places places) {
  const std::size_t first = places.front();
  resumed_[first] = std::move(places);
}

void RequestLoop::split(const Places& places) {
  const std::size_t bytes = open_.at(places.front()).body_bytes;
  auto allowance = entries_[places.front()].allowance;
  if (!allowance) allowance = std::make_shared<std::size_t>(kHalvingCost * bytes);
  *allowance -= std::min(*allowance, bytes);
  const std::size_t parts = *allowance > 0 ? 2 : places.size();
  const auto boundary = [&](std::size_t part) {
    return places.begin() + static_cast<std::ptrdiff_t>(part * places.size() / parts);
  };
  for (std::size_t part = 0; part < parts; ++part) {
    entries_[*boundary(part)].allowance = allowance;
    send_again({boundary(part), boundary(part + 1)});
  }
}

std::size_t RequestLoop::batch_size_at(std::size_t place) const {
  return BatchSizeLimit::size_of(window_[place].record->envelope.payload.size());
}

bool RequestLoop::shrinks_after(const Places& places, bool is_forbidden) {
  const Nanoseconds now = system_clock().monotonic();
  if (!is_forbidden) {
    settings_.size_limit->note_passed(now);
    return false;
  }
  std::size_t size = 0;
  for (const std::size_t place : places) size += batch_size_at(place);
  if (!settings_.size_limit->note_forbidden(places.size(), size, now)) return false;
  send_again(places);
  return true;
}

void RequestLoop::react_to(const Outcome& outcome) {
  if (outcome.kind == OutcomeKind::hold_target) stop(outcome);
  if (outcome.kind != OutcomeKind::retry) return;
  if (std::string_view(outcome.state) == "throttled") {
    Outcome hold = outcome;
    hold.kind = OutcomeKind::hold_target;
    return pause(hold);
  }
  const std::size_t most =
      metered_ ? kMeteredRefusals : std::clamp(settings_.in_flight, kFewestRefusals, kMostRefusals);
  if (++refusals_ >= most || paused_) pause(outcome);
}

// Reports the waiting records with `outcome`. Until one is accepted, records that come later go one at a time, and the
// window grows only while a request is open.
void RequestLoop::pause(const Outcome& outcome) {
  if (hold_) return;
  paused_ = true;
  for (const std::size_t place : take_remaining(!settings_.finishes_started)) {
    if (!entries_[place].sent) owner_.note_unsent(place);
    report(place, outcome);
  }
}

void RequestLoop::stop(const Outcome& hold) {
  if (!hold_ || hold.retry_after > hold_->retry_after) hold_ = hold;
}

RequestLoop::Places RequestLoop::take_remaining(bool resumed_too) {
  Places places;
  if (resumed_too) {
    for (const auto& [first, part] : std::exchange(resumed_, {})) places.insert(places.end(), part.begin(), part.end());
  }
  while (const auto place = waiting_.pop()) places.push_back(*place);
  return places;
}

Result<void> RequestLoop::finish(const Result<void>& sent) {
  for (const std::size_t place : take_remaining(true)) {
    if (hold_ && sent.ok()) {
      settle(place, *hold_);
    } else if (!entries_[place].sent) {
      owner_.note_unsent(place);
    }
  }
  if (!sent.ok() || reported_ == window_.size()) return sent;
  const HttpFault fault = no_contact_ ? no_contact_->fault : HttpFault::other;
  return Error{ErrorKind::unavailable, settings_.fault_text(fault)};
}

}  // namespace holdfast

#include "appliance/gateway/relay/relay_target.h"

#include <pthread.h>

#include <algorithm>
#include <utility>

#include "appliance/base/progress.h"
#include "forwarder/clients/pieces/piece_filter.h"
#include "forwarder/credentials/target_credentials.h"
#include "forwarder/delivery/state/forwarder_status.h"
#include "forwarder/net/backoff.h"
#include "forwarder/returned_record.h"

namespace holdfast {
namespace {

// Short, because each device adds its own backoff.
constexpr BackoffOptions kTargetPause{.first = std::chrono::milliseconds(250), .cap = std::chrono::seconds(2)};
constexpr Nanoseconds kIdleContactInterval = std::chrono::seconds(5);
// In plain mode. Each failed window may have cost a connection timeout.
constexpr unsigned kFailuresToGiveUp = 3;
constexpr std::size_t kDevicesToGiveUpForAll = 3;
constexpr std::uint64_t kSilentBacklogBytes = std::uint64_t{4} << 20;  // a tenth of the gateway's memory for bundles
constexpr Nanoseconds kPredecessorPoll = std::chrono::milliseconds(100);

Outcome stopping_outcome() {
  return with_detail(hold_target(refusal_code(Refusal::gateway_busy).code), "the gateway is stopping");
}

Outcome as_unproven(const Outcome& rejection) {
  Outcome outcome = retry(kRejectedUnproven);
  outcome.response = rejection.response;
  return outcome;
}

}  // namespace

RelayTarget::RelayTarget(const TargetConfig& config, std::unique_ptr<Target> target, RelayMode mode,
                         bool on_every_route, const Relay::PrepareThread& prepare,
                         std::vector<std::shared_ptr<RelayTarget>> predecessors, std::shared_ptr<MissedRecords> missed)
    : name_(config.name),
      type_(config.type),
      config_(config),
      required_(config.required),
      pauses_lanes_(mode == RelayMode::live && required_),
      gives_up_(mode == RelayMode::plain && required_),
      serves_some_routes_(mode == RelayMode::live && required_ && !on_every_route),
      backlog_limit_(config.backlog),
      factory_(config.factory),
      target_(std::move(target)),
      memory_(std::make_shared<TargetMemory>(name_)),
      missed_(std::move(missed)),
      window_(config.window, config.window_bytes, std::bind_front(&RelayTarget::observe, this), lane_pauses_) {
  if (!required_) missed_->add(name_, 0);
  if (!config.traits().gets_query_credentials) window_.withhold_query_credentials();
  target_->set_caller({.retries_each_record = pauses_lanes_});  // only a device does, and only for a required target
  target_->let_grow([this] {
    take_offers();
    return window_.grow(Progress::now());
  });
  thread_ = std::thread([this, config, prepare, predecessors = std::move(predecessors)]() mutable {
    if (prepare) prepare(config);
    wait_for(std::exchange(predecessors, {}));
    run();
  });
  (void)::pthread_setname_np(thread_.native_handle(), ("to " + name_).substr(0, 15).c_str());
}

RelayTarget::~RelayTarget() {
  stop();
  thread_.join();
}

void RelayTarget::offer(RelayWork work) {
  const auto report_if_partly_stored = [&](const RelayWork::Item& item) {
    const auto known =
        partly_stored_.outcome_of(work.bundle->channel.device(), work.bundle->content.records[item.place]);
    if (known) work.job->report(item.index, *known, work.target);
    return known.has_value();
  };
  if (std::erase_if(work.items, report_if_partly_stored) > 0 && work.items.empty()) return;
  const std::size_t records = work.items.size(), bytes = work.bundle->bytes;
  std::unique_lock lock(mutex_);
  const Nanoseconds now = Progress::now();
  const bool fits =
      backlog_records_ + records <= backlog_limit_.records && backlog_bytes_ + bytes <= backlog_limit_.bytes;
  if (!required_ && (stopping_ || !fits)) {
    for (const RelayWork::Item& item : work.items) note_miss(work, item, false);
    return;
  }
  if (stopping_) {
    lock.unlock();
    for (const RelayWork::Item& item : work.items) work.job->report(item.index, stopping_outcome(), work.target);
    return;
  }
  backlog_records_ += records;
  backlog_bytes_ += bytes;
  queued_ += records;
  if (work.bundle->is_joined) {
    joined_bytes_ += bytes;
    ++queued_joined_;
    memory_->note_large_request(bytes, now);
  } else {
    memory_->note_request(now);
  }
  if (is_timed(work)) progress_.begin_wait(now);
  offers_.emplace_back(new RelayWork(std::move(work)), [this, now](const RelayWork* released) {
    const std::unique_ptr<const RelayWork> owned(released);
    finish(*owned, now);
  });
  lock.unlock();
  offered_.notify_one();
}

std::optional<Outcome> RelayTarget::expected_hold() const {
  return gate_.hold(Progress::now());
}

bool RelayTarget::is_clogged() const {
  const std::lock_guard lock(mutex_);
  const Nanoseconds now = Progress::now();
  return (backlog_bytes_ - joined_bytes_ >= kSilentBacklogBytes && memory_->is_silent(now)) ||
         (joined_bytes_ > 0 && memory_->is_overdue(now));
}

bool RelayTarget::holds_its_routes(bool is_joined) const {
  return serves_some_routes_ && memory_->is_unresponsive(is_joined, Progress::now());
}

void RelayTarget::finish(const RelayWork& work, Nanoseconds offered_at) {
  const std::lock_guard lock(mutex_);
  if (is_timed(work)) progress_.end_wait(offered_at, Progress::now());
  backlog_records_ -= work.items.size();
  backlog_bytes_ -= work.bundle->bytes;
  if (work.bundle->is_joined) joined_bytes_ -= work.bundle->bytes;
  if (backlog_records_ == 0) finished_.notify_all();
}

bool RelayTarget::idle_by(Nanoseconds deadline) {
  std::unique_lock lock(mutex_);
  return finished_.wait_for(lock, deadline - Progress::now(), [this] { return backlog_records_ == 0; });
}

void RelayTarget::stop() {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(stopping_, true)) return;
  }
  offered_.notify_one();
  target_->interrupt();
}

bool RelayTarget::ended_by(Nanoseconds deadline) {
  std::unique_lock lock(mutex_);
  return finished_.wait_for(lock, deadline - Progress::now(), [this] { return ended_; });
}

RelayTargetStatus RelayTarget::status() const {
  RelayTargetStatus status{name_, required_};
  status.type = type_;
  status.login_files = config_.login_files;
  status.queued = queued_;
  status.delivered = delivered_;
  status.duplicates = duplicates_;
  status.rejected = rejected_;
  status.held = held_;
  status.dropped = *dropped_;
  status.skipped = skipped_;
  status.retention = target_->retention().findings();
  const Nanoseconds now = Progress::now();
  status.holds = held_subjects_.causes(now);
  const auto add_hold = [&](const HoldCause& cause) {
    const auto is_same = [&](const HoldCause& other) { return std::string_view(other.code) == cause.code; };
    if (std::ranges::none_of(status.holds, is_same)) status.holds.push_back(cause);
  };
  const bool is_silent = status.queued > 0 && (memory_->is_silent(now) || memory_->is_overdue(now));
  const std::lock_guard lock(mutex_);
  status.progress = progress_.report(now);
  if (status.progress.refuses_all) add_hold(*status.progress.refuses_all);
  if (is_silent && *failure_.code == '\0') add_hold({"no_answer"});
  status.accepts_nothing = status.progress.refuses_all || (is_silent && memory_->is_hung(now));
  status.code = failure_.code;
  status.failure = failure_;
  status.error = error_;
  return status;
}

Nanoseconds RelayTarget::silence() const {
  const Nanoseconds heard_at = heard_at_, now = Progress::now();
  return heard_at < now ? now - heard_at : Nanoseconds(0);
}

void RelayTarget::wait_for(const std::vector<std::shared_ptr<RelayTarget>>& predecessors) {
  for (const auto& predecessor : predecessors) {
    while (!predecessor->ended_by(Progress::now() + kPredecessorPoll)) {
      const std::lock_guard lock(mutex_);
      if (stopping_) return;
    }
  }
}

void RelayTarget::run() {
  while (wait_for_work()) {
    take_offers();
    if (skip_given_up()) continue;
    heard_at_ = Progress::now();
    if (!window_.has_waiting()) {
      contact();
    } else if (Progress::now() < paused_until_) {
      window_.fail_waiting(pause_outcome_);
    } else {
      deliver_window();
    }
    heard_at_ = Nanoseconds::max();
  }
  take_offers();
  window_.fail_waiting(stopping_outcome());
  const std::lock_guard lock(mutex_);
  ended_ = true;
  finished_.notify_all();
}

bool RelayTarget::wait_for_work() {
  std::unique_lock lock(mutex_);
  const auto has_work = [this] { return stopping_ || !offers_.empty() || window_.has_waiting(); };
  if (contact_at_) {
    offered_.wait_for(lock, *contact_at_ - Progress::now(), has_work);
  } else {
    offered_.wait(lock, has_work);
  }
  return !stopping_;
}

void RelayTarget::take_offers() {
  std::vector<std::shared_ptr<const RelayWork>> offers;
  {
    const std::lock_guard lock(mutex_);
    offers.swap(offers_);
  }
  for (auto& work : offers) window_.add(std::move(work));
}

void RelayTarget::set_failure(const Error& error) {
  const char* code = code_of(error);
  const std::string_view detail = detail_of(error);
  set_failure({code, std::string(detail == code_text(code) ? "" : detail)}, error.text);
}

void RelayTarget::set_failure(HoldCause failure, std::string error) {
  const std::lock_guard lock(mutex_);
  if (stopping_) return;
  failure_ = std::move(failure);
  error_ = std::move(error);
}

void RelayTarget::contact() {
  if (const Result<void> reached = target_->contact(); !reached) {
    const char* code = code_of(reached.error());
    if (code_named(code).scope == FailureScope::subject) {
      gate_.note_contact();
    } else {
      gate_.note_failed_contact(own_hold(code), Progress::now());
    }
    set_failure(reached.error());
    failure_stands_until_ = Nanoseconds(0);
    contact_at_ = Progress::now() + kIdleContactInterval;
    return;
  }
  gate_.note_contact();
  contact_at_.reset();
  if (Progress::now() >= failure_stands_until_) return set_failure(HoldCause());
  if (failure_stands_until_ != Nanoseconds::max()) contact_at_ = failure_stands_until_;
}

void RelayTarget::note_miss(const RelayWork& work, const RelayWork::Item& item, bool is_rejection) const {
  work.misses->add(item.index, [name = name_, missed = missed_, dropped = dropped_, is_rejection] {
    missed->add(name, 1);
    if (!is_rejection) ++*dropped;
  });
}

void RelayTarget::observe(const RelayWork& work, const RelayWork::Item& item, Outcome& outcome) {
  const AuthenticBundle& bundle = *work.bundle;
  const DueRecord& record = bundle.content.records[item.place];
  const KeyId device = bundle.channel.device();
  mask_response(outcome.words, config_, record.envelope);
  outcome.judges_record = outcome.kind == OutcomeKind::rejected && config_.traits().judges_each_record;
  if (required_ && is_final_at_once(outcome)) partly_stored_.add(device, record, outcome);
  const bool is_unproven =
      outcome.kind == OutcomeKind::rejected && !is_final_at_once(outcome) && !proof_.note_rejected(record.key);
  const bool is_joining = std::string_view(outcome.state) == kJoinInProgress;  // the target works, and needs no alert
  {
    const std::lock_guard lock(mutex_);  // so that offer() cannot come between the counts and their use
    Nanoseconds now = heard_at_.load(std::memory_order_relaxed);
    if (now == Nanoseconds::max()) now = Progress::now();  // between calls, as at a stop
    if (is_unproven) {
      progress_.note(device, record.sequence, as_unproven(outcome), now);
    } else if (!is_joining) {
      progress_.note(device, record.sequence, outcome, now);
    }
    --queued_;
    if (bundle.is_joined) --queued_joined_;
    if (const std::string_view code = outcome.state; code != "no_answer" && code != "unreachable") {
      memory_->note_latency(bundle.is_joined, now);
      memory_->note_response(queued_ > queued_joined_, now);
      if (bundle.is_joined || queued_joined_ == 0) memory_->note_large_response(queued_joined_ > 0, now);
    } else {
      if (!outcome.retry_after) memory_->note_timeout();  // otherwise a paused lane repeats an earlier one
      if (bundle.is_joined && queued_joined_ == 0 && !memory_->is_overdue(Progress::now()))
        memory_->note_large_response(false, Progress::now());  // or each failed attempt would add to the allowed time
    }
  }
  if (is_accepted(outcome)) {
    ++(outcome.kind == OutcomeKind::delivered ? delivered_ : duplicates_);
    proof_.note_accepted();
    first_refused_key_.reset();
    keeps_refusing_ = false;
    held_subjects_.note(device, record.envelope.subject, outcome, heard_at_.load(std::memory_order_relaxed));
    // Not only at the end of the window, which can keep growing for a long time.
    if (std::exchange(accepted_any_, true)) return;
    set_failure(HoldCause());
    gate_.note_success();
    return;
  }
  if (is_joining) {
    // The device does not ask again for an optional target. Each attempt waits for the join a while.
    if (!required_) offer({work.bundle, nullptr, {item}, work.urgent, work.target, work.misses});
    return;
  }
  if (pauses_lanes_) lane_pauses_.note(device, record.envelope.subject, outcome, Progress::now());
  if (serves_some_routes_ && is_unproven) outcome = as_unproven(outcome);
  if (outcome.kind != OutcomeKind::rejected) outcome = at_hub_target(std::move(outcome), name_);
  held_subjects_.note(device, record.envelope.subject, outcome, Progress::now());
  const bool is_rejection = outcome.kind == OutcomeKind::rejected;
  if (is_rejection || required_) ++(is_rejection ? rejected_ : held_);
  if (!required_) note_miss(work, item, is_rejection);
  if (outcome.kind == OutcomeKind::hold_target) {
    held_devices_.insert(device);
    if (!hold_) hold_ = outcome;
  }
  if (serves_some_routes_ && outcome.kind != OutcomeKind::rejected && !was_returned(outcome))
    limit_to_subject(record.key, outcome);
}

// Keeps a device from holding its records for the other targets too, as it would after `hold_target`. After repeated
// `retry`, it would blame the record, because it sees the other targets accept theirs (D3). So only the first failure
// after an acceptance stays a retry. So does a lone rejection, whose lane must go on to bring the proof.
void RelayTarget::limit_to_subject(const std::string& key, Outcome& outcome) {
  if (!first_refused_key_) {
    first_refused_key_ = key;
  } else if (key != first_refused_key_ || std::string_view(outcome.state) != kRejectedUnproven) {
    keeps_refusing_ = true;
  }
  const bool is_stopping = std::string_view(outcome.state) == refusal_code(Refusal::gateway_busy).code;
  if (is_stopping) return;
  if (outcome.kind != OutcomeKind::retry || keeps_refusing_) outcome.kind = OutcomeKind::hold_lane;
  outcome.scope = FailureScope::hub_target;
}

void RelayTarget::deliver_window() {
  accepted_any_ = false;
  held_devices_.clear();
  hold_.reset();
  const std::span<const Delivery> window = window_.grow(Progress::now());
  if (window.empty()) return;
  const Result<void> result = target_->deliver(window, [this](std::size_t place, Outcome outcome) {
    heard_at_.store(Progress::now(), std::memory_order_relaxed);
    window_.report(place, std::move(outcome));
  });
  bool stopping = false;
  {
    const std::lock_guard lock(mutex_);
    stopping = stopping_;
  }
  const char* code = result ? "unreported" : code_of(result.error());
  if (!result) set_failure(result.error());
  const bool target_named_hold = hold_.has_value();
  window_.close(stopping ? stopping_outcome() : own_hold(code));

  const Nanoseconds now = Progress::now();
  failure_stands_until_ = result ? Nanoseconds::max() : now + kIdleContactInterval;
  contact_at_ = result ? std::nullopt : std::optional(failure_stands_until_);
  if (!hold_) gate_.note_success();
  if (accepted_any_ || !hold_) {
    failures_ = 0;
    first_failed_.reset();
    several_failed_ = false;
    given_up_for_.clear();
  }
  if (result)
    set_failure(hold_ ? HoldCause{hold_->state, hold_->detail, hold_->response} : HoldCause(),
                hold_ ? hold_->detail : "");
  if (!hold_) return;
  const Outcome hold = *hold_;
  handle_failure(hold);
  if (gives_up_) return;
  if (!accepted_any_) gate_.note_failure(hold, target_named_hold || several_failed_, now);
  contact_at_ = now;  // to find out whether a contact shows this fault, and so its end
}

bool RelayTarget::skip_given_up() {
  const bool for_all = given_up_for_.size() >= kDevicesToGiveUpForAll;
  const auto waiting =
      std::ranges::find_if(given_up_for_, [this](const KeyId& one) { return window_.has_waiting(one); });
  if (for_all ? !window_.has_waiting() : waiting == given_up_for_.end()) return false;
  skipped_ = true;
  if (for_all) {
    window_.fail_waiting(pause_outcome_);
  } else {
    window_.fail_waiting(*waiting, pause_outcome_);
  }
  return true;
}

void RelayTarget::handle_failure(const Outcome& outcome) {
  ++failures_;
  pause_outcome_ = outcome;
  if (gives_up_ && failures_ >= kFailuresToGiveUp) {
    given_up_for_.insert(held_devices_.begin(), held_devices_.end());
    contact_at_.reset();
  }
  for (const KeyId& device : std::exchange(held_devices_, {})) {
    if (!first_failed_) first_failed_ = device;
    several_failed_ = several_failed_ || device != first_failed_;
    window_.fail_waiting(device, outcome);
  }
  if (gives_up_ || failures_ < 2 || !several_failed_) return;
  paused_until_ = Progress::now() + Backoff::ceiling(kTargetPause, failures_ - 1);
}

}  // namespace holdfast

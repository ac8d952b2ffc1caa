#include "forwarder/delivery/forwarder.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "forwarder/certificate_fault.h"
#include "forwarder/returned_record.h"
#include "forwarder/code.h"
#include "forwarder/delivery/copy_allowance.h"
#include "forwarder/delivery/fault_report.h"
#include "forwarder/delivery/unexpected_duplicate.h"
#include "forwarder/delivery/waiting_report.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kLongestSleep = std::chrono::minutes(1);
constexpr Nanoseconds kSpoolPause = std::chrono::seconds(1);  // the spool is out of descriptors or memory
// Bound the time of one read, however many records are skipped.
constexpr int kReadsPerStep = 16, kReadsInBatch = 3;
// During a batch, outcomes are settled and new records are read after kSettleTogether outcomes, or after this time.
constexpr Nanoseconds kCatchUpEvery = std::chrono::milliseconds(100);
constexpr Nanoseconds kSettlementsDurableAfter = std::chrono::seconds(6);  // by the spool's own maintenance (R190)
constexpr std::size_t kMostCountedRefills = 4096;  // each reader of the status copies them

bool is_troubled(ForwarderState state) {
  return state == ForwarderState::retrying || state == ForwarderState::holding;
}

// Calls ForwarderOptions::on_working.
class WorkingScope {
 public:
  explicit WorkingScope(const std::function<void(bool)>& notify) : notify_(notify) {
    if (notify_) notify_(true);
  }
  ~WorkingScope() {
    if (notify_) notify_(false);
  }
  WorkingScope(const WorkingScope&) = delete;
  WorkingScope& operator=(const WorkingScope&) = delete;

 private:
  const std::function<void(bool)>& notify_;
};

}  // namespace

const char* forwarder_state_text(ForwarderState state) {
  constexpr std::array kNames{"idle", "flowing", "retrying", "holding", "held_by_operator", "waiting"};
  return kNames.at(static_cast<std::size_t>(state));
}

Forwarder::Forwarder(Spool& spool, Target& target, const Clock& clock, ForwarderOptions options, std::uint64_t seed)
    : spool_(spool),
      target_(target),
      clock_(clock),
      options_(std::move(options)),
      link_(options_.by_stick_only ? nullptr : options_.link, target, clock, options_.carried),
      times_(options_.times, options_.clock_wait, options_.number, target, clock, options_.downlink),
      backlog_(spool, clock, link_, times_,
               {options_.number, options_.window, options_.fresh_share, options_.on_read, options_.expire_after,
                options_.window.keep_order && target.keep_subjects_in_order(), options_.is_relayed_request}),
      blame_(backlog_, link_, seed),
      scheduler_(backlog_, blame_, link_, options_.past_rejections),
      batch_(backlog_, blame_, scheduler_, link_, drain_, target, options_.adapt_to_link),
      downloads_(options_.fetches_messages ? options_.downlink : nullptr, link_, clock, seed),
      contacts_({options_.contact_at_start && !options_.by_stick_only, options_.heartbeat, options_.has_unreported_loss,
                 options_.is_report_due},
                reporter_, clock.monotonic()),
      random_(seed) {
  target_.set_caller({.retries_each_record = true, .has_fast_link = options_.window.least_in_flight > 0});
  target_.let_grow([this] { return grow(); });
  target_.on_unsent([this](std::size_t place) {
    const DueRecord& record = batch_.record_at(place);
    if (batch_.note_unsent(place) && options_.sent) options_.sent->withdraw({record.sequence, record.priority});
  });
  if (options_.screen) batch_.screen_with(std::bind_front(&Forwarder::screen, this));
  batch_.on_copy_settled(std::bind_front(&Forwarder::note_settled_copy, this));
  if (ResumableTarget* resumable = link_.resumable()) resumable->set_control(this);
  status_.link = link_.status();
  if (options_.by_stick_only) status_.link.wait = LinkWait::stick;
  status_.target = options_.name;
  status_.reached = contacts_.has_reached();
  status_.since = clock_.monotonic();
  inherit_failures();
}

// A reload tries every record again at once, but ends no failure: the status stays until those attempts have ended.
void Forwarder::inherit_failures() {
  const ForwarderStatus& before = options_.before_reload;
  if (before.window.causes.empty()) return;
  status_ = before;
  status_.step_entered.reset();
  status_.fault = {};
  status_.window.fates = {};
  status_.duplicate_copies.clear();
  delivered_at_ = before.last_delivered;
  trouble_began_ = is_troubled(before.state) ? before.since : before.window.causes.front().since;
  to_retry_.emplace();
  for (const WaitCause& cause : before.window.causes) {
    if (!cause.holds_all && cause.first_failed < spool_.next_sequence()) to_retry_->insert(cause.first_failed);
  }
}

bool Forwarder::keeps_inherited(ForwarderState state) {
  if (!to_retry_) return false;
  const bool has_untried = backlog_.has_unread() || backlog_.ready().size() + backlog_.in_flight().size() > 0 ||
                           state == ForwarderState::waiting;
  const bool has_retried = to_retry_->empty() && (blame_.accepted() > 0 || is_troubled(state));
  // A failure of the whole target is known only when its batch ends.
  const bool is_conclusive = batch_.deliveries().empty() || blame_.accepted() > 0;
  if (is_conclusive && (!has_untried || has_retried || blame_.holds_new_records())) to_retry_.reset();
  return to_retry_.has_value();
}

Forwarder::~Forwarder() {
  if (options_.sent) options_.sent->close();
}

Result<Nanoseconds> Forwarder::step() {
  if (options_.sent) HOLDFAST_TRY(options_.sent->open());
  {
    const std::lock_guard lock(mutex_);
    status_.step_entered = clock_.monotonic();
  }
  const ConnectScope scope(options_.link);
  window_full_ = settled_ = sent_ = planned_ = false;
  obey();
  // Later records may not have been read by the end of this step.
  const Sequence next_sequence = spool_.next_sequence();
  blame_.note_start(next_sequence);
  Result<Nanoseconds> sleep = options_.by_stick_only ? wait_for_stick() : advance();
  if (!sleep.ok() && sleep.error().kind == ErrorKind::io) return sleep;
  if (!sleep.ok()) {
    note_error(sleep.error());
    sleep = kSpoolPause;
  }
  // With a record in the plan, it waits for the uplink's rate. Another rejection would only cause that wait again.
  if (*sleep > Nanoseconds(0) && plan_.first == nullptr) {
    backlog_.stop_passing_runs();
    blame_.note_sleep();
  }
  link_.close_if_idle();
  publish();
  HOLDFAST_TRY(note_stall());
  window_full_ = options_.by_stick_only || backlog_.takes_nothing();
  const bool is_refilling = has_refill();  // it may wait for space
  const FaultStatus fault =
      planned_ ? describe_fault(backlog_, blame_, scheduler_, link_, plan_, clock_.monotonic()) : FaultStatus();
  const std::lock_guard lock(mutex_);
  status_.step_entered.reset();
  status_.fault = fault;
  if (!blame_.holds_new_records()) status_.fault.before_sequence = std::min(fault.before_sequence, next_sequence);
  const bool polls = options_.link || options_.by_stick_only || is_refilling;
  const Nanoseconds change =
      std::min(status_.link.waits_for.value_or(kNever), link_.access().changes_in.value_or(kNever));
  idle_sleep_ =
      std::min(*sleep, polls ? std::clamp(change, LinkGate::kPollEvery, LinkGate::kIdlePollEvery) : kLongestSleep);
  return std::min(*sleep, polls ? LinkGate::kPollEvery : kLongestSleep);
}

void Forwarder::obey() {
  held_ = hold_ordered_;
  contacts_.see_orders();
  const bool kicked = kick_ordered_.exchange(false);
  if (!hurry_ordered_.exchange(false) && !kicked) return;
  contacts_.order_report();
  blame_.skip_waits(kicked);
  scheduler_.flush();
  scheduler_.reconsider();
  if (!kicked) return;
  contacts_.note_kick(downloads_.take_sync_start().value_or(clock_.monotonic()));
  downloads_.skip_wait();
  withdraw_fault();
  target_.note_kick();
  link_.forget_time_requests();
  if (TargetLink* uplinks = link_.uplinks()) uplinks->forget_responses();
}

// Reads no record. It polls, because neither a receipt nor a new record needs to wake it.
Result<Nanoseconds> Forwarder::wait_for_stick() {
  removals_seen_ = spool_.removals();
  const auto oldest = spool_.oldest_due(options_.number);
  if (!oldest.ok()) return oldest.error();
  waits_for_stick_ = oldest->has_value();
  return kLongestSleep;
}

// Returns how long to sleep. Errors are the spool's.
Result<Nanoseconds> Forwarder::advance() {
  const bool link_changed = link_.choose_uplink();
  if (link_changed) blame_.skip_waits(false);
  if (link_changed) downloads_.skip_wait();
  if (link_changed || !link_.is_open()) contacts_.forget_failures();
  HOLDFAST_TRY(forget_removed());
  // `sync` ends with a kick, and the hub should then know every outcome.
  const std::uint64_t orders = contacts_.orders_seen();
  if (options_.fetches_messages) HOLDFAST_TRY(messages_.review(std::exchange(orders_reviewed_, orders) != orders));
  const DownloadGate::Request download = downloads_.plan(held_);
  if (download.begins_sync) scheduler_.flush();
  if (held_) {
    backlog_.pause();
    plan_ = {.reason = link_.status().wait};
    return kLongestSleep;
  }
  // A step of its own: an interrupt that ends the contact must not be followed by a delivery.
  if (contacts_.next(plan_, contact_link()).at <= clock_.monotonic()) {
    const WorkingScope working(options_.on_working);
    contact();
    return Nanoseconds(0);
  }
  HOLDFAST_TRY(read(kReadsPerStep));
  const Result<bool> refill_continues = advance_refill();
  if (!refill_continues.ok()) return refill_continues.error();
  HOLDFAST_TRY(make_plan());
  const Result<bool> ends_step = contact_before_records(download);
  if (!ends_step.ok()) return ends_step.error();
  if (*ends_step) return Nanoseconds(0);
  if (plan_.first != nullptr || plan_.probes) {
    // New records alone can keep it busy, and then the fault of earlier ones must stay visible.
    if (plan_.probes || plan_.first->parked || blame_.holds_new_records()) withdraw_fault();
    const WorkingScope working(options_.on_working);
    if (!plan_.probes || probe()) HOLDFAST_TRY(deliver());
    link_.note_activity();
    HOLDFAST_TRY(make_plan());
  }
  planned_ = true;
  if (plan_.first != nullptr && sent_) return Nanoseconds(0);
  const Nanoseconds for_rate = batch_.rate_wait().value_or(LinkGate::kPollEvery);
  if (plan_.first == nullptr || for_rate >= LinkGate::kPollEvery) backlog_.drop_payloads();
  if (plan_.first != nullptr) return for_rate;
  if (*refill_continues || (sent_ && has_refill())) return Nanoseconds(0);
  if (sent_ && options_.fetches_messages) return Nanoseconds(0);  // a reply may have announced messages
  if (backlog_.has_unread() && (!blame_.is_unreachable() || backlog_.seeks_small())) return Nanoseconds(0);
  const ContactLink link = contact_link();
  const Nanoseconds look_at = contacts_.look_for_news(plan_, link, sent_, clock_.monotonic());
  const Nanoseconds until = std::min({plan_.until, contacts_.next(plan_, link).at, look_at, download.at});
  return std::max(until - clock_.monotonic(), Nanoseconds(0));
}

// Returns whether the next step should follow at once. A refill that fails does not keep other records back.
Result<bool> Forwarder::advance_refill() {
  if (finishing_ || !has_refill()) return false;
  const Result<RefillStep> step = options_.refills->step(copy_allowance(backlog_, blame_, link_));
  if (!step.ok() && step.error().kind == ErrorKind::io) return step.error();
  if (!step.ok()) {
    note_error(step.error());
    return false;
  }
  if (*step == RefillStep::committed) {
    scheduler_.flush();  // no further copy would arrive while these gather
    HOLDFAST_TRY(read(kReadsPerStep));
  }
  if (*step == RefillStep::ended) contacts_.report_now(clock_.monotonic());
  return *step != RefillStep::waits;
}

Result<void> Forwarder::forget_removed() {
  const std::uint64_t removals = spool_.removals();
  const std::uint64_t receipts = options_.carried ? options_.carried->receipts() : 0;
  const bool is_current = removals == removals_seen_ && receipts == receipts_seen_;
  if (is_current && (!removed_in_flight_ || !backlog_.in_flight().empty())) return {};
  HOLDFAST_TRY(backlog_.forget_removed());
  removed_in_flight_ = !backlog_.in_flight().empty();
  removals_seen_ = removals;
  receipts_seen_ = receipts;
  return {};
}

Result<void> Forwarder::read(int turns) {
  HOLDFAST_TRY(messages_.sync());
  read_at_ = clock_.monotonic();
  scheduler_.reconsider();
  const bool is_outage = !link_.is_open() || blame_.holds_new_records();
  const bool seeks_small = link_.is_metered() && blame_.holds_new_records() && blame_.suspects_records();
  const bool needs_few = blame_.is_unreachable() && !seeks_small && !backlog_.sends_objects();
  HOLDFAST_TRY(backlog_.read({is_outage, needs_few, seeks_small}, turns));
  for (;;) {
    const Result<bool> has_given_up = messages_.give_up_if_due(read_at_);
    if (!has_given_up.ok()) return has_given_up.error();
    if (!*has_given_up) break;
    HOLDFAST_TRY(backlog_.read({}, turns));
  }
  return link_.is_open() && scheduler_.wants_newest(read_at_) ? backlog_.fetch_newest() : Result<void>();
}

// The first record is read before the target is contacted, because it may have been removed or put on a stick.
Result<void> Forwarder::make_plan() {
  HOLDFAST_TRY(times_.refresh(ClockGate::Purpose::plan));
  for (;;) {
    // Only an accepted record would end a doubt, and there may never be another. A probe ends an outage.
    if (backlog_.is_empty() && !backlog_.has_unread() && !blame_.is_down()) blame_.forget_failures();
    plan_ = scheduler_.plan(clock_.monotonic());
    const Result<bool> loaded = plan_.first == nullptr ? true : backlog_.load(*plan_.first);
    if (!loaded.ok()) return loaded.error();
    if (*loaded) return {};
  }
}

ContactLink Forwarder::contact_link() const {
  return {link_.is_open(), link_.is_metered(), link_.fit(0, false) == BudgetFit::fits,
          blame_.is_down() ? std::optional(blame_.pause().end(Urgency::ordinary)) : std::nullopt};
}

// Returns whether the step must end.
Result<bool> Forwarder::contact_before_records(const DownloadGate::Request& download) {
  const ContactNeeds needs{.has_records = !backlog_.is_empty(),
                           .wants_time = times_.wants_time(),
                           .seeks_time = times_.seeks_time(),
                           .first_needs_time = plan_.first != nullptr && times_.needs_contact(*plan_.first),
                           .download_at = download.at,
                           .download_lacks_uplink = download.lacks_uplink};
  for (const ContactReason reason : Contacts::before_records(plan_, contact_link(), needs, clock_.monotonic())) {
    if (reason == ContactReason::time_on_credit && contact_on_credit()) return true;
    // The records' bundle may save the request (M6).
    if (reason == ContactReason::download || reason == ContactReason::download_by_alarm) reporter_->make_report_due();
    if (reason == ContactReason::download && downloads_.takes_turn(plan_.first != nullptr)) {
      fetch(download);
      return true;
    }
    if (reason == ContactReason::time) HOLDFAST_TRY(contact_for_time());
  }
  return false;
}

bool Forwarder::contact() {
  const Result<void> result = target_.contact();
  if (result.ok()) {
    contacts_.note_success(clock_.monotonic());
    return true;
  }
  note_target_error(result.error());
  contacts_.note_failure(code_of(result.error()), link_.is_metered(), random_(), clock_.monotonic());
  return false;
}

bool Forwarder::contact_on_credit() {
  return link_.lend_time_request([this] {
    const WorkingScope working(options_.on_working);
    publish();
    return contact();
  });
}

// A failure is charged to no record, so that uploads do not wait for it (M9).
void Forwarder::fetch(const DownloadGate::Request& request) {
  downloads_.fetch(request, [this](std::size_t bytes) {
    const WorkingScope working(options_.on_working);
    publish();
    Result<void> result = reporter_->fetch(bytes);
    link_.note_activity();
    if (result.ok()) contacts_.note_heard(clock_.monotonic());
    return result;
  });
}

bool Forwarder::probe() {
  publish();
  const Nanoseconds began = clock_.monotonic();
  const Result<void> result = target_.probe();
  if (result.ok() && plan_.first == nullptr) blame_.forget_failures();
  if (result.ok()) return true;
  note_target_error(result.error());
  blame_.probe_failed(code_of(result.error()), began, clock_.monotonic());
  return false;
}

// Asks the upstream for the time, or finds out whether the wait for it can begin (D10). It stands for the plan's probe.
Result<void> Forwarder::contact_for_time() {
  const WorkingScope working(options_.on_working);
  publish();
  const Nanoseconds began = clock_.monotonic();
  const Result<void> result = times_.contact(target_);
  link_.note_activity();
  const Result<bool> is_reached = times_.note_contact(result);
  if (!is_reached.ok()) return is_reached.error();
  if (result.ok()) contacts_.note_heard(clock_.monotonic());
  if (!*is_reached) {
    note_target_error(result.error());
    blame_.probe_failed(code_of(result.error()), began, clock_.monotonic());
  }
  HOLDFAST_TRY(forget_removed());
  HOLDFAST_TRY(read(1));
  HOLDFAST_TRY(make_plan());
  if (!*is_reached && plan_.first != nullptr) plan_ = {.until = began};
  if (result.ok()) plan_.probes = false;
  return {};
}

Result<void> Forwarder::deliver() {
  // Again, because a probe can take long.
  HOLDFAST_TRY(forget_removed());
  if (plan_.probes) HOLDFAST_TRY(read(1));
  HOLDFAST_TRY(sync_requests());
  HOLDFAST_TRY(times_.refresh(ClockGate::Purpose::batch));
  spool_result_ = batch_.fill(clock_.monotonic());
  if (batch_.deliveries().empty() && batch_.has_withheld()) {
    sent_ = true;
    batch_.finish({}, clock_.monotonic());
    return settle_batch();
  }
  if (batch_.deliveries().empty()) return spool_result_;
  sent_ = none_accepted_ = true;
  publish();
  note_sent(0);
  const Nanoseconds began = clock_.monotonic();
  const Result<void> result =
      target_.deliver(batch_.deliveries(), std::bind_front(&Forwarder::report, this));
  if (!result.ok()) note_target_error(result.error());
  batch_.finish(result, clock_.monotonic());
  // A target that hangs has been failing since the attempt began, not only since its timeout.
  if (none_accepted_ && *blame_.code() != '\0') trouble_began_ = std::min(trouble_began_.value_or(began), began);
  if (!result.ok() && is_failed_sync(result.error())) return result;  // of the target's state file (I4)
  return settle_batch();
}

Result<void> Forwarder::settle_batch() {
  HOLDFAST_TRY(settle());
  HOLDFAST_TRY(spool_result_);
  HOLDFAST_TRY(forget_removed());
  return read(1);
}

std::span<const Delivery> Forwarder::grow() {
  obey();
  const Nanoseconds now = clock_.monotonic();
  if (held_ || finishing_ || !spool_result_.ok()) return batch_.deliveries();
  const std::size_t before = batch_.deliveries().size();
  // A small window would otherwise run empty between two reads.
  const bool runs_dry = backlog_.ready().empty() && batch_.unsettled() * 4 >= backlog_.in_flight().size() + 1;
  // Lanes that are released together share one pass through the records of those that stay held.
  const bool defers = backlog_.has_many_lanes() && backlog_.is_rewound() && !backlog_.in_flight().empty();
  const bool must_read = now - read_at_ >= kCatchUpEvery ||
                         (!defers && (backlog_.is_rewound() || runs_dry || backlog_.skipped_record_fits()));
  spool_result_ = must_read ? catch_up() : forget_removed();
  if (spool_result_.ok() && !backlog_.ready().empty()) spool_result_ = sync_requests();
  batch_.keep_short(downloads_.is_due());  // M9
  if (spool_result_.ok()) spool_result_ = batch_.fill(now);
  note_sent(before);
  return batch_.deliveries();
}

void Forwarder::report(std::size_t place, const Outcome& said) {
  std::optional<Outcome> masked;
  if (options_.mask_words && !said.words.empty())
    options_.mask_words(masked.emplace(said).words, batch_.record_at(place).envelope);
  const Outcome& outcome = masked ? *masked : said;
  if (options_.is_taken_over && options_.is_taken_over(batch_.record_at(place), outcome))
    return report(place, harmless_duplicate());
  // The refusal of an object is about none of its records (D6).
  const bool is_refusal = outcome.kind == OutcomeKind::retry || outcome.kind == OutcomeKind::hold_lane;
  if (backlog_.sends_objects() && is_refusal && *outcome.state != '\0') {
    Outcome hold = outcome;
    hold.kind = OutcomeKind::hold_target;
    return report(place, hold);
  }
  const Nanoseconds now = clock_.monotonic();
  note_outcome(outcome);
  if (is_accepted(outcome)) {
    contacts_.note_heard(now);
    delivered_at_ = now;
    none_accepted_ = stalled_ = false;
  }
  DueRecord& record = batch_.record_at(place);
  if (options_.carried && options_.carried->may_have_loaded(record.sequence)) record.surely_unsent = false;
  const bool is_reused = record.surely_unsent && record.refill == 0 && may_be_other_message(record, outcome);
  if (is_reused || (outcome.reason == Reason::conflict && !is_final_at_once(outcome)))  // D16
    return report(place, reused_key_rejection());
  if ((outcome.kind == OutcomeKind::rejected || !outcome.words.empty()) && options_.on_rejected)
    options_.on_rejected(record, outcome, scheduler_.retry_charge(record));
  if (to_retry_) to_retry_->erase(record.sequence);
  const bool ends_message = messages_.note_outcome(record, outcome, now);
  const std::size_t unsettled = batch_.unsettled();
  // A receiver of batched lines must tolerate repeats, and so must one of OTLP, whose order is that of its subject.
  const bool must_not_repeat = is_relayed_request(record) && !backlog_.joins_subjects() &&
                               std::string_view(record.shared_order).substr(1) == record.envelope.source;
  batch_.report(place, outcome, now);
  if (must_not_repeat && batch_.unsettled() > unsettled) request_settled_at_ = now;
  const bool is_due = ends_message || batch_.unsettled() >= kSettleTogether || now - read_at_ >= kCatchUpEvery;
  if (is_due && spool_result_.ok()) spool_result_ = catch_up();
}

// D13.
std::optional<Outcome> Forwarder::screen(DueRecord& record) {
  std::optional<Outcome> outcome = options_.screen(record);
  if (!outcome) return outcome;
  if (outcome->kind == OutcomeKind::rejected) {
    if (options_.on_rejected) options_.on_rejected(record, *outcome, scheduler_.retry_charge(record));
  } else {
    note_error(coded_error(ErrorKind::unavailable, outcome->state, std::string(explanation(*outcome))));
  }
  if (to_retry_) to_retry_->erase(record.sequence);
  return outcome;
}

void Forwarder::note_settled_copy(RefillId refill, const Outcome& outcome) {
  if (options_.refills) options_.refills->note_settled(refill, outcome);
  if (outcome.kind != OutcomeKind::duplicate) return;
  const std::lock_guard lock(mutex_);
  auto& counts = status_.duplicate_copies;
  if (counts.size() >= kMostCountedRefills && !counts.contains(refill)) counts.erase(counts.begin());
  DuplicateCopies& copies = counts[refill];
  copies = {copies.count + 1, copies.is_unchecked || outcome.is_unchecked};
}

bool Forwarder::should_pause() {
  const Nanoseconds now = clock_.monotonic();
  if (batch_.may_give_way(now) && downloads_.is_due()) {  // M9
    batch_.give_way();
    downloads_.claim_turn();
  }
  return held_ || finishing_ || !spool_result_.ok() || batch_.should_pause(now);
}

void Forwarder::sync_outcomes() {
  if (spool_result_.ok()) spool_result_ = settle();
  if (spool_result_.ok()) spool_result_ = unless_full(spool_.sync_settlements());
}

// What was reported is settled before anything is read, or it would be read again.
Result<void> Forwarder::catch_up() {
  HOLDFAST_TRY(settle());
  HOLDFAST_TRY(forget_removed());
  HOLDFAST_TRY(times_.refresh(ClockGate::Purpose::batch));
  HOLDFAST_TRY(read(kReadsInBatch));
  publish();
  return {};
}

// Before the target sees the records that have joined the batch.
void Forwarder::note_sent(std::size_t first_place) {
  const std::size_t end = batch_.deliveries().size();
  // Only this thread changes the status.
  for (std::size_t place = first_place; place < end && *status_.fault.code != '\0'; ++place) {
    if (batch_.record_at(place).sequence < status_.fault.before_sequence) withdraw_fault();
  }
  if (!options_.sent || first_place == end) return;
  std::vector<Mark> records;
  records.reserve(end - first_place);
  for (std::size_t place = first_place; place < end; ++place)
    records.push_back({batch_.record_at(place).sequence, batch_.record_at(place).priority});
  options_.sent->add(records, stalled_ ? SentRecords::Reserve::retries : SentRecords::Reserve::ahead);
  for (std::size_t place = first_place; place < end; ++place) {
    if (options_.sent->is_first(records[place - first_place])) batch_.record_at(place).surely_unsent = true;
  }
}

// The records that now pile up should be known to be unsent after a power cut.
Result<void> Forwarder::note_stall() {
  if (options_.by_stick_only) return {};
  const ForwarderState state = status_.state;  // only this thread changes it
  stalled_ = none_accepted_ && state == ForwarderState::holding;
  const bool pauses = state == ForwarderState::waiting || state == ForwarderState::held_by_operator;
  if (none_accepted_ || pauses) times_.note_stall();
  if (!options_.sent) return {};
  if (stalled_ || pauses) options_.sent->narrow();
  return options_.sent->open();
}

// A spool that had no room to write it down has it in memory; should it not, the records are read, and delivered,
// again: after a pause.
Result<void> Forwarder::settle() {
  const std::vector<Settlement> settlements = batch_.take_settlements();
  if (settlements.empty()) return {};
  const Result<void> settled = spool_.settle(options_.number, settlements);
  if (!settled.ok()) {
    for (const Settlement& settlement : settlements) backlog_.read_again(settlement.sequence);
    return settled;
  }
  settled_ = true;
  const std::lock_guard lock(mutex_);
  status_.last_settled = clock_.monotonic();
  return {};
}

// D5. A crash then repeats only the request in flight. A full disk must not keep the next one back.
Result<void> Forwarder::sync_requests() {
  const std::optional<Nanoseconds> settled_at = std::exchange(request_settled_at_, std::nullopt);
  if (!settled_at) return {};
  HOLDFAST_TRY(settle());
  return clock_.monotonic() - *settled_at > kSettlementsDurableAfter ? Result<void>()
                                                                     : unless_full(spool_.sync_settlements());
}

void Forwarder::withdraw_fault() {
  const std::lock_guard lock(mutex_);
  status_.fault = {};
}

void Forwarder::note_error(const Error& error) {
  const std::lock_guard lock(mutex_);
  status_.last_error = error.text;
  status_.last_error_code = error.code;
  status_.last_error_at = clock_.monotonic();
}

void Forwarder::note_target_error(const Error& error) {
  const std::string_view code = code_of(error);
  messages_.note_outage(code_of(error));
  // The link's status explains a connection that holdfast itself refused or ended. The error would blame the target.
  if (code == "unreachable" && options_.link && options_.link->denied_connection()) return;
  if (const Outcome* hold = reporter_ != nullptr ? reporter_->lasting_hold() : nullptr) return note_outcome(*hold);
  // Only the error knows whether the certificate failed on its dates, or names the device's site, a table or a stream.
  const bool is_specific =
      code == kCertificateRefused || code == "device_unknown" || code_named(code).scope != FailureScope::unknown;
  const WaitCause cause{.code = code_of(error), .detail = std::string(is_specific ? detail_of(error) : "")};
  if (is_specific || target_causes_.empty() || !target_causes_.front().is_same(cause)) target_causes_ = {cause};
  note_error(error);
}

void Forwarder::note_outcome(const Outcome& outcome) {
  // These outcomes can arise without any response.
  const bool local = outcome.kind == OutcomeKind::hold_target || outcome.kind == OutcomeKind::rejected ||
                     outcome.state == std::string_view("no_answer");
  if (!local) contacts_.note_response();
  if (*outcome.state == '\0') return;
  WaitCauses causes = causes_of(outcome, clock_.monotonic());
  const char* code = causes.front().code;
  const std::string detail = causes.front().located_detail();
  if (outcome.kind == OutcomeKind::hold_target) {
    // A test says nothing about the gateway's targets that its subject is not routed to.
    for (const WaitCause& other : target_causes_) {
      const bool both_name_targets = !other.hub_target.empty() && !causes.front().hub_target.empty();
      if (both_name_targets && std::ranges::count(causes, other.hub_target, &WaitCause::hub_target) == 0)
        causes.push_back(other);
    }
    target_causes_ = std::move(causes);
  }
  if (outcome.state == std::string_view("no_answer") && options_.link && options_.link->denied_connection()) return;
  // A held lane is news even without a detail: the last error must not remain an earlier connection failure.
  const bool by_code = detail.empty() && outcome.kind == OutcomeKind::hold_lane;
  const std::string text = by_code ? std::string(code_text(code)) : detail;
  if (!text.empty()) note_error(coded_error(ErrorKind::unavailable, code, text));
}

ForwarderState Forwarder::state_of(const WindowStatus& window) const {
  if (held_) return ForwarderState::held_by_operator;
  if (waits_for_stick_) return ForwarderState::waiting;
  const bool pending = !backlog_.is_empty();
  // A failure from before the uplink closed says nothing about the target now.
  if (plan_.reason != LinkWait::none && (plan_.reason != LinkWait::gathering || window.standing == StandingKind::good))
    return pending ? ForwarderState::waiting : ForwarderState::idle;
  // Nor does one whose records have gone by stick or expired: a metered uplink makes no attempt without a record.
  if (!pending && !settled_ && link_.is_metered()) return ForwarderState::idle;
  if (window.standing == StandingKind::cut_off) return ForwarderState::holding;
  const bool in_doubt = window.standing == StandingKind::doubted;
  if (!in_doubt && (settled_ || window.records > window.refused)) return ForwarderState::flowing;
  if (window.refused > 0) return ForwarderState::retrying;
  if (in_doubt || window.lanes_held + window.apart > 0) return ForwarderState::holding;
  return pending ? ForwarderState::flowing : ForwarderState::idle;
}

void Forwarder::publish() {
  const Nanoseconds now = clock_.monotonic();
  if (!blame_.is_down() && contacts_.has_reached() && batch_.deliveries().empty()) target_causes_.clear();
  WindowStatus window = describe_window(backlog_, blame_, scheduler_, link_, target_causes_, now);
  const bool contact_fails = !contacts_.has_reached() && *contacts_.code() != '\0';
  if (*window.code == '\0' && contact_fails) window.causes = target_causes_;
  const ForwarderStatus& before = options_.before_reload;
  continue_causes(window, status_.window, before.window, now);
  ForwarderState state = state_of(window);
  const bool is_inherited = keeps_inherited(state);
  if (is_inherited) window = before.window;
  if (is_inherited && !held_ && state != ForwarderState::waiting && is_troubled(before.state)) state = before.state;
  window.fates = batch_.fates();
  window.fates.rejected += messages_.given_up();
  LinkStatus link = describe_link(backlog_, link_, plan_, now);
  if (options_.by_stick_only) link.wait = LinkWait::stick;
  const bool troubled = is_troubled(state);
  const bool rests = state == ForwarderState::idle || state == ForwarderState::waiting;
  // A trouble lasts through the tries in it, until something is settled. A held lane outlasts other lanes' deliveries.
  if (!is_inherited && window.lanes_held == 0 && (settled_ || (rests && window.refused == 0))) trouble_began_.reset();
  if (troubled && !trouble_began_) trouble_began_ = now;
  const Nanoseconds next = plan_.first != nullptr ? now : std::max(plan_.until, now);

  const std::lock_guard lock(mutex_);
  if (state != status_.state || troubled) status_.since = troubled ? *trouble_began_ : now;
  status_.state = state;
  status_.window = window;
  status_.was_cut_off = window.standing == StandingKind::cut_off || (status_.was_cut_off && window.failed_flights > 0);
  status_.link = std::move(link);
  gathered_at_ = options_.link ? kNever : plan_.gathered_at;
  status_.detail = window.causes.empty() ? "" : window.causes.front().located_detail();
  status_.reached = contacts_.has_reached() || (is_inherited && before.reached);
  status_.contact_code = contacts_.code();
  status_.next_attempt = held_ || rests || next == kNever ? std::nullopt : std::optional(next);
  status_.last_delivered = delivered_at_;
  drain_limit_ = state == ForwarderState::flowing && !backlog_.is_empty() ? drain_.limit(now) : std::nullopt;
}

ForwarderStatus Forwarder::status() const {
  const std::lock_guard lock(mutex_);
  ForwarderStatus status = status_;
  if (kick_ordered_) status.fault = {};  // it may have been repaired
  // Without an uplink to poll, the last step can be a minute ago.
  if (gathered_at_ != kNever) status.link.waits_for = std::max(gathered_at_ - clock_.monotonic(), Nanoseconds(0));
  status.sends_reports = options_.heartbeat.has_value();
  status.may_report_soon = contacts_.may_report_soon();
  status.retention = target_.retention().findings();
  if (drain_limit_) {
    status.retention.push_back(
        {Risk::note, "drain_rate",
         fmt::format("the backlog is sent at {:.0f} records a second, because a broker drops what a slow subscriber "
                     "cannot take; set records_per_second to choose another rate",
                     *drain_limit_)});
  }
  return status;
}

void Forwarder::hold() {
  hold_ordered_ = true;
  if (wake_) wake_();
}

void Forwarder::resume() {
  hold_ordered_ = false;
  kick();
}

void Forwarder::hurry() {
  hurry_ordered_ = true;
  contacts_.count_order();
  if (wake_) wake_();
}

void Forwarder::kick() {
  kick_ordered_ = true;
  contacts_.count_order();
  if (wake_) wake_();
}

}  // namespace holdfast

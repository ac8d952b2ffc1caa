#include "forwarder/certify/trial.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <condition_variable>

#include "forwarder/certification_mark.h"
#include "forwarder/code.h"
#include "forwarder/net/slowest_link.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr auto kGrace = std::chrono::seconds(3);  // for a delivery to return: beyond its deadline, and interrupted
constexpr auto kStopLook = milliseconds(100);     // whether to stop
constexpr auto kFirstPause = milliseconds(50);    // between two tries
constexpr auto kLongestPause = std::chrono::seconds(2);
constexpr auto kLook = milliseconds(50);  // between two looks for a record that was confirmed
constexpr const char* kStream = "holdfast-certification";

std::vector<Delivery> deliveries_of(const TrialBatch& batch) {
  std::vector<Delivery> window;
  for (const TrialRecord& record : batch) window.push_back({record.get(), wire_key(record->key)});
  return window;
}

std::string payload_text(const std::string& run, std::uint64_t number, std::string_view check, std::size_t filler,
                         std::string_view text) {
  std::string payload = certification_mark(run, number) + fmt::format(R"("check":"{}")", check);
  if (!text.empty()) payload += fmt::format(R"(,"text":"{}")", text);
  if (filler > 0) payload += fmt::format(R"(,"filler":"{}")", std::string(filler, '.'));
  return payload + "}";
}

// In our words: never a peer's.
std::string why_not(const Attempt& attempt) {
  if (!attempt.returned) return "a delivery hung";
  for (const auto& outcome : attempt.outcomes) {
    if (is_accepted(outcome) || !outcome) continue;
    if (outcome->kind == OutcomeKind::rejected)
      return fmt::format("a record was rejected ({})", reason_text(outcome->reason));
    if (std::string_view(outcome->state) == "no_table_for_subject")
      return fmt::format("{}, or choose another subject with --subject ({})", code_text(outcome->state),
                         outcome->state);
    return fmt::format("{} ({})", explanation(*outcome), outcome->state);
  }
  if (attempt.result.ok()) return "the target reported no outcome for some records";
  const Error& error = attempt.result.error();
  const std::string_view code = code_of(error), detail = detail_of(error), meaning = code_text(code);
  if (*error.code == '\0' && !detail.empty()) return fmt::format("{} ({})", detail, code);
  if (detail.empty() || detail == meaning) return fmt::format("{} ({})", meaning, code);
  return fmt::format("{} ({}: {})", meaning, code, detail);
}

bool would_discard(Target& target, std::string_view code) {
  return std::ranges::any_of(target.retention().findings(), [&](const RetentionFinding& finding) {
    return finding.risk == Risk::discards && finding.code == code;
  });
}

bool is_unexplained(std::string_view code) {
  return code == "server_error" || code == "unexpected_answer" || code.starts_with("unknown_");
}

// Most errors do not tell whether a request was sent. Without a driver there was no connection.
bool sent_nothing(const Attempt& attempt) {
  return !attempt.result.ok() && has_code(attempt.result.error(), "driver_missing") &&
         std::ranges::none_of(attempt.outcomes, [](const auto& one) { return one.has_value(); });
}

Error no_answer() {
  return {ErrorKind::unavailable, "timed out waiting for a response"};
}

}  // namespace

bool Attempt::accepted(std::size_t place) const {
  return is_accepted(outcomes[place]);
}

bool Attempt::rejected(std::size_t place) const {
  return outcomes[place] && outcomes[place]->kind == OutcomeKind::rejected;
}

std::size_t Attempt::count_accepted() const {
  return static_cast<std::size_t>(std::ranges::count_if(outcomes, [](const auto& one) { return is_accepted(one); }));
}

bool Carried::all() const {
  return !broke_promise && std::all_of(accepted.begin(), accepted.end(), [](bool one) { return one; });
}

// --- One delivery

// Owned by the thread that delivers, too: a late one may still report.
struct Delivering::Work {
  std::shared_ptr<Target> target;
  TrialBatch batch;
  std::vector<Delivery> window;
  std::mutex mutex;
  Attempt attempt;
  std::atomic<Moment> ended_at{Moment::max()};

  void run() {
    Result<void> result = target->deliver(window, [this](std::size_t place, Outcome outcome) {
      const std::lock_guard lock(mutex);
      const bool once = place < window.size() && !attempt.outcomes[place];
      if (once) attempt.outcomes[place] = std::move(outcome);
      attempt.broke_promise = attempt.broke_promise || !once;
    });
    const std::lock_guard lock(mutex);
    const bool all = std::all_of(attempt.outcomes.begin(), attempt.outcomes.end(), [](const auto& one) { return one; });
    attempt.broke_promise = attempt.broke_promise || (result.ok() && !all);
    attempt.result = std::move(result);
    ended_at.store(steady_clock::now());
  }
};

Delivering::Delivering(std::shared_ptr<Target> target, TrialBatch batch) : work_(std::make_shared<Work>()) {
  work_->target = std::move(target);
  work_->batch = std::move(batch);
  work_->window = deliveries_of(work_->batch);
  work_->attempt.outcomes.resize(work_->window.size());
  work_->attempt.result = no_answer();
  call_ = BoundedCall::start([work = work_] { work->run(); });
}

const TrialBatch& Delivering::batch() const {
  return work_->batch;
}

Attempt Delivering::finish(Moment deadline, const std::stop_token& stop) {
  bool ended = false;
  while (call_ && !ended && !stop.stop_requested() && steady_clock::now() < deadline)
    ended = call_->wait_until(std::min<Moment>(deadline, steady_clock::now() + kStopLook));
  // The caller may come after the deadline for a delivery that ended before it.
  if (call_ && !ended && work_->ended_at.load() < deadline) ended = call_->wait_until(steady_clock::now() + kGrace);
  const bool returned = ended || (call_ && steady_clock::now() < deadline);
  if (call_ && !ended) {
    work_->target->interrupt();
    ended = call_->wait_until(steady_clock::now() + kGrace);
  }
  const std::lock_guard lock(work_->mutex);
  Attempt attempt = work_->attempt;
  attempt.returned = returned && ended;
  attempt.usable = ended;
  return attempt;
}

// --- The trial

Trial::Trial(CertifiedTarget target, const CertificationOptions& options)
    : target_(std::move(target)),
      readback_(std::move(target_.readback)),
      keys_(std::dynamic_pointer_cast<const KeyedReadback>(readback_)),
      subscriber_(std::dynamic_pointer_cast<const SubscriberReadback>(readback_)),
      options_(options),
      end_(steady_clock::now() + options.limit) {}

TrialRecord Trial::make_record(std::string_view check, std::size_t filler, std::string_view text) {
  const std::uint64_t number = made_.size() + 1;
  const auto record = std::make_shared<DueRecord>();
  // Its place in the spool stays 0: it was in none, and what consumers see of spool sequences must go on growing.
  record->key = fmt::format("certify:{}:{}:{}", escape_component(options_.site), options_.run, number);
  record->envelope.source = kStream;
  record->envelope.subject = options_.subject;
  record->envelope.headers = {{kCertificationHeader, options_.run}};
  const std::string payload = payload_text(options_.run, number, check, filler, text);
  record->envelope.payload = options_.payload.value_or(Bytes(as_bytes(payload).begin(), as_bytes(payload).end()));
  record->envelope.origin = {kStream, number, 0};
  record->bytes = record->envelope.payload.size();
  if (keys_) {
    const Result<void> unique = keys_->make_unique_key(*record, options_.run);
    if (!unique.ok()) key_problem_ = unique.error().text;
  }
  made_.push_back(record);
  return record;
}

void Trial::make_earlier_records(std::size_t count) {
  const TrialBatch records = make_records("removal", count);
  if (!keys_) return;
  made_.clear();
  for (const TrialRecord& record : records) {
    for (DueRecord& keyed : keys_->with_each_key(*record, options_.run))
      made_.push_back(std::make_shared<const DueRecord>(std::move(keyed)));
  }
}

std::string Trial::key_advice() const {
  return keys_ && !made_.empty() ? keys_->key_advice(*made_.front()) : "";
}

TrialBatch Trial::make_records(std::string_view check, std::size_t count) {
  TrialBatch batch;
  for (std::size_t n = 0; n < count; ++n) batch.push_back(make_record(check));
  return batch;
}

// Twice what the target allows itself, so that a busy machine is not mistaken for a target that hangs.
Moment Trial::give_up(const TrialBatch& batch) const {
  std::size_t bytes = 0;
  for (const TrialRecord& record : batch) bytes += record->bytes;
  return steady_clock::now() + 2 * (target_.deadline + time_on_slowest_link(bytes)) + kGrace;
}

Attempt Trial::finish(Delivering& delivering, Moment deadline) {
  Attempt attempt = delivering.finish(deadline, options_.stop);
  may_have_sent_ |= !sent_nothing(attempt);
  for (std::size_t place = 0; place < delivering.batch().size(); ++place) {
    if (!attempt.accepted(place)) continue;
    const TrialRecord& record = delivering.batch()[place];
    confirmed_.insert(record);
    if (attempt.outcomes[place]->kind == OutcomeKind::duplicate) {
      repeat_recognised_ = true;
    } else if (!confirmed_as_new_.insert(record).second) {
      repeats_taken_as_new_.insert(record);
    }
  }
  return attempt;
}

Attempt Trial::deliver(const std::shared_ptr<Target>& target, const TrialBatch& batch) {
  Delivering delivering(target, batch);
  return finish(delivering, give_up(batch));
}

Carried Trial::carry(const std::shared_ptr<Target>& target, const TrialBatch& batch) {
  Carried carried;
  carried.accepted.resize(batch.size());
  std::optional<Moment> patience;  // counts from the first failure, however long that took
  Nanoseconds wait = kFirstPause;
  while (!carried.all()) {
    TrialBatch left;
    std::vector<std::size_t> places;
    for (std::size_t place = 0; place < batch.size(); ++place) {
      if (carried.accepted[place]) continue;
      left.push_back(batch[place]);
      places.push_back(place);
    }
    const Attempt attempt = deliver(target, left);
    std::optional<Nanoseconds> asked;
    for (std::size_t i = 0; i < left.size(); ++i) {
      if (attempt.accepted(i)) carried.accepted[places[i]] = true;
      if (attempt.accepted(i) && attempt.outcomes[i]->kind == OutcomeKind::duplicate) ++carried.duplicates;
      if (attempt.rejected(i)) carried.rejected = true;
      if (!attempt.outcomes[i] || attempt.accepted(i)) continue;
      const Outcome& outcome = *attempt.outcomes[i];
      carried.unfit |= is_unfit(outcome.state) || would_discard(*target, outcome.state);
      carried.unexplained |= is_unexplained(outcome.state);
      asked = std::max(asked, outcome.retry_after);
    }
    carried.hung = !attempt.returned;
    carried.broke_promise = attempt.broke_promise;
    if (carried.all()) return carried;
    carried.why = why_not(attempt);
    if (!patience) patience = steady_clock::now() + options_.patience;
    const Nanoseconds left_of_it = *patience - steady_clock::now();
    const bool decided = carried.broke_promise || carried.rejected || carried.unfit || carried.hung;
    if (decided || over() || left_of_it <= Nanoseconds(0)) return carried;
    if (asked && steady_clock::now() + *asked >= end_) return carried;
    pause(asked ? std::max<Nanoseconds>(*asked, kFirstPause) : std::min(wait, left_of_it));
    wait = std::min<Nanoseconds>(wait * 2, kLongestPause);
  }
  return carried;
}

void Trial::go_blind(const std::string& why) {
  readback_.reset();
  target_.to_see = why;
}

template <typename Answer>
Result<Answer> Trial::ask(std::function<Result<Answer>()> question) {
  if (readback_hangs_) return no_answer();
  const auto answer = std::make_shared<std::optional<Result<Answer>>>();
  auto call = BoundedCall::start([answer, question = std::move(question)] { *answer = question(); });
  readback_hangs_ = call && !call->wait_until(steady_clock::now() + options_.look_limit);
  if (!call || readback_hangs_) return no_answer();
  return **std::move(answer);
}

Result<std::vector<Held>> Trial::look(const TrialBatch& batch) {
  auto held = ask<std::vector<Held>>([readback = readback_, batch] { return readback->look(deliveries_of(batch)); });
  if (held.ok() && held->size() != batch.size()) return Error{ErrorKind::unavailable, "the result omits some records"};
  return held;
}

Result<void> Trial::remove(const TrialBatch& batch) {
  return ask<void>([readback = readback_, batch] { return readback->remove(deliveries_of(batch)); });
}

// A record counts as missing only by a read that began after `patience`: a slow read shows an earlier state.
Result<std::vector<Held>> Trial::look_until_there(const TrialBatch& batch, Nanoseconds patience, Nanoseconds& late) {
  const Moment began = steady_clock::now();
  for (Nanoseconds waited{0};; waited = steady_clock::now() - began) {
    auto held = look(batch);
    if (!held.ok()) return held;
    const bool there = std::all_of(held->begin(), held->end(), [](const Held& one) { return one.copies > 0; });
    if (there) late = std::max(late, waited);
    if (there || waited >= patience || over()) return held;
    pause(kLook);
  }
}

bool Trial::appears(const TrialBatch& batch, Nanoseconds patience) {
  Nanoseconds late{0};
  const auto held = look_until_there(batch, patience, late);
  return held.ok() && held->front().copies > 0;
}

Judgement Trial::judge_unseen() const {
  std::string reason = "confirmed, but not verified: stored records cannot be read back";
  if (!repeats_taken_as_new_.empty() && !target_.stores_by_key) {
    reason += "; a repeat was confirmed like a new record, so repeats are probably stored twice";
  } else if (repeat_recognised_) {
    reason += "; the endpoint reported repeats as duplicates";
  }
  if (!target_.to_see.empty()) reason += "; " + target_.to_see;
  return {Proof::conditional, std::move(reason)};
}

Judgement Trial::judge_not_passed_on() const {
  if (subscriber_->may_lack_permission())
    return {Proof::unproven,
            "the broker confirmed a record, but the test's subscriber received nothing; allow the user to subscribe "
            "to the test topic"};
  return {Proof::failed,
          "the broker confirmed a record that it did not pass on; check its size limit, and that the user may publish "
          "and subscribe to the test topic"};
}

Judgement Trial::judge(const TrialBatch& batch, const std::string& passed) {
  if (!sees()) return judge_unseen();
  const auto held = look_until_there(batch, options_.patience, seen_late_);
  if (!held.ok()) return {Proof::unproven, "read-back failed: " + held.error().text};
  for (const Held& one : *held) {
    if (one.copies == 0 && over())
      return {Proof::unproven, "the run ended before a confirmed record was found; check --timeout"};
    if (one.copies == 0 && is_broker()) return judge_not_passed_on();
    if (one.copies == 0) return {Proof::failed, "the endpoint confirmed a record that it did not store"};
    if (one.copies > 1 && !is_broker())
      return {Proof::failed,
              fmt::format("the endpoint stored {} copies of one record; it must deduplicate by key", one.copies)};
    if (!one.as_sent) return {Proof::failed, "a stored record differs from the one sent"};
  }
  // A second copy may still be on its way to the subscriber.
  const auto was_repeated = [&](const TrialRecord& record) { return repeats_taken_as_new_.contains(record); };
  const auto has_copies = [](const Held& one) { return one.copies > 1; };
  if (is_broker() && (std::ranges::any_of(batch, was_repeated) || std::ranges::any_of(*held, has_copies)))
    return {Proof::conditional, "each record arrived unchanged, but so do repeats; safe if subscribers ignore them"};
  return {Proof::passed, passed};
}

bool Trial::over() const {
  return options_.stop.stop_requested() || steady_clock::now() >= end_;
}

void Trial::pause(Nanoseconds time) const {
  std::mutex mutex;
  std::condition_variable_any never;
  std::unique_lock lock(mutex);
  const Nanoseconds left = std::max(Nanoseconds(0), std::min<Nanoseconds>(time, end_ - steady_clock::now()));
  (void)never.wait_for(lock, options_.stop, left, [] { return false; });
}

Judgement judge_late() {
  return {Proof::unproven, "a delivery exceeded its deadline"};
}

Judgement judge_out_of_time() {
  return {Proof::unproven, "not tested: the run was interrupted or reached --timeout"};
}

Judgement judge_misreported() {
  return {Proof::failed, "the target did not report exactly one outcome per record"};
}

Judgement judge_untaken(const Trial& trial, const Carried& carried) {
  if (carried.hung) return judge_late();
  if (carried.broke_promise) return judge_misreported();
  if (carried.rejected) return {Proof::failed, carried.why};
  if (carried.unfit) return {Proof::failed, "sending stopped because the endpoint is unsafe: " + carried.why};
  if (trial.over()) return judge_out_of_time();
  return {Proof::unproven, "not delivered: " + carried.why};
}

}  // namespace holdfast

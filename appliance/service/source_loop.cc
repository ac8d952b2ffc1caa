#include "appliance/service/source_loop.h"

#include <utility>

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr Nanoseconds kPullWait = 1s;       // how long one pull waits for a message
constexpr Nanoseconds kPausedRest = 100ms;  // before the spool is asked again
constexpr Nanoseconds kIdleRest = 50ms;     // after a pull that did not wait: there is no connection
constexpr Nanoseconds kKeepAlive = 1s;
constexpr Nanoseconds kIdleKeepAlive = 10s;  // while no message is unacknowledged
constexpr Nanoseconds kKeepAliveBound = 1min;  // its calls have deadlines of some seconds
constexpr Nanoseconds kOnlyBlockedLeft = 2s;   // without a commit, while a full quarantine blocks messages

}  // namespace

SourceLoop::SourceLoop(std::unique_ptr<Source> source, std::unique_ptr<DeadLetters> dead_letters, Spool& spool,
                       const Router& router, IntakeRules rules, EndOfLife end)
    : activity_(rules.activity),
      source_(std::move(source)),
      dead_letters_(std::move(dead_letters)),
      intake_(*source_, spool, router, *dead_letters_, std::move(rules), progress_),
      end_(std::move(end)),
      took_at_(Progress::now().count()),
      keeper_("keep-alive", [this] { return keep_alive(); }, activity_),
      worker_("intake", [this] { return step(); }) {}

// A listener on hold tries its address again here.
StepPause SourceLoop::keep_alive() {
  keeper_progress_.begin(kKeepAliveBound);
  source_->keep_alive();
  const bool has_work = intake_.in_hand() > 0 || source_->status().state == SourceState::held;
  keeper_progress_.end();
  return {kKeepAlive, has_work ? kKeepAlive : kIdleKeepAlive};
}

std::optional<Nanoseconds> SourceLoop::step() {
  const Nanoseconds began = Progress::now();
  const auto round = intake_.step(began, intake_.in_hand() > 0 ? kPullWait : kIdlePause);
  progress_.end();
  if (!round) {
    end_(round.error());
    return std::nullopt;
  }
  paused_.store(*round == IntakeRound::paused, std::memory_order_relaxed);
  if (*round == IntakeRound::paused) {
    if (activity_ != nullptr) activity_->note();  // maintenance must see at once when there is space again
    return kPausedRest;
  }
  const Nanoseconds now = Progress::now();
  if (*round == IntakeRound::idle) return now - began < kPullWait / 2 ? kIdleRest : 0s;
  took_at_.store(now.count(), std::memory_order_relaxed);
  received_at_.store(system_clock().monotonic(), std::memory_order_relaxed);
  return 0s;
}

void SourceLoop::stop() {
  worker_.stop();
  source_->interrupt();
  dead_letters_->interrupt();
}

bool SourceLoop::ended_by(Nanoseconds deadline) {
  if (!worker_.ended_by(deadline)) return false;
  keeper_.stop();
  return keeper_.ended_by(deadline);
}

bool SourceLoop::idle_for(Nanoseconds time, Nanoseconds now) const {
  const bool at_rest = intake_.in_hand() == intake_.shut_out() || paused_.load(std::memory_order_relaxed);
  return at_rest && now.count() - took_at_.load(std::memory_order_relaxed) >= time.count();
}

void SourceLoop::look(Nanoseconds now) {
  per_second_.store(meter_.note(now, source_->status().acknowledged), std::memory_order_relaxed);
}

void SourceLoop::begin_catch_up() {
  source_->begin_catch_up();
  catch_up_began_ = true;
}

std::optional<CatchUp> SourceLoop::catch_up() {
  using enum CatchUp::State;
  if (!catch_up_began_) return std::nullopt;
  CatchUp answer = source_->catch_up();
  if (answer.state == unreachable && intake_.in_hand() > intake_.shut_out()) answer = {reading};
  const bool has_ended =
      answer.state == done || (answer.state == reading && idle_for(kOnlyBlockedLeft, Progress::now()));
  if (intake_.held() || (intake_.shut_out() > 0 && has_ended))
    return CatchUp{blocked, "the quarantine is full; requeue or drop quarantined records"};
  if (answer.state == reading && paused_) return CatchUp{spool_full};
  return answer;
}

SourceView SourceLoop::view() const {
  SourceStatus status = source_->status();
  intake_.report_loop(status, Progress::now());
  const Nanoseconds received_at = received_at_.load(std::memory_order_relaxed);
  return {.status = std::move(status),
          .in_hand = intake_.in_hand(),
          .shut_out = intake_.shut_out(),
          .held_by_quarantine = intake_.held(),
          .per_second = per_second_.load(std::memory_order_relaxed),
          .hung = overdue(Progress::now()),
          .verdicts = intake_.tallies(),
          .dead_letters = dead_letters_->counts(),
          .declined_recently = intake_.declined_recently(Progress::now()),
          .last_received = received_at == Nanoseconds::min() ? std::nullopt : std::optional(received_at)};
}

}  // namespace holdfast

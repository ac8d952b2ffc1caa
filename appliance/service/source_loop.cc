#include "appliance/service/source_loop.h"

#include <algorithm>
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
constexpr Nanoseconds kOpenBound = 10s;        // opening only reads a few files
constexpr Nanoseconds kOpenRetry = 5s;
constexpr Nanoseconds kSlowOpen = 1s;

}  // namespace

SourceLoop::SourceLoop(const std::string& name, Open open, SpoolGate::Access access, EndOfLife end,
                       Predecessors predecessors, InputProbe probe)
    : activity_(access.rules->activity),
      open_(std::move(open)),
      probe_(std::move(probe)),
      predecessors_(std::move(predecessors)),
      end_(std::move(end)),
      took_at_(Progress::now().count()) {
  closed_view_.status.name = name;
  gate_.open(std::move(access));
  const auto hangs = [](const auto& loop) { return loop->overdue(Progress::now()); };
  progress_.begin(std::ranges::any_of(predecessors_, hangs) ? 0s : kOpenBound);
  const std::lock_guard lock(mutex_);
  worker_ = std::make_unique<Worker>("intake", [this] { return step(); });
}

std::optional<Nanoseconds> SourceLoop::step() {
  if (!stopping_) return source_ ? take() : try_open();
  predecessors_.clear();
  if (source_) close();
  progress_.end();
  return std::nullopt;
}

Nanoseconds SourceLoop::try_open() {
  std::erase_if(predecessors_, [](const auto& loop) { return loop->ended_by(Progress::now()); });
  if (!predecessors_.empty()) return progress_.overdue(Progress::now()) ? kPullWait : kPausedRest;
  progress_.begin(kOpenBound);
  input_responds_ = probe_ && probe_();
  Result<Parts> parts = open_(gate_);
  progress_.end();
  const std::lock_guard lock(mutex_);
  was_tried_ = true;
  opened_.notify_all();
  if (!parts) {
    closed_view_.status.state = SourceState::held;
    closed_view_.status.why = parts.error().text;
    return kOpenRetry;
  }
  source_ = std::move(parts->source);
  dead_letters_ = std::move(parts->dead_letters);
  intake_ = std::make_unique<Intake>(*source_, gate_, *dead_letters_, progress_);
  has_intake_ = true;
  if (catch_up_began_) source_->begin_catch_up();
  if (!stopping_) keeper_ = std::make_unique<Worker>("keep-alive", [this] { return keep_alive(); }, activity_);
  return 0s;
}

void SourceLoop::set_name(const std::string& name) {
  const std::lock_guard lock(mutex_);
  closed_view_.status.name = name;
}

void SourceLoop::await_open(Nanoseconds deadline) {
  std::unique_lock lock(mutex_);
  opened_.wait_for(lock, deadline - Progress::now(), [this] { return was_tried_; });
}

void SourceLoop::close() {
  progress_.begin(kKeepAliveBound);
  intake_->close();
  if (keeper_) {
    keeper_->stop();
    for (bool ended = false; !ended;) ended = keeper_->ended_by(Progress::now() + 1h);
  }
  Parts parts;  // destroyed without the lock
  const std::lock_guard lock(mutex_);
  closed_view_ = open_view();
  closed_view_.has_stopped = true;
  parts = {std::move(source_), std::move(dead_letters_)};
}

// A listener on hold tries its address again here.
StepPause SourceLoop::keep_alive() {
  keeper_progress_.begin(kKeepAliveBound);
  source_->keep_alive();
  const bool has_work = intake_->in_hand() > 0 || source_->status().state == SourceState::held;
  keeper_progress_.end();
  return {kKeepAlive, has_work ? kKeepAlive : kIdleKeepAlive};
}

Nanoseconds SourceLoop::take() {
  const Nanoseconds began = Progress::now();
  const auto round = intake_->step(began, intake_->in_hand() > 0 ? kPullWait : kIdlePause);
  progress_.end();
  if (!round) {
    end_(round.error());
    stop();
    return 0s;
  }
  paused_.store(*round == IntakeRound::paused, std::memory_order_relaxed);
  if (*round == IntakeRound::paused) {
    if (activity_ != nullptr) activity_->note();  // maintenance must see at once when there is space again
    return kPausedRest;
  }
  const Nanoseconds now = Progress::now();
  if (*round == IntakeRound::idle) return now - began < kPullWait / 2 ? kIdleRest : 0s;
  took_at_.store(now.count(), std::memory_order_relaxed);
  // An ignored message, such as a bridge's heartbeat, must not hide that the instrument is silent.
  if (!intake_->has_only_ignored()) received_at_.store(system_clock().monotonic(), std::memory_order_relaxed);
  return 0s;
}

void SourceLoop::stop() {
  const std::lock_guard lock(mutex_);
  stopping_ = true;
  worker_->wake();
  if (!source_) return;
  source_->interrupt();
  dead_letters_->interrupt();
}

bool SourceLoop::ended_by(Nanoseconds deadline) {
  return worker_->ended_by(deadline);
}

bool SourceLoop::hangs_in_spool(Nanoseconds now) const {
  return has_intake_ && intake_->holds_spool() && progress_.overdue(now);
}

bool SourceLoop::idle_for(Nanoseconds time, Nanoseconds now) const {
  if (!has_intake_) return true;
  const bool at_rest = intake_->in_hand() == intake_->shut_out() || paused_.load(std::memory_order_relaxed);
  return at_rest && now.count() - took_at_.load(std::memory_order_relaxed) >= time.count();
}

void SourceLoop::look(Nanoseconds now) {
  const std::lock_guard lock(mutex_);
  if (source_) per_second_.store(meter_.note(now, source_->status().acknowledged), std::memory_order_relaxed);
}

void SourceLoop::begin_catch_up() {
  const std::lock_guard lock(mutex_);
  if (source_) source_->begin_catch_up();
  catch_up_began_ = true;
}

std::optional<CatchUp> SourceLoop::catch_up() {
  using enum CatchUp::State;
  const std::lock_guard lock(mutex_);
  if (!catch_up_began_) return std::nullopt;
  if (!was_tried_ && input_responds_) {
    const Nanoseconds now = Progress::now();
    if (progress_.overdue(now))
      return CatchUp{blocked, "its start waits for another path in the configuration; check the network shares"};
    if (progress_.overdue(now + kOpenBound - kSlowOpen)) return CatchUp{connecting};
  }
  if (const SourceStatus& status = closed_view_.status; !source_)
    return CatchUp{status.state == SourceState::held ? blocked : unreachable, status.why};
  CatchUp answer = source_->catch_up();
  if (answer.state == unreachable && intake_->in_hand() > intake_->shut_out()) answer = {reading};
  const bool has_ended =
      answer.state == done || (answer.state == reading && idle_for(kOnlyBlockedLeft, Progress::now()));
  if (intake_->held() || (intake_->shut_out() > 0 && has_ended))
    return CatchUp{blocked, "the quarantine is full; requeue or drop quarantined records"};
  if ((answer.state == reading || answer.state == not_ready) && overdue(Progress::now()))
    return CatchUp{blocked, "it has stopped responding; check its network share, disk or server"};
  if (answer.state == reading && paused_) return CatchUp{spool_full};
  return answer;
}

SourceView SourceLoop::view() const {
  const std::lock_guard lock(mutex_);
  if (source_) return open_view();
  SourceView closed = closed_view_;
  closed.hung = overdue(Progress::now());
  return closed;
}

SourceView SourceLoop::open_view() const {
  SourceStatus status = source_->status();
  status.name = closed_view_.status.name;
  intake_->report_loop(status, Progress::now());
  const Nanoseconds received_at = received_at_.load(std::memory_order_relaxed);
  return {.status = std::move(status),
          .in_hand = intake_->in_hand(),
          .shut_out = intake_->shut_out(),
          .held_by_quarantine = intake_->held(),
          .per_second = per_second_.load(std::memory_order_relaxed),
          .hung = overdue(Progress::now()),
          .verdicts = intake_->tallies(),
          .dead_letters = dead_letters_->counts(),
          .declined_recently = intake_->declined_recently(Progress::now()),
          .last_received = received_at == Nanoseconds::min() ? std::nullopt : std::optional(received_at)};
}

}  // namespace holdfast

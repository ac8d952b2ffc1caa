#include "tests/delivery_sim/timeline.h"

#include <algorithm>

namespace holdfast::sim {
namespace {

Timeline* running_timeline = nullptr;  // makecontext() cannot pass a pointer
std::array<std::array<char, std::size_t{1} << 20>, 2> task_stacks;

// In a function of its own, because the compiler assumes that getcontext() returns twice.
void initialize(ucontext_t& context) {
  CHECK(::getcontext(&context) == 0);
}

}  // namespace

Timeline::Timeline(const Scenario& scenario, std::function<void(const Event&)> apply)
    : events_(scenario.events),
      apply_(std::move(apply)),
      wall_at_start_(kWallAtStart + scenario.time_of_day),
      tasks_(scenario.targets.size()) {}

void Timeline::enter() {
  Timeline& self = *running_timeline;
  (*self.body_)(self.current_);
  self.tasks_.at(self.current_).wakes_at = kNever;
}

void Timeline::run(const std::function<void(std::size_t)>& body) {
  running_timeline = this;
  body_ = &body;
  for (std::size_t index = 0; index < tasks_.size(); ++index) {
    Task& task = tasks_[index];
    initialize(task.context);
    task.context.uc_stack.ss_sp = task_stacks.at(index).data();
    task.context.uc_stack.ss_size = task_stacks.at(index).size();
    task.context.uc_link = &caller_;
    task.wakes_at = now_;
    ::makecontext(&task.context, enter, 0);
  }
  for (;;) {
    const auto next = std::ranges::min_element(tasks_, {}, &Task::wakes_at);
    if (next->wakes_at == kNever) break;
    if (apply_event_by(next->wakes_at)) continue;
    now_ = next->wakes_at;
    current_ = static_cast<std::size_t>(next - tasks_.begin());
    CHECK(::swapcontext(&caller_, &next->context) == 0);
  }
  running_timeline = nullptr;
  body_ = nullptr;
}

bool Timeline::apply_event_by(Nanoseconds time) {
  if (next_event_ == events_.size() || events_[next_event_].at > time) return false;
  const Event& event = events_[next_event_++];
  now_ = event.at;
  apply_(event);
  return true;
}

void Timeline::pass(Nanoseconds time) {
  const Nanoseconds end = now_ + time;
  while (apply_event_by(end)) continue;
  now_ = end;
}

// The waiting task applies the events itself, because a context switch costs a system call.
void Timeline::wait_until(Nanoseconds time) {
  Task& self = tasks_.at(current_);
  self.wakes_at = std::max(time, now_);
  for (;;) {
    const auto next = std::ranges::min_element(tasks_, {}, &Task::wakes_at);
    if (apply_event_by(next->wakes_at)) continue;
    now_ = next->wakes_at;
    current_ = static_cast<std::size_t>(next - tasks_.begin());
    if (&*next != &self) CHECK(::swapcontext(&self.context, &next->context) == 0);
    return;
  }
}

void Timeline::wake(std::size_t target, Nanoseconds time) {
  Nanoseconds& wakes_at = tasks_.at(target).wakes_at;
  if (wakes_at != kNever) wakes_at = std::min(wakes_at, std::max(time, now_));
}

}  // namespace holdfast::sim

#include "appliance/service/target_loop.h"

#include <algorithm>
#include <random>
#include <utility>

#include "forwarder/net/slowest_link.h"

namespace holdfast {
namespace {

std::uint64_t any_seed() {
  std::random_device dice;
  return (std::uint64_t{dice()} << 32) | dice();
}

}  // namespace

bool hangs(const ForwarderStatus& status, Nanoseconds now) {
  if (!status.step_entered) return false;
  const Nanoseconds moved = std::max(*status.step_entered, status.last_settled.value_or(Nanoseconds(0)));
  return now - moved > kSyncBound + time_on_slowest_link(status.window.bytes);
}

TargetLoop::TargetLoop(std::unique_ptr<Target> target, Spool& spool, ForwarderOptions options, bool held, EndOfLife end,
                       Activity* activity)
    : name_(options.name),
      target_(std::move(target)),
      forwarder_(spool, *target_, system_clock(), std::move(options), any_seed()),
      end_(std::move(end)) {
  if (held) forwarder_.hold();
  forwarder_.on_wake([this] { worker_->wake(); });
  worker_ = std::make_unique<Worker>("to-" + name_, [this] { return step(); }, activity);
}

std::optional<StepPause> TargetLoop::step() {
  progress_.begin(kSyncBound);
  const auto rest = forwarder_.step();
  progress_.end();
  if (rest) return StepPause(*rest, forwarder_.idle_sleep());
  end_(rest.error());
  return std::nullopt;
}

void TargetLoop::order(TargetOrder order) {
  switch (order) {
    case TargetOrder::hold:
      return forwarder_.hold();
    case TargetOrder::resume:
      return forwarder_.resume();
    case TargetOrder::kick:
      return forwarder_.kick();
    case TargetOrder::hurry:
      return forwarder_.hurry();
    case TargetOrder::report:
      return forwarder_.ask_for_report();
  }
}

bool TargetLoop::hung(Nanoseconds now) const {
  return progress_.overdue(now) && hangs(forwarder_.status(), system_clock().monotonic());
}

void TargetLoop::look(Nanoseconds now) {
  const FateCounts fates = forwarder_.status().window.fates;
  per_second_.store(meter_.note(now, fates.delivered + fates.duplicates), std::memory_order_relaxed);
}

TargetView TargetLoop::view() const {
  return {forwarder_.status(), per_second_.load(std::memory_order_relaxed), hung(Progress::now())};
}

}  // namespace holdfast

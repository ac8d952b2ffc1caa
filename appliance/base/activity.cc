#include "appliance/base/activity.h"

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

// Pauses grow with the idle time, so a timer that the last activity has started is late by at most a quarter.
constexpr int kIdleTimePerPause = 4;

}  // namespace

void Activity::note() {
  const std::lock_guard lock(mutex_);
  note_locked();
}

void Activity::set_working(bool working) {
  const std::lock_guard lock(mutex_);
  working_ = working ? working_ + 1 : working_ - 1;
  note_locked();
}

void Activity::note_locked() {
  active_at_ = clock_.monotonic();
  for (const auto* wake : sleepers_) (*wake)();
  sleepers_.clear();
}

Activity::Sleep::Sleep(Activity& activity, StepPause pause, std::function<void()> wake)
    : activity_(activity), wake_(std::move(wake)), length_(pause.active) {
  const std::lock_guard lock(activity_.mutex_);
  const Nanoseconds idle_for = activity_.clock_.monotonic() - activity_.active_at_;
  const Nanoseconds extended = std::min(idle_for / kIdleTimePerPause, pause.idle);
  if (activity_.working_ > 0 || extended <= length_) return;
  length_ = extended;
  activity_.sleepers_.push_back(&wake_);
}

Activity::Sleep::~Sleep() {
  const std::lock_guard lock(activity_.mutex_);
  std::erase(activity_.sleepers_, &wake_);
}

}  // namespace holdfast

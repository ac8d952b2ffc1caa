#include "appliance/web/status_sampler.h"

#include <algorithm>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/web/history_file.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kSampleInterval = std::chrono::seconds(1);
// Counted from the start of the sample in progress, so one stall delays all requests together by no more than this.
constexpr Nanoseconds kSampleWait = std::chrono::milliseconds(20);
// The interval between saves doubles from the first value to the second, so that a short run also leaves its history.
constexpr Nanoseconds kFirstSave = std::chrono::seconds(2);
constexpr Nanoseconds kSaveInterval = std::chrono::minutes(15);

}  // namespace

StatusSampler::StatusSampler(std::function<ApplianceStatus()> read, std::string history_path, Log& log,
                             Activity* activity)
    : read_(std::move(read)),
      history_path_(std::move(history_path)),
      log_(log),
      started_at_(Progress::now()),
      history_(load_history(history_path_)),
      recorded_at_(started_at_),
      save_at_(started_at_ + kFirstSave) {
  history_.mark_restart();
  latest_ = sample();
  worker_ = std::make_unique<Worker>("web-status", std::bind_front(&StatusSampler::step, this), activity);
}

StatusSampler::~StatusSampler() {
  worker_->stop();
  worker_->ended_by(Nanoseconds::max());
  save();
}

std::shared_ptr<const StatusSample> StatusSampler::latest() {
  const Nanoseconds asked_at = Progress::now();
  std::unique_lock lock(mutex_);
  worker_->wake();
  const Nanoseconds limit = busy_since_.value_or(asked_at) + kSampleWait - asked_at;
  if (limit > Nanoseconds(0)) changed_.wait_for(lock, limit, [&] { return latest_->taken_at >= asked_at; });
  return latest_;
}

StepPause StatusSampler::step() {
  std::unique_lock lock(mutex_);
  busy_since_ = Progress::now();
  lock.unlock();
  auto next = sample();
  lock.lock();
  latest_ = std::move(next);
  changed_.notify_all();
  if (Progress::now() >= save_at_) {
    lock.unlock();
    save();
    lock.lock();
  }
  busy_since_.reset();
  return {kSampleInterval, kIdlePause};
}

std::shared_ptr<const StatusSample> StatusSampler::sample() {
  const Nanoseconds now = Progress::now();
  ApplianceStatus status = read_();
  history_.add(now - std::exchange(recorded_at_, now), status.spool.in_custody);
  return std::make_shared<const StatusSample>(StatusSample{std::move(status), history_, now});
}

void StatusSampler::save() {
  const Result<void> saved = save_history(history_path_, history_);
  if (!saved && !save_failed_) log_.warning("the backlog chart will not survive a restart", {{"error", saved.error()}});
  save_failed_ = !saved;
  const Nanoseconds now = Progress::now();
  save_at_ = now + std::clamp(now - started_at_, kFirstSave, kSaveInterval);
}

}  // namespace holdfast

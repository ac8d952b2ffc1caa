#include "appliance/gateway/outbox/outbox_service.h"

#include <algorithm>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/gateway/outbox/outbox.h"
#include "appliance/gateway/outbox/outbox_directory.h"

namespace holdfast {
namespace {

// Other devices' bundles wait meanwhile. A device that gets no answer asks again.
constexpr Nanoseconds kAnswerLockLimit = std::chrono::milliseconds(500);
constexpr Nanoseconds kShortestTidyPause = std::chrono::seconds(2), kEmptyOutboxPause = std::chrono::minutes(1);
constexpr Nanoseconds kOutboxErrorLasts = std::chrono::minutes(10);
// Work on all files is followed by a pause of so many times its duration.
constexpr int kOutboxPauseFactor = 30;

}  // namespace

OutboxService::OutboxService(const std::string& state_dir, const Clock& clock)
    : state_dir_(state_dir),
      clock_(clock),
      summary_(state_dir, clock),
      worker_("outbox", [this] { return StepPause(tidy()); }) {}

OutboxService::~OutboxService() {
  worker_.stop();
  while (!worker_.ended_by(Progress::now() + kSyncBound)) continue;
}

Bytes OutboxService::answer(const std::string& site, const DownlinkRequest& request) {
  const Nanoseconds now = clock_.wall().since_1970;
  // With such a clock, messages would outlive their deadlines.
  if (now < kEarliestTrueTime) return encode_outbox_answer({}, site);
  const auto files = open_outbox_directory(state_dir_);
  Result<OutboxAnswer> answer = OutboxAnswer{.next_bytes = 0};
  if (!files) answer = files.error();
  if (files && *files)
    answer = Outbox(**files, clock_, was_locked_ ? Nanoseconds(0) : kAnswerLockLimit).exchange(site, request);
  was_locked_ = !answer && answer.error().kind == ErrorKind::unavailable;
  if (answer ? !answer->messages.empty() || answer->part || !request.receipt.empty() : !was_locked_) {
    const std::lock_guard lock(error_mutex_);
    error_ = answer ? "" : answer.error().text;
    error_until_ = Progress::now() + kOutboxErrorLasts;
  }
  if (!answer) answer = OutboxAnswer();
  answer->hub_time = now;
  return encode_outbox_answer(*answer, site);
}

void OutboxService::refresh() {
  const Nanoseconds began = Progress::now();
  if (began < refresh_at_) return;
  needs_tidying_ = summary_.refresh() || needs_tidying_;
  refresh_at_ = began + kOutboxPauseFactor * (Progress::now() - began);
}

// After a failure it tries again, because the next change may be weeks away.
Nanoseconds OutboxService::tidy() {
  std::unique_lock lock(mutex_);
  refresh();
  if (!std::exchange(needs_tidying_, false)) return summary_.is_empty() ? kEmptyOutboxPause : kShortestTidyPause;
  lock.unlock();
  const Nanoseconds began = Progress::now();
  const auto files = open_outbox_directory(state_dir_);
  const bool has_failed = files && *files && !Outbox(**files, clock_, Nanoseconds(0)).tidy();
  const Nanoseconds took = Progress::now() - began;
  lock.lock();
  needs_tidying_ = needs_tidying_ || has_failed;
  return std::max(kShortestTidyPause, kOutboxPauseFactor * took);
}

std::vector<Alert> OutboxService::alerts(const OutboxSummary::IsEnrolled& is_enrolled) {
  const std::lock_guard lock(mutex_);
  refresh();
  std::vector<Alert> alerts = summary_.alerts(is_enrolled);
  const std::lock_guard error_lock(error_mutex_);
  if (!error_.empty() && Progress::now() < error_until_ &&
      std::ranges::count(alerts, kOutboxDamaged, &Alert::code) == 0)
    alerts.push_back({kOutboxDamaged, "", "the last attempt to use the outbox failed: " + error_,
                      "free disk space, or correct the owner and mode of " + outbox_path(state_dir_), Health::attention,
                      false, "the messages wait"});
  return alerts;
}

void OutboxService::add_to(FleetView& view) {
  const std::lock_guard lock(mutex_);
  refresh();
  summary_.add_to(view);
}

}  // namespace holdfast

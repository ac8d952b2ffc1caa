#include "appliance/service/open_spool.h"

#include <algorithm>
#include <utility>

#include "appliance/base/progress.h"

namespace holdfast {
namespace {

std::unique_ptr<Notifier> notifier_of(const Config& config, const Custody& custody, Log* log) {
  return config.notify ? make_notifier(config, {custody.state_files.get(), custody.uplinks.get(), log}) : nullptr;
}

}  // namespace

OpenSpool::OpenSpool(const Config& config, Custody custody)
    : config_(config), custody_(std::move(custody)), notifier_(notifier_of(config_, custody_, nullptr)) {}

OpenSpool::OpenSpool(const Config& config, Custody custody, Log& log, PeriodicRequeue::UplinkOf uplink_of)
    : config_(config),
      custody_(std::move(custody)),
      uplink_of_(std::move(uplink_of)),
      requeue_(std::in_place, config_, custody_, log, Progress::now()),
      drop_log_(std::in_place, config_, custody_, log),
      notifier_(notifier_of(config_, custody_, &log)) {}

Result<Nanoseconds> OpenSpool::maintain() {
  Result<Nanoseconds> pause = custody_.spool->maintain();
  if (pause && requeue_) pause = requeue_->step(Progress::now(), *pause, uplink_of_);
  if (custody_.carry) custody_.carry->maintain();
  return pause;
}

void OpenSpool::tick(Nanoseconds now) {
  if (drop_log_) drop_log_->tick(now);
  if (custody_.rejections) custody_.rejections->maintain(now);
  if (custody_.subjects) custody_.subjects->save_if_due();
}

ApplianceStatus OpenSpool::status(std::vector<SourceView> sources, std::vector<TargetView> targets) const {
  ApplianceStatus status = idle_status(config_, custody_);
  status.targets = std::move(targets);
  if (notifier_) status.notify_alerts = notifier_->alerts();
  if (sources.empty()) return status;
  status.sources = std::move(sources);
  update_losses(custody_, status);
  if (custody_.silences) {
    custody_.silences->note(status, [&](const Alert& ended) {
      if (custody_.losses) status.losses = custody_.losses->update({ended}, status.monotonic);
    });
    status.silent_sources = custody_.silences->alerts();
  }
  if (custody_.subjects) {
    custody_.subjects->note(status);
    status.subject_alerts = custody_.subjects->alerts();
  }
  return status;
}

Premises OpenSpool::premises(decltype(Premises::status) status, decltype(Premises::order) order) const {
  Premises premises = premises_of(config_, custody_);
  premises.status = std::move(status);
  premises.order = std::move(order);
  premises.notifier = notifier_.get();
  return premises;
}

Result<void> OpenSpool::close(Closing closing) {
  const Nanoseconds deadline = system_clock().monotonic() + closing.flush_time;
  if (const auto saved = requeue_ ? requeue_->save() : Result<void>(); !saved)
    return within(kRequeueFile, saved.error());
  if (closing.tick_has_ended) {
    status(std::move(closing.sources));  // stores the last losses
    if (custody_.silences) custody_.silences->save();
    if (custody_.subjects) custody_.subjects->save();
    if (drop_log_) drop_log_->flush();
    if (drop_log_ && custody_.rejections) custody_.rejections->close();  // only targets add to them
  }
  if (closing.with_saved_state) closing.with_saved_state();
  return custody_.spool->close(std::max(deadline, system_clock().monotonic() + std::chrono::seconds(1)));
}

Premises premises_of(const Config& config, const Custody& custody) {
  Premises premises{*custody.spool, custody.router, config.sources, {}, {}};
  premises.targets = config.targets;
  premises.uplinks = custody.uplinks.get();
  premises.sent = custody.sent;
  premises.losses = custody.losses.get();
  premises.reports = custody.reports.get();
  premises.refills = custody.refills.get();
  premises.subjects = custody.subjects.get();
  premises.rejections = custody.rejections.get();
  if (custody.carry) {
    premises.carry = std::bind_front(&StickService::run, custody.carry);
    premises.targets_on_sticks = custody.carry->targets_on_sticks();
  }
  return premises;
}

}  // namespace holdfast

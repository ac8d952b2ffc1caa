#include "appliance/service/open_spool.h"

#include <algorithm>
#include <utility>

#include "appliance/base/progress.h"

namespace holdfast {

OpenSpool::OpenSpool(const Config& config, Custody custody) : config_(config), custody_(std::move(custody)) {}

OpenSpool::OpenSpool(const Config& config, Custody custody, Log& log, PeriodicRequeue::UplinkOf uplink_of)
    : config_(config),
      custody_(std::move(custody)),
      uplink_of_(std::move(uplink_of)),
      requeue_(std::in_place, config_, custody_, log, Progress::now()),
      drop_log_(std::in_place, config_, custody_, log) {
  for (const auto& feature : custody_.features) feature->use_log(log);
}

Result<Nanoseconds> OpenSpool::maintain() {
  Result<Nanoseconds> pause = custody_.spool->maintain();
  if (pause && requeue_) pause = requeue_->step(Progress::now(), *pause, uplink_of_);
  for (const auto& feature : custody_.features) feature->maintain();
  return pause;
}

void OpenSpool::tick(Nanoseconds now) {
  if (drop_log_) drop_log_->tick(now);
  if (custody_.rejections) custody_.rejections->maintain(now);
  for (const auto& feature : custody_.features) feature->tick();
}

ApplianceStatus OpenSpool::status(std::vector<SourceView> sources, std::vector<TargetView> targets) const {
  ApplianceStatus status = idle_status(config_, custody_);
  status.targets = std::move(targets);
  status.sources = std::move(sources);
  if (!status.sources.empty()) update_losses(custody_, status);
  if (!status.sources.empty() && custody_.silences) {
    custody_.silences->note(status, [&](const Alert& ended) {
      if (custody_.losses) status.losses = custody_.losses->update({ended}, status.monotonic);
    });
    status.silent_sources = custody_.silences->alerts();
  }
  for (const auto& feature : custody_.features) feature->complete_status(status);
  return status;
}

Premises OpenSpool::premises(decltype(Premises::status) status, decltype(Premises::order) order) const {
  Premises premises = premises_of(config_, custody_);
  premises.status = std::move(status);
  premises.order = std::move(order);
  return premises;
}

bool OpenSpool::stop_features(Nanoseconds deadline) {
  bool have_ended = true;
  for (const auto& feature : custody_.features) have_ended = feature->stop(deadline) && have_ended;
  return have_ended;
}

Result<void> OpenSpool::close(Closing closing) {
  const Nanoseconds deadline = system_clock().monotonic() + closing.flush_time;
  if (const auto saved = requeue_ ? requeue_->save() : Result<void>(); !saved)
    return within(kRequeueFile, saved.error());
  if (closing.tick_has_ended) {
    status(std::move(closing.sources));  // stores the last losses
    if (custody_.silences) custody_.silences->save();
    for (const auto& feature : custody_.features) feature->save();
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
  premises.features = custody.features;
  premises.rejections = custody.rejections.get();
  if (custody.carry) premises.targets_on_sticks = custody.carry->targets_on_sticks();
  return premises;
}

}  // namespace holdfast

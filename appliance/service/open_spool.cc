#include "appliance/service/open_spool.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "appliance/base/progress.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kShortestDropLogPause = std::chrono::seconds(1);
constexpr Nanoseconds kLongestDropLogPause = std::chrono::minutes(1);

}  // namespace

void DropLog::tick(Nanoseconds now) {
  if (now < next_ || !flush()) return;
  const bool was_quiet = now - next_ >= kLongestDropLogPause;
  pause_ = std::clamp(was_quiet ? Nanoseconds(0) : 2 * pause_, kShortestDropLogPause, kLongestDropLogPause);
  next_ = now + pause_;
}

bool DropLog::flush() {
  const std::vector<DroppedRecords> dropped = custody_.spool->take_dropped();
  for (const DroppedRecords& one : dropped) {
    const bool expired = one.cause == DropCause::expired;
    log_.warning(expired ? Fixed("records expired") : Fixed("records evicted"),
                 {{"route", ConfigName{subjects_of(one)}},
                  {"targets", ConfigName{fmt::format("{}", fmt::join(one.targets, ","))}},
                  {"priority", OwnWords{priority_text(one.priority)}},
                  {"records", one.records},
                  {"oldest", OwnWords{wall_text(one.oldest_wall_ns)}},
                  {"newest", OwnWords{wall_text(one.newest_wall_ns)}}});
  }
  return !dropped.empty();
}

// A [[route]] has no name, and those with the same targets and expiry share a number. The priority tells them apart,
// unless a header has set it.
std::string DropLog::subjects_of(const DroppedRecords& dropped) const {
  std::vector<std::string> same_priority, others;
  for (std::size_t place = 0; place < custody_.routes.size(); ++place) {
    if (custody_.routes[place] != dropped.route) continue;
    if (config_.routes.empty()) return ">";
    const RouteConfig& route = config_.routes[place];
    std::vector<std::string>& subjects = route.priority == dropped.priority ? same_priority : others;
    subjects.insert(subjects.end(), route.subjects.begin(), route.subjects.end());
  }
  const std::vector<std::string>& subjects = same_priority.empty() ? others : same_priority;
  return subjects.empty() ? "(no longer configured)" : fmt::format("{}", fmt::join(subjects, ","));
}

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

#include "appliance/gateway/service/gateway_notifier.h"

#include <filesystem>
#include <utility>

#include "appliance/base/locked_file.h"
#include "appliance/base/progress.h"

namespace holdfast {

GatewayNotifier::GatewayNotifier(std::string state_dir, const std::string& config_file, Log& log)
    : state_dir_(std::move(state_dir)),
      file_("notify-" + std::filesystem::path(config_file).stem().string() + ".state"),
      log_(log) {}

void GatewayNotifier::configure(const Config& config) {
  if (!stop()) return log_.error("cannot apply [notify], because the disk hangs; reload again later");
  if (std::error_code ignored; notify_settings(config) != nullptr && !directory_) {
    std::filesystem::create_directories(state_dir_, ignored);
    if (auto opened = open_state_directory(state_dir_)) directory_ = std::move(*opened);
  }
  auto next = make_notifier(config, {directory_.get(), nullptr, &log_, file_});
  const std::lock_guard lock(mutex_);
  notifier_ = std::move(next);
}

void GatewayNotifier::add_alerts(std::vector<Alert>& alerts) {
  const std::lock_guard lock(mutex_);
  if (!notifier_) return;
  for (Alert& alert : notifier_->alerts()) alerts.push_back(std::move(alert));
}

void GatewayNotifier::note(const std::vector<Alert>& alerts) {
  const std::lock_guard lock(mutex_);
  if (!notifier_) return;
  ApplianceStatus status;
  status.running = status.is_gateway = true;
  notifier_->note_alerts(alerts, status);
}

bool GatewayNotifier::stop() {
  constexpr Nanoseconds kStopLimit = std::chrono::seconds(5);
  std::unique_lock lock(mutex_);
  const std::shared_ptr<Notifier> notifier = notifier_;
  lock.unlock();
  return !notifier || notifier->stop(Progress::now() + kStopLimit);
}

}  // namespace holdfast

#include "appliance/gateway/status/gateway_losses.h"

#include <filesystem>
#include <utility>

#include "appliance/service/status/loss_alerts.h"
#include "spool/fs/posix_path.h"

namespace holdfast {

Alert records_dropped_alert(const std::string& target, std::uint64_t records) {
  Alert alert{kRecordsDropped, target, "the optional target " + target + " has missed records",
              "to have such records retried, make the target required or add `[spool]` to the gateway's file"};
  alert.safety = lost_records_text(kRecordsDropped, records);
  alert.tally = {1, records};  // one series is enough, because the store is opened with all readings at zero
  return alert;
}

GatewayLosses::GatewayLosses(const std::string& state_dir, const std::string& config_file, const Clock& clock)
    : path_(state_dir + "/losses-" + std::filesystem::path(config_file).stem().string() + '/' + kLossFile),
      clock_(clock) {}

bool GatewayLosses::has_file() const {
  std::error_code ignored;
  return std::filesystem::exists(path_, ignored);
}

Result<void> GatewayLosses::open() {
  // Another file, because the store must create its own for it to work on a full disk.
  auto lock = LockedFile::open(path_ + ".lock", FileKind::log);
  if (!lock) return lock.error();
  auto directory = open_directory_of_file(path_);
  if (!directory) return directory.error();
  lock_.emplace(std::move(*lock));
  directory_ = std::move(*directory);
  store_ = std::make_unique<LossStore>(*directory_, clock_, std::vector<std::string>(), std::vector<Alert>());
  return {};
}

std::vector<Alert> GatewayLosses::update(const MissedByTarget& missed, Nanoseconds uptime) {
  if (!store_ && opened_ && (!missed.empty() || has_file())) opened_ = open();
  std::vector<Alert> alerts;
  for (const auto& [target, records] : missed) {
    if (records == 0) continue;
    Alert& alert = alerts.emplace_back(records_dropped_alert(target, records));
    if (!opened_) alert.action += ". This alert lasts until a restart, and cannot be saved: " + opened_.error().text;
  }
  if (!store_) return alerts;
  alerts = store_->update(alerts, clock_.monotonic());
  for (Alert& alert : alerts) alert.since = uptime - alert.age(clock_.monotonic());
  return alerts;
}

std::vector<Alert> GatewayLosses::stored() const {
  const auto directory = open_directory_of_file(path_);
  if (!directory || !has_file()) return {};
  const LossFile::Content content = LossFile(**directory).load();
  const WallTime wall = clock_.wall();
  const Nanoseconds stop =
      wall.trusted && content.at.trusted ? wall.since_1970 - content.at.since_1970 : Nanoseconds(0);
  std::vector<Alert> alerts;
  for (const StoredLoss& loss : content.losses) {
    if (loss.active) alerts.emplace_back(records_dropped_alert(loss.alert.about, loss.count)).since = -loss.age - stop;
  }
  return alerts;
}

}  // namespace holdfast

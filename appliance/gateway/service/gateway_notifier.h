// The notifier of a gateway without a spool, through its reloads. Gateways can share a state directory, so each
// configuration file has a state file of its own there.
//
// Threads: any, but configure() from one at a time.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "appliance/service/notify/notifier.h"

namespace holdfast {

class GatewayNotifier {
 public:
  // `log` outlives it.
  GatewayNotifier(std::string state_dir, const std::string& config_file, Log& log);

  void configure(const Config& config);
  void add_alerts(std::vector<Alert>& alerts);
  void note(const std::vector<Alert>& alerts);
  // If it returns false, the disk hangs, and this must not be destroyed.
  bool stop();

 private:
  const std::string state_dir_, file_;
  Log& log_;
  std::unique_ptr<FileSystem> directory_;
  std::mutex mutex_;  // guards the next member
  std::shared_ptr<Notifier> notifier_;
};

}  // namespace holdfast

// The loss alerts of a gateway without a spool, in a LossStore. Gateways can share a state directory, so each
// configuration file has a directory of its own there. It is created only if a target is optional.
//
// Threads: one at a time. A call can wait for the disk.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "appliance/base/locked_file.h"
#include "appliance/gateway/relay/missed_records.h"
#include "appliance/service/status/loss_store.h"

namespace holdfast {

inline constexpr AlertCode kRecordsDropped = "records_dropped";

Alert records_dropped_alert(const std::string& target, std::uint64_t records);

class GatewayLosses {
 public:
  // `clock` outlives this.
  GatewayLosses(const std::string& state_dir, const std::string& config_file, const Clock& clock = system_clock());

  // `missed` has the totals of this process. Returns the present alerts, with starts on the clock of `uptime`.
  std::vector<Alert> update(const MissedByTarget& missed, Nanoseconds uptime);
  // Instead, for a stopped gateway: the alerts that it had last, as at an uptime of zero.
  std::vector<Alert> stored() const;

 private:
  bool has_file() const;
  Result<void> open();

  const std::string path_;
  const Clock& clock_;
  std::optional<LockedFile> lock_;
  std::unique_ptr<FileSystem> directory_;
  std::unique_ptr<LossStore> store_;
  Result<void> opened_;
};

}  // namespace holdfast

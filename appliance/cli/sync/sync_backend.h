// Executes the commands of `holdfast sync`: in the service if it runs, and otherwise in a LocalDelivery. A service that
// starts meanwhile gets the spool, because messages cannot be accepted without it. Threads: one.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "appliance/cli/client/session.h"
#include "appliance/cli/sync/local_delivery.h"

namespace holdfast {

class SyncBackend {
 public:
  // `config` outlives it. `only_target` is empty for all targets. Unless `max_records` is 0, a service is an error.
  SyncBackend(const CommandConfig& config, std::string key_file, std::string only_target, std::size_t max_records)
      : loaded_(config),
        key_file_(std::move(key_file)),
        only_target_(std::move(only_target)),
        max_records_(max_records) {}

  // `unavailable` is worth a retry: the service may be restarting, or another command may have the spool.
  Result<Json> ask(const std::string& command, const Json& arguments, Nanoseconds limit);

  // If this process has been delivering: stops, closes the spool and returns a last response to `backlog`. Otherwise
  // returns null.
  Result<Json> finish();

 private:
  Result<void> start_local();

  const CommandConfig& loaded_;
  const std::string key_file_, only_target_;
  const std::size_t max_records_;
  std::optional<SecretKey> key_;  // kept, because it may be unreadable after the switch to the spool's owner
  std::unique_ptr<LocalDelivery> local_;
  std::optional<Nanoseconds> service_seen_;
};

}  // namespace holdfast

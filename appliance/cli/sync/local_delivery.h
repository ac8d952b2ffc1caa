// Delivery by a command while the service is not running: the targets, the spool's maintenance and, from the command
// `source catch-up` on, the sources that are no listeners. Threads: one owner.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "appliance/base/json.h"
#include "appliance/cli/sync/local_source.h"
#include "appliance/service/deliveries.h"
#include "appliance/service/open_spool.h"

namespace holdfast {

class LocalDelivery {
 public:
  // Starts the threads. `config` is from `config_file`, and outlives it.
  // With `only_target`, the other targets send nothing.
  // Unless `max_records` is 0, each target is sent only so many, and `backlog` has the field `limits_reached`.
  LocalDelivery(const Config& config, const std::string& config_file, Custody custody, const std::string& only_target,
                std::size_t max_records);

  // Runs a command of commands.h. `io`: the spool has failed.
  Result<Json> ask(const std::string& command, const Json& arguments);

  // Must be called. Stops the threads, closes the spool, and returns a last response to `backlog`. A thread that hangs
  // is left behind, so the process must end without running destructors.
  static Result<Json> finish(std::unique_ptr<LocalDelivery> delivery);

 private:
  std::optional<Nanoseconds> maintain();
  std::vector<SourceView> source_views();
  UnreadInput unread_input();
  void fail(const Error& error);

  const Config& config_;
  Log log_;
  OpenSpool spool_;
  const std::function<void()> close_balance_;  // empty unless it is a hub
  std::mutex mutex_;                           // guards the next member
  Result<void> health_;
  const SourceStarter source_starter_{config_, spool_.custody()};
  std::map<std::size_t, LocalSource> sources_;  // by their index in the configuration
  bool finishing_ = false;
  std::map<std::string, RecordLimit> limits_;  // by target
  Deliveries deliveries_;
  Worker upkeep_;
};

}  // namespace holdfast

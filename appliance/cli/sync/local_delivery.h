// Delivery by a command while the service is not running: the targets, the spool's maintenance and, from the command
// `source catch-up` on, the sources that are no listeners. Threads: one owner.
#pragma once

#include <functional>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "appliance/base/json.h"
#include "appliance/service/deliveries.h"
#include "appliance/service/open_spool.h"
#include "appliance/service/source_starter.h"

namespace holdfast {

// A source that `holdfast sync` runs by itself. It is created and destroyed on a thread of its own, because either can
// hang, and it begins a catch-up at once. Threads: one owner.
class LocalSource {
 public:
  // Both references outlive it.
  LocalSource(const SourceStarter& starter, const SourceConfig& config, const EndOfLife& end);

  // Stops the source once it has caught up. The answer is `done` only when it can commit nothing more.
  CatchUp catch_up();
  // Nothing until the source has started. After its end, its last state.
  std::optional<SourceView> view();

  // Commits and acknowledges what it has pulled, then disconnects.
  void stop();
  // Waits for a few seconds after stop(). If it returns false, this object must not be destroyed.
  bool await_end() { return worker_.ended_by(deadline_); }

 private:
  void run(std::unique_ptr<SourceLoop> loop);
  void request_stop();

  const SourceStarter& starter_;
  std::mutex mutex_;  // guards the next three members
  SourceLoop* loop_ = nullptr;
  std::optional<SourceView> last_view_;
  bool loop_ended_ = false;
  std::optional<CatchUp> done_;
  bool stop_requested_ = false;
  std::promise<void> stop_;
  std::future<void> stopped_ = stop_.get_future();
  Nanoseconds deadline_{0};
  Worker worker_;
};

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

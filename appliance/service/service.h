// One configuration at work: a thread per target, one for the spool's maintenance, one that monitors
// the status, and the web service. The Supervisor (supervisor.h) replaces it at a reload. It lends its spool to the
// sources, which the Supervisor stops or detaches before close().
//
// Threads: answer() and exit_if_hung() from any; the rest from one thread at a time.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "appliance/base/log.h"
#include "appliance/service/control/control_socket.h"
#include "appliance/service/control/control_wire.h"
#include "appliance/service/burst_detector.h"
#include "appliance/service/deliveries.h"
#include "appliance/service/open_spool.h"
#include "appliance/service/refused_request_log.h"
#include "appliance/service/reload.h"
#include "appliance/service/running_sources.h"
#include "appliance/service/source_starter.h"
#include "appliance/service/target_loop.h"
#include "appliance/service/uplink_log.h"
#include "appliance/service/watchdog.h"
#include "appliance/service/status/byte_progress.h"
#include "appliance/service/status/forecast.h"
#include "appliance/service/status/watch.h"
#include "appliance/service/web/web_service.h"

namespace holdfast {

// Logs the cause and exits with 75, from any thread: restart and recovery is the best-tested path.
[[noreturn]] void exit_for_restart(Log& log, Fixed why, LogFields fields = {});

// When each phase of a stop must be over, counted from its beginning.
struct StopLimits {
  Nanoseconds flights;  // deliveries are interrupted after this
  Nanoseconds loops;
  Nanoseconds upkeep;
  Nanoseconds flush;  // the rest stays in the journal
};

class Service {
 public:
  // Starts the threads. The targets named in `paused` start paused.
  Service(std::shared_ptr<const ServiceConfig> config, Custody custody, const std::set<std::string>& paused,
          RunningSources& sources, Log& log, Watch& watch, const StatusBySettings& before_reload = {});

  // Runs a command of commands.h. The caller has checked the peer's rights.
  Result<Json> answer(const CommandCall& call, const Peer& peer);
  // Exits if a loop hangs (watchdog.h says which). Never waits.
  void exit_if_hung();
  std::set<std::string> paused_targets() const;
  StatusBySettings target_status() const { return deliveries_->status_by_settings(); }

  // For a reload, in place of stop_loops(): the sources go on meanwhile, so a spool error still ends the process.
  bool stop_deliveries(Nanoseconds began, const StopLimits& limits);
  // A stop has two steps, and commands may run until the second. If either reports a thread that has not ended, the
  // Service must not be destroyed.
  bool stop_loops(Nanoseconds began, const StopLimits& limits);
  struct Closed {
    bool upkeep_ended = true;
    bool spool_failed = false;
  };
  Closed close(Nanoseconds began, const StopLimits& limits);

 private:
  // Starting.
  void start_loops(const std::set<std::string>& paused, RunningSources& sources, const StatusBySettings& before_reload);
  void start_upkeep();
  void start_watching();

  // While it runs.
  std::vector<LoopSeen> loops_seen(Nanoseconds now) const;
  void watch();
  bool check_first_reads();
  void begin_catch_up(std::size_t source);
  std::optional<CatchUp> catch_up(std::size_t source);
  void tell_notices(const SpoolStatus& spool);
  void tell_changes(const SourceView& told, const SourceView& now);
  void tell_verdicts(ConfigName source, Strategy strategy, const VerdictTally& told, const VerdictTally& now);
  std::vector<SourceView> source_views() const;
  ApplianceStatus view() const;
  void note_command(const CommandCall& call, const Peer& peer, const Result<Json>& result);
  Result<void> order(const std::string& target, TargetOrder order);
  void end_of_life(const Error& error);

  const std::shared_ptr<const ServiceConfig> service_config_;
  const Config& config_;
  OpenSpool spool_;
  const Custody& custody_ = spool_.custody();
  Log& log_;
  Watch& watch_;
  const Nanoseconds began_ = Progress::now();
  std::atomic<bool> stopping_ = false;
  Activity& activity_;

  mutable std::mutex mutex_;  // guards the next three members
  std::set<std::string> paused_;
  Forecast forecast_;
  ByteProgress byte_progress_;

  std::mutex first_reads_mutex_;          // guards the next member; taken before mutex_
  std::vector<std::size_t> first_reads_;  // the sources that have yet to read what waited at the start

  const SourceStarter source_starter_{config_, custody_};
  std::vector<SourceLoop*> sources_;
  std::unique_ptr<Deliveries> deliveries_;
  Progress upkeep_progress_, watch_progress_;
  std::unique_ptr<Worker> upkeep_;
  std::mutex web_mutex_;  // guards the next member; taken before mutex_
  std::unique_ptr<WebService> web_;
  std::unique_ptr<Worker> watcher_;
  Forecaster forecaster_;
  BurstDetector bursts_;
  UplinkLog uplink_log_{log_};
  RefusedRequestLog refused_request_log_{log_};
  std::string status_line_;  // the last one sent to systemd
  std::size_t notices_told_ = 0;
  std::vector<SourceView> sources_told_;  // as of the previous watch()
};

}  // namespace holdfast

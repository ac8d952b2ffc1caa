// The targets of one configuration at work, each on its own thread, and the thread that monitors their uplinks.
//
// Threads: any, except that the owner stops it and destroys it. The configuration and the custody outlive it.
#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "appliance/service/config/writer_name.h"
#include "appliance/service/custody.h"
#include "appliance/service/target_loop.h"
#include "forwarder/delivery/backlog/record_limit.h"
#include "spool/fs/posix_file.h"

namespace holdfast {

// Reports changes of interfaces, addresses and routes, so that an idle service need not poll for them every second.
//
// Threads: the owner constructs and destroys it. The callback runs on a thread of its own.
class NetworkWatch {
 public:
  // Calls `changed` at once, and again a second after the last change, when the uplinks' caches have expired. It never
  // does if the kernel refuses the subscription; the uplinks' own polling then finds the change.
  explicit NetworkWatch(std::function<void()> changed);
  ~NetworkWatch();
  NetworkWatch(const NetworkWatch&) = delete;
  NetworkWatch& operator=(const NetworkWatch&) = delete;

 private:
  void run() const;

  const std::function<void()> changed_;
  const Descriptor events_, stop_;
  std::thread thread_;
};

// The status of targets by their settings, so that a reload passes it on only to those that it leaves unchanged.
using StatusBySettings = std::map<std::string, ForwarderStatus>;

// What the sources have yet to read of the input that waited when they started.
struct UnreadInput {
  bool may_exist = false;
  std::vector<SourceView> blocked_sources{};
};

bool has_input_to_read(const SourceConfig& source);

struct DeliveriesOptions {
  std::set<std::string> paused{};  // targets that start paused
  bool contact_at_start = true;    // even if no record is pending
  // Called for each record that is read for a target whose output can loop back into a source.
  std::function<void(const DueRecord&)> on_read_for_loop{};
  Activity* activity = nullptr;  // outlives the deliveries; null: they never slow down
  std::string_view config_text{};
  StatusBySettings before_reload{};
  std::map<std::string, RecordLimit>* limits = nullptr;  // for each target, or null; outlives the deliveries
  UnreadInput unread{};
  Nanoseconds unread_wait{0};  // how long after the start a report waits until that has been read
};

// What the configuration sets for the target at `place`. The custody must outlive the result.
ForwarderOptions forwarder_options(const Config& config, const Custody& custody, std::size_t place);

class Deliveries {
 public:
  // Starts the threads, and registers with Spool::on_due. The owner must clear that before it destroys this object.
  Deliveries(const Config& config, const Custody& custody, const DeliveriesOptions& options, const EndOfLife& end);

  // In the order of the configuration.
  const std::vector<std::unique_ptr<TargetLoop>>& targets() const { return targets_; }
  std::vector<TargetView> views() const {
    std::vector<TargetView> views;
    views.reserve(targets_.size());
    for (const auto& target : targets_) views.push_back(target->view());
    return views;
  }
  // The uplink that the target at this place may use now; empty if none.
  std::string uplink_of(std::size_t place) const { return targets_.at(place)->view().status.link.uplink; }

  // Supplies the status for the health reports to gateways. Until the first call they show only spool and uplinks.
  void note_status(const ApplianceStatus& status);
  void note_unread(UnreadInput unread);
  // A paced backlog of this target then goes fast enough to end within that time (D15).
  void finish_within(const std::string& name, Nanoseconds time) const {
    for (const auto& target : targets_) {
      if (target->name() == name) target->finish_within(time);
    }
  }

  // For a reload. Call it before stop(), because an interrupted delivery looks like a failure.
  StatusBySettings status_by_settings() const;

  // No further batch is begun.
  void stop();
  // Interrupts the deliveries that are still running at `interrupt_at`. If it returns false, a thread has not ended by
  // the deadline, and this object must not be destroyed. Times are those of Progress::now().
  bool ended_by(Nanoseconds interrupt_at, Nanoseconds deadline);

 private:
  // `with_siblings` adds their backlog (hub_scope.h).
  DeviceHealth health_for(const TargetConfig& target, bool with_siblings = false) const;

  const Config& config_;
  const Custody& custody_;
  mutable std::mutex mutex_;  // guards the next two members
  std::optional<ApplianceStatus> status_;
  UnreadInput unread_;
  mutable std::condition_variable unread_changed_;
  const Nanoseconds unread_wait_until_;
  std::vector<WriterName> writers_;  // of a gateway's targets, which they outlive
  std::vector<std::unique_ptr<TargetLoop>> targets_;
  std::vector<std::string> settings_;   // of each target
  std::shared_ptr<Downlink> downlink_;  // null without a gateway source; it wakes a target until stop()
  std::unique_ptr<Worker> monitor_;     // null without uplinks
  std::optional<NetworkWatch> network_watch_;
};

}  // namespace holdfast

// One of a gateway's targets, with the thread that calls it.
//
// When the target fails for several devices in a row, bundles get the same outcome at once for a short time. A fleet
// therefore cannot make it reconnect for each device, and one device's records cannot start that pause for the others.
//
// Threads: any.
#pragma once

#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <thread>
#include <vector>

#include "appliance/gateway/relay/held_subjects.h"
#include "appliance/gateway/relay/partly_stored_records.h"
#include "appliance/gateway/relay/rejection_proof.h"
#include "appliance/gateway/relay/relay_window.h"
#include "appliance/gateway/relay/target_gate.h"
#include "appliance/gateway/relay/target_memory.h"
#include "appliance/gateway/relay/target_progress.h"

namespace holdfast {

class RelayTarget {
 public:
  // It makes no call until `predecessors` have ended, because they may write to the same files.
  RelayTarget(const TargetConfig& config, std::unique_ptr<Target> target, RelayMode mode, bool on_every_route,
              const Relay::PrepareThread& prepare, std::vector<std::shared_ptr<RelayTarget>> predecessors,
              std::shared_ptr<MissedRecords> missed);
  ~RelayTarget();
  RelayTarget(const RelayTarget&) = delete;
  RelayTarget& operator=(const RelayTarget&) = delete;

  const std::string& name() const { return name_; }
  bool is_required() const { return required_; }
  bool serves_some_routes() const { return serves_some_routes_; }
  void set_on_every_route(bool on_every_route) { serves_some_routes_ = pauses_lanes_ && !on_every_route; }
  const std::shared_ptr<TargetMemory>& memory() const { return memory_; }
  // Whether it is silent, and the bundles that wait for it already take all the memory that they should. Or whether a
  // record that arrived in parts is overdue.
  bool is_clogged() const;
  // Whether its records get a route hold without waiting for it, because it does not respond and other routes must go
  // on. `is_joined`: they arrived in parts.
  bool holds_its_routes(bool is_joined) const;
  // A hold_target, unless an attempt is worthwhile.
  std::optional<Outcome> expected_hold() const;
  // Never waits for the target. An optional target drops the work if its backlog is full.
  void offer(RelayWork work);

  // Deadlines are Progress::now() times.
  bool idle_by(Nanoseconds deadline);
  void stop();
  bool ended_by(Nanoseconds deadline);

  RelayTargetStatus status() const;
  Nanoseconds silence() const;

 private:
  void wait_for(const std::vector<std::shared_ptr<RelayTarget>>& predecessors);
  void run();
  // Returns false once it must stop.
  bool wait_for_work();
  void take_offers();
  void contact();
  void deliver_window();
  void observe(const RelayWork& work, const RelayWork::Item& item, Outcome& outcome);
  void note_miss(const RelayWork& work, const RelayWork::Item& item, bool is_rejection) const;
  void limit_to_subject(const std::string& key, Outcome& outcome);
  void handle_failure(const Outcome& outcome);
  // Holds the waiting records for which the target was given up. Returns whether there were any.
  bool skip_given_up();
  void set_failure(HoldCause failure, std::string error = {});
  void set_failure(const Error& error);
  void finish(const RelayWork& work, Nanoseconds offered_at);
  // A record that arrived in parts may take long without any fault.
  bool is_timed(const RelayWork& work) const { return required_ && !work.bundle->is_joined; }
  Outcome own_hold(const char* code) const { return at_hub_target(hold_target(code), name_, FailureScope::hub_target); }

  const std::string name_, type_;
  const TargetConfig config_;
  const bool required_;
  const bool pauses_lanes_, gives_up_;
  std::atomic<bool> serves_some_routes_;  // a device then cannot judge this target by the outcomes of its other records
  const LagLimit backlog_limit_;
  const std::shared_ptr<const TargetFactory> factory_;  // outlives the target, even after a reload
  const std::unique_ptr<Target> target_;
  const std::shared_ptr<TargetMemory> memory_;
  const std::shared_ptr<MissedRecords> missed_;

  mutable std::mutex mutex_;
  std::condition_variable offered_, finished_;
  std::vector<std::shared_ptr<const RelayWork>> offers_;
  std::uint64_t backlog_records_ = 0, backlog_bytes_ = 0;  // of bundles that are not yet freed
  std::uint64_t queued_joined_ = 0, joined_bytes_ = 0;     // the share of records that arrived in parts
  TargetProgress progress_;
  HoldCause failure_;
  std::string error_;
  bool stopping_ = false, ended_ = false;

  std::atomic<std::uint64_t> queued_{0}, delivered_{0}, duplicates_{0}, rejected_{0}, held_{0};
  // Shared, because a receipt can come after this target has been removed.
  const std::shared_ptr<std::atomic<std::uint64_t>> dropped_ = std::make_shared<std::atomic<std::uint64_t>>(0);
  std::atomic<bool> skipped_{false};
  std::atomic<Nanoseconds> heard_at_{Nanoseconds::max()};  // max between calls

  HeldSubjects held_subjects_;
  TargetGate gate_;
  PartlyStoredRecords partly_stored_;

  // For the thread only.
  LanePauses lane_pauses_;
  RejectionProof proof_;
  RelayWindow window_;
  std::optional<Nanoseconds> contact_at_{Nanoseconds(0)};  // empty while the target is known to be reachable
  Nanoseconds failure_stands_until_{0};                    // an earlier contact does not disprove it
  std::set<KeyId> held_devices_;                           // that got hold_target in this window
  std::optional<Outcome> hold_;                            // the first of those outcomes
  bool accepted_any_ = false;                              // in this window
  unsigned failures_ = 0;                                  // windows in a row
  std::optional<KeyId> first_failed_;
  bool several_failed_ = false;
  bool keeps_refusing_ = false;
  std::optional<std::string> first_refused_key_;  // since the last accepted record
  std::set<KeyId> given_up_for_;
  Outcome pause_outcome_;
  Nanoseconds paused_until_{0};

  std::thread thread_;
};

}  // namespace holdfast

// Routes the records of authentic bundles to the gateway's targets, and combines what the targets report. It stores
// nothing and retries nothing. Each target has one instance and one thread.
//
// A record is accepted only if every required target of its route accepted it. A hold or retry beats a rejection. A
// subject that is forbidden or has no route is hold_lane. Optional targets never delay or change an outcome. In live
// mode, required targets do not hold each other up (relay_job.h).
//
// Threads: any.
#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "appliance/gateway/devices/authenticator.h"
#include "appliance/gateway/relay/late_outcomes.h"
#include "appliance/gateway/relay/missed_records.h"
#include "appliance/gateway/transport/bundle_sink.h"
#include "appliance/gateway/transport/sink_status.h"
#include "appliance/service/config/config.h"
#include "spool/base/clock.h"

namespace holdfast {

class QueryScreen;
class RelayJob;
class RelayTarget;

// The jobs in progress, so that a record which is resent at once can join its delivery. Threads: any.
class OpenJobs {
 public:
  void add(const AuthenticBundle& bundle, const std::shared_ptr<RelayJob>& job);
  // Calls RelayJob::expect_repeat() of the device's jobs whose range of sequences has one of this bundle's.
  void prepare_for(const AuthenticBundle& bundle);

 private:
  static constexpr std::size_t kSpareEntries = 64;

  struct Entry {
    std::weak_ptr<RelayJob> job;
    Sequence first = 0, last = 0;
  };

  std::mutex mutex_;
  std::multimap<KeyId, Entry> entries_;
  std::size_t sweep_at_ = kSpareEntries;  // entries; those of ended jobs are then removed
};

// A thread that answers a bundle while a silent target still has its records, if other targets have them already or
// serve other routes (RelayJob::answer_if_only_silent_remain). A device sends little more until it has a receipt, so
// the working targets would otherwise wait for each timeout of the silent one.
//
// It also calls RelayJob::expect_repeat() for a bundle that takes a second, so quick ones cost no digests. Threads:
// any.
class EarlyAnswers {
 public:
  EarlyAnswers();

  void watch(const std::shared_ptr<RelayJob>& job, bool may_be_repeated);

 private:
  struct Watched {
    std::weak_ptr<RelayJob> job;
    Nanoseconds from{0};
    bool may_be_repeated = false;
  };

  void run(const std::stop_token& stop);

  std::mutex mutex_;
  std::condition_variable_any changed_;
  std::vector<Watched> added_;
  std::jthread thread_;
};

enum class RelayMode : std::uint8_t {
  // Passes on what the targets report; the caller must judge rejections itself. A target that keeps failing as a whole
  // is given up, first for one device and then for all.
  plain,
  // For devices that deliver live, and see all targets as one. A subject that times out is paused for its device. If a
  // target serves only some routes, its failure holds only their lanes, and its rejections must be proven.
  live,
};

class Relay final : public BundleSink {
 public:
  using MakeTarget = std::function<std::unique_ptr<Target>(const TargetConfig&)>;
  // Called first on each target's thread.
  using PrepareThread = std::function<void(const TargetConfig&)>;

  // Uses config.targets and config.routes. Each target connects in the background.
  explicit Relay(const Config& config, RelayMode mode = RelayMode::plain, MakeTarget make = make_target,
                 PrepareThread prepare = {});
  // Calls stop() and waits for the threads.
  ~Relay() override;

  // Delivers the records at `places` (indexes into bundle->content.records), and waits. Returns one outcome
  // for each of `places`, in that order.
  std::vector<Outcome> deliver(const std::shared_ptr<const AuthenticBundle>& bundle,
                               std::span<const std::size_t> places);
  // Delivers all records without waiting. `done` is called once, by this thread or a target's, and must return soon.
  // The interim outcome of an unfinished record is `retry`. If it is submitted again, it gets the outcome of this
  // delivery (late_outcomes.h).
  Interim submit(const std::shared_ptr<const AuthenticBundle>& bundle, Done done) override;

  // These two deliver nothing and return at once. A failing target counts as working again when a probe reaches it, and
  // also after a wait, so that an attempt can find out (target_gate.h).
  //
  // The hold that a record would get; empty if at least one of its required targets may take it now.
  std::optional<Outcome> hold_for(const EnrolledDevice& device, std::string_view subject) const override;
  // The hold_target of one required target if all of them fail as a whole.
  std::optional<Outcome> outage() const;
  // Whether any required target does.
  bool has_failing_target() const;
  std::optional<Outcome> outage_for(const EnrolledDevice& /*device*/) const override { return outage(); }
  bool is_ready() const override { return !has_failing_target(); }

  // Later bundles use these routes and targets. The targets named in `unchanged` keep running. The others get `grace`
  // to finish their records, and the rest become hold_target. One thread at a time, and not after stop().
  void reconfigure(const Config& config, const std::set<std::string>& unchanged, Nanoseconds grace);

  // Waits until the optional targets have finished too. Returns false if `limit` passes first.
  bool drain(Nanoseconds limit);
  // Counts the reconfigurations. An outcome from an earlier one says nothing about the present targets.
  std::uint64_t generation() const override { return setup()->generation; }

  // Interrupts the targets. Records without an outcome, and later ones, become hold_target.
  void stop();
  // After stop(): whether all threads ended within `limit`. If not, the destructor may hang.
  bool stopped_within(Nanoseconds limit);

  std::vector<RelayTargetStatus> status() const;
  // Has an entry for each optional target since the start.
  MissedByTarget missed() const { return missed_->totals(); }
  // The longest time for which a target's current call has reported nothing.
  Nanoseconds longest_silence() const;

 private:
  struct Route {
    std::vector<std::string> subjects;
    std::vector<std::size_t> targets;
  };

  using Targets = std::vector<std::shared_ptr<RelayTarget>>;
  struct Setup {
    std::vector<Route> routes;
    Targets targets;
    Targets retired;  // by a reconfiguration; they may not have ended yet
    std::uint64_t generation = 0;
    std::shared_ptr<LateOutcomes> late = std::make_shared<LateOutcomes>();  // an Interim may outlive the relay
    std::shared_ptr<const QueryScreen> queries{};                           // null before the first configuration

    const Route* route_of(std::string_view subject) const;
    std::size_t required_of(const Route* route) const;
    bool tracks_records() const;
    Targets all() const;
  };

  Interim submit(const std::shared_ptr<const AuthenticBundle>& bundle, std::span<const std::size_t> places, Done done);
  std::shared_ptr<const Setup> setup() const;
  void use(Setup setup);

  const RelayMode mode_;
  const MakeTarget make_;
  const PrepareThread prepare_;
  const std::shared_ptr<MissedRecords> missed_ = std::make_shared<MissedRecords>();
  mutable std::mutex mutex_;
  std::shared_ptr<const Setup> setup_ = std::make_shared<const Setup>();
  OpenJobs open_jobs_;
  EarlyAnswers early_answers_;
};

}  // namespace holdfast

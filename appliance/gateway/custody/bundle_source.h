// The inbox of a gateway's bundles, and its connection to a spool, as the source of the service or on the caller's
// thread (RULES.md).
#pragma once

#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/gateway/custody/hub_balance.h"
#include "appliance/gateway/custody/site_shares.h"
#include "appliance/gateway/transport/bundle_sink.h"
#include "appliance/intake/intake.h"
#include "appliance/intake/source.h"
#include "appliance/service/config/gateway_config.h"
#include "spool/spool_options.h"

namespace holdfast {

// The sink of a gateway with a spool: bundles wait here until an Intake has committed their records (RULES.md). A
// record's outcome is `delivered` only after conclude() has said so; whatever else happens, it stays on its device.
//
// The callers of submit() bound the memory (memory_budget.h).
// Threads: any may use the sink. One calls take(), conclude(), pause() and close().
class BundleInbox final : public BundleSink {
 public:
  // `balance` is null, or outlives this.
  explicit BundleInbox(const SpoolLimits& limits, HubBalance* balance = nullptr) : balance_(balance), limits_(limits) {}

  Interim submit(const std::shared_ptr<const AuthenticBundle>& bundle, Done done) override;
  std::optional<Outcome> hold_for(const EnrolledDevice& device, std::string_view subject) const override;
  std::optional<Outcome> outage_for(const EnrolledDevice& device) const override;
  bool is_ready() const override;
  std::uint64_t generation() const override { return 0; }

  // For a reload.
  void set_limits(const SpoolLimits& limits);
  // `site_over_share`, if a site is held.
  std::optional<Alert> alert() const;

  // Waits for a bundle or interrupt(). Returns whether the next take() needs note_space() first.
  bool await(Nanoseconds wait);
  void note_space(SpoolStatus spool);
  // The records of the previous call must have been concluded.
  std::vector<Incoming> take(std::size_t most);
  void conclude(std::span<const Incoming> records, bool are_durable);
  // While the spool is full, and after close(), every record is held at once.
  void pause(bool paused);
  void close();
  void interrupt();

 private:
  struct Job {
    std::shared_ptr<const AuthenticBundle> bundle;  // null once all its records are taken
    std::string site;                               // as enrolled
    Done done;
    std::vector<Outcome> outcomes;
    std::size_t next = 0;  // the first record that has not been taken
    std::size_t open = 0;  // records without an outcome
    std::string fingerprint{}, stored_site{};
  };
  struct Slot {
    std::shared_ptr<Job> job;  // null once it is concluded
    std::size_t index = 0;
  };

  // These need mutex_.
  void add_marks(std::span<const Incoming> records, std::span<const Slot> slots);
  std::optional<Outcome> general_hold() const;
  std::optional<Outcome> site_hold(const EnrolledDevice& device) const;
  // Empty if the record may be stored. It is then charged to its site's reserve, if it needs that.
  std::optional<Outcome> admit(const EnrolledDevice& device, const DueRecord& record);
  bool has_space_for_copy() const;
  void set_outcome(const Slot& slot, Outcome outcome);
  void hold_waiting();
  // Releases the lock.
  void answer_finished(std::unique_lock<std::mutex>& lock);

  HubBalance* const balance_;

  mutable std::mutex mutex_;  // guards the rest
  std::condition_variable changed_;
  std::deque<std::shared_ptr<Job>> waiting_;  // urgent bundles first
  std::size_t urgent_ = 0;                    // how many those are
  std::vector<Slot> taken_;                   // by Incoming::receipt
  std::vector<std::shared_ptr<Job>> finished_;
  std::optional<std::size_t> next_commit_;  // its most records, if the last one used the quarantine
  bool is_paused_ = false, is_closed_ = false, is_interrupted_ = false;

  SpoolLimits limits_;
  SiteShares shares_;
  StoredAmount step_{1, 1};  // the most that is stored between two measurements of the space
  StoredAmount unmeasured_;
  std::uint64_t queued_copies_ = 0;  // at the last measurement, and those admitted since
  StoredAmount admitted_copies_;     // in this run; it gives their average size
  StoredAmount most_copies_{1, 1};
  Nanoseconds measure_at_{0};
};

// The only source of a gateway. It is not in the registry, so no file can name its type (C3). It must be created at
// most once, because its destructor closes the inbox.
SourceConfig bundle_source_config(const GatewayConfig& config, std::shared_ptr<BundleInbox> inbox);

// Stores bundles in a spool that was opened without the service. The caller maintains the spool.
// Threads: one at a time.
class BundleStore {
 public:
  // `spool`, `router` and `balance` outlive it.
  BundleStore(Spool& spool, const Router& router, const SpoolLimits& limits, HubBalance* balance = nullptr,
              IntakeObservers observers = {});

  // One outcome for each record, as over a link. If the spool fails, the records that are not yet durable are held.
  std::vector<Outcome> store(const std::shared_ptr<const AuthenticBundle>& bundle);
  // That failure, after which the spool must not be used.
  const Result<void>& health() const { return health_; }

 private:
  const std::shared_ptr<BundleInbox> inbox_;
  SpoolGate gate_;
  const std::unique_ptr<Source> source_;
  DeadLetters dead_letters_{nullptr, ""};
  Progress progress_;
  Intake intake_{*source_, gate_, dead_letters_, progress_};
  Result<void> health_;
};

}  // namespace holdfast

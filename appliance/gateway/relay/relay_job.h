// The outcomes of one bundle's records, while its required targets report them. Threads: any.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "appliance/gateway/devices/authenticator.h"
#include "appliance/gateway/relay/relay.h"
#include "appliance/gateway/relay/target_memory.h"
#include "forwarder/outcome.h"

namespace holdfast {

// Which required targets have which records of one bundle. It keeps targets that share a record independent: one that
// has it is not sent it again while another fails, and the device is told to go on with later records.
//
// Threads: one at a time. `index` is a record's place in the job, `target` one in `targets`.
class SharedRecords {
 public:
  using Targets = std::vector<std::shared_ptr<TargetMemory>>;

  // `places` are those of the job's records in the bundle.
  SharedRecords(std::shared_ptr<const AuthenticBundle> bundle, std::span<const std::size_t> places, Targets targets);

  // Whether the target is still working on an earlier copy. Ask before await(), or a copy may end between the two.
  bool is_unfinished(std::size_t index, std::size_t target);
  // Returns false if the target has the record from an earlier bundle. Otherwise note() must follow.
  bool await(std::size_t index, std::size_t target, bool serves_some_routes);
  void note(std::size_t index, std::size_t target, const Outcome& outcome);

  // Whether each awaited target is silent about records that another target has, or is unresponsive and serves only
  // some routes.
  bool awaits_only_silent(Nanoseconds now) const;
  // Once, with the combined outcomes. Records that are still awaited become retries, or route holds if no target has
  // them. Holds are marked if they are partly delivered.
  void conclude(std::vector<Outcome>& outcomes);

 private:
  enum class State : std::uint8_t { unrouted, awaited, failed, accepted, remembered };

  static bool has_record(State state) { return state == State::accepted || state == State::remembered; }
  std::span<State> states_of(std::size_t index) { return {&states_.at(index * targets_.size()), targets_.size()}; }
  const ShortDigest& digest_of(std::size_t index);
  void conclude(std::size_t index, Outcome& outcome);

  const std::shared_ptr<const AuthenticBundle> bundle_;
  const std::vector<std::size_t> places_;
  const Targets targets_;
  std::vector<bool> serves_some_routes_;  // by target
  std::vector<State> states_;             // by record, then by target
  std::vector<std::optional<ShortDigest>> digests_;
  bool is_concluded_ = false;
};

// Decides which failures of optional targets in one bundle are losses. A record that the required targets do not accept
// stays on its device, and the optional ones get another attempt when it is resent. Threads: any.
class PendingMisses {
 public:
  // Calls `count`, now or in conclude(), if the record with this index in the job is confirmed.
  void add(std::size_t index, std::function<void()> count) {
    const std::lock_guard lock(mutex_);
    if (confirmed_.empty()) {
      undecided_.emplace_back(index, std::move(count));
    } else if (confirmed_.at(index)) {
      count();
    }
  }
  void conclude(std::span<const Outcome> receipt) {
    const std::lock_guard lock(mutex_);
    for (const Outcome& outcome : receipt) confirmed_.push_back(is_accepted(outcome));
    for (const auto& [index, count] : std::exchange(undecided_, {})) {
      if (confirmed_.at(index)) count();
    }
  }

 private:
  std::mutex mutex_;
  std::vector<bool> confirmed_;  // empty until conclude()
  std::vector<std::pair<std::size_t, std::function<void()>>> undecided_;
};

// Keeps the worse of two targets' outcomes for a record, with the faults of both.
void combine_outcomes(Outcome& combined, Outcome outcome);

class RelayJob : public std::enable_shared_from_this<RelayJob> {
 public:
  using MakeLate = std::function<std::shared_ptr<LateOutcome>(std::size_t index)>;

  // A record that targets will report starts as a harmless duplicate, which any other outcome replaces. `reports`
  // has the number of calls of report() for each record. The last call of all calls `done`. `shared` may be null.
  RelayJob(std::vector<Outcome> outcomes, std::vector<std::size_t> reports, Relay::Done done,
           std::unique_ptr<SharedRecords> shared = nullptr);

  void report(std::size_t index, Outcome outcome, std::size_t target);
  // In place of the targets' reports: the record is counted once in `reports`, and gets the outcome of an earlier
  // delivery. Call it before anything else.
  void follow(std::size_t index, LateOutcome& late);
  // Call it before the job is shared. `make` is called at most once for a record, and its result gets the outcome.
  void keep_outcomes_with(MakeLate make) { make_late_ = std::move(make); }
  // Lets a repeat of the records join this delivery, or take its outcome.
  void expect_repeat();
  // See Relay::Interim.
  std::optional<std::vector<Outcome>> interim();
  // Calls `done` now if SharedRecords::awaits_only_silent(). Returns whether it has been called, now or before.
  bool answer_if_only_silent_remain(Nanoseconds now);

 private:
  void combine(std::unique_lock<std::mutex> lock, std::size_t index, Outcome outcome);
  void keep_unfinished();
  void answer(std::unique_lock<std::mutex> lock);

  std::mutex mutex_;
  std::vector<Outcome> outcomes_;
  std::vector<std::size_t> awaited_by_record_;
  std::size_t awaited_;
  const Relay::Done done_;
  const std::unique_ptr<SharedRecords> shared_;
  std::set<std::size_t> following_;                           // indexes that await an earlier delivery
  std::map<std::size_t, std::shared_ptr<LateOutcome>> late_;  // by index
  MakeLate make_late_;
  bool is_answered_ = false, expects_repeat_ = false;
};

// One target's part of a bundle.
struct RelayWork {
  struct Item {
    std::size_t place = 0;  // in the bundle
    std::size_t index = 0;  // in the job
  };
  std::shared_ptr<const AuthenticBundle> bundle;
  std::shared_ptr<RelayJob> job;            // null for an optional target
  std::vector<Item> items;                  // at least one
  bool urgent = false;                      // all of them are
  std::size_t target = 0;                   // its number in the job
  std::shared_ptr<PendingMisses> misses{};  // for an optional target
};

}  // namespace holdfast

// The outcomes of one bundle's records, while its required targets report them. Threads: any.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <mutex>
#include <set>
#include <vector>

#include "appliance/gateway/relay/pending_misses.h"
#include "appliance/gateway/relay/relay.h"
#include "appliance/gateway/relay/shared_records.h"

namespace holdfast {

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

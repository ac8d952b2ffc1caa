// Delivers records to one target without a spool, a window at a time. Threads: one.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "forwarder/drain_pace.h"
#include "forwarder/target_type.h"

namespace holdfast {

struct ReplayCounts {
  std::uint64_t delivered = 0, duplicates = 0, rejected = 0;
  std::uint64_t known_to_hub = 0;  // of the duplicates: a hub's spool has had them, and does not pass them on again
  std::uint64_t unchecked = 0;     // of the other duplicates: the target knows their keys, but may lack their data
};

class Replayer {
 public:
  using OnRejected = std::function<void(const std::string& location, const Outcome&)>;

  // `config` outlives it.
  Replayer(const TargetConfig& config, OnRejected on_rejected);

  // Both fail with `unavailable` if the target keeps failing. The error names the first record that is unconfirmed.
  Result<void> add(DueRecord record, std::string location);
  Result<void> flush();

  const ReplayCounts& counts() const { return counts_; }

 private:
  struct Entry {
    DueRecord record;
    std::string location;
    bool is_finished = false, needs_lookup = false;
  };
  struct Failure {
    std::string text = "it did not confirm the record";
    Nanoseconds retry_after{0};
  };

  Result<void> wait_for_pace(const DueRecord& record);
  Failure attempt();
  void note_accepted(Entry& entry, const Outcome& outcome);

  const TargetConfig& config_;
  const OnRejected on_rejected_;
  const std::unique_ptr<Target> target_;
  const RefillId lookup_id_;
  std::vector<Entry> window_;
  std::set<std::string> keys_, subjects_;  // in the window
  std::size_t bytes_ = 0;
  DrainPace pace_;
  ReplayCounts counts_;
};

}  // namespace holdfast

// The marks of a stateless gateway (RULES.md, B8). A checkpoint is given out only once the fleet's store has it
// durably, so a store that lacks one was restored. Pure. Threads: one at a time.
#pragma once

#include <cstdint>
#include <optional>

#include "appliance/gateway/balance/site_balance.h"

namespace holdfast {

// The fleet view and the run of a checkpoint, as one number.
std::uint64_t run_id(const HubMark& checkpoint);
bool has_checkpoint(KnownHubs hubs, std::uint64_t run, std::uint64_t position);
bool has_any_checkpoint(KnownHubs hubs);
// False for the checkpoint of another fleet view, and for one that is older than all runs that this one remembers.
bool is_lost_checkpoint(const HubMark& checkpoint, KnownHubs hubs);

// The checkpoints of one run of a gateway. `now` is monotonic.
class CheckpointRun {
 public:
  static constexpr Nanoseconds kEvery = std::chrono::milliseconds(200);  // while there are receipts
  static constexpr Nanoseconds kLongestWait = std::chrono::seconds(1);

  explicit CheckpointRun(std::uint32_t random) : id_(random) {}

  bool is_due(Nanoseconds now) const { return !is_pending() && (!began_at_ || now - *began_at_ >= kEvery); }
  // The entry to store under kWholeHub. `wall` is since 1970.
  HubEntry begin(KnownHubs hubs, Nanoseconds wall, Nanoseconds now);
  void note_stored() { stored_ = latest_; }
  bool is_pending() const { return stored_ != latest_; }
  // How long a receipt may wait for the pending checkpoint. Only the first one after a pause waits, because a backup
  // was most likely made in that pause. So a busy gateway never waits, and a failing store delays it only once.
  Nanoseconds wait(Nanoseconds now) const;
  // The mark for a receipt.
  std::optional<HubMark> give(Nanoseconds now);

 private:
  std::uint32_t id_;
  std::optional<HubMark> latest_, stored_;
  std::optional<Nanoseconds> began_at_, given_at_;
};

}  // namespace holdfast

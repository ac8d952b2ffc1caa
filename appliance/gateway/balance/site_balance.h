// A site's balance, as the fleet view shows it (RULES.md). Pure; times are since 1970.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/gateway/balance/balance_entry.h"

namespace holdfast {

// The entries of the hubs as a whole (kWholeHub).
using KnownHubs = std::span<const HubEntry>;

// A number is empty if the hub cannot know it (B6).
struct SiteBalance {
  std::optional<Nanoseconds> complete_until;
  std::uint64_t hub_waiting = 0, hub_quarantined = 0, untrusted_times = 0, silent_subjects = 0;
  std::optional<std::uint64_t> gone, unaccounted;
  SiteLosses losses;                                   // those that are not cleared
  Nanoseconds delivered_until{0}, first_report_at{0};  // see the function below, and DeviceBound
  Nanoseconds former_spool_until{0};                   // until then, the site had another spool; no clear changes it
  std::string refill_remainder;                        // why no refill has ended the unaccounted loss; may be empty
  std::optional<Nanoseconds> hub_oldest;               // when the site accepted the oldest record that waits at a hub
                                                       // which is not known to deliver

  std::uint64_t records(LossGroup group) const;
  // The codes of the losses that have no number.
  std::vector<std::string> loss_codes() const;
  // The codes of the hub's alerts that name the site.
  std::vector<std::string> alert_codes() const;
};

// `bound` is null unless the last report has totals.
SiteBalance site_balance(const DeviceBound* bound, const BalanceEntry& entry, KnownHubs hubs);
// Zero if it is unknown.
Nanoseconds complete_until(const DeviceBound* bound, const BalanceEntry& entry, KnownHubs hubs);
// The same, but no later than any quarantined record. A record that is lost from now on was accepted after this time.
Nanoseconds delivered_until(const DeviceBound* bound, const BalanceEntry& entry, KnownHubs hubs);
// Whether the hub's entry takes the mark's records into account, or a loss does.
bool is_counted(const HubMark& mark, const BalanceEntry& entry, KnownHubs hubs);
// Whether the hub or the checkpoint that the loss misses has appeared since.
bool has_returned(const SiteLoss& loss, const BalanceEntry& entry, KnownHubs hubs);
// For a site that has had several keys. The losses of a key that is no longer enrolled stay with the site.
void add_other_key(BalanceEntry& entry, const BalanceEntry& other, bool is_removed);
// Whether a loss says that this hub is absent, and it has not been heard from since.
bool is_absent(std::uint32_t hub, const BalanceEntry& entry, KnownHubs hubs);

// The fleet view and the run of a checkpoint, as one number.
std::uint64_t run_id(const HubMark& checkpoint);

bool has_any_checkpoint(KnownHubs hubs);
// False for the checkpoint of another fleet view, and for one that is older than all runs that this one remembers.
bool is_lost_checkpoint(const HubMark& checkpoint, KnownHubs hubs);

// The marks of a stateless gateway (RULES.md, B8). A checkpoint is given out only once the fleet's store has it
// durably, so a store that lacks one was restored. Pure. Threads: one at a time.
//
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

// A gateway's part in the fleet view: it records what it sees of each device, and follows what others record.
//
// It has its own threads. Only the constructor, the destructor and checkpoint() wait. Threads: any.
#pragma once

#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/gateway/balance/site_balance.h"
#include "appliance/gateway/fleet/fleet_store.h"
#include "appliance/gateway/fleet/fleet_updater.h"

namespace holdfast {

struct FleetOptions {
  FleetPlace place;
  bool shown = true;      // false if nothing calls view(), as without [web]
  bool by_stick = false;  // for `unload`
  Nanoseconds contact_every = std::chrono::minutes(1);
  bool awaits_hub = false;         // reports wait until put_hub() has stored what the gateway's own spool holds
  bool gives_checkpoints = false;  // for a gateway without a spool
};

// Every `device` and `site` is from a line of the devices file.
class FleetService {
 public:
  // Only for a stick does it log its problems; a gateway logs alert() with its other alerts. `log` outlives it.
  // It takes up to two seconds to write what is pending.
  FleetService(const FleetOptions& options, Log& log);

  // Call for each authentic message that is not refused, whether or not its records can be delivered. It ends a
  // refusal. `gateway_key` is the id of the key for which it was encrypted.
  void note_bundle(const PublicKey& device, const std::string& site, const std::optional<DeviceHealth>& health,
                   const std::optional<KeyId>& gateway_key = {});
  // Then call this with what became of its records. A hold lasts until its subject is settled.
  // Returns whether the receipt should have a checkpoint.
  bool note_outcomes(const PublicKey& device, const std::string& site, std::span<const FleetOutcome> outcomes,
                     const std::optional<ReportStamp>& stamp = {});
  // The mark for a receipt (B8). Empty until the store has one. After a pause, it waits up to a second for a new one.
  std::optional<HubMark> checkpoint();
  // Between the files of a stick.
  void end_file();
  // For a message that was refused as a whole, and names this device. See FleetUpdater::refusal().
  void note_refusal(const PublicKey& device, const std::string& site, std::string_view code, bool authentic,
                    const std::optional<KeyId>& unknown_key = {});

  // For the hub's own entries. Without `fingerprint` it is that of the hub as a whole, which must follow the first
  // entries of its devices.
  void put_hub(const HubEntry& entry, std::string_view fingerprint = kWholeHub, bool must_sync = false);
  // Empty until the store has been read.
  FleetEntry find(const std::string& fingerprint) const { return store_->find(fingerprint); }
  // Of one key. It includes the losses that this gateway has just found.
  SiteBalance balance_of(const std::string& fingerprint);
  // As `alert clear`, for the losses that were noticed until then.
  void clear(const std::string& fingerprint, LossGroup group, Nanoseconds noticed);
  bool is_loading() const { return store_->is_loading(); }

  // Why the store cannot be written or read, and what to do. It also stores the reports that have waited for the store.
  std::optional<Alert> alert();
  // It ranks all members on each call.
  FleetView view(std::span<const FleetMember> members) const;

 private:
  // The delivered records of one message, without their subjects and faults.
  struct Delivered {
    std::vector<FleetOutcome> outcomes;
    std::optional<ReportStamp> stamp;
  };
  // A report must be compared with the stored one, so it waits while the store is being read.
  struct Deferred {
    std::string site, gateway_key;
    Nanoseconds at{0};
    std::optional<DeviceHealth> health;
    std::uint64_t untrusted = 0;
    std::vector<Delivered> delivered{};  // since the report; they are subtracted from its backlog once it is stored
  };

  // These need the mutex.
  bool must_defer();
  void defer_delivered(Deferred& deferred, std::span<const FleetOutcome> outcomes,
                       const std::optional<ReportStamp>& stamp);
  template <typename Update>
  void update(FleetEvent event, const Update& update);

  template <typename Update>
  void record(const PublicKey& device, const std::string& site, const Update& update);

  void name_view();
  void begin_checkpoint();  // needs checkpoint_mutex_

  const bool by_stick_, gives_checkpoints_;
  std::mutex checkpoint_mutex_;  // guards the next member; the store's thread uses all three
  CheckpointRun checkpoints_;
  std::condition_variable checkpoint_stored_;

  const std::unique_ptr<FleetStore> store_;
  std::mutex mutex_;  // guards the rest, and keeps the updater's values in order
  FleetUpdater updater_;
  bool awaits_hub_;
  std::optional<HubEntry> own_hub_;
  std::map<std::string, Deferred> deferred_;  // by fingerprint
  std::size_t deferred_outcomes_ = 0;
};

}  // namespace holdfast

// A gateway's part in the fleet view: it records what it sees of each device, and follows what others record.
//
// It has its own threads. Only the constructor for a stick and the destructor wait. Threads: any.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "appliance/fleet/fleet_store.h"
#include "appliance/fleet/fleet_updater.h"

namespace holdfast {

struct FleetOptions {
  FleetPlace place;
  bool shown = true;      // false if nothing calls view(), as without [web]
  bool by_stick = false;  // for `unload`
  Nanoseconds contact_every = std::chrono::minutes(1);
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
  void note_outcomes(const PublicKey& device, const std::string& site, std::span<const FleetOutcome> outcomes);
  // For a message that was refused as a whole, and names this device. See FleetUpdater::refusal().
  void note_refusal(const PublicKey& device, const std::string& site, std::string_view code, bool authentic,
                    const std::optional<KeyId>& unknown_key = {});

  // Why the store cannot be written or read, and what to do.
  std::optional<Alert> alert() const { return store_->alert(); }
  // It ranks all members on each call.
  FleetView view(std::span<const FleetMember> members) const;

 private:
  template <typename Update>
  void record(const PublicKey& device, const std::string& site, const Update& update);

  const std::unique_ptr<FleetStore> store_;
  std::mutex mutex_;  // guards updater_, and keeps its values in order
  FleetUpdater updater_;
};

}  // namespace holdfast

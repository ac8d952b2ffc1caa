// Turns what a gateway sees of its devices into the values to store (docs/guides/fleet/fleet.md).
// Pure; times are since 1970.
// Each call takes the device's stored entry, which is empty if the store has not been read. That entry may lag behind,
// so the updater also remembers the values that it has returned.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "appliance/gateway/balance/site_balance.h"
#include "appliance/gateway/fleet/contact_queue.h"
#include "appliance/gateway/fleet/fleet_entry.h"
#include "forwarder/outcome.h"

namespace holdfast {

enum class ReportAge : std::uint8_t { older, same, newer };

// What became of one record.
struct FleetOutcome {
  std::string_view subject;
  std::uint64_t sequence = 0;  // 0 for a record in parts
  std::string_view code{};     // why it stays on the device; empty if it was delivered or rejected
  std::uint64_t payload_bytes = 0;
  bool rejected = false;
  bool urgent = false;
  Nanoseconds accepted_at{0};  // by the device's clock; 0 for a record in parts
  std::span<const HubFault> hub_faults{};
  std::optional<HubMark> mark{};
  bool has_untrusted_time = false;  // and it is new at the hub
  bool clock_trusted = false;       // for `accepted_at`
};

struct FleetEvent {
  std::string fingerprint, site;
  Nanoseconds at{0};
  FleetEntry stored{};
  std::optional<KnownHubs> hubs{};  // empty if the store cannot be read
};

class FleetUpdater {
 public:
  using Values = std::vector<FleetContact>;

  // `by_stick`: everything comes from one run of `unload`, in no particular order. A contact that changes nothing else
  // is stored only once in `contact_every`.
  FleetUpdater(bool by_stick, Nanoseconds contact_every) : by_stick_(by_stick), contact_every_(contact_every) {}

  // An authentic message. `gateway_key` may be empty.
  Values contact(const FleetEvent& event, const std::optional<DeviceHealth>& health, const std::string& gateway_key);
  // The outcomes of an authentic message. `stamp` is that of its report, if it has one.
  Values outcomes(const FleetEvent& event, std::span<const FleetOutcome> outcomes,
                  const std::optional<ReportStamp>& stamp = {});
  // Whether the last report that outcomes() has seen shows that the device keeps checkpoints.
  bool keeps_checkpoints(const FleetEvent& event) { return device_of(event).keeps_checkpoints; }
  // `event.stored`, with what the calls above have returned since.
  FleetEntry latest_entry(const FleetEvent& event) { return known_entry(device_of(event), event); }
  // Adds records that were delivered with an untrusted time; outcomes() does so for its own.
  void count_untrusted(const FleetEvent& event, std::uint64_t records);
  // The bundles of a stick's next file may belong to another report.
  void end_file();
  // The device's losses, if one of the calls above has changed them. Store them before that call's values.
  std::optional<BucketWrite> take_losses() { return std::exchange(changed_losses_, std::nullopt); }
  // A message that was refused as a whole. That is no contact. Unless it is `authentic`, anybody may have sent it, so
  // it counts only if other facts support it. `unknown_key` is the gateway key that it names, if the gateway lacks it.
  Values refusal(const FleetEvent& event, std::string_view code, bool authentic, std::string_view unknown_key = {});

 private:
  // Recognises resent records, also if bundles overtake each other. In doubt, a record is not new.
  struct SeenSequences {
    std::uint64_t highest = 0, recent = 0;  // bit N stands for `highest - N`

    bool add(std::uint64_t sequence);
  };
  struct Device {
    FleetEntry written;
    // The last report from this stick, while its file lasts, and how much of its backlog has been accepted.
    HeapOptional<DeviceHealth> stick_report{};
    std::uint64_t accepted_from_stick = 0;
    std::optional<HubMark> stick_mark{};
    bool stick_has_failed = false;           // for one of those records
    ReportAge stick_age = ReportAge::newer;  // of the last report from this stick; later bundles belong to it
    std::vector<std::uint16_t> held_here{};  // the subjects that were held during this `unload`
    Nanoseconds refusals_since{0};
    unsigned refusals = 0;  // values written since then for messages that were not authentic
    // The latest run of such messages without a contact in between.
    Nanoseconds unproven_from{0}, unproven_until{0};
    SeenSequences confirmed{};  // since its last report
    std::chrono::seconds counted_in{0};
    bool keeps_checkpoints = false;
  };

  Device& device_of(const FleetEvent& event);
  static FleetEntry known_entry(const Device& device, const FleetEvent& event);
  static Values remember(Device& device, Values values);
  void store_losses(Device& device, const FleetEvent& event, BalanceEntry balance, bool must_sync);
  void balance_report(Device& device, const FleetEvent& event, const FleetEntry& entry, FleetContact& report,
                      bool is_newest);
  std::optional<FleetContact> closed_report(Device& device, const FleetEntry& entry, Nanoseconds now,
                                            std::span<const FleetOutcome> outcomes,
                                            const std::optional<ReportStamp>& stamp) const;
  std::uint64_t newly_confirmed(Device& device, std::span<const FleetOutcome> outcomes, Nanoseconds now);
  bool is_credible(Device& device, const FleetEntry& entry, Nanoseconds now, std::string_view unknown_key) const;
  FleetContact next_contact(const Device& device, const FleetEntry& entry, const FleetEvent& event) const;

  const bool by_stick_;
  const Nanoseconds contact_every_;
  std::unordered_map<std::string, Device> devices_;  // by fingerprint
  std::optional<BucketWrite> changed_losses_;
  std::chrono::seconds second_{0};
  unsigned counted_devices_ = 0;  // in that second
};

}  // namespace holdfast

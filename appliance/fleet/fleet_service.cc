#include "appliance/fleet/fleet_service.h"

#include <utility>

#include "crypto/text.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kFirstReadLimit = std::chrono::seconds(10);

}  // namespace

FleetService::FleetService(const FleetOptions& options, Log& log)
    : store_(open_fleet_store(options.place, options.shown, options.by_stick ? &log : nullptr)),
      updater_(options.by_stick, options.contact_every) {
  // A stick's reports may be older than the stored ones.
  if (options.by_stick) store_->wait_until_read(kFirstReadLimit);
}

template <typename Update>
void FleetService::record(const PublicKey& device, const std::string& site, const Update& update) {
  FleetEvent event{device.fingerprint(), site};
  const std::lock_guard lock(mutex_);
  event.stored = store_->find(event.fingerprint);
  event.at = system_clock().wall().since_1970;
  for (FleetContact& value : update(event)) store_->put(event.fingerprint, std::move(value));
}

void FleetService::note_bundle(const PublicKey& device, const std::string& site,
                               const std::optional<DeviceHealth>& health, const std::optional<KeyId>& gateway_key) {
  const std::string key = gateway_key ? to_hex(*gateway_key) : "";
  record(device, site, [&](const FleetEvent& event) { return updater_.contact(event, health, key); });
}

void FleetService::note_outcomes(const PublicKey& device, const std::string& site,
                                 std::span<const FleetOutcome> outcomes) {
  if (!outcomes.empty())
    record(device, site, [&](const FleetEvent& event) { return updater_.outcomes(event, outcomes); });
}

void FleetService::note_refusal(const PublicKey& device, const std::string& site, std::string_view code, bool authentic,
                                const std::optional<KeyId>& unknown_key) {
  const std::string key = unknown_key ? to_hex(*unknown_key) : "";
  record(device, site, [&](const FleetEvent& event) { return updater_.refusal(event, code, authentic, key); });
}

FleetView FleetService::view(std::span<const FleetMember> members) const {
  return store_->view(members, system_clock().wall().since_1970);
}

}  // namespace holdfast

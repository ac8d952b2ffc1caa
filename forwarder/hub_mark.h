// How far a hub's spool has got with one device. A receipt gives it to the device, which repeats it in its reports. A
// hub that was restored or rebuilt then finds that it has confirmed more than it knows
// (appliance/gateway/balance/RULES.md).
#pragma once

#include <cstdint>

namespace holdfast {

struct HubMark {
  static constexpr std::uint64_t kFirstCheckpoint = std::uint64_t{1} << 33;

  std::uint32_t hub = 0;       // identifies the spool, also after a move or a restore
  std::uint16_t run = 0;       // random for each time that it was opened, so a restored copy does not repeat it
  std::uint64_t position = 0;  // how many records it had taken, from all devices
  std::uint64_t records = 0;   // how many of those came from this device

  // The mark of a stateless gateway (B8): `hub` identifies its fleet view, and `position` a durable write to that.
  bool is_checkpoint() const { return records == 0 && position >= kFirstCheckpoint; }
  bool is_of_same_run(const HubMark& other) const { return hub == other.hub && run == other.run; }
  bool operator==(const HubMark&) const = default;
};

}  // namespace holdfast

// Claims that wait for `holdfast gateway accept`, in the gateway's state directory (docs/guides/fleet/enrolment.md).
//
// Claims with a token and claims without one are in separate files, each with its own limit, so the second kind cannot
// displace or replace the first. Losing the files loses nothing: devices repeat their claims.
//
// Threads: any. Gateways and commands may share the directory; changes are made under a lock.
#pragma once

#include <chrono>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "appliance/gateway/devices/device_table.h"
#include "forwarder/bundle/claim.h"
#include "spool/base/clock.h"

namespace holdfast {

// When this list is full, further claims are dropped until some are accepted. About 1.7 MB at most.
inline constexpr std::size_t kMostTokenClaims = 10'000;
// When this one is full, the oldest are dropped. About 170 kB at most.
inline constexpr std::size_t kMostPlainClaims = 1'000;
inline constexpr std::chrono::days kClaimLifetime{30};

struct PendingClaim {
  PublicKey key;
  std::string site;
  std::chrono::seconds first_seen{0};  // since 1970
  std::string token{};                 // the name of the token that authenticates it, unless that is revoked
  bool was_removed = false;            // by `holdfast gateway remove`
  std::string listed_site{};           // the one that `holdfast gateway pending` first showed, if it was another
};

class PendingClaims {
 public:
  explicit PendingClaims(std::string state_dir, const Clock& clock = system_clock())
      : state_dir_(std::move(state_dir)), clock_(clock) {}

  // Skips enrolled keys. Writes a list only if it changes. `full` if a claim with a token was dropped.
  Result<void> add(std::span<const Claim> claims, const DeviceTable& enrolled) const;
  // An operator has seen these. Their sites are kept in a file that no claimant can change.
  Result<void> note_listed(std::span<const PendingClaim> claims, const DeviceTable& enrolled) const;
  // Deletes the claims of enrolled keys.
  Result<void> forget(const DeviceTable& enrolled) const;
  // One for each key that is not enrolled, ordered by site.
  Result<std::vector<PendingClaim>> read(const DeviceTable& enrolled) const;

 private:
  std::chrono::seconds now() const;

  const std::string state_dir_;
  const Clock& clock_;
};

}  // namespace holdfast

// What earlier unloads have achieved for the bundles of one file, read from the hub's own receipts beside it. Only an
// authentic receipt for exactly that bundle counts. Without one, its records are delivered again. Threads: one.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <vector>

#include "appliance/gateway/devices/authenticator.h"
#include "appliance/service/carry/stick.h"
#include "forwarder/bundle/receipt.h"

namespace holdfast {

class EarlierOutcomes {
 public:
  // `channel` is the gateway's side.
  EarlierOutcomes(const Stick& stick, std::span<const StickFile> receipts, const Channel& channel);

  // For each record, its outcome if it was delivered or rejected.
  std::vector<std::optional<Outcome>> of(const AuthenticBundle& bundle) const;

 private:
  void add(Receipt receipt);
  std::vector<Outcome> outcomes_of(const ShortDigest& bundle) const;

  std::map<ShortDigest, Bytes> receipts_;  // encoded, which takes a few bytes for thousands of records
  std::size_t bytes_ = 0;
};

}  // namespace holdfast

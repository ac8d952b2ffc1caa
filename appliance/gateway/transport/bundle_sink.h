// Where a gateway puts the records of authentic bundles: the stateless relay, or the intake of its own spool.
//
// Threads: any. No call waits for a target or the disk.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "appliance/gateway/devices/authenticator.h"

namespace holdfast {

class BundleSink {
 public:
  using Done = std::function<void(std::vector<Outcome>)>;
  // Outcomes for a receipt that cannot wait any longer. Empty once all records have finished.
  using Interim = std::function<std::optional<std::vector<Outcome>>()>;

  virtual ~BundleSink() = default;

  // `done` gets one outcome for each record. It is called once, by any thread, and must return soon. The device
  // deletes a record whose outcome is an acceptance.
  virtual Interim submit(const std::shared_ptr<const AuthenticBundle>& bundle, Done done) = 0;
  // The hold that such a record would get now.
  virtual std::optional<Outcome> hold_for(const EnrolledDevice& device, std::string_view subject) const = 0;
  // The hold_target that every record of the device would get now.
  virtual std::optional<Outcome> outage_for(const EnrolledDevice& device) const = 0;
  // False if devices should prefer another gateway.
  virtual bool is_ready() const = 0;
  // When it changes, a record that was accepted earlier must be submitted again if its device repeats it.
  virtual std::uint64_t generation() const = 0;
};

}  // namespace holdfast

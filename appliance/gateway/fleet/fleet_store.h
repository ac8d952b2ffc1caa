// Where the fleet's entries are kept: in a NATS bucket, or in a file (docs/reference/fleet-reference.md).
//
// A store has a copy of all entries, and follows what other processes write. Threads: any. Only wait_until_read() and
// the destructor wait for the network or the disk.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>

#include "appliance/base/log.h"
#include "appliance/gateway/fleet/contact_queue.h"
#include "appliance/gateway/fleet/fleet_view.h"
#include "forwarder/clients/nats/nats_connection.h"

namespace holdfast {

struct FleetPlace {
  std::optional<NatsOptions> server{};  // empty: the entries are in `file`
  std::string bucket{};
  std::string file{};
};

class FleetStore {
 public:
  FleetStore() = default;
  // Takes up to two seconds to write what is pending.
  virtual ~FleetStore() = default;
  FleetStore(const FleetStore&) = delete;
  FleetStore& operator=(const FleetStore&) = delete;

  // Writes in the background, and keeps trying. find() and view() show the value some time later.
  virtual void put(BucketWrite write) = 0;
  virtual bool is_read() const = 0;
  // Whether it has not been read yet, but probably will be.
  virtual bool is_loading() = 0;
  // Empty until the store has been read.
  virtual FleetEntry find(const std::string& fingerprint) const = 0;
  // Returns after the first attempt to read, or after `limit`.
  virtual void wait_until_read(Nanoseconds limit) = 0;
  virtual FleetView view(std::span<const FleetMember> members, Nanoseconds now) const = 0;
  // Why it cannot be written or read.
  virtual std::optional<Alert> alert() const = 0;
};

// Unless the view is `shown`, a bucket that cannot be read is no alert. `log` is null or outlives the store.
std::unique_ptr<FleetStore> open_fleet_store(const FleetPlace& place, bool shown, Log* log);

// Reads the store once, and creates nothing. `not_found` if it does not exist. An error names the store and the remedy.
Result<FleetView> read_fleet_store(const FleetPlace& place, std::span<const FleetMember> members);

}  // namespace holdfast

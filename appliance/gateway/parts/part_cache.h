// The parts of large records on a gateway's disk, as the device encrypted them (docs/guides/fleet/large-records.md).
//
// It is only a cache: nothing is synced, and a file that is missing or fails authentication is a part to send again.
// A record has a directory, whose name reserves its whole size, and each part is a file that appears by a rename. So
// threads and processes may share it without locks; together they can exceed a limit by one record each. Under root, it
// acts as the owner of the directory.
//
// Errors have the code kPartsCacheFull or kPartsCacheFailed. Threads: any.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "appliance/service/config/gateway_config.h"
#include "forwarder/bundle/part.h"

namespace holdfast {

// Parts from a stick must last until its next trip, so other records never displace them.
enum class PartsBy : std::uint8_t { link, stick };

class PartCache {
 public:
  struct Holding {
    CacheId cache{};
    ByteRanges missing{};
  };
  struct Joined {
    Holding holding;
    std::optional<DueRecord> record{};  // if nothing is missing
    bool is_repeat = false;             // it was joined before, so a target may have it
  };
  // Of the records that have no final outcome. Idle ones, which have had no message for hours, count only as such.
  struct Progress {
    std::uint64_t records = 0, bytes = 0, arrived_bytes = 0;
    std::uint64_t idle_records = 0;
  };

  // The directory is made when it is first needed.
  explicit PartCache(PartsConfig config) : config_(std::move(config)) {}

  // Reserves nothing, and keeps what is there from being forgotten.
  Result<Holding> look(const Channel& channel, const Offer& offer) const;
  // Reserves the record's space. Stores `message`, which `part` was opened from, if it has data that is missing.
  Result<Holding> add(const Channel& channel, const Part& part, ByteView message, PartsBy by) const;
  // Reads the record, which takes its size in memory. Removes damaged parts.
  Result<Joined> join(const Channel& channel, const Offer& offer) const;
  // After a delivery. If the record was accepted or rejected, its parts stay for a day, in case the device asks again,
  // unless their space is needed.
  void note_outcome(const Channel& channel, const Offer& offer, const Outcome& outcome) const;
  void remove(const Channel& channel, const Offer& offer) const;
  // Removes the records that have had no offer or part for too long.
  void remove_old() const;
  // Removes the accepted and rejected records of devices that have nothing queued, and so will not ask for them again.
  // Others stay, because the report may be older than they are, or come from another target of the device.
  void remove_concluded(std::span<const KeyId> devices) const;
  // Given a device's key id in hexadecimal, and the time since the last message of one of its records.
  using IsAwaited = std::function<bool(std::string_view device, Nanoseconds idle)>;
  Progress progress(const IsAwaited& is_awaited = {}) const;

 private:
  const PartsConfig config_;
};

}  // namespace holdfast

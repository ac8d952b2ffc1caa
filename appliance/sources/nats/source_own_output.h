// Recognises messages that this appliance published to a NATS target and that came back to one of its sources.
//
// Headers alone prove nothing: another appliance may have the same site name, and a producer may copy them. A message
// is skipped only if it repeats the key, subject and payload of a record, and would go to the same targets again.
//
// Threads: any.
#pragma once

#include <atomic>
#include <optional>
#include <string>
#include <vector>

#include "appliance/intake/router.h"
#include "forwarder/targets/nats/nats_wire.h"

namespace holdfast {

class OwnOutput {
 public:
  // The record that a message's headers say it was published from. Views into the message.
  struct Claim {
    std::string_view key, subject, stream;
    std::uint64_t stream_sequence = 0;
    Sequence spool_sequence = 0;
    std::int64_t accepted_wall_ns = 0;
    std::size_t passes = 0;  // how often it has left an appliance with this site name
  };

  // `site` as in the headers; `destinations` of all NATS targets.
  OwnOutput(std::string site, std::vector<NatsDestination> destinations);

  // Call before the record is published. Only the most recent records are remembered, and only in memory.
  void note(const DueRecord& record);

  // Nothing: the headers are not those of this site.
  std::optional<Claim> claim(const Envelope& message) const;
  // Whether it has a subject that a target gives the claimed record, and would take a route that it has already taken.
  bool would_loop(const Claim& claim, const Envelope& message, const Router& router) const;
  // Whether note() saw the claimed record, with this payload.
  bool remembers(const Claim& claim, const Envelope& message) const;

 private:
  const std::string site_;
  const std::vector<NatsDestination> destinations_;
  std::vector<std::atomic<std::uint64_t>> fingerprints_;  // indexed by spool sequence
};

}  // namespace holdfast

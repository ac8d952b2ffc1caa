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

#include "appliance/intake/own_output.h"
#include "forwarder/targets/nats/nats_wire.h"

namespace holdfast {

class NatsOwnOutput : public OwnOutput {
 public:
  // `sites` as in the headers; `destinations` of all NATS targets.
  NatsOwnOutput(std::vector<std::string> sites, std::vector<NatsDestination> destinations);

  void note(const DueRecord& record) override;
  std::optional<Claim> claim(const Envelope& message) const override;
  bool would_loop(const Claim& claim, const Envelope& message, const Router& router) const override;
  bool remembers(const Claim& claim, const Envelope& message) const override;
  std::string_view remedy() const override {
    return "give the NATS target a `subject` that this stream does not capture";
  }

 private:
  bool names_this_device(const Header& header) const;

  const std::vector<std::string> sites_;
  const std::vector<NatsDestination> destinations_;
  std::vector<std::atomic<std::uint64_t>> fingerprints_;  // indexed by spool sequence
};

}  // namespace holdfast

// What a device does about refusals that concern its enrolment: it sends a claim while the gateway does not know it,
// and it names its site and fingerprint in the status. Threads: one.
#pragma once

#include <array>
#include <string>
#include <string_view>

#include "forwarder/net/file_stamp.h"
#include "forwarder/outcome.h"
#include "forwarder/targets/gateway/gateway_link.h"

namespace holdfast {

class ClaimSender {
 public:
  // A claim is repeated because the gateway may have lost it, or be one of several. The pause doubles, so a device that
  // nobody enrols sends twelve claims on the first day and four on each later one.
  static constexpr Nanoseconds kFirstPause = std::chrono::minutes(1), kLongestPause = std::chrono::hours(6);

  ClaimSender(std::string key_file, std::string gateway_key, std::string site, const Clock& clock = system_clock())
      : key_file_(std::move(key_file)), gateway_key_(std::move(gateway_key)), site_(std::move(site)), clock_(clock) {}

  // Both take note of a refusal, and add what only the device knows to its text.
  Outcome explained(Outcome outcome);
  Result<void> explained(Result<void> result);

  // The gateway has forgotten the earlier claims, so the next refusal makes one due.
  void note_enrolled() { pause_ = due_at_ = Nanoseconds(0); }

  // Sends a claim if the device was refused as unknown since the last call, and one is due. A new key or token makes it
  // due. `link` must have no request in progress. It waits for the reply; a failure only postpones the claim.
  void send_if_due(GatewayLink& link);

 private:
  std::string detail_for(std::string_view code);

  const std::string key_file_, gateway_key_, site_;
  const Clock& clock_;
  std::string unknown_detail_;  // not empty after such a refusal
  std::array<FileStamp, 3> stamps_{};
  Nanoseconds pause_{0}, due_at_{0};
};

}  // namespace holdfast

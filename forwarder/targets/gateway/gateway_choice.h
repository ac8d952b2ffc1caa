// Which of the gateways on a NATS subject a device addresses, and when it holds a roll call
// (docs/guides/fleet/gateway-nats.md, "Several gateways").
// It never causes a resend: the forwarder decides that, and pays for it.
// Pure, and outlives a connection. Times are monotonic.
#pragma once

#include <optional>

#include "forwarder/bundle/roll_call.h"

namespace holdfast {

class GatewayChoice {
 public:
  // While it is `none`, messages go unaddressed to any member of the queue group.
  GatewayInstance current() const { return current_; }

  // Before each delivery or probe: whether to choose anew first.
  bool should_choose(bool last_call_failed, Nanoseconds now);
  // Whether to check the current gateway, which has sent nothing since `silent_since` although it has requests.
  bool should_check(Nanoseconds silent_since, Nanoseconds now) const;
  // Answers to earlier roll calls no longer count.
  RollCall begin(RollCall::Purpose purpose, Nanoseconds now);

  // For a reply to the latest roll call. Returns whether the answer has ended it.
  bool note_answer(const RollAnswer& answer, Nanoseconds now);

  // The server says that nobody listens, or that the device may not publish.
  void note_no_gateway();

 private:
  GatewayInstance current_ = GatewayInstance::none;
  std::optional<RollCall::Purpose> open_;  // of the roll call that has no answer yet
  bool has_failed_ = false;                // since the last choice
  bool has_no_gateway_ = false;
  Nanoseconds began_at_{0};
  Nanoseconds pause_{0};                                       // between choices that find no ready gateway
  Nanoseconds after_failure_at_{0}, while_unaddressed_at_{0};  // the earliest times of the next choice
  unsigned needless_checks_ = 0;
  Nanoseconds needless_check_at_{0};
};

}  // namespace holdfast

// Runs a request within the hours, the rate and the budget of the uplinks that [notify] lists (N6).
//
// Threads: one at a time.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "appliance/service/notify/notifier.h"
#include "appliance/service/notify/notify_sender.h"

namespace holdfast {

class TargetLink;

class NotifyLink {
 public:
  using Request = std::function<SendResult(const GoOn&)>;

  // What `context` refers to outlives it.
  NotifyLink(const Config& config, const NotifierContext& context);

  // Nothing if no uplink allows it now, which is not a failure.
  std::optional<SendResult> run(const Request& request, const GoOn& go_on);
  // Of the last request.
  bool was_metered() const { return was_metered_; }

 private:
  bool pay(const GoOn& go_on);

  const Nanoseconds longest_wait_;
  std::shared_ptr<TargetLink> link_;  // null without uplinks
  bool was_metered_ = false;
};

}  // namespace holdfast

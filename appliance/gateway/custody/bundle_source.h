// Connects a BundleInbox to a spool, as the source of the service or on the caller's thread (RULES.md).
#pragma once

#include <memory>
#include <vector>

#include "appliance/gateway/custody/bundle_inbox.h"
#include "appliance/intake/intake.h"
#include "appliance/service/config/gateway_config.h"

namespace holdfast {

// The only source of a gateway. It is not in the registry, so no file can name its type (C3). It must be created at
// most once, because its destructor closes the inbox.
SourceConfig bundle_source_config(const GatewayConfig& config, std::shared_ptr<BundleInbox> inbox);

// Stores bundles in a spool that was opened without the service. The caller maintains the spool.
// Threads: one at a time.
class BundleStore {
 public:
  // `spool`, `router` and `balance` outlive it.
  BundleStore(Spool& spool, const Router& router, const SpoolLimits& limits, HubBalance* balance = nullptr,
              IntakeObservers observers = {});

  // One outcome for each record, as over a link. If the spool fails, the records that are not yet durable are held.
  std::vector<Outcome> store(const std::shared_ptr<const AuthenticBundle>& bundle);
  // That failure, after which the spool must not be used.
  const Result<void>& health() const { return health_; }

 private:
  const std::shared_ptr<BundleInbox> inbox_;
  SpoolGate gate_;
  const std::unique_ptr<Source> source_;
  DeadLetters dead_letters_{nullptr, ""};
  Progress progress_;
  Intake intake_{*source_, gate_, dead_letters_, progress_};
  Result<void> health_;
};

}  // namespace holdfast

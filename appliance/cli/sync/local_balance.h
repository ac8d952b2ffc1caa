// The balance of a hub whose spool a command has opened, so that `holdfast fleet` is right without the service.
// Threads: one.
#pragma once

#include <memory>
#include <string>

#include "appliance/gateway/custody/hub_balance.h"
#include "appliance/service/config/gateway_config.h"

namespace holdfast {

class LocalBalance {
 public:
  // `spool` stays open until close().
  LocalBalance(const Config& config, std::string config_file, Spool& spool);

  HubBalance& balance() { return balance_; }
  // Writes to the fleet's store what the spool holds. A failure is printed, and leaves the view as it was.
  void publish();
  void close() { balance_.detach(); }

 private:
  const std::string config_file_;
  Spool& spool_;
  HubBalance balance_;
};

}  // namespace holdfast

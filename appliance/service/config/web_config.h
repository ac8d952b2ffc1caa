// The [web] section: the status page, the metrics and the health checks.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "appliance/base/http/listen_address.h"
#include "forwarder/settings/config_table.h"

namespace holdfast {

struct WebConfig {
  std::optional<ListenAddress> listen;  // none: nothing is served
  KeyLines lines;
  std::vector<std::string> hosts;  // further DNS names that a request may use for this device
};

void read_web(ConfigTable& in, WebConfig& web);

}  // namespace holdfast

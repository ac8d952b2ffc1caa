// Serves the status page, the metrics and the health checks of a running service.
//
// Threads: the owner constructs and destroys it. It calls the probe from threads of its own.
#pragma once

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "appliance/base/activity.h"
#include "appliance/base/log.h"
#include "appliance/base/worker.h"
#include "appliance/service/config/config.h"
#include "appliance/service/status/appliance_status.h"
#include "appliance/service/web/backlog_history.h"
#include "appliance/service/web/html.h"
#include "spool/base/result.h"

namespace holdfast {

// The backlog's history outlasts restarts in a file of one block. It is overwritten in place and never synced, so it
// costs the flash little and can still be written on a full disk. A torn or missing file only empties the chart.
//
// Empty if the file is missing or damaged.
BacklogHistory load_history(const std::string& path);
Result<void> save_history(const std::string& path, const BacklogHistory& history);

// What a gateway adds. No call waits for the network or the spool.
class WebExtension {
 public:
  virtual ~WebExtension() = default;
  virtual Html page_sections(const ApplianceStatus& status) const = 0;
  virtual std::string metrics(const ApplianceStatus& status) const = 0;
  virtual std::vector<std::string> not_ready() const = 0;
};

struct ServiceProbe {
  std::function<ApplianceStatus()> status;  // can wait for the spool's locks
  std::function<bool()> live;               // whether the loops run; never waits
  Activity* activity = nullptr;             // null: the status is sampled every second
  const WebExtension* extension = nullptr;
  BoundedHtml feature_sections{};  // of the page; may be empty
};

class WebService {
 public:
  virtual ~WebService() = default;
  // A status that the owner began to read at `taken_at`, by Progress::now(). It saves the next periodic call of the
  // probe. Any thread may call this, and it never waits for the probe.
  virtual void offer(ApplianceStatus status, Nanoseconds taken_at) = 0;
};

// Null without a [web] section. A failure to listen is logged and does not stop the service. `config` and `log` outlive
// the result.
std::unique_ptr<WebService> start_web_service(const Config& config, const ServiceProbe& probe, Log& log);

}  // namespace holdfast

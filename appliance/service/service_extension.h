// What a gateway adds to the service: its file, its transports, and its part of each view. It outlasts reloads.
//
// Threads: the views and is_hung() from any, between start() and finish(); the rest from one at a time.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/base/log.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/control/feature.h"
#include "appliance/service/web/web_service.h"
#include "spool/spool.h"

namespace holdfast {

class ServiceExtension : public WebExtension {
 public:
  // In place of load_config(). It changes nothing that is running.
  virtual LoadedConfig load(const std::string& file) = 0;
  // The spool has been opened, and nothing has been committed yet; or it is about to be closed. A reload does both.
  virtual void attach(Spool& spool) = 0;
  virtual void detach() = 0;
  // Once the targets run. `views` may be called from any thread until detach().
  virtual void follow_targets(std::function<std::vector<TargetView>()> views) = 0;
  // After the first attach(). `log` stays valid until finish().
  virtual void start(Log& log) = 0;
  // The service now runs with the result of the last load(). Adds to the answer of `reload`.
  virtual void reloaded(Json& answer) = 0;
  virtual void reload_refused() = 0;
  // Before the sources stop. It takes at most five seconds.
  virtual void stop() = 0;
  // After the service has ended.
  virtual void finish() = 0;

  // The command `carry store`, from any thread. It waits during a reload.
  virtual Result<Json> store_carried(const Json& request) = 0;
  // From any thread, before the answer to a command that deletes records. It gives up after five seconds.
  virtual void publish_deletions() = 0;
  // Never waits.
  virtual bool is_hung() const = 0;
  virtual std::vector<Alert> alerts(const ApplianceStatus& status) = 0;
  // Every few seconds: passes on what the devices have reported, and tells the fleet view what the features have found.
  virtual void note_sites(const Features& features) = 0;
  virtual void add_status_fields(const ApplianceStatus& status, Json& answer) const = 0;
};

}  // namespace holdfast

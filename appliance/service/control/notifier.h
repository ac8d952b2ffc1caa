// What the core needs of the feature "notify" (appliance/service/notify/RULES.md). It exists only with [notify].
//
// Threads: any. Only stop() and the destructor wait, and never for a server.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "appliance/base/log.h"
#include "appliance/service/config/config.h"
#include "appliance/service/status/appliance_status.h"

namespace holdfast {

class Uplinks;

inline constexpr const char* kNotifyFile = "notify.state";

class Notifier {
 public:
  virtual ~Notifier() = default;

  // Call every few seconds while a service runs. `alerts` are those of `status`.
  virtual void note(const std::vector<Alert>& alerts, const ApplianceStatus& status) = 0;
  // A `sync` is about to end, and the link may end with it. Begins one attempt at whatever is due.
  virtual void end_sync(const ApplianceStatus& status, bool has_succeeded) = 0;
  // Whether that attempt is still under way.
  virtual bool is_ending_sync() const = 0;
  // The warnings about its own failures.
  virtual std::vector<Alert> alerts() const = 0;
  // Abandons a request, and saves its state. If it returns false, the disk hangs, and it must not be destroyed.
  virtual bool stop(Nanoseconds deadline) = 0;
};

// All outlive the notifier, and each may be null.
struct NotifierContext {
  FileSystem* state = nullptr;  // the state directory
  Uplinks* uplinks = nullptr;
  Log* log = nullptr;
  std::string file = kNotifyFile;
};

// `config.notify` is set. It only reads its file until note() or end_sync() is called. Defined by the feature, or else
// in appliance/cli/absent_features.cc.
std::unique_ptr<Notifier> make_notifier(const Config& config, const NotifierContext& context);

}  // namespace holdfast

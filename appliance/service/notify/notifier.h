// Sends messages and heartbeats (RULES.md). It exists only with [notify].
//
// Threads: any. Only stop() and the destructor wait, and never for a server.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/service/control/feature.h"
#include "appliance/service/notify/notify_settings.h"

namespace holdfast {

class Uplinks;

inline constexpr const char* kNotifyFile = "notify.state";

// The warning about a message or a heartbeat that could not be sent.
// `what` is "message" or "heartbeat".
inline Alert notify_failed_alert(const std::string& what, const std::string& why, bool is_outage) {
  return {"notify_failed",
          what,
          "a " + what + " of [notify] could not be sent: " + why,
          "check its URL and the network with `holdfast notify test`. It is tried again later",
          is_outage ? Health::waiting : Health::attention,
          false,
          "records are not affected"};
}

// note_alerts() sends what is due. end_sync() begins one attempt at it, and stop() abandons a request and saves the
// state.
class Notifier : public Feature {
 public:
  // The warnings about its own failures.
  virtual std::vector<Alert> alerts() const = 0;
};

// All outlive the notifier, and each may be null.
struct NotifierContext {
  FileSystem* state = nullptr;  // the state directory
  Uplinks* uplinks = nullptr;
  Log* log = nullptr;
  std::string file = kNotifyFile;
};

// Null without [notify]. It only reads its file until note_alerts() or end_sync() is called.
std::unique_ptr<Notifier> make_notifier(const Config& config, const NotifierContext& context);

}  // namespace holdfast

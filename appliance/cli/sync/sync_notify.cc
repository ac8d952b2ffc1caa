#include "appliance/cli/sync/sync_notify.h"

#include <thread>

namespace holdfast {

void notify_after_sync(SyncBackend& backend, bool has_succeeded, const std::stop_token& stop) {
  constexpr Nanoseconds kResponseLimit = std::chrono::seconds(5), kPoll = std::chrono::milliseconds(50);
  constexpr Nanoseconds kLongestWait = std::chrono::minutes(5);  // two requests with the highest `timeout`, and a save
  const Nanoseconds deadline = Progress::now() + kLongestWait;
  Json arguments = Json::Fields{{"sync_succeeded", has_succeeded}};
  while (!stop.stop_requested() && Progress::now() < deadline) {
    const auto response = backend.ask("backlog", arguments, kResponseLimit);
    if (!response || !(*response)["notifying"].flag()) return;
    arguments = Json();
    std::this_thread::sleep_for(kPoll);
  }
}

}  // namespace holdfast

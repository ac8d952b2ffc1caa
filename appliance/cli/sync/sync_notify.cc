#include "appliance/cli/sync/sync_notify.h"

#include <thread>

#include "appliance/cli/client/sync_locks.h"
#include "appliance/cli/sync/sync_user.h"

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

void notify_without_spool(const CommandConfig& loaded, const std::string& key_file, bool has_succeeded) {
  if (!prepare_state_directory(loaded)) return;
  const Result<Descriptor> lock = lock_for_sync(loaded.config);
  if (!lock) return;
  SyncBackend backend(loaded, key_file, "", 0);
  notify_after_sync(backend, has_succeeded, {});
  (void)backend.finish();
}

}  // namespace holdfast

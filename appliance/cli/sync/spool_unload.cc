#include "appliance/cli/client/spool_unload.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <thread>
#include <utility>

#include "appliance/base/state_marker.h"
#include "appliance/cli/client/sync_locks.h"
#include "appliance/cli/sync/local_store.h"
#include "appliance/cli/sync/sync_command.h"
#include "appliance/cli/sync/sync_tracker.h"
#include "appliance/cli/sync/sync_user.h"
#include "appliance/gateway/service/carried_messages.h"
#include "appliance/service/terminal/terminal_text.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kHubStartWait = std::chrono::seconds(10), kHubStartPoll = std::chrono::milliseconds(50);
// The records are safe, so nobody should wait for a target that is down.
constexpr Nanoseconds kFailingTargetWait = std::chrono::seconds(3);

bool is_being_delivered_to(const Json& target) {
  return target["reason"].text() == "in_progress";
}

SyncGivesUp when_only_failing_targets_remain() {
  return [before = std::uint64_t{0}, since = Progress::now()](const Json& result) mutable {
    std::uint64_t waiting = 0;
    for (const Json& target : result["targets"].list()) {
      waiting += target["waiting_records"].count();
      if (is_being_delivered_to(target)) since = Progress::now();
    }
    if (std::exchange(before, waiting) != waiting) since = Progress::now();
    return Progress::now() - since >= kFailingTargetWait;
  };
}

Json left_in_spool(const Json& sync_result, std::uint64_t quarantined, bool is_running) {
  Json::List waiting;
  for (const Json& target : sync_result["targets"].list()) {
    if (target["complete"].flag()) continue;
    const bool needs_nothing = is_running && is_being_delivered_to(target);
    waiting.emplace_back(Json::Fields{{"target", target["name"]},
                                      {"records", target["waiting_records"]},
                                      {"reason", target["reason"]},
                                      {"text", needs_nothing ? Json("delivery is in progress") : target["text"]}});
  }
  return Json::Fields{{"running", is_running}, {"waiting", std::move(waiting)}, {"quarantined_records", quarantined}};
}

class HubSpool {
 public:
  HubSpool(const GatewayConfig& config, const CommonOptions& options)
      : gateway_(config), options_(options), loaded_{static_cast<const Config&>(config), false, {}, options.config} {
    // Nothing is delivered while this process stores, and records that do not fit can wait on the stick.
    loaded_.config.spool.evict.clear();
  }

  Result<StoreUnloaded> open(const std::string& user) {
    if (const auto client = ControlClient::connect(gateway_.control.socket); !client) {
      if (client.error().kind != ErrorKind::not_found) return client.error();
      HOLDFAST_TRY(make_directories(user));
      auto local = LocalStore::open(loaded_, offline_key_file(loaded_.config, options_));
      if (!local) return local.error();
      local_ = std::move(*local);
    }
    is_open_ = true;
    return StoreUnloaded([this](const UnloadedBundle& unloaded) { return store(unloaded); });
  }

  Result<Json> finish() {
    if (!is_open_) return Json();
    if (!local_) return left_in_service();
    const auto quarantined = LocalStore::close(std::move(local_));
    if (!quarantined) return quarantined.error();
    ::umask(077);
    const auto result = sync_spool(loaded_, options_, when_only_failing_targets_remain());
    if (!result) return result.error();
    if (const std::string& error = (*result)["error"].text(); !error.empty())
      return Error{ErrorKind::unavailable, error};
    return left_in_spool(*result, *quarantined + (*result)["quarantined_records"].count(), false);
  }

 private:
  Result<void> make_directories(const std::string& user) const {
    HOLDFAST_TRY(check_state_is_present(loaded_.file, custody_directory(gateway_), /*is_custody=*/true));
    if (!user.empty()) {
      HOLDFAST_TRY(prepare_file_user(Config(), user));  // refuses an unknown name
      HOLDFAST_TRY(make_gateway_directory(custody_directory(gateway_), user, std::nullopt));
    }
    CommandConfig parent = loaded_;
    parent.config.appliance.state_dir = gateway_.state_dir;
    HOLDFAST_TRY(prepare_state_directory(parent));
    return prepare_state_directory(loaded_);
  }

  // A service that starts meanwhile gets the spool, and the rest of the stick.
  Result<std::vector<Outcome>> store(const UnloadedBundle& unloaded) {
    if (local_ && !spool_is_requested(loaded_.config)) return local_->store(unloaded.bundle);
    if (local_) HOLDFAST_TRY(LocalStore::close(std::exchange(local_, nullptr)));
    for (const Nanoseconds deadline = Progress::now() + kHubStartWait; Progress::now() < deadline;) {
      if (const auto client = ControlClient::connect(gateway_.control.socket))
        return send_carried_message(**client, unloaded.message, unloaded.bundle->content.records.size());
      std::this_thread::sleep_for(kHubStartPoll);
    }
    return Error{ErrorKind::unavailable, "the gateway has stopped, or is still starting; unload again"};
  }

  Result<Json> left_in_service() const {
    const auto backlog = ask_service(gateway_.control.socket, "backlog", Json());
    if (!backlog) return backlog.error();
    SyncTracker tracker("", kFailingTargetWait, true);
    (void)tracker.note(parse_sync_backlog(*backlog, ""), Nanoseconds(0));
    return left_in_spool(tracker.result(Nanoseconds(0), false, ""),
                         (*backlog)["status"]["quarantine"]["records"].count(), true);
  }

  const GatewayConfig& gateway_;
  const CommonOptions& options_;
  CommandConfig loaded_;
  bool is_open_ = false;
  std::unique_ptr<LocalStore> local_;  // null if the service has the spool
};

}  // namespace

Result<Json> unload_into_spool(const GatewayConfig& config, const CommonOptions& options, const std::string& user,
                               const std::function<void(const OpenHubSpool&)>& unload) {
  // Never destroyed, because a thread that hangs may still use its configuration.
  static auto* const spool = new HubSpool(config, options);
  unload([&user] { return spool->open(user); });
  return spool->finish();
}

std::string left_in_spool_text(const Json& left) {
  if (left.is_null()) return "";
  const Json::List& waiting = left["waiting"].list();
  std::string text = waiting.empty() ? "No record waits for a target.\n" : "";
  for (const Json& one : waiting)
    text += fmt::format("Target {} has {} waiting: {}\n", one["target"].text(),
                        counted(one["records"].count(), "record"), escape_line(one["text"].text()));
  if (!waiting.empty() && !left["running"].flag())
    text += "To deliver them, start the gateway or run `holdfast sync`.\n";
  if (const std::uint64_t records = left["quarantined_records"].count(); records > 0)
    text +=
        fmt::format("The gateway's quarantine has {}. See `holdfast quarantine list`.\n", counted(records, "record"));
  return text;
}

}  // namespace holdfast

#include "appliance/cli/client/spool_unload.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "appliance/base/state_marker.h"
#include "appliance/base/worker.h"
#include "appliance/cli/client/gateway_hooks.h"
#include "appliance/cli/client/session.h"
#include "appliance/cli/client/sync_locks.h"
#include "appliance/cli/sync/sync_command.h"
#include "appliance/cli/sync/sync_tracker.h"
#include "appliance/cli/sync/sync_user.h"
#include "appliance/gateway/custody/bundle_source.h"
#include "appliance/gateway/custody/hub_balance.h"
#include "appliance/gateway/fleet_notes.h"
#include "appliance/gateway/service/carried_messages.h"
#include "appliance/service/carry/carry_user.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/open_spool.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal_text.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kHubStartWait = std::chrono::seconds(10), kHubStartPoll = std::chrono::milliseconds(50);
// The records are safe, so nobody should wait for a target that is down.
constexpr Nanoseconds kFailingTargetWait = std::chrono::seconds(3);

constexpr Nanoseconds kStoreUpkeepTick = std::chrono::milliseconds(50);
constexpr Nanoseconds kStoreUpkeepEndsWithin = std::chrono::seconds(15);
constexpr Nanoseconds kStoreFlushTime = std::chrono::seconds(1);  // the rest stays in the journal

#ifdef SYS_setresuid32
constexpr int kSetThreadUser = SYS_setresuid32, kSetThreadGroup = SYS_setresgid32;
#else
constexpr int kSetThreadUser = SYS_setresuid, kSetThreadGroup = SYS_setresgid;
#endif

constexpr Nanoseconds kLocalCensusWithin = std::chrono::minutes(1);

FileUser user_of_thread() {
  return {::geteuid(), ::getegid()};
}

// Gives this thread a user for a scope. The C library's functions would change all threads.
class ThreadUserScope {
 public:
  explicit ThreadUserScope(const FileUser& user) { switch_to(user); }
  ~ThreadUserScope() { switch_to(before_); }
  ThreadUserScope(const ThreadUserScope&) = delete;
  ThreadUserScope& operator=(const ThreadUserScope&) = delete;

 private:
  static void switch_to(const FileUser& user) {
    if (user.user == ::geteuid()) return;
    CHECK(::syscall(kSetThreadGroup, -1, user.group, -1) == 0 && ::syscall(kSetThreadUser, -1, user.user, -1) == 0);
  }

  const FileUser before_ = user_of_thread();
};

// The balance of a hub whose spool a command has opened, so that `holdfast fleet` is right without the service.
// Threads: one.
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

LocalBalance::LocalBalance(const Config& config, std::string config_file, Spool& spool)
    : config_file_(std::move(config_file)), spool_(spool), balance_(config.appliance.state_dir) {
  balance_.attach(spool);
}

void LocalBalance::publish() {
  const auto fail = [](const std::string& cause) {
    say("holdfast: cannot update the fleet view (" + cause + "); the gateway does so when it starts");
  };
  const auto text = read_config_text(config_file_);
  if (!text) return fail(text.error().text);
  const LoadedGatewayConfig loaded = parse_gateway_config(text->text, text->directory, {});
  if (!loaded.ok()) return fail("the configuration has errors");
  const auto devices = DeviceTable::read(loaded.config.devices);
  if (!devices) return fail(devices.error().text);
  Result<void> updated = spool_.update_index(Spool::FileScan::after_rebuild);
  if (updated) updated = unless_full(spool_.sync_settlements());
  if (!updated) return fail(updated.error().text);
  Log log(LogLevel::warning, loaded.config.appliance.log_format);
  FleetService fleet(unload_fleet_options(loaded.config), log);
  balance_.publish_within(fleet, *devices, kLocalCensusWithin);
}

// The spool of a stopped gateway, opened to store a stick's records.
//
// Root works on the spool as its owner, but the stick needs root's own rights. So between calls the calling thread, and
// any that it starts, has its original user. Threads: one, which must be the only one during open().
class LocalStore {
 public:
  // `loaded` outlives it, and its state directory exists.
  static Result<std::unique_ptr<LocalStore>> open(const CommandConfig& loaded, const std::string& key_file);
  // Must be called. Returns the number of records in the quarantine.
  static Result<std::uint64_t> close(std::unique_ptr<LocalStore> store);

  Result<std::vector<Outcome>> store(const std::shared_ptr<const AuthenticBundle>& bundle);

 private:
  LocalStore(const CommandConfig& loaded, std::unique_ptr<SecretKey> key, Custody custody);

  const FileUser owner_;
  const std::unique_ptr<SecretKey> key_;
  OpenSpool spool_;
  LocalBalance balance_;
  BundleStore bundles_;
  Worker upkeep_;
};

LocalStore::LocalStore(const CommandConfig& loaded, std::unique_ptr<SecretKey> key, Custody custody)
    : owner_(user_of_thread()),
      key_(std::move(key)),
      spool_(loaded.config, std::move(custody)),
      balance_(loaded.config, loaded.file, spool_.spool()),
      bundles_(spool_.spool(), spool_.custody().router, loaded.config.spool.limits, &balance_.balance(),
               spool_.custody().observers),
      upkeep_("upkeep", [this] {
        const auto rest = spool_.maintain();  // a failed spool also fails the next commit
        return StepPause(rest ? std::min(*rest, kStoreUpkeepTick) : kStoreUpkeepTick);
      }) {
  balance_.publish();  // before the stick's reports, which name this hub
}

Result<std::unique_ptr<LocalStore>> LocalStore::open(const CommandConfig& loaded, const std::string& key_file) {
  const ThreadUserScope caller(user_of_thread());
  auto read = take_key_and_become_service_user(loaded, key_file);
  if (!read) return read.error();
  auto key = std::make_unique<SecretKey>(std::move(*read));
  auto custody = open_custody(loaded.config, *key);
  if (!custody) return custody.error();
  return std::unique_ptr<LocalStore>(new LocalStore(loaded, std::move(key), std::move(*custody)));
}

Result<std::vector<Outcome>> LocalStore::store(const std::shared_ptr<const AuthenticBundle>& bundle) {
  const ThreadUserScope owner(owner_);
  std::vector<Outcome> outcomes = bundles_.store(bundle);
  if (!bundles_.health()) return bundles_.health().error();
  return outcomes;
}

Result<std::uint64_t> LocalStore::close(std::unique_ptr<LocalStore> store) {
  const ThreadUserScope owner(store->owner_);
  store->upkeep_.stop();
  if (!store->upkeep_.ended_by(Progress::now() + kStoreUpkeepEndsWithin)) {
    [[maybe_unused]] static const LocalStore* const hanging = store.release();
    return Error{ErrorKind::io, "spool maintenance is hung; check the disk"};
  }
  store->balance_.close();
  const std::uint64_t quarantined = store->spool_.status().spool.quarantined;
  const Result<void> closed = store->spool_.close({kStoreFlushTime});
  store.reset();
  if (!closed) return within("cannot close the spool", closed.error());
  return quarantined;
}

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

std::function<void()> keep_local_balance(const Config& config, const std::string& file, Spool& spool) {
  return [balance = std::make_shared<LocalBalance>(config, file, spool)] {
    balance->publish();
    balance->close();
  };
}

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

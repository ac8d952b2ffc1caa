#include "appliance/cli/sync/local_store.h"

#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "appliance/cli/sync/sync_user.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kStoreUpkeepTick = std::chrono::milliseconds(50);
constexpr Nanoseconds kStoreUpkeepEndsWithin = std::chrono::seconds(15);
constexpr Nanoseconds kStoreFlushTime = std::chrono::seconds(1);  // the rest stays in the journal

#ifdef SYS_setresuid32
constexpr int kSetThreadUser = SYS_setresuid32, kSetThreadGroup = SYS_setresgid32;
#else
constexpr int kSetThreadUser = SYS_setresuid, kSetThreadGroup = SYS_setresgid;
#endif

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

}  // namespace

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

}  // namespace holdfast

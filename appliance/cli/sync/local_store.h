// The spool of a stopped gateway, opened to store a stick's records.
//
// Root works on the spool as its owner, but the stick needs root's own rights. So between calls the calling thread, and
// any that it starts, has its original user. Threads: one, which must be the only one during open().
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "appliance/base/worker.h"
#include "appliance/cli/client/session.h"
#include "appliance/cli/sync/local_balance.h"
#include "appliance/gateway/custody/bundle_source.h"
#include "appliance/service/carry/carry_user.h"
#include "appliance/service/open_spool.h"

namespace holdfast {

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

}  // namespace holdfast

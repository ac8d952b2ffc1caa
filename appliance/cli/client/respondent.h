// Whoever answers an operator's command: the running appliance through its control socket, or, where none runs, the
// spool itself, opened under its lock. A command that only reads gets a view of the spool, so it changes nothing on the
// disk and also works on a read-only one.
//
// As root, this process becomes the owner of the spool before it opens it, so that no file of root's is left behind;
// the key is read before that.
#pragma once

#include <sys/stat.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "appliance/base/json.h"
#include "appliance/service/config/config.h"
#include "appliance/service/control/control_client.h"
#include "appliance/service/open_spool.h"

namespace holdfast {

class Respondent {
 public:
  // `unavailable`: an appliance has the spool and does not answer. `key_file` stands in for the configuration's key,
  // where the credential is not at hand. `config` outlives it.
  static Result<std::unique_ptr<Respondent>> find(const Config& config, const std::string& key_file);
  ~Respondent();

  // Where none runs the first question opens the spool. `not_found`: there is none yet. `unavailable`: somebody else
  // has it.
  Result<Json> ask(const std::string& command, const Json& arguments);
  bool is_running() const { return running_; }
  // How many records the command with this progress token has examined. May be called by another thread during ask().
  std::uint64_t examined(std::uint64_t token) const;

 private:
  Respondent(const Config& config, std::string key_file) : config_(config), key_file_(std::move(key_file)) {}
  enum class SpoolAccess : std::uint8_t { none, view, write };
  Result<void> open_spool(SpoolAccess access);
  Result<void> take_custody();
  Result<Json> run_offline(const std::string& command, const Json& arguments);

  const Config& config_;
  const std::string key_file_;
  bool running_ = false;
  std::optional<SecretKey> key_;  // read once, before the switch to the spool's owner
  SpoolAccess access_ = SpoolAccess::none;
  std::optional<StateView> view_;
  std::optional<OpenSpool> spool_;
  bool index_rebuilt_ = false;  // in the view, after a failure
  Result<void> opened_;  // a failure to open the spool is not retried
};

// Reads the key, from `key_file` unless that is empty, and switches to the user who owns the spool. `not_found`: there
// is no spool yet.
Result<SecretKey> take_key_and_become_owner(const Config& config, const std::string& key_file);

// Root switches to the owner of that file. Any other user stays.
Result<void> become(const struct stat& owner);

// Asks the service on a new connection, because it closes idle ones. `unavailable` if it is not running.
Result<Json> ask_service(const std::string& socket, const std::string& command, const Json& arguments,
                         Nanoseconds limit = std::chrono::minutes(30));

}  // namespace holdfast

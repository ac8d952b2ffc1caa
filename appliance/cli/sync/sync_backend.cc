#include "appliance/cli/sync/sync_backend.h"

#include <utility>

#include "appliance/cli/client/sync_locks.h"
#include "appliance/cli/sync/sync_user.h"
#include "appliance/service/terminal/console.h"

namespace holdfast {
namespace {

// A service that has been gone for longer is stopped rather than restarting.
constexpr Nanoseconds kRestartWait = std::chrono::seconds(10);

}  // namespace

Result<Json> SyncBackend::ask(const std::string& command, const Json& arguments, Nanoseconds limit) {
  const Config& config = loaded_.config;
  if (local_ && spool_is_requested(config)) {
    service_seen_ = Progress::now();
    auto last = finish();
    if (!last || find_command(command).form == AnswerForm::backlog) return last;
  }
  if (local_) return local_->ask(command, arguments);
  const auto client = ControlClient::connect(config.control.socket);
  if (max_records_ > 0 && (client || service_seen_ || spool_is_requested(config)))
    return Error{ErrorKind::io, "--max-records cannot limit a running service; stop the service first"};
  if (client) {
    service_seen_ = Progress::now();
    return (*client)->ask(command, arguments, limit);
  }
  if (client.error().kind != ErrorKind::not_found) return client.error();
  const bool may_return = service_seen_ && Progress::now() - *service_seen_ < kRestartWait;
  if (may_return || loaded_.has_errors) return Error{ErrorKind::unavailable, "the service has stopped"};
  if (spool_is_requested(config)) return Error{ErrorKind::unavailable, "the service is still starting"};
  const Result<void> started = start_local();
  // The key may be a credential that only the service can read, and the service may yet return.
  if (!key_ && service_seen_)
    return Error{ErrorKind::unavailable, "the service has stopped, and " + started.error().text, started.error().code};
  if (!started) return started.error();
  return local_->ask(command, arguments);
}

Result<void> SyncBackend::start_local() {
  if (!key_) {
    auto key = take_key_and_become_service_user(loaded_, key_file_);
    if (!key) return key.error();
    key_ = std::move(*key);
    tell_unset_variables(loaded_.file, loaded_.warnings);
  }
  auto custody = open_custody(loaded_.config, *key_);
  if (!custody) return custody.error();
  local_ =
      std::make_unique<LocalDelivery>(loaded_.config, loaded_.file, std::move(*custody), only_target_, max_records_);
  return {};
}

Result<Json> SyncBackend::finish() {
  return local_ ? LocalDelivery::finish(std::move(local_)) : Json();
}

}  // namespace holdfast

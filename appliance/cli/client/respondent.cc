#include "appliance/cli/client/respondent.h"

#include <grp.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "appliance/cli/client/saved_alerts.h"
#include "appliance/cli/client/state_owner.h"
#include "appliance/service/config/key_file.h"
#include "appliance/service/control/command_progress.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/terminal/console.h"
#include "spool/fs/block_store.h"
#include "spool/spool_view.h"

namespace holdfast {
namespace {

Result<void> no_orders(const std::string&, TargetOrder) {
  return Error{ErrorKind::unavailable, "the service is not running; start it to hold, resume or kick a target"};
}

}  // namespace

Result<std::unique_ptr<Respondent>> Respondent::find(const Config& config, const std::string& key_file) {
  std::unique_ptr<Respondent> respondent(new Respondent(config, key_file));
  auto client = ControlClient::connect(config.control.socket);
  if (!client.ok() && client.error().kind != ErrorKind::not_found) return client.error();
  respondent->running_ = client.ok();
  return respondent;
}

Respondent::~Respondent() {
  if (spool_ && !view_) (void)spool_->close({std::chrono::seconds(20)});
}

Result<Json> Respondent::ask(const std::string& command, const Json& arguments) {
  if (running_) return ask_service(config_.control.socket, command, arguments);
  const Command& row = find_command(command);
  if (row.form == AnswerForm::target) return no_orders("", {}).error();
  if (row.needs_service) return Error{ErrorKind::unavailable, "the service is not running"};
  const bool writes =
      row.effect == CommandEffect::deletes ? !arguments["dry_run"].flag() : row.effect == CommandEffect::changes;
  const SpoolAccess needed = writes ? SpoolAccess::write : SpoolAccess::view;
  if (access_ < needed && opened_) opened_ = open_spool(needed);
  Result<Json> answer = run_offline(command, arguments);
  // The service would exit here, and rebuild the index at its next start.
  if (answer || (answer.error().kind != ErrorKind::io && answer.error().kind != ErrorKind::corrupt)) return answer;
  if (!view_ || !index_needs_rebuild(*view_->spool_files) || std::exchange(index_rebuilt_, true)) return answer;
  opened_ = take_custody();
  return run_offline(command, arguments);
}

Result<Json> Respondent::run_offline(const std::string& command, const Json& arguments) {
  HOLDFAST_TRY(opened_);
  // Scanning a large backlog takes long, and a starting service waits only briefly for the lock. On a full disk, a
  // command that frees space must still run.
  const bool on_records = find_command(command).area == SpoolArea::custody;
  const auto updated =
      spool_->spool().update_index(on_records ? Spool::FileScan::always : Spool::FileScan::after_rebuild);
  HOLDFAST_TRY(view_ ? updated : unless_full(updated));
  const auto status = [this] {
    ApplianceStatus idle = spool_->status();
    idle.saved_alerts = saved_target_alerts(config_);
    return idle;
  };
  return run_command(spool_->premises(status, no_orders), command, arguments);
}

std::uint64_t Respondent::examined(std::uint64_t token) const {
  if (!running_) return CommandProgress::examined(token);
  const auto answer =
      ask_service(config_.control.socket, "progress", Json::Fields{{"progress", token}}, std::chrono::seconds(1));
  return answer ? (*answer)["examined"].count() : 0;
}

Result<Json> ask_service(const std::string& socket, const std::string& command, const Json& arguments,
                         Nanoseconds limit) {
  const auto client = ControlClient::connect(socket);
  if (client) return (*client)->ask(command, arguments, limit);
  if (client.error().kind != ErrorKind::not_found) return client.error();
  return Error{ErrorKind::unavailable, "the service is not running"};
}

Result<void> become(const struct stat& owner) {
  if (::geteuid() != 0 || owner.st_uid == 0) return {};
  const gid_t group = owner.st_gid;
  if (::setgroups(1, &group) == 0 && ::setegid(group) == 0 && ::seteuid(owner.st_uid) == 0) return {};
  return Error{ErrorKind::invalid,
               std::string("cannot switch to the user who owns the files: ") + std::strerror(errno)};
}

Result<SecretKey> take_key_and_become_owner(const Config& config, const std::string& key_file) {
  const std::string directory = spool_directory(config);
  struct stat owner {};
  if (::lstat(directory.c_str(), &owner) != 0) {
    if (errno == ENOENT)
      return Error{ErrorKind::not_found,
                   "there is no spool at " + directory + " yet; start the service, or mount the disk that has it"};
    return Error{ErrorKind::invalid, "cannot access the spool at " + directory + ": " + std::strerror(errno)};
  }
  owner = trusted_spool_owner(config, owner);
  auto key = read_key(key_file.empty() ? config.key : KeyPlace{key_file, ""}, owner.st_uid);
  if (key) HOLDFAST_TRY(become(owner));
  return key;
}

Result<void> Respondent::open_spool(SpoolAccess access) {
  access_ = access;
  // Before the switch to the spool's owner, who may not be allowed to write to TMPDIR.
  std::unique_ptr<File> scratch = access == SpoolAccess::view ? open_scratch_file() : nullptr;
  if (!key_) {
    if (::access(spool_directory(config_).c_str(), F_OK) == 0)
      say("holdfast: the service is not running; reading the spool from disk");
    auto key = take_key_and_become_owner(config_, key_file_);
    if (!key) return key.error();
    key_ = std::move(*key);
  }
  spool_.reset();
  view_.reset();
  if (access == SpoolAccess::view) {
    auto view = open_state_view(config_, std::move(scratch));
    if (!view) return view.error();
    view_ = std::move(*view);
  }
  return take_custody();
}

Result<void> Respondent::take_custody() {
  spool_.reset();
  auto custody = view_ ? open_custody_in_view(config_, *key_, *view_) : open_custody(config_, *key_);
  if (!custody) return custody.error();
  spool_.emplace(config_, std::move(*custody));
  return {};
}

}  // namespace holdfast

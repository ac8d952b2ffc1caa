#include "appliance/cli/setup/add/config_change.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <iterator>

#include "appliance/base/locked_file.h"
#include "appliance/cli/setup/new_files.h"
#include "appliance/gateway/service/gateway_check.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/config/surroundings.h"
#include "appliance/service/control/control_client.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

constexpr Nanoseconds kReloadLimit = std::chrono::minutes(2);  // a reload waits for the deliveries in flight

// As `holdfast check` does.
LoadedConfig check_config_file(const std::string& file, const std::optional<ServiceUnit>& unit) {
  AnyConfig loaded = ConfigFile(file).load();
  if (loaded.ok()) {
    if (unit) loaded.config.key = key_of_service(*unit, loaded.config.key);
    Findings findings;
    const auto check_files = [&] {
      if (!loaded.gateway) return check_surroundings(loaded.config, findings);
      loaded.gateway->key = loaded.config.key;
      (void)check_gateway_environment(*loaded.gateway, findings);
    };
    unit ? void(check_as_service(*unit, file, loaded, check_files, findings)) : check_files();
    loaded.errors = findings.errors();
    std::ranges::move(findings.warnings(), std::back_inserter(loaded.warnings));
  }
  return {{}, std::move(loaded.errors), std::move(loaded.warnings), 0};
}

// Lines move, also those that a text names.
const Finding* find_same(const std::vector<Finding>& findings, const Finding& wanted) {
  const auto without_digits = [](std::string text) {
    std::erase_if(text, [](char c) { return c >= '0' && c <= '9'; });
    return text;
  };
  const auto found = std::ranges::find_if(findings, [&](const Finding& one) {
    return one.key == wanted.key && without_digits(one.text) == without_digits(wanted.text);
  });
  return found == findings.end() ? nullptr : &*found;
}

// Fails unless the file has the text `from`. It may also fail after it has replaced the file.
Result<void> exchange_text(const std::string& file, const std::string& from, const std::string& to) {
  const auto locked = LockedFile::open(file, FileKind::configuration);
  if (!locked) return locked.error();
  const auto text = locked->read(kMaxConfigBytes);
  if (!text) return text.error();
  if (*text != from) return Error{ErrorKind::unavailable, file + " was edited meanwhile; repeat the command"};
  return locked->replace(to);
}

// The file itself is replaced, so a lock on it would end before the reload. `holdfast install` takes this one too.
Result<Descriptor> lock_directory(const fs::path& directory) {
  Descriptor lock(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!lock || uninterrupted([&] { return ::flock(lock.get(), LOCK_EX); }) != 0) return file_error("lock", directory);
  return lock;
}

}  // namespace

Result<std::unique_ptr<ConfigChange>> ConfigChange::begin(const std::string& file) {
  if (const auto readable = read_config_text(file); !readable)
    return Error{ErrorKind::invalid, fmt::format("{} {}; name the configuration with -c", file, readable.error().text)};
  std::unique_ptr<ConfigChange> change(new ConfigChange(file));
  auto lock = lock_directory(fs::path(file).has_parent_path() ? fs::path(file).parent_path() : ".");
  if (!lock) return lock.error();
  change->lock_ = *std::move(lock);
  change->unit_ = unit_that_runs(file);
  if (change->unit_) adopt_unit_environment(*change->unit_, file, change->environment_);
  auto text = read_config_text(file);
  if (!text) return within(file, text.error());
  change->original_ = *std::move(text);
  change->committed_ = change->original_.text;
  change->is_gateway_ = ConfigFile(file).is_gateway();
  LoadedConfig loaded = change->parse(change->committed_);
  if (!loaded.ok())
    return within("nothing was changed", {ErrorKind::invalid, finding_text(file, loaded.errors.front())});
  change->config_ = std::move(loaded.config);
  change->socket_ = change->config_.control.socket;
  if (change->is_gateway_ && change->socket_.empty()) change->socket_ = default_gateway_socket(file);
  return change;
}

// It claims no writer's name, which a gateway takes at its reload.
LoadedConfig ConfigChange::parse(const std::string& edited) const {
  return is_gateway_ ? common_part(parse_gateway_config(edited, original_.directory, {}))
                     : parse_config(edited, original_.directory);
}

Result<void> ConfigChange::check_release() const {
  if (leaves_service_alone_) return {};
  const auto client = ControlClient::connect(socket_);
  if (!client) return client.error().kind == ErrorKind::not_found ? Result<void>() : client.error();
  // A service that does not answer now may still answer the reload.
  const Result<void> same = (*client)->check_release(std::chrono::seconds(2));
  return !same && has_code(same.error(), kOtherRelease) ? same.error() : Result<void>();
}

bool ConfigChange::leave_other_release_alone() {
  const Result<void> same = check_release();
  if (!same && has_code(same.error(), kOtherRelease)) leaves_service_alone_ = true;
  return leaves_service_alone_;
}

// The copy is beside the configuration, so that relative paths mean the same.
Result<LoadedConfig> ConfigChange::check(const std::string& edited) const {
  const LoadedConfig before = check_config_file(file_, unit_);
  const fs::path copy = fs::path(original_.directory) / ('.' + fs::path(file_).filename().string() + ".adding");
  (void)::unlink(copy.c_str());  // an interrupted run may have left it
  NewFiles temporary;
  HOLDFAST_TRY(temporary.add_file(copy, edited, 0600));
  const Descriptor from(::open(file_.c_str(), O_RDONLY | O_CLOEXEC));
  const Descriptor to(::open(copy.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
  if (!copy_file_access(from.get(), to.get())) return file_error("keep the owner and mode of", file_);
  LoadedConfig after = check_config_file(copy, unit_);
  if (const Finding* old = after.ok() ? nullptr : find_same(before.errors, after.errors.front()))
    return Error{ErrorKind::invalid, finding_text(file_, *old)};
  std::erase_if(after.warnings, [&](const Finding& one) { return find_same(before.warnings, one) != nullptr; });
  return after;
}

Result<bool> ConfigChange::commit(const std::string& edited) {
  const Result<void> replaced = exchange_text(file_, committed_, edited);
  Result<bool> reloaded = replaced ? reload() : replaced.error();
  if (reloaded) {
    committed_ = edited;
    return reloaded;
  }
  if (has_content(file_, edited)) (void)exchange_text(file_, edited, committed_);
  if (edited != committed_ && has_content(file_, edited))
    return within(file_ + " has the new settings, and could not be restored; repeat the command", reloaded.error());
  // A service that did not answer may have applied the file.
  if (replaced && reloaded.error().kind == ErrorKind::unavailable) (void)reload();
  return committed_ == original_.text ? within("nothing was changed", reloaded.error()) : reloaded.error();
}

Result<bool> ConfigChange::reload() const {
  if (leaves_service_alone_) return false;
  const auto client = ControlClient::connect(socket_);
  if (!client) return client.error().kind == ErrorKind::not_found ? Result<bool>(false) : client.error();
  const auto answer = (*client)->ask("reload", Json(), kReloadLimit);
  return answer ? Result<bool>(true) : within("the service did not reload", answer.error());
}

}  // namespace holdfast

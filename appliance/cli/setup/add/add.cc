#include "appliance/cli/setup/add/add.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "appliance/base/locked_file.h"
#include "appliance/cli/setup/init_files.h"
#include "appliance/cli/setup/next_steps.h"
#include "appliance/cli/setup/option_error.h"
#include "appliance/gateway/service/gateway_check.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/config/service_check.h"
#include "appliance/service/config/service_user.h"
#include "appliance/service/config/surroundings.h"
#include "appliance/service/control/control_client.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

constexpr Nanoseconds kReloadLimit = std::chrono::minutes(2);  // a reload waits for the deliveries in flight

// It claims no writer's name, which a gateway takes at its reload.
LoadedConfig parse_any_config(const ConfigText& text, bool is_gateway) {
  return is_gateway ? common_part(parse_gateway_config(text.text, text.directory, {}))
                    : parse_config(text.text, text.directory);
}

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

class ConfigExtender {
 public:
  ConfigExtender(const std::string& file, const ConfigText& text, const Config& config, bool is_gateway,
                 const std::optional<ServiceUnit>& unit)
      : file_(file),
        text_(text),
        config_(config),
        unit_(unit),
        socket_(is_gateway && config.control.socket.empty() ? default_gateway_socket(file) : config.control.socket) {}
  ConfigExtender(const ConfigExtender&) = delete;
  ConfigExtender& operator=(const ConfigExtender&) = delete;
  ~ConfigExtender() {
    if (!former_access_ || !has_content(file_, text_.text)) return;
    (void)set_config_access(former_access_->st_gid, former_access_->st_mode);
  }

  // Returns the new warnings. Nothing has changed for the service. Unless commit() succeeds, the destructor removes the
  // new files and restores the configuration's mode.
  Result<std::vector<Finding>> prepare(Addition& addition, const std::string& edited) {
    const auto client = ControlClient::connect(socket_);
    if (!client && client.error().kind != ErrorKind::not_found) return client.error();
    // A service that does not answer now may still answer the reload.
    const Result<void> same = client ? (*client)->check_release(std::chrono::seconds(2)) : Result<void>();
    if (!same && has_code(same.error(), kOtherRelease)) return same.error();
    const LoadedConfig before = check_config_file(file_, unit_);
    HOLDFAST_TRY(add_directories(addition.plan, addition.written, files_));
    HOLDFAST_TRY(add_access_files(addition.plan, addition.written, files_));
    HOLDFAST_TRY(give_to_service(addition));
    auto after = check_text(edited);
    if (!after) return after.error();
    if (!after->ok()) {
      const Finding* old = find_same(before.errors, after->errors.front());
      if (old == nullptr) return option_error(addition.plan, after->errors.front());
      return Error{ErrorKind::invalid, finding_text(file_, *old)};
    }
    HOLDFAST_TRY(create_streams(addition.streams));
    std::erase_if(after->warnings, [&](const Finding& one) { return find_same(before.warnings, one) != nullptr; });
    return std::move(after->warnings);
  }

  // Returns whether the service is running.
  Result<bool> commit(const std::string& edited) {
    const Result<void> replaced = exchange_text(file_, text_.text, edited);
    Result<bool> reloaded = replaced ? reload() : replaced.error();
    if (reloaded) {
      files_.keep();
      return reloaded;
    }
    if (has_content(file_, edited)) (void)exchange_text(file_, edited, text_.text);
    if (has_content(file_, edited)) {
      files_.keep();
      return within(file_ + " has the new settings, and could not be restored; repeat the command", reloaded.error());
    }
    // A service that did not answer may have applied the file.
    if (replaced && reloaded.error().kind == ErrorKind::unavailable) (void)reload();
    return within("nothing was changed", reloaded.error());
  }

  Result<bool> reload() const {
    const auto client = ControlClient::connect(socket_);
    if (!client) return client.error().kind == ErrorKind::not_found ? Result<bool>(false) : client.error();
    const auto answer = (*client)->ask("reload", Json(), kReloadLimit);
    return answer ? Result<bool>(true) : within("the service did not reload", answer.error());
  }

 private:
  // Beside the configuration, so that relative paths mean the same.
  Result<LoadedConfig> check_text(const std::string& edited) const {
    const fs::path copy = fs::path(text_.directory) / ('.' + fs::path(file_).filename().string() + ".adding");
    (void)::unlink(copy.c_str());  // an interrupted run may have left it
    NewFiles temporary;
    HOLDFAST_TRY(temporary.add_file(copy, edited, 0600));
    const Descriptor from(::open(file_.c_str(), O_RDONLY | O_CLOEXEC));
    const Descriptor to(::open(copy.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
    if (!copy_file_access(from.get(), to.get())) return file_error("keep the owner and mode of", file_);
    return check_config_file(copy, unit_);
  }

  // A unit's user reads secrets as a member of its group. Any other service runs as the owner of its state.
  Result<void> give_to_service(const Addition& addition) {
    if (::geteuid() != 0) return hide_config(addition.plan, std::nullopt);
    struct stat owner{};
    if (::stat(config_.appliance.state_dir.c_str(), &owner) != 0 && ::stat(file_.c_str(), &owner) != 0)
      return file_error("inspect", file_);
    const std::optional<ServiceUser> user = unit_ ? user_of_unit(*unit_) : std::nullopt;
    const uid_t user_id = user ? user->id : owner.st_uid;
    const gid_t group = user ? user->group : owner.st_gid;
    const InitPlan& plan = addition.plan;
    for (const std::string& name : access_file_names(plan, addition.written)) {
      // One that existed is either in use, or was left by an interrupted run.
      const bool is_new = std::ranges::count(files_.created(), plan.directory / name) > 0;
      if (!is_new && text_.text.find(name) != std::string::npos) continue;
      const mode_t secret_mode = user ? 0640 : 0600;
      HOLDFAST_TRY(set_owner_durably(plan.directory / name, user ? 0 : user_id, group,
                                     name.ends_with(".pub") ? 0644 : secret_mode));
    }
    for (const fs::path& path : files_.created()) {
      if (std::error_code ignored; !fs::is_directory(path, ignored)) continue;
      const bool is_written =
          !user || path == plan.out_directory || (path == plan.drop_directory && plan.deletes_files());
      HOLDFAST_TRY(set_owner_durably(path, is_written ? user_id : 0, is_written ? group : 0, 0755));
    }
    return hide_config(plan, user_id == 0 ? std::nullopt : std::optional(group));
  }

  // Before the secret is written. The new text inherits the mode, and the service reads it as a member of `group`.
  Result<void> hide_config(const InitPlan& plan, std::optional<gid_t> group) {
    struct stat access{};
    if (::stat(file_.c_str(), &access) != 0) return file_error("inspect", file_);
    if (!plan.may_show_secret() || (access.st_mode & S_IROTH) == 0) return {};
    former_access_ = access;
    return set_config_access(group.value_or(access.st_gid), (access.st_mode & ~mode_t{S_IRWXO}) | S_IRGRP);
  }

  Result<void> set_config_access(gid_t group, mode_t mode) const {
    std::error_code ignored;
    return set_owner_durably(fs::canonical(file_, ignored), former_access_->st_uid, group, mode & 0777);
  }

  const std::string& file_;
  const ConfigText& text_;
  const Config& config_;
  const std::optional<ServiceUnit>& unit_;
  const std::string socket_;
  NewFiles files_;
  std::optional<struct stat> former_access_;  // of the configuration, if it was changed
};

// The file itself is replaced, so a lock on it would end before the reload. `holdfast install` takes this one too.
Result<Descriptor> lock_directory(const fs::path& directory) {
  Descriptor lock(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!lock || uninterrupted([&] { return ::flock(lock.get(), LOCK_EX); }) != 0) return file_error("lock", directory);
  return lock;
}

std::string manual_text(const Addition& addition) {
  std::string text = addition.lines.substr(1);
  for (const std::string& name : access_file_names(addition.plan, addition.written))
    text += fmt::format("# Also create {}.\n", name);
  return text;
}

Error unchanged(const Error& cause) {
  return within("nothing was changed", cause);
}

}  // namespace

Result<AddReport> add_to_config(const std::string& file, AddOptions options, const std::string& program,
                                const Ask& ask) {
  const fs::path named(file);
  options.init.directory = named.has_parent_path() ? named.parent_path() : ".";
  if (const auto readable = read_config_text(file); !readable)
    return Error{ErrorKind::invalid, fmt::format("{} {}; name the configuration with -c", file, readable.error().text)};
  const auto lock = lock_directory(options.init.directory);
  if (!lock) return lock.error();
  const std::optional<ServiceUnit> unit = unit_that_runs(file);
  TemporaryEnvironment environment;
  if (unit) adopt_unit_environment(*unit, file, environment);
  const auto text = read_config_text(file);
  if (!text) return within(file, text.error());
  const bool is_gateway = ConfigFile(file).is_gateway();
  const LoadedConfig loaded = parse_any_config(*text, is_gateway);
  if (!loaded.ok()) return unchanged({ErrorKind::invalid, finding_text(file, loaded.errors.front())});

  ConfigDocument document(text->text);
  const Ask never = [](const std::string&) { return std::optional<std::string>(); };
  auto addition =
      plan_addition(options, {loaded.config, is_gateway, text->directory}, document, options.dry_run ? never : ask);
  if (!addition) return addition.error();
  if (!addition->obstacle.empty()) return AddReport{manual_text(*addition), addition->obstacle};
  const std::string edited = document.edited();
  const std::string same = file + " has these settings already.\n";
  if (options.dry_run) {
    const LoadedConfig result = parse_any_config({edited, text->directory}, is_gateway);
    if (!result.ok()) return option_error(addition->plan, result.errors.front());
    return AddReport{edited == text->text ? same : fmt::format("--- {0}\n+++ {0}\n{1}", file, document.difference())};
  }

  AddReport report;
  const bool has_spool = !is_gateway || loaded.config.takes_custody;
  if (has_spool && !options.replace.empty() && options.replace != addition->plan.target_name())
    report.heir = addition->plan.target_name();
  ConfigExtender extender(file, *text, loaded.config, is_gateway, unit);
  if (edited == text->text) {
    HOLDFAST_TRY(extender.reload());  // an interrupted run may have stopped short of it
    report.text = same;
    return report;
  }
  const auto warnings = extender.prepare(*addition, edited);
  if (!warnings) return unchanged(warnings.error());
  const auto running = extender.commit(edited);
  if (!running) return running.error();
  report.text =
      addition->summary +
      (*running ? "Reloaded the service.\n" : "The service is not running; the change applies when it starts.\n") +
      added_steps({options.init, addition->plan, addition->streams, "", *warnings, program, named.filename()},
                  addition->written);
  return report;
}

}  // namespace holdfast

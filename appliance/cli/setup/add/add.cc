#include "appliance/cli/setup/add/add.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "appliance/cli/setup/add/config_change.h"
#include "appliance/cli/setup/init_files.h"
#include "appliance/cli/setup/next_steps.h"
#include "appliance/cli/setup/option_error.h"
#include "appliance/cli/setup/target_options.h"
#include "appliance/intake/state/source_ids.h"
#include "appliance/service/config/service_unit.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

constexpr const char* kRestartSentence =
    "The service runs another release. Run `holdfast check`, and then restart the service to apply the change.\n";
constexpr const char* kSpoolSentence = "A reload cannot add a spool, so restart the gateway to apply the change.\n";

class ConfigExtender {
 public:
  ConfigExtender(const std::string& file, ConfigChange& change) : file_(file), change_(change) {}
  ConfigExtender(const ConfigExtender&) = delete;
  ConfigExtender& operator=(const ConfigExtender&) = delete;
  ~ConfigExtender() {
    if (!former_access_ || !has_content(file_, text_.text)) return;
    (void)set_config_access(former_access_->st_gid, former_access_->st_mode);
  }

  // Returns the new warnings. Nothing has changed for the service. Unless commit() succeeds, the destructor removes the
  // new files and restores the configuration's mode.
  Result<std::vector<Finding>> prepare(Addition& addition, const std::string& edited) {
    HOLDFAST_TRY(change_.check_release());
    HOLDFAST_TRY(add_directories(addition.plan, addition.written, files_));
    HOLDFAST_TRY(add_access_files(addition.plan, addition.written, files_));
    // A key that exists was left by an interrupted run, or made by the owner.
    const fs::path spool_key = addition.plan.directory / kGatewaySpoolKeyFile;
    if (addition.plan.takes_custody && !change_.has_spool() && !name_exists(spool_key))
      HOLDFAST_TRY(files_.add_key(spool_key));
    HOLDFAST_TRY(give_to_service(addition));
    auto after = change_.check(edited);
    if (!after) return after.error();
    if (!after->ok()) return option_error(addition.plan, after->errors.front());
    HOLDFAST_TRY(create_streams(addition.streams));
    return std::move(after->warnings);
  }

  // Returns whether the service is running.
  Result<bool> commit(const std::string& edited) {
    Result<bool> is_running = change_.commit(edited);
    if (is_running || has_content(file_, edited)) files_.keep();
    return is_running;
  }

 private:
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
      // A unit passes this key as a credential.
      if (!user && path.filename() == kGatewaySpoolKeyFile) HOLDFAST_TRY(set_owner_durably(path, user_id, group, 0600));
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
  ConfigChange& change_;
  const ConfigText& text_ = change_.original();
  const Config& config_ = change_.config();
  const std::optional<ServiceUnit>& unit_ = change_.unit();
  NewFiles files_;
  std::optional<struct stat> former_access_;  // of the configuration, if it was changed
};

std::string manual_text(const Addition& addition) {
  std::string text = addition.lines.substr(1);
  for (const std::string& name : access_file_names(addition.plan, addition.written))
    text += fmt::format("# Also create {}.\n", name);
  return text;
}

// A source that reads the files of a removed one gets its id, and so its positions (rule S4).
std::string inheritance_text(const Addition& addition, Config config) {
  if (!addition.written.sources || (!addition.plan.follows && !addition.plan.keeps_files)) return "";
  assign_source_ids(config.appliance.state_dir, config.sources);
  const auto source = std::ranges::find(config.sources, addition.plan.source_name(), &SourceConfig::name);
  if (source == config.sources.end() || !source_state_owners(config.appliance.state_dir).contains(source->id))
    return "";
  return fmt::format(
      "\nSource {} continues where the removed source {} stopped, and does not send again what that one has sent.\n"
      "To send it, copy the files to another directory, and repeat this command with that --from and another --name.\n",
      source->name, source->id);
}

Error unchanged(const Error& cause) {
  return within("nothing was changed", cause);
}

// For `--create-table` without a new table. Returns the first failure, if any.
Result<void> create_all_tables(const InitOptions& options, const Config& config, std::string& text) {
  Result<void> result;
  for (const TargetConfig& target : config.targets) {
    const TableReport report = set_up_tables(options, config, target.name, "", {});
    text += tables_text(report);
    if (result && !report.failure.empty())
      result = Error{ErrorKind::io, fmt::format("cannot create the tables of target {0}: {1}. `holdfast target schema "
                                                "{0}` prints their SQL for an administrator",
                                                target.name, report.failure)};
  }
  return result;
}

}  // namespace

Result<AddReport> add_to_config(const std::string& file, AddOptions options, const std::string& program,
                                const Ask& ask) {
  const fs::path named(file);
  options.init.directory = named.has_parent_path() ? named.parent_path() : ".";
  const auto begun = ConfigChange::begin(file);
  if (!begun) return begun.error();
  ConfigChange& change = **begun;
  const ConfigText& text = change.original();

  ConfigDocument document(text.text);
  const Ask never = [](const std::string&) { return std::optional<std::string>(); };
  const ExistingConfig existing{change.config(), change.is_gateway(), text.directory, change.unit().has_value()};
  auto addition = plan_addition(options, existing, document, options.dry_run ? never : ask);
  if (!addition) return addition.error();
  if (!addition->obstacle.empty()) return AddReport{manual_text(*addition), addition->obstacle};
  const InitPlan& plan = addition->plan;
  const std::string edited = document.edited();
  const auto rows = show_first_rows(addition->plan, edited);
  if (!rows) return rows.error();
  const std::string same = file + " has these settings already.\n";
  const LoadedConfig result = change.parse(edited);
  if (result.ok() && options.init.create_table && std::ranges::none_of(result.config.targets, can_create_tables))
    return Error{ErrorKind::invalid, "--create-table needs a target of the type postgres or mysql"};
  if (options.dry_run) {
    if (!result.ok()) return option_error(plan, result.errors.front());
    return AddReport{edited == text.text ? same : fmt::format("--- {0}\n+++ {0}\n{1}", file, document.difference())};
  }

  const bool needs_restart = !options.init.sample.completes.empty() && change.leave_other_release_alone();
  const bool adds_spool = plan.takes_custody && !change.has_spool();
  if (adds_spool) change.leave_service_alone();
  AddReport report;
  if (change.has_spool() && !options.replace.empty() && options.replace != plan.target_name())
    report.heir = plan.target_name();
  if (edited == text.text) {
    if (options.init.create_table) HOLDFAST_TRY(create_all_tables(options.init, result.config, report.text));
    HOLDFAST_TRY(change.reload());  // an interrupted run may have stopped short of it
    if (report.text.empty()) report.text = same;
    return report;
  }
  const std::string inheritance = result.ok() ? inheritance_text(*addition, result.config) : "";
  ConfigExtender extender(file, change);
  const auto warnings = extender.prepare(*addition, edited);
  if (!warnings) return unchanged(warnings.error());
  // The tables come before the reload, so that the service never misses them.
  TableReport tables;
  if (!plan.table.empty() && (addition->written.target || addition->written.table)) {
    tables = set_up_tables(options.init, result.config, plan.target_name(), plan.extends_target ? plan.table : "", ask);
  } else if (options.init.create_table) {
    const Result<void> created = create_all_tables(options.init, result.config, addition->summary);
    if (!created) addition->summary += warning_line(created.error().text);
  }
  const auto running = extender.commit(edited);
  if (!running) return running.error();
  const char* effect = adds_spool ? kSpoolSentence : needs_restart ? kRestartSentence : reload_sentence(*running);
  report.text = addition->summary + effect +
                added_steps({options.init, plan, addition->streams, "", *warnings, program, named.filename(), tables},
                            addition->written);
  report.text += *rows + inheritance;
  return report;
}

}  // namespace holdfast

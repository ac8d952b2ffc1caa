#include "appliance/cli/install/install.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <pwd.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "appliance/base/quoting.h"
#include "appliance/base/state_marker.h"
#include "appliance/cli/install/service_plan.h"
#include "appliance/cli/setup/init_plan.h"
#include "appliance/cli/setup/new_files.h"
#include "appliance/cli/setup/state_entries.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/control/control_client.h"
#include "spool/fs/file_system.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

constexpr const char* kPackagedConfig = "/usr/share/holdfast/holdfast.toml";

using FirstCopies = std::map<std::pair<dev_t, ino_t>, fs::path>;

bool keeps_synced_data(const fs::path& directory) {
  const auto disk = open_posix_file_system(directory / ".");
  const auto space = disk ? (*disk)->space() : disk.error();
  return space && space->safe;
}

// The records of a pack are names of one file, so each pair of files is read once.
using ComparedInodes = std::set<std::pair<ino_t, ino_t>>;

bool have_same_content(const fs::path& one, const fs::path& other) {
  std::ifstream first(one, std::ios::binary), second(other, std::ios::binary);
  using Characters = std::istreambuf_iterator<char>;
  return first && second && std::equal(Characters(first), Characters(), Characters(second), Characters());
}

bool is_copied_whole(const fs::path& original, const fs::path& copy, ComparedInodes& compared) {
  struct stat from{};
  struct stat to{};
  if (::lstat(original.c_str(), &from) != 0) return false;
  if (S_ISSOCK(from.st_mode) || original.filename() == "control.path") return true;  // neither is copied
  if (::lstat(copy.c_str(), &to) != 0 || (from.st_dev == to.st_dev && from.st_ino == to.st_ino)) return false;
  if (S_ISREG(from.st_mode))
    return (from.st_nlink > 1 && !compared.emplace(from.st_ino, to.st_ino).second) || have_same_content(original, copy);
  if (!S_ISDIR(from.st_mode)) return false;
  std::error_code error;
  for (fs::directory_iterator entry(original, error), end; !error && entry != end; entry.increment(error)) {
    if (!is_copied_whole(entry->path(), copy / entry->path().filename(), compared)) return false;
  }
  return !error;
}

// The keys and the state that stay in a trial's directory after `holdfast install` has copied them. They would let
// anyone with that directory read records or act as the device, and no later deletion would reach them.
//
// The trial's private keys and holdfast's entries of its state directory, if the service has each byte of them on a
// file system that keeps synced data. Otherwise nothing. Call it once the copies are synced, and before the service can
// start.
std::vector<fs::path> proven_trial_copies(const ServicePlan& plan) {
  // A device's and a gateway's trial in one directory share their state directory.
  const bool is_shared =
      name_exists(fs::path(plan.trial_file).replace_filename(plan.is_gateway ? kInitConfigFile : kGatewayConfigFile));
  const bool has_state = plan.moves_state && name_exists(plan.trial_state);
  if (is_shared || !keeps_synced_data(kServiceConfigDirectory) || (has_state && !keeps_synced_data(plan.unit_state)))
    return {};
  std::vector<fs::path> copies;
  ComparedInodes compared;
  std::error_code error;
  auto entry = has_state ? fs::directory_iterator(plan.trial_state, error) : fs::directory_iterator();
  for (; !error && entry != fs::directory_iterator(); entry.increment(error)) {
    if (find_state_entry(entry->path().filename()) == nullptr) continue;
    if (!is_copied_whole(entry->path(), plan.unit_state / entry->path().filename(), compared)) return {};
    copies.push_back(entry->path());
  }
  for (const ServiceFile& file : plan.files) {
    if (!file.is_trials_key) continue;
    if (!is_copied_whole(file.from, fs::path(kServiceConfigDirectory) / file.name, compared)) return {};
    copies.push_back(file.from);
  }
  return error ? std::vector<fs::path>() : copies;
}

Error state_copy_error(const fs::path& from, const std::string& why) {
  return {ErrorKind::io, fmt::format("cannot copy {}: {}", from.string(), why)};
}

Result<void> copy_state_entry(const fs::path& from, const fs::path& to, uid_t user, gid_t group, FirstCopies& copies) {
  struct stat facts{};
  if (::lstat(from.c_str(), &facts) != 0) return state_copy_error(from, std::strerror(errno));
  if (S_ISSOCK(facts.st_mode)) return {};
  const bool is_directory = S_ISDIR(facts.st_mode);
  if (!is_directory && !S_ISREG(facts.st_mode))
    return state_copy_error(from, "it is a symbolic link or a special file; replace it with the real one");
  std::error_code error;
  const FirstCopies::key_type inode(facts.st_dev, facts.st_ino);
  if (is_directory) {
    fs::create_directory(to, error);
  } else if (const auto first = copies.find(inode); first != copies.end()) {
    fs::create_hard_link(first->second, to, error);
  } else {
    fs::copy_file(from, to, error);
    if (facts.st_nlink > 1) copies.emplace(inode, to);
  }
  if (error) return state_copy_error(from, error.message());
  const std::array<timespec, 2> times{facts.st_atim, facts.st_mtim};
  if (::chmod(to.c_str(), is_directory ? 0700 : 0600) != 0 || ::utimensat(AT_FDCWD, to.c_str(), times.data(), 0) != 0 ||
      ::chown(to.c_str(), user, group) != 0)
    return state_copy_error(from, std::strerror(errno));
  return {};
}

// Copies a state directory for another user. The copy keeps hard links, because the records of a pack share one file.
// `to` is an empty directory, and nothing may write to `from` meanwhile. Does not sync. After an error, `to` holds a
// part of the copy.
Result<void> copy_state(const fs::path& from, const fs::path& to, uid_t user, gid_t group) {
  FirstCopies copies;
  std::error_code error;
  for (fs::recursive_directory_iterator entry(from, error), end; !error && entry != end; entry.increment(error)) {
    const fs::path name = entry->path().lexically_relative(from);
    // One belongs to the file system, and the other names the old control socket.
    if (name == "lost+found" || name.filename() == "control.path") {
      entry.disable_recursion_pending();
      continue;
    }
    HOLDFAST_TRY(copy_state_entry(entry->path(), to / name, user, group, copies));
  }
  if (error) return state_copy_error(from, error.message());
  return {};
}

bool is_same_place(const fs::path& one, const fs::path& other) {
  std::error_code ignored;
  return fs::equivalent(one, other, ignored);
}

Result<std::vector<std::string>> names_below(const fs::path& directory) {
  std::vector<std::string> names;
  std::error_code error;
  for (fs::directory_iterator entry(directory, error), end; !error && entry != end; entry.increment(error))
    names.push_back(entry->path().filename().string());
  if (error) return Error{ErrorKind::io, fmt::format("cannot list {}: {}", directory.string(), error.message())};
  return names;
}

Result<void> set_access_of(const fs::path& path, uid_t user, gid_t group, mode_t mode) {
  if (::chown(path.c_str(), user, group) != 0 || ::chmod(path.c_str(), mode) != 0)
    return file_error("set the owner of", path);
  return {};
}

// One call covers the data, owners and names of any number of files.
Result<void> sync_disk_of(const fs::path& directory) {
  const Descriptor opened(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!opened || ::syncfs(opened.get()) != 0) return file_error("sync", directory);
  return {};
}

Result<void> rename_entry(const fs::path& from, const fs::path& to) {
  if (std::rename(from.c_str(), to.c_str()) != 0) return file_error("create", to);
  return {};
}

Result<void> rename_durably(const fs::path& from, const fs::path& to) {
  HOLDFAST_TRY(rename_entry(from, to));
  return sync_disk_of(to.parent_path());
}

// The descriptor is invalid if there is no such file.
Result<Descriptor> lock_if_present(const fs::path& path, const std::string& if_held) {
  Descriptor lock(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  if (!lock && errno != ENOENT) return file_error("open", path);
  if (!lock || ::flock(lock.get(), LOCK_EX | LOCK_NB) == 0) return lock;
  if (errno != EWOULDBLOCK) return file_error("lock", path);
  return Error{ErrorKind::unavailable, if_held};
}

class ServiceInstaller {
 public:
  ServiceInstaller(const ServicePlan& plan, uid_t user, gid_t group) : plan_(plan), user_(user), group_(group) {}
  ServiceInstaller(const ServiceInstaller&) = delete;
  ServiceInstaller& operator=(const ServiceInstaller&) = delete;
  ~ServiceInstaller() {
    std::error_code ignored;
    for (const fs::path& directory : staging_) fs::remove_all(directory, ignored);
    for (const auto& [directory, before] : handed_over_)
      (void)set_access_of(directory, before.st_uid, before.st_gid, before.st_mode & 07777);
  }

  // Whatever this does, the destructor takes back.
  Result<void> prepare(const CheckConfig& is_valid) {
    HOLDFAST_TRY(take_locks());
    HOLDFAST_TRY(check_no_file_is_replaced());
    HOLDFAST_TRY(stage_files());
    HOLDFAST_TRY(check_no_other_service());
    HOLDFAST_TRY(hand_over_directories());
    if (!is_valid((staged_files_ / plan_.config_name()).string()))
      return Error{ErrorKind::invalid,
                   "the service could not use this configuration; correct the lines named above in " +
                       plan_.trial_file.string()};
    if (has_state_to_move() && !spool_has_arrived_) HOLDFAST_TRY(stage_state());
    return sync_disk_of(directory_);
  }

  Result<void> commit() {
    const std::string trial = plan_.trial_file.string();
    if (!plan_.resumes) HOLDFAST_TRY(rename_durably(trial, trial + kInstallingSuffix));
    created_.keep();
    handed_over_.clear();
    for (const ServiceFile& file : plan_.files)
      HOLDFAST_TRY(rename_entry(staged_files_ / file.name, directory_ / file.name));
    if (has_state_to_move() && !spool_has_arrived_) HOLDFAST_TRY(commit_state());
    if (spool_has_arrived_) staging_.push_back(staged_state_);  // the interrupted run may have left it
    HOLDFAST_TRY(keep_old_config());
    HOLDFAST_TRY(mark_state(config_file_, plan_.moves_state ? plan_.unit_state : plan_.trial_state, user_, group_));
    HOLDFAST_TRY(sync_disk_of(directory_));
    const std::vector<fs::path> copies = proven_trial_copies(plan_);
    HOLDFAST_TRY(rename_durably(staged_files_ / plan_.config_name(), config_file_));
    HOLDFAST_TRY(rename_durably(trial + kInstallingSuffix, trial + kInstalledSuffix));
    (void)::unlink(spool_mark_.c_str());
    trial_is_cleared_ = !copies.empty() && std::ranges::all_of(copies, [](const fs::path& copy) {
      std::error_code error;
      fs::remove_all(copy, error);
      return !error;
    });
    return {};
  }

  InstalledService result() const {
    std::vector<std::string> names{plan_.config_name()};
    for (const ServiceFile& file : plan_.files) names.push_back(shell_word(file.name));
    std::string text = fmt::format("Installed {} in {}.\n", fmt::join(names, ", "), directory_.string());
    if (!old_config_.empty()) text += fmt::format("Kept the previous configuration as {}.\n", old_config_);
    if (has_state_to_move())
      text +=
          fmt::format("Copied the state{} to {}.\n",
                      plan_.is_gateway && !spool_lock_ ? "" : ", with all pending records,", plan_.unit_state.string());
    for (const std::string& note : plan_.notes) text.append(note).push_back('\n');
    text += fmt::format("Renamed the trial's configuration to {}. Never run the trial again.\n",
                        shell_word(plan_.trial_file.string() + kInstalledSuffix));
    text += trial_is_cleared_ ? "Removed the trial's copy of the keys and the state.\n"
                              : "The trial's copy of the keys and the state stays. Remove it once the service runs.\n";
    text += fmt::format("Back up the keys in {} on another machine.\n", directory_.string());
    return {plan_.unit(), config_file_.string(), text};
  }

 private:
  bool has_state_to_move() const { return plan_.moves_state && name_exists(plan_.trial_state); }

  Result<void> take_locks() {
    HOLDFAST_TRY(created_.add_directory(directory_));
    auto own = lock_if_present(directory_, "another `holdfast install` is running; wait for it to finish");
    if (!own) return own.error();
    install_lock_ = std::move(*own);
    const std::string running = "the trial is still running; stop it first";
    if (plan_.is_gateway && ControlClient::connect(plan_.trial_socket).ok())
      return Error{ErrorKind::unavailable, running};
    auto spool = lock_if_present(plan_.trial_state / lock_name_, running);
    if (!spool) return spool.error();
    spool_lock_ = std::move(*spool);
    if (!plan_.resumes || is_same_place(plan_.unit_state, plan_.trial_state)) return {};
    auto copy = lock_if_present(plan_.unit_state / lock_name_,
                                "the service is running; stop it first with `systemctl stop " + plan_.unit() + '`');
    if (!copy) return copy.error();
    copy_lock_ = std::move(*copy);
    spool_has_arrived_ = is_same_place(spool_mark_, plan_.unit_state / lock_name_);
    return {};
  }

  static Error in_the_way(const fs::path& path) {
    return {ErrorKind::exists, path.string() +
                                   " already exists and will not be replaced; if no service or spool needs "
                                   "it, move it away"};
  }

  Result<void> check_no_file_is_replaced() const {
    for (const ServiceFile& file : plan_.files) {
      const fs::path path = directory_ / file.name;
      if (name_exists(path) && !have_same_content(path, file.from)) return in_the_way(path);
      // The unit would pass the sealed key instead.
      if (const fs::path sealed = path.string() + ".cred"; name_exists(sealed)) return in_the_way(sealed);
    }
    return {};
  }

  // With a new configuration, the records in another spool would never be delivered.
  // An enabled service may also have created one since an interrupted run.
  Result<void> check_no_other_service() const {
    // The configuration arrives last. A spool that the service has created with it displaces none of the trial's.
    const bool config_has_arrived =
        plan_.resumes && have_same_content(config_file_, staged_files_ / plan_.config_name());
    if (config_has_arrived && !name_exists(plan_.trial_state / plan_.spool())) return {};
    if (plan_.is_gateway && !config_has_arrived && name_exists(config_file_)) return in_the_way(config_file_);
    const fs::path configured =
        plan_.is_gateway ? plan_.unit_state : fs::path(load_config(config_file_.string()).config.appliance.state_dir);
    for (const fs::path& state : {plan_.unit_state, configured}) {
      if (!name_exists(state / plan_.spool()) || is_same_place(state, plan_.trial_state)) continue;
      if (spool_has_arrived_ && is_same_place(state, plan_.unit_state)) continue;
      return Error{ErrorKind::exists,
                   fmt::format("the service has a spool already, in {}; edit {} instead, or let the service deliver "
                               "its records, stop it, and move that directory's content away",
                               state.string(), config_file_.string())};
    }
    if (!has_state_to_move() || spool_has_arrived_) return {};
    const auto names = names_below(plan_.trial_state);
    if (!names) return names.error();
    for (const std::string& name : *names) {
      const fs::path path = plan_.unit_state / name;
      if (name == "lost+found" || !name_exists(path)) continue;
      std::error_code ignored;
      const bool is_own_copy =
          plan_.resumes && (fs::is_directory(path, ignored) || have_same_content(path, plan_.trial_state / name));
      if (!is_own_copy) return in_the_way(path);
    }
    return {};
  }

  // An interrupted run may have left one.
  Result<void> make_staging(const fs::path& directory, mode_t mode) {
    std::error_code ignored;
    fs::remove_all(directory, ignored);
    if (::mkdir(directory.c_str(), 0700) != 0) return file_error("create", directory);
    staging_.push_back(directory);
    return set_access_of(directory, 0, group_, mode);
  }

  Result<void> stage_files() {
    HOLDFAST_TRY(make_staging(staged_files_, 0750));
    for (const ServiceFile& file : plan_.files) {
      if (std::error_code error; !fs::copy_file(file.from, staged_files_ / file.name, error))
        return Error{ErrorKind::io, fmt::format("cannot copy {}: {}", file.from.string(), error.message())};
      HOLDFAST_TRY(set_access_of(staged_files_ / file.name, 0, group_, file.mode));
    }
    const fs::path config = staged_files_ / plan_.config_name();
    HOLDFAST_TRY(created_.add_file(config, plan_.config_text, 0600));
    HOLDFAST_TRY(set_access_of(config, 0, group_, plan_.config_mode));
    return verify_service_paths(plan_, config);
  }

  Result<void> hand_over_directories() {
    for (const fs::path& directory : plan_.own_directories) {
      HOLDFAST_TRY(created_.add_directory(directory));
      struct stat before{};
      if (::stat(directory.c_str(), &before) != 0) return file_error("inspect", directory);
      if (before.st_uid == user_) continue;
      handed_over_.emplace_back(directory, before);
      // Readers may depend on the group.
      HOLDFAST_TRY(set_access_of(directory, user_, before.st_gid, (before.st_mode & 07777) | S_IRWXU));
      HOLDFAST_TRY(sync_disk_of(directory));
    }
    return {};
  }

  // Inside the unit's directory, which may be a disk of its own.
  Result<void> stage_state() {
    HOLDFAST_TRY(created_.add_directory(plan_.unit_state));
    HOLDFAST_TRY(make_staging(staged_state_, 0700));
    HOLDFAST_TRY(copy_state(plan_.trial_state, staged_state_, user_, group_));
    return sync_disk_of(staged_state_);
  }

  // Each entry arrives whole, so one that exists is from the interrupted run. The spool comes last, because
  // whoever finds it takes the rest for granted. If the service has created a spool just now, the rename fails.
  Result<void> commit_state() const {
    HOLDFAST_TRY(set_access_of(plan_.unit_state, user_, group_, 0700));
    if (name_exists(staged_state_ / lock_name_)) {
      (void)::unlink(spool_mark_.c_str());
      if (::link((staged_state_ / lock_name_).c_str(), spool_mark_.c_str()) != 0)
        return file_error("create", spool_mark_);
      HOLDFAST_TRY(sync_disk_of(plan_.unit_state));
    }
    auto names = names_below(staged_state_);
    if (!names) return names.error();
    const std::string spool = plan_.spool_entry();
    std::partition(names->begin(), names->end(), [&](const std::string& name) { return name != spool; });
    for (const std::string& name : *names) {
      if (name == spool || !name_exists(plan_.unit_state / name))
        HOLDFAST_TRY(rename_durably(staged_state_ / name, plan_.unit_state / name));
    }
    return sync_disk_of(plan_.unit_state);
  }

  Result<void> keep_old_config() {
    if (!name_exists(config_file_) || have_same_content(config_file_, kPackagedConfig) ||
        have_same_content(config_file_, staged_files_ / plan_.config_name()))
      return {};
    old_config_ = config_file_.string() + ".old";
    for (int number = 2; name_exists(old_config_); ++number)
      old_config_ = fmt::format("{}.old.{}", config_file_.string(), number);
    return rename_entry(config_file_, old_config_);
  }

  const ServicePlan& plan_;
  const uid_t user_;
  const gid_t group_;
  const fs::path directory_ = kServiceConfigDirectory;
  const fs::path config_file_ = directory_ / plan_.config_name();
  const fs::path staged_files_ = directory_ / kInstallingSuffix;
  const fs::path staged_state_ = plan_.unit_state / kInstallingSuffix;
  // A hard link to the copy's lock file. It identifies the copy after an interruption, even if the service has used it.
  const fs::path spool_mark_ = plan_.unit_state / ".installing-spool";
  const std::string lock_name_ = plan_.spool() + "/LOCK";
  bool spool_has_arrived_ = false, trial_is_cleared_ = false;
  Descriptor install_lock_, spool_lock_, copy_lock_;
  NewFiles created_;
  std::vector<fs::path> staging_;
  std::vector<std::pair<fs::path, struct stat>> handed_over_;
  std::string old_config_;
};

}  // namespace

Result<InstalledService> install_service(const std::string& trial, const CheckConfig& is_valid) {
  if (::geteuid() != 0) return Error{ErrorKind::invalid, "only root can install the service; use sudo"};
  const passwd* account = ::getpwnam(kInstalledUser);
  if (account == nullptr)
    return Error{ErrorKind::invalid,
                 "there is no user holdfast; install the package, which also provides the units. For the "
                 "portable build, follow \"As a service\" in its README.md"};
  const uid_t user = account->pw_uid;
  const gid_t group = account->pw_gid;
  ::umask(022);  // the service must be able to enter new parent directories
  const auto plan = plan_service(trial);
  if (!plan) return within("nothing was changed", plan.error());
  ServiceInstaller installer(*plan, user, group);
  if (const auto ready = installer.prepare(is_valid); !ready) return within("nothing was changed", ready.error());
  if (const auto done = installer.commit(); !done)
    return within("the installation is unfinished; repeat the command to finish it", done.error());
  return installer.result();
}

}  // namespace holdfast

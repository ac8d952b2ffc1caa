// Commands for the spool's encryption key, and for the key pairs of devices and gateways.
#include <fmt/format.h>
#include <grp.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <memory>
#include <string>

#include "appliance/base/locked_file.h"
#include "appliance/base/systemd.h"
#include "appliance/cli/client/session.h"
#include "appliance/cli/client/state_owner.h"
#include "appliance/cli/client/verbs.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/key_file.h"
#include "appliance/service/config/service_unit.h"
#include "appliance/service/control/control_client.h"
#include "appliance/service/terminal/console.h"
#include "spool/fs/path.h"
#include "spool/fs/posix_path.h"
#include "spool/fs/transient_path.h"
#include "spool/key_rotation.h"
#include "spool/stored_facts.h"

namespace holdfast {
namespace {

constexpr const char* kManualRotation =
    "make a key with `holdfast keygen`, then use --prepare and --finish (see `holdfast key rotate --help`)";

struct RotatedKey {
  std::string previous_id, id;
  std::string path;  // of the key file that was replaced, if any
};

Error rotation_system_error(const std::string& what) {
  return {ErrorKind::invalid, "cannot " + what + ": " + std::strerror(errno)};
}

// The spool, and the user who must own whatever is written there.
class SpoolToRotate {
 public:
  static Result<SpoolToRotate> find(const Config& config) {
    if (ControlClient::connect(config.control.socket).ok())
      return Error{
          ErrorKind::unavailable,
          fmt::format("the service is running; stop it (`systemctl stop {}`), rotate the key, then start it again",
                      config.takes_custody ? "holdfast-gateway" : "holdfast")};
    const std::string directory = spool_directory(config);
    SpoolToRotate spool;
    if (::lstat(directory.c_str(), &spool.owner_) != 0) {
      if (errno != ENOENT) return rotation_system_error("access the spool at " + directory);
      return Error{ErrorKind::not_found,
                   "spool not found at " + directory + "; before the first start, simply replace the key file"};
    }
    spool.owner_ = trusted_spool_owner(config, spool.owner_);
    auto files = open_posix_file_system(directory);
    if (!files) return files.error();
    spool.files_ = std::move(*files);
    auto state = open_state_directory(config.appliance.state_dir);
    if (!state && ::access((config.appliance.state_dir + '/' + kSpareManifestFile).c_str(), F_OK) == 0)
      return state.error();
    if (state) spool.state_ = std::move(*state);
    return spool;
  }

  FileSystem& files() const { return *files_; }
  FileSystem* state() const { return state_.get(); }
  Result<SecretKey> read_key_file(const std::string& path) const { return read_key({path, ""}, owner_.st_uid); }

  // Root acts as the spool's owner, so that the service can read the new manifest.
  Result<void> act_as_owner() const {
    if (!as_root_ || owner_.st_uid == 0) return {};
    if (::setgroups(1, &owner_.st_gid) == 0 && ::setegid(owner_.st_gid) == 0 && ::seteuid(owner_.st_uid) == 0)
      return {};
    return rotation_system_error("switch to the user who owns the spool");
  }
  Result<void> act_as_caller() const {
    if (!as_root_ || ::seteuid(0) == 0) return {};
    return rotation_system_error("switch back to root");
  }

 private:
  std::unique_ptr<FileSystem> files_, state_;
  struct stat owner_{};
  bool as_root_ = ::geteuid() == 0;
};

bool is_present(const std::string& path) {
  return ::access(path.c_str(), F_OK) == 0 || errno != ENOENT;
}

// The file from which the service gets its key.
Result<std::string> installed_key_file(const Config& config, const CommonOptions& common) {
  if (config.key.credential.empty()) return config.key.file;
  const std::string plain = credential_file(config, common.config);
  if (is_present(plain + ".cred"))
    return Error{ErrorKind::invalid, fmt::format("the key is sealed in {}.cred, which holdfast cannot replace; {}",
                                                 plain, kManualRotation)};
  if (!is_present(plain))
    return Error{ErrorKind::invalid, fmt::format("the credential {} does not come from {}, so holdfast cannot replace "
                                                 "it; {}",
                                                 config.key.credential, plain, kManualRotation)};
  return plain;
}

Result<RotatedKey> rotate_installed_key(const SpoolToRotate& spool, const Config& config, const CommonOptions& common,
                                        const SecretKey& next) {
  const auto path = installed_key_file(config, common);
  if (!path) return path.error();
  const auto current = spool.read_key_file(*path);
  if (!current) return current.error();
  if (!common.key_file.empty()) {
    const auto given = spool.read_key_file(common.key_file);
    if (!given) return given.error();
    if (given->id() != current->id())
      return Error{ErrorKind::invalid, fmt::format("{} differs from the configured key, {}; omit --key-file, or {}",
                                                   common.key_file, *path, kManualRotation)};
  }

  std::error_code unresolved;
  const std::filesystem::path real = std::filesystem::canonical(*path, unresolved);
  struct stat original{};
  if (::stat(real.c_str(), &original) != 0 || ::access(real.parent_path().c_str(), W_OK) != 0) {
    Error error = rotation_system_error("replace " + *path);
    error.text += fmt::format("; run as root, or {}", kManualRotation);
    return error;
  }
  const auto directory = open_posix_file_system(real.parent_path());
  if (!directory) return directory.error();

  const auto install = [&]() -> Result<void> {
    HOLDFAST_TRY(spool.act_as_caller());
    const auto replaced = replace_key_file(**directory, real.filename(), next, [&](const std::string& temporary) {
      const bool is_root = ::geteuid() == 0;
      return set_owner_and_mode(real.parent_path() / temporary, is_root ? original.st_uid : -1U,
                                is_root ? original.st_gid : -1U, original.st_mode & 0777U);
    });
    if (!replaced)
      return Error{
          replaced.error().kind,
          fmt::format("cannot replace {}: {}; it still opens the spool. Fix the cause and run the command again", *path,
                      replaced.error().text)};
    return spool.act_as_owner();
  };
  HOLDFAST_TRY(spool.act_as_owner());
  HOLDFAST_TRY(rotate_key(spool.files(), *current, next, install, spool.state()));
  return RotatedKey{current->id(), next.id(), *path};
}

Result<RotatedKey> prepare_rotation(const SpoolToRotate& spool, const Config& config, const CommonOptions& common,
                                    const SecretKey& next) {
  const std::string& path = common.key_file.empty() ? config.key.file : common.key_file;
  if (path.empty())
    return Error{ErrorKind::invalid, "the current key is a systemd credential; pass a copy with --key-file"};
  const auto current = spool.read_key_file(path);
  if (!current) return current.error();
  HOLDFAST_TRY(spool.act_as_owner());
  HOLDFAST_TRY(begin_key_rotation(spool.files(), *current, next, spool.state()));
  return RotatedKey{current->id(), next.id(), ""};
}

Result<RotatedKey> finish_rotation(const SpoolToRotate& spool, const Config& config, const CommonOptions& common) {
  const auto key = spool.read_key_file(common.key_file);
  if (!key) return key.error();
  if (const auto path = installed_key_file(config, common)) {
    const auto installed = spool.read_key_file(*path);
    if (!installed) return within("cannot verify that the new key is installed", installed.error());
    if (installed->id() != key->id())
      return Error{ErrorKind::invalid, fmt::format("{} holds key {}, which would no longer open the spool; install key "
                                                   "{} first",
                                                   *path, installed->id(), key->id())};
  }
  // The operator's tools may not have synced the key that they installed (R93).
  ::sync();
  HOLDFAST_TRY(spool.act_as_owner());
  HOLDFAST_TRY(finish_key_rotation(spool.files(), *key, spool.state()));
  return RotatedKey{"", key->id(), ""};
}

struct KeyRotateOptions {
  std::string new_key_file;  // empty: a key is generated
  bool prepare = false;      // stop before the new key would be installed
  bool finish = false;       // start after the operator has installed it
};

Result<RotatedKey> perform_rotation(const Config& config, const CommonOptions& common,
                                    const KeyRotateOptions& options) {
  const auto spool = SpoolToRotate::find(config);
  if (!spool) return spool.error();
  if (options.finish) return finish_rotation(*spool, config, common);
  const Result<SecretKey> next = options.new_key_file.empty() ? Result<SecretKey>(SecretKey::random())
                                                              : spool->read_key_file(options.new_key_file);
  if (!next) return next.error();
  return options.prepare ? prepare_rotation(*spool, config, common, *next)
                         : rotate_installed_key(*spool, config, common, *next);
}

std::string rotation_advice(const RotatedKey& key, const KeyRotateOptions& options) {
  if (options.prepare)
    return fmt::format(
        "Keys {} and {} now both open the spool. Back up the new key and install it, then run:\n"
        "  holdfast key rotate --finish --key-file {}",
        key.previous_id, key.id, options.new_key_file);
  if (options.finish) return fmt::format("Only key {} opens the spool now. Start the service.", key.id);
  if (key.previous_id == key.id)
    return fmt::format("{} already held this key. No other key opens the spool now.", key.path);
  return fmt::format(
      "{} holds the new key. Back it up off this device, labelled with its key id.\n"
      "The previous key, {}, and your backups of it no longer open the spool. Start the service.",
      key.path, key.previous_id);
}

// `holdfast key rotate`: finds the key file that the service reads, and runs spool/key_rotation.h on it.
// Returns the exit code.
int run_key_rotate(const CommonOptions& common, const KeyRotateOptions& options) {
  const auto config = good_config(common.config, ConfigFile(common.config).load_with_spool());
  if (!config) return kExitUsage;
  if (!guard_secrets()) return kExitTemporary;
  const auto key = perform_rotation(*config, common, options);
  if (!key) return fail(key.error(), exit_code(key.error()));
  tell_journal(
      fmt::format("key rotation {} key_id={} uid={}", options.prepare ? "prepared" : "finished", key->id, ::getuid()));
  Json answer = Json::Fields{{"key_id", key->id}, {"finished", !options.prepare}};
  if (!key->previous_id.empty()) answer.set("previous_key_id", key->previous_id);
  if (!key->path.empty()) answer.set("path", key->path);
  put(common.json ? pretty_json_text(answer) + '\n' : fmt::format("key id {}\n", key->id));
  say(rotation_advice(*key, options));
  return kExitGood;
}

int keygen(const std::string& path, bool json) {
  if (!guard_secrets()) return kExitTemporary;
  const auto id = make_key_file(path);
  if (!id) return fail(id.error(), kExitFailed);
  const Json answer = Json::Fields{{"key_id", *id}, {"path", path}};
  put(json ? pretty_json_text(answer) + '\n' : fmt::format("key id {}\n", *id));
  say(
      fmt::format("The spool cannot be decrypted without {}, and a lost key cannot be recreated.\n"
                  "Back it up off this device, labelled with its key id.\n"
                  "If the key is on the same disk as the spool, anyone who steals the disk can read the data.",
                  path));
  return kExitGood;
}

// The service reads a key pair itself, as a member of its group. The spool's key reaches it as a credential instead.
std::optional<ServiceUser> service_user_for_key(const std::string& path) {
  if (::geteuid() != 0) return std::nullopt;
  std::error_code error;
  const std::string absolute = std::filesystem::absolute(path, error);
  for (const ServiceUnit& unit : installed_units()) {
    const std::string directory = parent_path(unit.config_file());
    if (!directory.empty() && resolves_into(absolute, directory)) return user_of_unit(unit);
  }
  return std::nullopt;
}

void share_key_with_group(const std::string& path, mode_t mode, const ServiceUser& user) {
  if (const auto set = set_owner_and_mode(path, 0, user.group, mode); !set)
    say(fmt::format("holdfast: {}; the service needs to read it as the group {}", set.error().text, user.group_name));
}

int keygen_pair(const std::string& path, bool json) {
  if (!guard_secrets()) return kExitTemporary;
  const auto key = make_key_pair_files(path);
  if (!key) return fail(key.error(), kExitFailed);
  if (const auto user = service_user_for_key(path)) {
    share_key_with_group(path, 0640, *user);
    share_key_with_group(path + ".pub", 0644, *user);
  }
  const Json answer = Json::Fields{
      {"fingerprint", key->fingerprint()}, {"public_key", key->text()}, {"path", path}, {"public_path", path + ".pub"}};
  put(json ? pretty_json_text(answer) + '\n' : fmt::format("fingerprint {}\n", key->fingerprint()));
  say(
      fmt::format("Keep {0} on this host, readable only by the service's user.\n"
                  "Give {0}.pub to the other side: a device's goes into the gateway's devices file, and a gateway's "
                  "is each device's gateway_key.",
                  path));
  return kExitGood;
}

void add_key_rotate(CommandTree& tree) {
  const auto options = std::make_shared<KeyRotateOptions>();
  CLI::App* rotate =
      tree.add_configured(tree.add_group("key", "Replace the spool encryption key"), "rotate",
                          "Replace the key and keep the queued records (stop the service first)",
                          "  holdfast key rotate\n  holdfast key rotate --new-key-file new.key\n\n"
                          "For a key that holdfast cannot replace itself, such as a TPM-sealed credential:\n"
                          "  holdfast key rotate --prepare --key-file old.key --new-key-file new.key\n"
                          "  (install new.key)\n"
                          "  holdfast key rotate --finish --key-file new.key\n\n"
                          "If it is interrupted, the service still starts; run the same command again.\n"
                          "Back up the new key afterwards: the old one no longer opens the spool.");
  CLI::Option* current = rotate->add_option("--key-file", tree.common().key_file,
                                            "Key that opens the spool (default: the configured one)");
  CLI::Option* next = rotate->add_option("--new-key-file", options->new_key_file,
                                         "New key from `holdfast keygen` (default: generated)");
  CLI::Option* prepare =
      rotate->add_flag("--prepare", options->prepare, "Only let the new key open the spool too")->needs(next);
  rotate->add_flag("--finish", options->finish, "Only remove every key except --key-file from the spool")
      ->needs(current)
      ->excludes(prepare)
      ->excludes(next);
  tree.add_json(rotate);
  tree.on_run(rotate, [&tree, options] { return run_key_rotate(tree.common(), *options); });
}

}  // namespace

void add_key_commands(CommandTree& tree) {
  const auto path = std::make_shared<std::string>();
  const auto pair = std::make_shared<bool>(false);
  CLI::App* key =
      tree.add(tree.root(), "keygen", "Generate a spool encryption key, or a key pair",
               "  holdfast keygen /etc/holdfast/spool.key\n  holdfast keygen --pair /etc/holdfast/device.key");
  key->add_option("path", *path, "Key file to create; it must not exist")->required();
  key->add_flag("--pair", *pair, "Make a key pair for a device or gateway; the public key goes to PATH.pub");
  tree.add_json(key);
  tree.on_run(key, [&tree, path, pair] { return (*pair ? keygen_pair : keygen)(*path, tree.common().json); });
  add_key_rotate(tree);
}

}  // namespace holdfast

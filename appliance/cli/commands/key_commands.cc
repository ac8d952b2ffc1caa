// Commands for the spool's encryption key, and for the key pairs of devices and gateways.

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <memory>

#include "appliance/cli/commands/key_rotate.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/service/config/key_file.h"
#include "appliance/service/config/service_unit.h"
#include "appliance/service/terminal/console.h"
#include "spool/fs/path.h"
#include "spool/fs/posix_path.h"
#include "spool/fs/transient_path.h"

namespace holdfast {
namespace {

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

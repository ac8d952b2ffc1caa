// Commands for the spool's encryption key.

#include <fmt/format.h>

#include <memory>

#include "appliance/cli/command_tree.h"
#include "appliance/cli/console.h"
#include "appliance/config/key_file.h"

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

}  // namespace

void add_key_commands(CommandTree& tree) {
  const auto path = std::make_shared<std::string>();
  CLI::App* key =
      tree.add(tree.root(), "keygen", "Generate a spool encryption key", "  holdfast keygen /etc/holdfast/spool.key");
  key->add_option("path", *path, "Key file to create; it must not exist")->required();
  tree.add_json(key);
  tree.on_run(key, [&tree, path] { return keygen(*path, tree.common().json); });
}

}  // namespace holdfast

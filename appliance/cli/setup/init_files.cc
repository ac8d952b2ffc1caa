#include "appliance/cli/setup/init_files.h"

#include <unistd.h>

#include "crypto/secret.h"
#include "crypto/text.h"
#include "forwarder/bundle/claim_files.h"

namespace holdfast {
namespace {

struct AccessFile {
  std::string name, line;
  mode_t mode = 0600;
};

// Without the device's key pair.
std::vector<AccessFile> access_files(const InitPlan& plan, WrittenParts written) {
  std::vector<AccessFile> files;
  if (!plan.notify.url.empty()) files.push_back({plan.notify.url_file, plan.notify.url});
  if (!plan.notify.heartbeat_url.empty()) files.push_back({plan.notify.heartbeat_file, plan.notify.heartbeat_url});
  if (written.sources && plan.needs_token()) files.push_back({plan.files.token, to_hex(SecretKey::random().bytes())});
  if (written.sources && plan.from && !plan.from->secret.empty())
    files.push_back({plan.files.from_login, plan.from->secret});
  if (!written.target) return files;
  if (const ServerUrl* server = plan.target_server(); server != nullptr && !server->secret.empty())
    files.push_back({plan.files.target_login, server->secret});
  if (!plan.gateway) return files;
  files.push_back({plan.files.gateway_key, plan.gateway->key.text(), 0644});
  if (!plan.gateway->token.empty()) files.push_back({kEnrolmentTokenFile, plan.gateway->token});
  return files;
}

Result<void> add_unless_present(const std::filesystem::path& path, std::string_view text, mode_t mode,
                                NewFiles& files) {
  return has_content(path, text) ? sync_existing_file(path) : files.add_file(path, text, mode);
}

}  // namespace

Result<void> add_directories(const InitPlan& plan, WrittenParts written, NewFiles& files) {
  HOLDFAST_TRY(files.add_directory(plan.directory));
  if (written.sources && !plan.drop_directory.empty()) HOLDFAST_TRY(files.add_directory(plan.drop_directory));
  if (!written.target || !plan.writes_files()) return {};
  HOLDFAST_TRY(files.add_directory(plan.out_directory));
  if (::access(plan.out_directory.c_str(), R_OK | W_OK | X_OK) != 0) return file_error("write to", plan.out_directory);
  return {};
}

std::vector<std::string> access_file_names(const InitPlan& plan, WrittenParts written) {
  std::vector<std::string> names;
  for (AccessFile& file : access_files(plan, written)) names.push_back(std::move(file.name));
  if (written.target && plan.gateway)
    names.insert(names.end(), {plan.files.device_key, plan.files.device_key + ".pub"});
  return names;
}

Result<void> add_access_files(const InitPlan& plan, WrittenParts written, NewFiles& files) {
  if (written.target && plan.gateway) HOLDFAST_TRY(add_key_pair(plan, plan.files.device_key, files));
  for (const AccessFile& file : access_files(plan, written))
    HOLDFAST_TRY(add_unless_present(plan.directory / file.name, file.line + '\n', file.mode, files));
  return {};
}

Result<void> add_key_pair(const InitPlan& plan, const std::string& name, NewFiles& files) {
  Bytes text;
  plan.key_pair->render(text);
  const Result<void> written = add_unless_present(plan.directory / name, as_text(text), 0600, files);
  wipe(text);
  if (!written) return written.error();
  return add_unless_present(plan.directory / (name + ".pub"), plan.key_pair->public_key().text() + '\n', 0644, files);
}

}  // namespace holdfast

#include "appliance/setup/init.h"

#include <fmt/format.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include "appliance/config/config_file.h"
#include "appliance/config/gateway_config.h"
#include "appliance/config/surroundings.h"
#include "appliance/config/writer_name.h"
#include "appliance/gateway/service/gateway_check.h"
#include "appliance/setup/init_config.h"
#include "appliance/setup/new_files.h"
#include "appliance/setup/next_steps.h"
#include "appliance/setup/stream_admin.h"
#include "crypto/secret.h"
#include "forwarder/bundle/claim_files.h"

namespace holdfast {
namespace {

// Reports an error in the generated configuration as one in the option that it came from.
Error option_error(const InitPlan& plan, const Finding& finding) {
  if (finding.key == "appliance.site") return {ErrorKind::invalid, "--site " + finding.text};
  // The first prefix that matches applies.
  static constexpr auto kOptions = std::to_array<std::pair<std::string_view, const char*>>({
      {"target.table.table", "--table"},
      {"target.table.rows", "--rows"},
      {"target.table.time_zone", "--time-zone"},
      {"target.table", "--column"},
      {"target.endpoint", "--endpoint"},
      {"target.region", "--region"},
      {"target.tls_ca", "--tls-ca"},
      {"target.topic", "--topic"},
      {"target.keep_order", "--keep-order"},
      {"gateway.tls", "--tls-cert and --tls-key"},
      {"gateway.listen", "--listen"},
      {"source.listen", "--listen"},
      {"source.topics", "--topics"},
      {"source.expect_every", "--expect-every"},
      {"source.csv.time_zone", "--time-zone"},
      {"source.csv.time_format", "--time-format"},
      {"source.csv.time", "--time-column"},
      {"source.", "--from"},
      {"route.", "--ignore"},
      {"web.", "--web"},
  });
  const auto* const row =
      std::ranges::find_if(kOptions, [&](const auto& one) { return finding.key.starts_with(one.first); });
  const char* option = "the directory";
  if (finding.key.starts_with("target.")) option = plan.gateway ? "--gateway" : "--to";
  if (row != kOptions.end()) option = row->second;
  return {ErrorKind::invalid, fmt::format("{} cannot be used: {} {}", option, finding.key, finding.text)};
}

Result<void> add_login_file(const InitPlan& plan, const std::optional<ServerUrl>& url, const std::string& owner,
                            NewFiles& files) {
  if (!url || url->secret.empty()) return {};
  return files.add_file(plan.directory / url->secret_file(owner), url->secret + '\n', 0600);
}

Result<void> add_directories(const InitPlan& plan, NewFiles& files) {
  HOLDFAST_TRY(files.add_directory(plan.directory));
  if (!plan.drop_directory.empty()) HOLDFAST_TRY(files.add_directory(plan.drop_directory));
  if (plan.writes_files()) {
    HOLDFAST_TRY(files.add_directory(plan.out_directory));
    if (::access(plan.out_directory.c_str(), R_OK | W_OK | X_OK) != 0)
      return file_error("write to", plan.out_directory);
  }
  return {};
}

Result<void> add_key_pair(const InitPlan& plan, const std::string& name, NewFiles& files) {
  Bytes text;
  plan.key_pair->render(text);
  const Result<void> written = files.add_file(plan.directory / name, as_text(text), 0600);
  wipe(text);
  if (!written) return written.error();
  return files.add_file(plan.directory / (name + ".pub"), plan.key_pair->public_key().text() + '\n', 0644);
}

Result<void> add_gateway_access(const InitPlan& plan, const GatewayAccess& gateway, NewFiles& files) {
  HOLDFAST_TRY(add_key_pair(plan, kInitDeviceKeyFile, files));
  HOLDFAST_TRY(
      files.add_file(plan.directory / (std::string(kInitGatewayKeyFile) + ".pub"), gateway.key.text() + '\n', 0644));
  if (!gateway.token.empty())
    HOLDFAST_TRY(files.add_file(plan.directory / kEnrolmentTokenFile, gateway.token + '\n', 0600));
  return add_login_file(plan, gateway.url, kInitGatewayTarget, files);
}

// Returns the key's id. The configuration comes last, so that it never refers to a missing file.
Result<std::string> write_files(const InitPlan& plan, NewFiles& files) {
  HOLDFAST_TRY(add_directories(plan, files));
  if (plan.gateway) HOLDFAST_TRY(add_gateway_access(plan, *plan.gateway, files));
  auto key_id = files.add_key(plan.directory / kInitKeyFile);
  if (!key_id) return key_id;
  if (plan.needs_token())
    HOLDFAST_TRY(files.add_file(plan.directory / kInitTokenFile, to_hex(SecretKey::random().bytes()) + '\n', 0600));
  HOLDFAST_TRY(add_login_file(plan, plan.from, plan.from_name(), files));
  HOLDFAST_TRY(add_login_file(plan, plan.to, plan.target_name(), files));
  HOLDFAST_TRY(files.add_file(plan.directory / kInitConfigFile, initial_config(plan), 0644));
  return key_id;
}

// As `holdfast check` does. Returns the warnings.
Result<std::vector<Finding>> check_files(const InitPlan& plan) {
  LoadedConfig loaded = load_config(plan.directory / kInitConfigFile);
  if (!loaded.ok()) return option_error(plan, loaded.errors.front());
  Findings findings;
  check_surroundings(loaded.config, findings);
  if (const auto errors = findings.errors(); !errors.empty()) return option_error(plan, errors.front());
  std::ranges::move(findings.warnings(), std::back_inserter(loaded.warnings));
  return std::move(loaded.warnings);
}

// The service reads its files as a member of its group. It owns the target's directory if that is new.
Result<void> give_to_service(const InitPlan& plan, const NewFiles& files) {
  const passwd* account = plan.is_service && ::geteuid() == 0 ? ::getpwnam("holdfast") : nullptr;
  if (account == nullptr) return {};
  for (const std::filesystem::path& path : files.created()) {
    std::error_code ignored;
    const bool is_output = path == plan.out_directory;
    if (!is_output && std::filesystem::is_directory(path, ignored)) continue;
    if (path.filename() == kGatewaySpoolKeyFile) continue;  // the unit passes it as a credential
    const mode_t mode = is_output ? 0755 : path.extension() == ".pub" ? 0644 : 0640;
    if (::chown(path.c_str(), is_output ? account->pw_uid : 0, account->pw_gid) != 0 ||
        ::chmod(path.c_str(), mode) != 0)
      return file_error("set the owner of", path);
  }
  return {};
}

// A gateway's report names no key id, so the result is empty.
Result<std::string> write_gateway_files(const InitPlan& plan, NewFiles& files) {
  HOLDFAST_TRY(add_directories(plan, files));
  HOLDFAST_TRY(add_key_pair(plan, kInitGatewayKeyFile, files));
  if (plan.takes_custody) HOLDFAST_TRY(files.add_key(plan.directory / kGatewaySpoolKeyFile));
  HOLDFAST_TRY(add_login_file(plan, plan.to, plan.target_name(), files));
  HOLDFAST_TRY(
      files.add_file(plan.directory / kInitDevicesFile, "# One device a line: PUBLIC_KEY SITE SUBJECT...\n", 0644));
  HOLDFAST_TRY(files.add_file(plan.directory / kGatewayConfigFile, initial_gateway_config(plan), 0644));
  HOLDFAST_TRY(give_to_service(plan, files));
  return std::string();
}

Result<std::vector<Finding>> check_gateway_files(const InitPlan& plan) {
  LoadedGatewayConfig loaded = load_gateway_config(plan.directory / kGatewayConfigFile);
  if (!loaded.ok()) return option_error(plan, loaded.errors.front());
  Findings findings;
  (void)check_gateway_environment(loaded.config, findings);
  if (const auto errors = findings.errors(); !errors.empty()) return option_error(plan, errors.front());
  std::ranges::move(findings.warnings(), std::back_inserter(loaded.warnings));
  // No device can be enrolled yet.
  std::erase_if(loaded.warnings, [](const Finding& one) { return one.key == "gateway.devices"; });
  return std::move(loaded.warnings);
}

Result<void> create_streams(StreamSurvey& survey) {
  for (MissingStream& stream : survey.missing) {
    if (!stream.create) continue;
    const auto created = create_stream(stream.server, stream.request);
    if (created) continue;
    if (created.error().kind != ErrorKind::unavailable)
      return stream_refused(stream.server, stream.request.name, created.error());
    stream.create = false;
    stream.doubt = created.error().text;
  }
  return {};
}

// The URL's own path becomes a prefix, and its own query stays.
Result<void> plan_relay(InitPlan& plan) {
  if (!plan.to || !plan.has_http_at_both_ends())
    return Error{ErrorKind::invalid,
                 "--relay passes on HTTP requests; it needs an http:// or https:// URL in --to, and an HTTP source"};
  std::string& url = plan.to->address;
  if (url.find("{query}") == std::string::npos) url += "{query}";
  if (url.find("{path}") == std::string::npos) url.insert(std::min(url.find('?'), url.find("{query}")), "{path}");
  plan.relays = true;
  return {};
}

// What differs between a device and a gateway.
struct InitSteps {
  Result<InitPlan> (*plan)(const InitOptions&);
  Result<std::string> (*write)(const InitPlan&, NewFiles&);
  Result<std::vector<Finding>> (*check)(const InitPlan&);
  std::string (*describe)(const Installation&);
};

Result<std::string> install(const InitSteps& steps, const InitOptions& options, const std::string& program,
                            const Confirm& confirm) {
  auto plan = steps.plan(options);
  if (!plan) return plan.error();
  if (options.relay) HOLDFAST_TRY(plan_relay(*plan));
  // The questions come first, so that an interrupt at one of them leaves nothing behind.
  auto streams = survey_streams(options, *plan, confirm);
  if (!streams) return streams.error();
  plan->subject_prefix = streams->subject_prefix;
  plan->low_wear = streams->source_is_work_queue;

  NewFiles files;
  const auto key_id = steps.write(*plan, files);
  if (!key_id) return key_id.error();
  const auto warnings = steps.check(*plan);
  if (!warnings) return warnings.error();
  HOLDFAST_TRY(create_streams(*streams));
  files.keep();
  return steps.describe({options, *plan, *streams, *key_id, *warnings, program});
}

std::string describe_gateway(const Installation& installation) {
  return next_gateway_steps(installation, current_host_name());
}

}  // namespace

Result<std::string> initialize(const InitOptions& options, const std::string& program, const Confirm& confirm) {
  return install({plan_installation, write_files, check_files, next_steps}, options, program, confirm);
}

Result<std::string> initialize_gateway(const InitOptions& options, const std::string& program, const Confirm& confirm) {
  return install({plan_gateway, write_gateway_files, check_gateway_files, describe_gateway}, options, program, confirm);
}

}  // namespace holdfast

#include "appliance/setup/init.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>

#include "appliance/config/config_file.h"
#include "appliance/config/surroundings.h"
#include "appliance/setup/init_config.h"
#include "appliance/setup/new_files.h"
#include "appliance/setup/next_steps.h"
#include "appliance/setup/stream_admin.h"
#include "crypto/secret.h"

namespace holdfast {
namespace {

// Reports an error in the generated configuration as one in the option that it came from.
Error option_error(const Finding& finding) {
  if (finding.key == "appliance.site") return {ErrorKind::invalid, "--site " + finding.text};
  const char* option = finding.key.starts_with("target.")   ? "--to"
                       : finding.key == "source.listen"     ? "--listen"
                       : finding.key.starts_with("source.") ? "--from"
                       : finding.key.starts_with("web.")    ? "--web"
                                                            : "the directory";
  return {ErrorKind::invalid, fmt::format("{} cannot be used: {} {}", option, finding.key, finding.text)};
}

Result<void> add_login_file(const InitPlan& plan, const std::optional<ServerUrl>& url, const std::string& owner,
                            NewFiles& files) {
  if (!url || url->secret.empty()) return {};
  return files.add_file(plan.directory / url->secret_file(owner), url->secret + '\n', 0600);
}

// Returns the key's id. The configuration comes last, so that it never refers to a missing file.
Result<std::string> write_files(const InitPlan& plan, NewFiles& files) {
  HOLDFAST_TRY(files.add_directory(plan.directory));
  if (!plan.to) {
    HOLDFAST_TRY(files.add_directory(plan.out_directory));
    if (::access(plan.out_directory.c_str(), R_OK | W_OK | X_OK) != 0)
      return Error{ErrorKind::io,
                   fmt::format("cannot write to {}: {}", plan.out_directory.string(), std::strerror(errno))};
  }
  auto key_id = files.add_key(plan.directory / kInitKeyFile);
  if (!key_id) return key_id;
  if (plan.needs_token())
    HOLDFAST_TRY(files.add_file(plan.directory / kInitTokenFile, to_hex(SecretKey::random().bytes()) + '\n', 0600));
  HOLDFAST_TRY(add_login_file(plan, plan.from, kInitNatsSource, files));
  HOLDFAST_TRY(add_login_file(plan, plan.to, plan.target_name(), files));
  HOLDFAST_TRY(files.add_file(plan.directory / kInitConfigFile, initial_config(plan), 0644));
  return key_id;
}

// As `holdfast check` does. Returns the warnings.
Result<std::vector<Finding>> check_files(const InitPlan& plan) {
  LoadedConfig loaded = load_config(plan.directory / kInitConfigFile);
  if (!loaded.ok()) return option_error(loaded.errors.front());
  Findings findings;
  check_surroundings(loaded.config, findings);
  if (const auto errors = findings.errors(); !errors.empty()) return option_error(errors.front());
  std::ranges::move(findings.warnings(), std::back_inserter(loaded.warnings));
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

}  // namespace

Result<std::string> initialize(const InitOptions& options, const std::string& program, const Confirm& confirm) {
  auto plan = plan_installation(options);
  if (!plan) return plan.error();
  // The questions come first, so that an interrupt at one of them leaves nothing behind.
  auto streams = survey_streams(options, *plan, confirm);
  if (!streams) return streams.error();
  plan->subject_prefix = streams->subject_prefix;

  NewFiles files;
  const auto key_id = write_files(*plan, files);
  if (!key_id) return key_id.error();
  const auto warnings = check_files(*plan);
  if (!warnings) return warnings.error();
  HOLDFAST_TRY(create_streams(*streams));
  files.keep();
  return next_steps({options, *plan, *streams, *key_id, *warnings, program});
}

}  // namespace holdfast

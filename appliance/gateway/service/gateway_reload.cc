#include "appliance/gateway/service/gateway_reload.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "appliance/service/config/config_sections.h"
#include "appliance/service/config/writer_name.h"

namespace holdfast {
namespace {

bool reload_applies(std::string_view key) {
  constexpr std::string_view kApplied[] = {"gateway.key_files", "gateway.devices", "appliance.log_level",
                                           "appliance.log_format"};
  return key.starts_with("target.") || key.starts_with("route.") || key.starts_with("notify.") ||
         std::ranges::count(kApplied, key) > 0;
}

std::map<std::string, std::string> target_values(const GatewayFile& file) {
  const std::vector<TargetConfig>& targets = file.loaded.config.targets;
  std::map<std::string, std::string> by_name;
  for (std::size_t index = 0; index < targets.size(); ++index) {
    const auto found = file.values.find(fmt::format("target.{}", index));
    if (found != file.values.end()) by_name[targets[index].name] = found->second;
  }
  return by_name;
}

}  // namespace

std::vector<std::string> keys_for_restart(const ConfigValues& before, const ConfigValues& after) {
  ConfigValues changed;
  std::ranges::set_symmetric_difference(before, after, std::inserter(changed, changed.end()));
  std::vector<std::string> keys;
  for (const auto& [key, value] : changed) {
    if (!reload_applies(key)) keys.push_back(key);
  }
  return keys;
}

Finding switch_needs_restart() {
  return {1, "spool", "a reload cannot add or remove [spool]; restart the gateway"};
}

GatewayConfigs::GatewayConfigs(std::string path)
    : path_(std::move(path)), first_(read()), targets_(target_values(first_)) {}

GatewayFile GatewayConfigs::read() {
  const auto file = read_config_text(path_);
  if (!file) return {LoadedGatewayConfig::failed(1, file.error().text)};
  const auto claim = [this](const std::string& gateway, const std::string& target) {
    std::shared_ptr<const WriterName>& writer = writers_[target];
    if (!writer) writer = claim_writer_name(gateway, target);
    return writer;
  };
  GatewayFile read{parse_gateway_config(file->text, file->directory, claim)};
  if (read.loaded.config.takes_custody) read.loaded.errors.push_back(switch_needs_restart());
  if (read.loaded.ok()) read.values = config_values(file->text);
  return read;
}

GatewayConfigs::Candidate GatewayConfigs::prepare() {
  Candidate candidate{read()};
  const LoadedGatewayConfig& loaded = candidate.file.loaded;
  const auto add = [this](const std::vector<Finding>& findings, std::vector<std::string>& lines) {
    for (const Finding& finding : findings) lines.push_back(finding_text(path_, finding));
  };
  add(loaded.errors, candidate.errors);
  if (loaded.errors_left_out > 0)
    candidate.errors.push_back(fmt::format("{}: and {} more", path_, loaded.errors_left_out));
  if (!loaded.ok()) return candidate;

  for (const auto& [name, value] : target_values(candidate.file)) {
    const auto running = targets_.find(name);
    if (running != targets_.end() && running->second == value) candidate.unchanged_targets.insert(name);
  }
  // The fault of a running target must not prevent a change of keys or of another target.
  Findings findings;
  for (const TargetConfig& target : loaded.config.targets) {
    if (!candidate.unchanged_targets.contains(target.name)) target.factory->check_environment(target.lines, findings);
  }
  add(findings.errors(), candidate.errors);
  add(loaded.warnings, candidate.warnings);
  add(findings.warnings(), candidate.warnings);
  candidate.needs_restart = keys_for_restart(first_.values, candidate.file.values);
  return candidate;
}

void GatewayConfigs::adopt(const Candidate& candidate) {
  targets_ = target_values(candidate.file);
}

}  // namespace holdfast

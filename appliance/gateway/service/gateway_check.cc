#include "appliance/gateway/service/gateway_check.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "appliance/gateway/devices/device_table.h"
#include "appliance/intake/listener/listener_config.h"
#include "appliance/service/config/feature_registry.h"
#include "appliance/service/config/surroundings.h"
#include "forwarder/bundle/key_files.h"
#include "forwarder/clients/nats/nats_config.h"
#include "forwarder/settings/file_keys.h"

namespace holdfast {
namespace {

// Warns if so. The service may run as a user who can read it.
bool is_hidden_from_user(const std::string& path, const char* key, const KeyLines& lines, Findings& findings) {
  return ::access(path.c_str(), R_OK) != 0 && errno == EACCES && !check_file(path, key, lines, findings);
}

bool others_have(const std::string& path, std::filesystem::perms rights) {
  std::error_code error;
  const auto mode = std::filesystem::status(path, error).permissions();
  return !error && (mode & rights) != std::filesystem::perms::none;
}

void check_gateway_key(const std::string& path, const KeyLines& lines, Findings& findings) {
  if (is_hidden_from_user(path, "key_files", lines, findings)) return;
  if (const auto pair = read_key_pair_file(path); !pair) {
    findings.error(lines, "key_files", secret_problem(pair.error()));
  } else if (others_have(path, std::filesystem::perms::others_read | std::filesystem::perms::others_write)) {
    findings.warning(lines, "key_files", path + " is open to other users; run chmod o= on it");
  }
}

void check_own_keys_absent(const GatewayConfig& config, const DeviceTable& table, Findings& findings) {
  for (const std::string& path : config.key_files) {
    const auto pair = read_key_pair_file(path);
    const EnrolledDevice* device = pair ? table.find(pair->public_key().id()) : nullptr;
    if (device == nullptr) continue;
    const Finding own{device->line, "", "has the gateway's own public key; use the content of the device's .pub file"};
    findings.warning(config.lines, "devices", finding_text(config.devices, own));
  }
}

std::size_t check_devices_file(const GatewayConfig& config, Findings& findings) {
  const std::string& path = config.devices;
  const KeyLines& lines = config.lines;
  if (is_hidden_from_user(path, "devices", lines, findings)) return 0;
  const auto table = DeviceTable::read(path);
  if (!table) {
    findings.error(lines, "devices", table.error().text);
    return 0;
  }
  if (others_have(path, std::filesystem::perms::others_write))
    findings.warning(lines, "devices", "any user can enroll a device in " + path + "; run chmod o-w on it");
  if (table->bad_lines() > table->problems().size())
    findings.warning(lines, "devices", fmt::format("{} has {} bad lines", path, table->bad_lines()));
  for (const Finding& problem : table->problems()) findings.warning(lines, "devices", finding_text(path, problem));
  for (const Finding& warning : table->warnings()) findings.warning(lines, "devices", finding_text(path, warning));
  check_own_keys_absent(config, *table, findings);
  if (table->devices().empty()) findings.warning(lines, "devices", path + " enrolls no device yet");
  return table->devices().size();
}

void advise_spool(const GatewayConfig& config, Findings& findings) {
  const auto required = std::ranges::count(config.targets, true, &TargetConfig::required);
  if (required < 2) return;
  findings.warning(config.lines.line, "gateway",
                   fmt::format("has {} required targets, so the slowest delays all, and devices upload records again "
                               "while one fails; add [spool] to store and retry them at the hub",
                               required));
}

}  // namespace

std::optional<Finding> abandoned_custody(const GatewayConfig& config) {
  const std::string directory = custody_directory(config);
  std::error_code ignored;
  if (config.takes_custody || !std::filesystem::exists(std::filesystem::symlink_status(directory, ignored)))
    return std::nullopt;
  return Finding{config.lines.line, "spool",
                 fmt::format("is missing, but {} may hold the only copy of undelivered records; restore [spool]. To "
                             "switch it off afterwards, empty the quarantine, run `holdfast sync` until `holdfast "
                             "spool list` shows no record, and remove [spool] and that directory",
                             directory)};
}

void check_gateway_can_start(LoadedGatewayConfig& loaded) {
  if (!loaded.ok()) return;
  const GatewayConfig& config = loaded.config;
  if (!config.nats && !config.listener)
    loaded.errors.push_back({config.lines.line, "gateway.url",
                             "is missing; without url or listen, this file serves only `holdfast carry unload`"});
  if (const auto finding = abandoned_custody(config)) loaded.errors.push_back(*finding);
}

std::size_t check_gateway_environment(const GatewayConfig& config, Findings& findings) {
  if (config.nats) check_address_files(*config.nats, config.lines, findings);
  if (const auto& listener = config.listener)
    check_listener_certificate(listener->tls_cert, listener->tls_key, config.lines, findings);
  for (const std::string& path : config.key_files) check_gateway_key(path, config.lines, findings);
  if (const auto finding = abandoned_custody(config)) findings.error(finding->line, finding->key, finding->text);
  if (config.takes_custody) {
    check_surroundings(config, findings);
  } else {
    for (const TargetConfig& target : config.targets) target.factory->check_environment(target.lines, findings);
    check_feature_files(config, findings);
    advise_spool(config, findings);
  }
  return check_devices_file(config, findings);
}

}  // namespace holdfast

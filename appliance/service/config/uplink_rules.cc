#include "appliance/service/config/uplink_rules.h"

#include <net/if.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <set>

#include "forwarder/net/connect_hook.h"
#include "forwarder/net/socket_set.h"
#include "forwarder/settings/suggest.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

void warn_of_absent_interfaces(const Config& config, Findings& findings) {
  for (const UplinkConfig& uplink : config.uplinks) {
    if (uplink.interface.empty() || ::if_nametoindex(uplink.interface.c_str()) != 0 || errno != ENODEV) continue;
    findings.warning(uplink.lines, "interface",
                     "is not present now, and the uplink stays closed until it appears; that is normal for a modem "
                     "that is off, otherwise compare the name with `ip link`");
  }
}

void warn_of_estimated_budgets(const Config& config, Findings& findings) {
  for (const UplinkConfig& uplink : config.uplinks) {
    if (!uplink.budget || !uplink.interface.empty() || has_socket_counters()) continue;
    findings.warning(uplink.lines, "budget",
                     "is charged with estimates, because this kernel or emulator does not count a connection's "
                     "traffic; set `interface` for exact counts");
  }
}

// False if the target does not name the address that it connects to.
bool is_on_another_host(const TargetConfig& target) {
  const std::string address = in_lower_case(target.factory->for_certification("check").upstream_address);
  const auto begins = [&](std::string_view prefix) { return address.starts_with(prefix); };
  return !address.empty() && std::ranges::none_of(std::array{"localhost:", "127.", "[::1]:"}, begins);
}

void warn_of_unlimited_targets(const Config& config, Findings& findings) {
  const auto limited = std::ranges::find_if(
      config.uplinks, [](const UplinkConfig& uplink) { return uplink.budget || !uplink.hours.always_open(); });
  if (limited == config.uplinks.end()) return;
  for (const TargetConfig& target : config.targets) {
    if (!target.uplinks.empty() || !target.traits().uses_network || !is_on_another_host(target)) continue;
    findings.warning(target.lines, "uplinks",
                     "is not set, so target \"" + target.name + "\" ignores the limits of uplink \"" + limited->name +
                         "\"; list that uplink or, for a target on the local network, an [[uplink]] without limits");
  }
}

}  // namespace

void check_uplink_use(const Config& config, Findings& findings) {
  std::vector<std::string_view> names(config.uplinks.size());
  std::ranges::transform(config.uplinks, names.begin(), &UplinkConfig::name);
  std::set<std::string_view> used;
  const auto check_list = [&](const std::vector<std::string>& uplinks, const KeyLines& lines) {
    if (!uplinks.empty() && !connect_hook_is_active())
      findings.error(lines, "uplinks",
                     "cannot be enforced, because this build of holdfast does not export connect(); link it without "
                     "--exclude-libs or a version script that hides the symbol");
    std::set<std::string_view> listed;
    for (const std::string& name : uplinks) {
      used.insert(name);
      if (!listed.insert(name).second) {
        findings.error(lines, "uplinks", '"' + name + "\" is listed twice; remove one");
      } else if (std::ranges::count(names, name) == 0) {
        const auto meant = closest_word(name, names);
        if (meant) used.insert(*meant);
        findings.error(
            lines, "uplinks",
            '"' + name + "\" not found; " +
                (meant ? "did you mean \"" + std::string(*meant) + "\"?" : "correct the name or add that [[uplink]]"));
      }
    }
  };
  for (const TargetConfig& target : config.targets) check_list(target.uplinks, target.lines);
  for (const FeatureUplinks& feature : config.feature_uplinks) check_list(feature.names, feature.lines);
  for (const UplinkConfig& uplink : config.uplinks) {
    if (uplink.name.empty() || used.contains(uplink.name)) continue;
    findings.warning(
        uplink.lines, "name",
        "no target uses this uplink, so it limits nothing; add uplinks = [\"" + uplink.name + "\"] to a [[target]]");
  }
}

void check_uplink_environment(const Config& config, Findings& findings) {
  warn_of_absent_interfaces(config, findings);
  warn_of_estimated_budgets(config, findings);
  warn_of_unlimited_targets(config, findings);
  for (const UplinkConfig& uplink : config.uplinks) {
    if (uplink.hours.always_open() || uplink.trust_clock || system_clock(config.appliance.trust_clock).wall().trusted)
      continue;
    findings.warning(
        uplink.lines, "hours",
        "this machine's clock is not synchronized now; without a trusted clock the uplink ignores its "
        "hours and carries 64 KiB every 6 hours. Run NTP, or set trust_clock = true for a real-time clock");
  }
}

}  // namespace holdfast

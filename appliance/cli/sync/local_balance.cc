#include "appliance/cli/sync/local_balance.h"

#include <memory>
#include <utility>

#include "appliance/cli/client/gateway_hooks.h"
#include "appliance/gateway/fleet_notes.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/terminal/console.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kLocalCensusWithin = std::chrono::minutes(1);

}  // namespace

LocalBalance::LocalBalance(const Config& config, std::string config_file, Spool& spool)
    : config_file_(std::move(config_file)), spool_(spool), balance_(config.appliance.state_dir) {
  balance_.attach(spool);
}

void LocalBalance::publish() {
  const auto fail = [](const std::string& cause) {
    say("holdfast: cannot update the fleet view (" + cause + "); the gateway does so when it starts");
  };
  const auto text = read_config_text(config_file_);
  if (!text) return fail(text.error().text);
  const LoadedGatewayConfig loaded = parse_gateway_config(text->text, text->directory, {});
  if (!loaded.ok()) return fail("the configuration has errors");
  const auto devices = DeviceTable::read(loaded.config.devices);
  if (!devices) return fail(devices.error().text);
  Result<void> updated = spool_.update_index(Spool::FileScan::after_rebuild);
  if (updated) updated = unless_full(spool_.sync_settlements());
  if (!updated) return fail(updated.error().text);
  Log log(LogLevel::warning, loaded.config.appliance.log_format);
  FleetService fleet(unload_fleet_options(loaded.config), log);
  balance_.publish_within(fleet, *devices, kLocalCensusWithin);
}

std::function<void()> keep_local_balance(const Config& config, const std::string& file, Spool& spool) {
  return [balance = std::make_shared<LocalBalance>(config, file, spool)] {
    balance->publish();
    balance->close();
  };
}

}  // namespace holdfast

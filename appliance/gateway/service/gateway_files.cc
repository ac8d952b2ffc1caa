#include "appliance/gateway/service/gateway_files.h"

namespace holdfast {

GatewayFiles::GatewayFiles(const GatewayConfig& config, Authenticator& authenticator, Log& log)
    : authenticator_(authenticator), log_(log), devices_file_(config.devices) {
  log_devices();
}

void GatewayFiles::refresh(bool now) {
  const auto lock = now ? std::unique_lock(mutex_) : std::unique_lock(mutex_, std::try_to_lock);
  if (!lock.owns_lock()) return;
  const Authenticator::Changes changes = authenticator_.refresh(now);
  if (changes.keys) log_.info("read the gateway's keys");
  if (changes.devices) log_devices();
}

Result<void> GatewayFiles::use(const GatewayConfig& config) {
  const std::lock_guard lock(mutex_);
  HOLDFAST_TRY(authenticator_.use_files(config.key_files, config.devices));
  devices_file_ = config.devices;
  log_devices();
  return {};
}

void GatewayFiles::log_devices() {
  const auto table = authenticator_.devices();
  for (const Finding& problem : table->problems())
    log_.warning("devices file", {{"what", OwnWords{finding_text(devices_file_, problem)}}});
  log_.info("read the devices file",
            {{"keys", std::uint64_t{table->devices().size()}}, {"bad_lines", std::uint64_t{table->bad_lines()}}});
}

}  // namespace holdfast

// How `holdfast send --baud` tells the service that lines of a serial port never reached a source. It uses a second
// LossNotice of that source, because the service may be stopped at the time.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "appliance/intake/state/loss_notice.h"

namespace holdfast {

Result<void> save_serial_loss(const std::string& state_dir, const std::string& source_id, const std::string& port,
                              std::uint64_t lines);
// The loss alert, without its source's name.
std::optional<Alert> serial_loss_alert(const std::string& state_dir, const std::string& source_id);

}  // namespace holdfast

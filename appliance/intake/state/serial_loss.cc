#include "appliance/intake/state/serial_loss.h"

#include <fmt/format.h>

namespace holdfast {
namespace {

LossNotice serial_notice(const std::string& state_dir, const std::string& source_id) {
  return {state_dir, source_id + "+serial"};
}

}  // namespace

Result<void> save_serial_loss(const std::string& state_dir, const std::string& source_id, const std::string& port,
                              std::uint64_t lines) {
  LossNotice notice = serial_notice(state_dir, source_id);
  notice.add(fmt::format("{} of {}", lines, port));
  return notice.sync();
}

std::optional<Alert> serial_loss_alert(const std::string& state_dir, const std::string& source_id) {
  const LossNotice notice = serial_notice(state_dir, source_id);
  if (notice.count() == 0) return std::nullopt;
  Alert alert{"source_messages_removed", "", "lines of a serial port were lost while the service did not accept them",
              "keep the service running and its spool from filling. " + notice.how_to_clear()};
  if (!notice.details().empty()) alert.problem += ": " + notice.details().back();
  if (notice.count() > 1) alert.problem += fmt::format(". That has happened {} times", notice.count());
  alert.tally = notice.tally();
  return alert;
}

}  // namespace holdfast

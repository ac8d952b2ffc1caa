// The alerts about data that was dropped or may be lost. Such an alert does not mean that anything is blocked. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "appliance/service/status/appliance_status.h"

namespace holdfast {

// An alert for each counter of losses that is not zero, however old they are. A LossStore decides which to show.
std::vector<Alert> counted_losses(const ApplianceStatus& status);
std::vector<Alert> losses_of_source(const SourceStatus& source);
// A loss names its source only when it is shown, because the source can be renamed.
Alert with_source_label(const Alert& loss);

// Whether a report's SpoolTotals::gone has the records of this loss alert, as far as they were meant for the gateway.
inline bool is_in_totals(std::string_view code) {
  return code == "lost" || code == "records_evicted" || code == "records_expired" || code == "target_left_behind";
}

// Alert::safety for a loss of so many records.
std::string lost_records_text(AlertCode code, std::uint64_t records);

// For an alert of a source. One that has lost messages still accepts new ones, so the device stays ready. So
// does one whose certificate has expired, from clients that do not check its dates.
inline bool stops_intake(const Alert& alert) {
  return alert.on_hold && !alert.is_loss() && alert.code != "certificate_expires";
}

}  // namespace holdfast

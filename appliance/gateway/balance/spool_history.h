// Compares two reports of one spool by the counts that never fall (RULES.md, B2). Pure.
#pragma once

#include "forwarder/device_health.h"

namespace holdfast {

// Whether `report` has a lower count than `other`. It is then either the earlier one, or from a restored spool.
bool is_behind(const DeviceHealth& report, const DeviceHealth& other);
// Whether neither report can have followed the other. That proves a restore, in whichever order they arrive.
bool has_diverged(const DeviceHealth& one, const DeviceHealth& other);

}  // namespace holdfast

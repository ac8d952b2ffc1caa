// Tells a hub's list of subjects how far each site's records have arrived (U5 in appliance/service/subjects/RULES.md).
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "appliance/gateway/devices/device_table.h"
#include "appliance/gateway/fleet/fleet_service.h"
#include "appliance/service/subjects/subject_watch.h"

namespace holdfast {

// Returns the number of overdue subjects of each site that has any. `hub` is this hub's id in the fleet's store.
std::map<std::string, std::uint64_t> follow_site_reports(SubjectWatch& subjects, const FleetService& fleet,
                                                         const DeviceTable& devices, std::uint32_t hub);

}  // namespace holdfast

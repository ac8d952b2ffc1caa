// The wording of the alerts that threads and servers raise. As pure functions, a test can print them all.
#pragma once

#include "appliance/base/alert.h"

namespace holdfast {

// Of a source.
Alert source_loop_alert(std::uint64_t skipped, std::string_view remedy);

// Of a gateway.
Alert transport_alert(AlertCode code, const std::string& error, bool is_receiving);
Alert unusable_file_alert(const std::string& error);
Alert bad_lines_alert(std::uint64_t lines, std::uint64_t first);
Alert no_devices_alert();
Alert untrusted_gateway_clock_alert();
Alert unstored_claims_alert(const std::string& error);
Alert restart_needed_alert(const std::string& settings);
Alert shared_key_site_alert(std::size_t devices, std::string_view one, std::string_view other, std::string_view site);
// `code` is fleet_bucket or fleet_file.
Alert fleet_outdated_alert(AlertCode code, const std::string& problem);

}  // namespace holdfast

#include "appliance/base/alert_texts.h"

#include <fmt/format.h>

namespace holdfast {

Alert source_loop_alert(std::uint64_t skipped, std::string_view remedy) {
  return {"source_loop", "",
          fmt::format("holdfast's own output loops back into the source ({} skipped so far)", skipped),
          std::string(remedy)};
}

Alert transport_alert(AlertCode code, const std::string& error, bool is_receiving) {
  return {code,
          "",
          "the gateway cannot receive bundles: " + error,
          "correct the cause, and the gateway retries by itself",
          Health::attention,
          !is_receiving};
}

Alert unusable_file_alert(const std::string& error) {
  return {"file_unusable", "", error + ". Its previous content stays in use", "repair the file"};
}

Alert bad_lines_alert(std::uint64_t lines, std::uint64_t first) {
  return {"file_unusable", "", fmt::format("the devices file has bad lines ({}), the first at line {}", lines, first),
          "run `holdfast check`, and correct the lines that it lists"};
}

Alert untrusted_gateway_clock_alert() {
  return {"gateway_clock_untrusted",
          "",
          "devices ask for the time, but this gateway's clock is not known to be synchronised",
          "synchronise it by NTP, or set `trust_clock = true` in `[appliance]` if it is right",
          Health::attention,
          false,
          "their records are delivered, but their times may be wrong"};
}

Alert no_devices_alert() {
  return {"no_devices", "", "the devices file lists no device, so all bundles are refused",
          "restore the file, or enrol a device with `holdfast gateway add`. `holdfast gateway pending` "
          "lists those that ask for it"};
}

Alert unstored_claims_alert(const std::string& error) {
  return {"claims_not_stored", "", "`holdfast gateway pending` lacks some devices: " + error,
          "check the state directory, or enrol those devices with `holdfast gateway add`"};
}

Alert restart_needed_alert(const std::string& settings) {
  Alert alert{"config_changed", "restart", "a reload cannot apply " + settings, "restart the gateway"};
  alert.safety = "deliveries continue with the previous settings";
  return alert;
}

Alert shared_key_site_alert(std::size_t devices, std::string_view one, std::string_view other, std::string_view site) {
  Alert alert{"shared_key_site", "",
              fmt::format("{} devices, such as {} and {}, send idempotency keys of the same site {}", devices, one,
                          other, site),
              "upgrade holdfast on these devices, which gives new records their own site"};
  alert.safety = "a target may discard one device's records as duplicates of another's";
  return alert;
}

Alert fleet_outdated_alert(AlertCode code, const std::string& problem) {
  const char* action = code == "fleet_file"
                           ? "set `fleet_file` to a file that the gateway's user may write, or free disk space"
                           : "check that JetStream is enabled and that the gateway's user has the permissions in "
                             "docs/reference/fleet-reference.md";
  return {code, "", problem, action, Health::attention, false, "this does not affect any record"};
}

}  // namespace holdfast

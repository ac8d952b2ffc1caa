#include "appliance/service/carry/carry_report.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "appliance/base/exit_code.h"
#include "appliance/service/control/control_wire.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostCarryFindings = 100;  // later ones count only for the exit code
constexpr std::array kSeverityNames{"note", "temporary", "failure", "usage"};
constexpr std::array kSeverityExitCodes{kExitGood, kExitTemporary, kExitFailed, kExitUsage};

}  // namespace

CarryReport::CarryReport(std::initializer_list<const char*> counts) {
  for (const char* name : counts) count(name, 0);
}

void CarryReport::add(CarrySeverity severity, std::string code, std::string text, std::uint64_t count,
                      std::string unit) {
  if (count == 0) return;
  const bool is_worst = severity > worst_;
  worst_ = std::max(worst_, severity);
  const auto same =
      std::ranges::find_if(findings_, [&](const Entry& entry) { return entry.code == code && entry.text == text; });
  if (same != findings_.end()) {
    same->count += count;
  } else if (is_worst || findings_.size() < kMostCarryFindings) {
    findings_.push_back({severity, std::move(code), std::move(text), std::move(unit), count});
  }
}

void CarryReport::add(const Error& error) {
  CarrySeverity severity = CarrySeverity::temporary;
  if (error.kind == ErrorKind::invalid) severity = CarrySeverity::usage;
  if (error.kind == ErrorKind::corrupt || error.kind == ErrorKind::not_found) severity = CarrySeverity::failure;
  const bool is_specific = *error.code != '\0' && !has_code(error, kUnknownCommand);
  add(severity, is_specific ? error.code : "carry_failed", std::string(detail_of(error)));
}

void CarryReport::add_scan(const std::string& file, const ScanResult& scan, const char* damaged,
                           const char* truncated) {
  if (scan.unknown_version)
    add(CarrySeverity::failure, "bundle_version", file + " is damaged or has a newer format; upgrade holdfast here");
  if (scan.damaged_bytes > 0)
    add(CarrySeverity::failure, damaged,
        fmt::format("{} of {} are damaged or altered; the device still has those records, and sends them again after "
                    "resend_after or with `holdfast carry load --again`",
                    bytes_text(scan.damaged_bytes), file));
  if (scan.truncated)
    add(CarrySeverity::temporary, truncated,
        file + " is incomplete and was kept; if it is still being copied, run this again afterwards");
}

int CarryReport::exit_code() const {
  return kSeverityExitCodes.at(static_cast<std::size_t>(worst_));
}

Json CarryReport::json() const {
  Json all = fields_;
  all.set("findings", json_list(findings_, [](const Entry& entry) {
            return Json::Fields{{"code", entry.code},
                                {"severity", kSeverityNames.at(static_cast<std::size_t>(entry.severity))},
                                {"count", entry.count},
                                {"unit", entry.unit},
                                {"text", entry.text}};
          }));
  all.set("safe_to_remove", safe_to_remove_);
  return all;
}

}  // namespace holdfast

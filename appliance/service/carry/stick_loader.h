// The work of `holdfast carry load`: applies the stick's receipts, writes bundles and parts, and reads them back.
// Records count as carried only after that. It removes from the stick only this device's files that have served their
// purpose.
#pragma once

#include <functional>
#include <string>

#include "appliance/service/carry/carry_report.h"
#include "appliance/service/carry/stick.h"

namespace holdfast {

// Runs a command of carry_service.h.
using AskDevice = std::function<Result<Json>(const std::string& command, const Json& arguments)>;

struct LoadOptions {
  std::string target;  // empty: every gateway target
  bool again = false;  // also the records that are on another stick
  std::uint64_t max_bytes = UINT64_MAX;
  bool limited_by_spool = false;  // max_bytes is what the spool's own disk can spare
  std::uint64_t max_file_bytes = kMaxStickFileBytes;
};

CarryReport load_stick(const std::string& directory, const AskDevice& ask, const LoadOptions& options,
                       const CarryProgress& progress);

}  // namespace holdfast

// The memory that a process takes for a large record, in MiB.
#pragma once

#include <string>

#include "tests/support/program.h"

namespace holdfast {

constexpr double memory_limit_for(std::size_t record_bytes) {
  return 2.0 * static_cast<double>(record_bytes) / (1 << 20) + 64;
}

// Zero once the process has ended.
inline double peak_mebibytes_of(pid_t pid) {
  const std::string status = file_text("/proc/" + std::to_string(pid) + "/status");
  const std::size_t field = status.find("VmHWM:");
  return field == std::string::npos ? 0 : std::stod(status.substr(field + 6)) / 1024;
}

}  // namespace holdfast

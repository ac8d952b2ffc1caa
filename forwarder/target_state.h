// A small text that a target keeps across restarts. The appliance provides the storage.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "spool/base/result.h"

namespace holdfast {

// The code of a finding that is kept this way, and of its alert.
inline constexpr const char* kColumnNeverFilled = "column_never_filled";

// In the state directory, for format = "batches".
inline std::string plan_file_name(const std::string& target) {
  return "plans-" + target + ".state";
}

// Threads and processes: any.
class TargetStateStore {
 public:
  using Change = std::function<std::string(std::string_view stored)>;

  virtual ~TargetStateStore() = default;
  // Empty if there is none, or if it cannot be read.
  virtual std::string read() const = 0;
  // Replaces the text while other writers wait. Durable when it returns; a power loss leaves the old or the new text.
  virtual Result<void> update(const Change& change) const = 0;
};

}  // namespace holdfast

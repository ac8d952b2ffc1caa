// HTTP 500 may be about the record, whereas 429 and 502 to 504 say that the server is busy or down (D14). Pure.
#pragma once

#include <algorithm>

#include "forwarder/delivery/state/retry_wait.h"

namespace holdfast {

inline bool is_internal_error(const WaitCauses& causes) {
  return std::ranges::all_of(causes, [](const WaitCause& cause) { return cause.response.is_http(500); });
}

// Whether that was the record's last refusal.
inline bool has_had_internal_error(const Failures& failures) {
  return failures.causes != nullptr && is_internal_error(*failures.causes);
}

// Likewise, and no record has been accepted since.
inline bool has_internal_error(const Failures& failures, std::uint64_t accepted) {
  return has_had_internal_error(failures) && !failures.others_accepted(accepted);
}

}  // namespace holdfast

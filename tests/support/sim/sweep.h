// A sweep repeats a scenario with a fault at step 1, 2, 3 and so on. CI takes a fixed sample of the long sweeps.
//
// A test file that includes this header also gets the entry PROGRAM_whole (tests/entries.cmake).
#pragma once

#include <cstdint>
#include <cstdlib>
#include <string>

namespace holdfast {

// The distance between two tested steps: HOLDFAST_SWEEP_STRIDE, or 1 if that is not set.
inline std::uint64_t sweep_stride() {
  const char* stride = std::getenv("HOLDFAST_SWEEP_STRIDE");
  return stride == nullptr ? 1 : std::stoull(stride);
}

}  // namespace holdfast

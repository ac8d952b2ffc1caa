#pragma once

#include <cstdlib>

namespace holdfast {

// Whether the launcher of the portable archive or the container image started this process.
inline bool is_portable() { return std::getenv("HOLDFAST_LAUNCHER") != nullptr; }

}  // namespace holdfast

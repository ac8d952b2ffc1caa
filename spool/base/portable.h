// Detects the portable archive and the container image, whose launcher sets HOLDFAST_LAUNCHER.
#pragma once

#include <cstdlib>

namespace holdfast {

inline bool is_portable() {
  return std::getenv("HOLDFAST_LAUNCHER") != nullptr;
}

}  // namespace holdfast

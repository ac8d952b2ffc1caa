// Selects one of the mutants that share a patch (tests/powercut/CMakeLists.txt).
#pragma once

#include <cstdlib>
#include <string_view>

namespace holdfast {

inline bool is_mutant(std::string_view name) {
  static const char* const selected = std::getenv("HOLDFAST_MUTANT");
  return selected != nullptr && name == selected;
}

}  // namespace holdfast

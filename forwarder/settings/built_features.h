// Which features (cmake/features.cmake) this program has. Only the registries may include it, because only they are
// compiled for each program.
#pragma once

#include <algorithm>
#include <string_view>

#ifndef HOLDFAST_LEFT_OUT
#define HOLDFAST_LEFT_OUT ""  // names, separated by commas
#endif

namespace holdfast {

constexpr bool is_built(std::string_view feature) {
  // NOLINTNEXTLINE(readability-redundant-string-init): the macro is empty only in the full program
  for (std::string_view rest = HOLDFAST_LEFT_OUT; !rest.empty();) {
    const std::string_view name = rest.substr(0, rest.find(','));
    if (name == feature) return false;
    rest.remove_prefix(std::min(name.size() + 1, rest.size()));
  }
  return true;
}

}  // namespace holdfast

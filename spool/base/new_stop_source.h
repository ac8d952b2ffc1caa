// GCC 12 reports -Wmaybe-uninitialized in some of the places where it inlines the constructor of std::stop_source.
#pragma once

#include <stop_token>

namespace holdfast {

[[gnu::noinline]] inline std::stop_source new_stop_source() {
  return {};
}

}  // namespace holdfast

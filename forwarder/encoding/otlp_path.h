// The paths of OTLP over HTTP.
#pragma once

#include <string_view>

namespace holdfast {

// A prefix may precede them. `path` has no query.
inline bool is_otlp_path(std::string_view path) {
  return path.ends_with("/v1/metrics") || path.ends_with("/v1/logs") || path.ends_with("/v1/traces");
}

}  // namespace holdfast

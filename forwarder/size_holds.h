// The codes with which a gateway holds a record because of its size. They say nothing about its subject, so the lane
// that waits is that of large records of about the same size (D3).
#pragma once

#include <string_view>

namespace holdfast {

inline constexpr const char* kGatewayOutdated = "gateway_outdated";
inline constexpr const char* kPartsCacheFull = "parts_cache_full";
inline constexpr const char* kPartsCacheFailed = "parts_cache_failed";

inline bool is_size_hold(std::string_view code) {
  return code == kGatewayOutdated || code == kPartsCacheFull || code == kPartsCacheFailed;
}

}  // namespace holdfast

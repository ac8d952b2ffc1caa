// Prometheus remote write 2.0. A receiver must count in its response what it has written, because one that knows only
// version 1.0 may read such a request as an empty one, and report success. Pure.
#pragma once

#include <array>
#include <cstddef>
#include <string_view>
#include <vector>

#include "spool/record/envelope.h"

namespace holdfast {

inline constexpr std::array<std::string_view, 3> kWrittenCountHeaders{"X-Prometheus-Remote-Write-Samples-Written",
                                                                      "X-Prometheus-Remote-Write-Histograms-Written",
                                                                      "X-Prometheus-Remote-Write-Exemplars-Written"};
// Counting needs the whole request in memory. Prometheus sends less than 1 MiB by default.
inline constexpr std::size_t kLargestCountedRequest = std::size_t{16} << 20U;

bool is_remote_write_2(const std::vector<Header>& request_headers);

// The response's headers for a body in Snappy's block format. There are none if the body is malformed, or expands
// beyond kLargestCountedRequest.
std::vector<Header> written_counts(std::string_view body);

}  // namespace holdfast

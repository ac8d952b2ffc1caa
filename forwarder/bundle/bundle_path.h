// How messages travel over HTTP (FORMAT.md, "HTTP"). Pure.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "crypto/key_pair.h"

namespace holdfast {

// The largest request body that a gateway takes. It is also nginx's default limit.
inline constexpr std::size_t kMaxHttpMessageBytes = std::size_t{1} << 20;
// A device has at most this many requests open, and a gateway allows it as many uploads.
inline constexpr std::size_t kMaxHttpRequests = 8;

// "/v1/bundles/" and the key id in hexadecimal.
std::string bundle_path(const KeyId& device);
// The key id of a path that ends in a bundle_path().
std::optional<KeyId> device_of_path(std::string_view path);

}  // namespace holdfast

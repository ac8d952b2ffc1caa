#include "forwarder/bundle/bundle_path.h"

#include <charconv>

namespace holdfast {
namespace {

constexpr std::string_view kBundlePathPrefix = "/v1/bundles/";

}  // namespace

std::string bundle_path(const KeyId& device) {
  return std::string(kBundlePathPrefix) + to_hex(device);
}

std::optional<KeyId> device_of_path(std::string_view path) {
  KeyId device{};
  const std::size_t digits = 2 * device.size();
  if (path.size() < digits || !path.substr(0, path.size() - digits).ends_with(kBundlePathPrefix)) return std::nullopt;
  const char* next = path.data() + (path.size() - digits);
  for (std::uint8_t& byte : device) {
    if (std::from_chars(next, next + 2, byte, 16).ptr != next + 2) return std::nullopt;
    next += 2;
  }
  return device;
}

}  // namespace holdfast

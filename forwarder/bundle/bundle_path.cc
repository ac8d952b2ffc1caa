#include "forwarder/bundle/bundle_path.h"

#include "crypto/text.h"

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
  if (!read_hex(path.substr(path.size() - digits), device)) return std::nullopt;
  return device;
}

}  // namespace holdfast

// The encoding of a device's health inside a bundle (FORMAT.md, "Health report"). Pure.
#pragma once

#include <optional>

#include "crypto/bytes.h"
#include "forwarder/bundle/downlink_request.h"
#include "forwarder/device_health.h"

namespace holdfast {

// Keeps the first eight holds, the eight most frequent quarantine reasons, and 40 bytes of each text. `request` counts
// only if the device takes messages.
Bytes encode_health(const DeviceHealth& health, const DownlinkRequest& request = {});
// Ignores what follows the known fields. The texts are printable ASCII.
std::optional<DeviceHealth> decode_health(ByteView bytes, DownlinkRequest* request = nullptr);

}  // namespace holdfast

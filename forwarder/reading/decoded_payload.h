// A payload that its producer has compressed. Pure; accepts any bytes.
#pragma once

#include <optional>
#include <string>

#include "spool/record/envelope.h"

namespace holdfast {

// The message's own Content-Encoding. Empty if its payload is not encoded.
std::string payload_encoding(const Envelope& envelope);
// The payload without that encoding. Nothing if it is invalid, or would exceed 64 MiB.
std::optional<Bytes> decoded_payload(const Envelope& envelope);

}  // namespace holdfast

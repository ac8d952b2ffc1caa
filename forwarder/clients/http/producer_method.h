// The method and the sender of the HTTP request that produced a record (`relay`).
#pragma once

#include "forwarder/encoding/stored_method.h"

namespace holdfast {

// In Holdfast-Client of a request with an Idempotency-Key, it separates the token's name from a hash of the headers.
inline constexpr char kSenderMark = '~';

}  // namespace holdfast

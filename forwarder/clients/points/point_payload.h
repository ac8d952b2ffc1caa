// Tells a message that becomes a point from a producer's own line protocol, which is passed on. Pure; accepts any
// bytes.
#pragma once

#include "spool/record/envelope.h"

namespace holdfast {

// `payload` is the envelope's own or its decoded form. False for all valid line protocol, also if it is empty.
bool becomes_point(const Envelope& envelope, ByteView payload);

}  // namespace holdfast

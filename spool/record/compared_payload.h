// By what two messages of one identity are compared (IDENTITY.md, "Conflicts"). For a payload stands itself; for one
// that a headers-only consumer left out, the size that it had, in decimal. Private to this room.
#pragma once

#include <string>

#include "crypto/digest.h"
#include "spool/record/envelope.h"

namespace holdfast {

// A view of the envelope, or of `size`, which is written then.
inline ByteView compared_payload(const Envelope& envelope, std::string& size) {
  if (!envelope.payload_omitted || envelope.original_size == 0) return envelope.payload;
  size = std::to_string(envelope.original_size);
  return as_bytes(size);
}

inline ContentDigest content_of(const Namer& namer, const RecordId& id, const Envelope& envelope) {
  std::string size;
  return namer.content_digest(id, envelope.subject, compared_payload(envelope, size));
}

}  // namespace holdfast

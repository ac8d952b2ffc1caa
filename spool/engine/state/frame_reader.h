// Verifies and decrypts a record's frame. Threads: any.
#pragma once

#include <variant>

#include "crypto/frame.h"
#include "spool/format/keyring.h"
#include "spool/record/envelope.h"
#include "spool/record/reason.h"

namespace holdfast {

// A body that was opened, or the reason why it cannot be.
struct OpenedBody {
  FrameHeader header;
  RecordBody body;
};
std::variant<OpenedBody, Reason> open_record(ByteView frame, const Keyring& keyring);
// With a buffer for the plaintext that is used again and again.
std::variant<OpenedBody, Reason> open_record(ByteView frame, const Keyring& keyring, Bytes& plain);
// For a large record: frees `frame` once it is decrypted, so that no more than two copies exist at a time.
std::variant<OpenedBody, Reason> open_and_free_record(Bytes& frame, const Keyring& keyring);

// The bytes are that record's frame, whole.
bool is_frame_of(ByteView bytes, Sequence sequence, const Keyring& keyring);

}  // namespace holdfast

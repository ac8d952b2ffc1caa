#include "spool/engine/state/frame_reader.h"

#include <utility>

namespace holdfast {
namespace {

std::variant<FrameHeader, Reason> decrypt_record(ByteView frame, const Keyring& keyring, Bytes& plain) {
  const auto header = read_header(frame, keyring.namer());
  if (!header || header->kind != FrameKind::put) return Reason::damaged;
  const SecretKey* key = keyring.data_key(header->data_key_id);
  if (key == nullptr) return read_body(*header, frame, keyring.namer()) ? Reason::unopenable : Reason::damaged;
  if (const auto reject = open_frame_into(plain, *header, frame, *key, keyring.namer()))
    return *reject == Reject::bad_seal ? Reason::unopenable : Reason::damaged;
  return *header;
}

std::variant<OpenedBody, Reason> decode_record(const std::variant<FrameHeader, Reason>& decrypted, ByteView plain) {
  if (const Reason* reason = std::get_if<Reason>(&decrypted)) return *reason;
  auto body = decode_body(plain);
  if (!body) return Reason::undecodable;
  return OpenedBody{std::get<FrameHeader>(decrypted), std::move(*body)};
}

}  // namespace

std::variant<OpenedBody, Reason> open_record(ByteView frame, const Keyring& keyring) {
  Bytes plain;
  return open_record(frame, keyring, plain);
}

std::variant<OpenedBody, Reason> open_record(ByteView frame, const Keyring& keyring, Bytes& plain) {
  const auto decrypted = decrypt_record(frame, keyring, plain);
  return decode_record(decrypted, plain);
}

std::variant<OpenedBody, Reason> open_and_free_record(Bytes& frame, const Keyring& keyring) {
  Bytes plain;
  const auto decrypted = decrypt_record(frame, keyring, plain);
  frame = Bytes();
  return decode_record(decrypted, plain);
}

bool is_frame_of(ByteView bytes, Sequence sequence, const Keyring& keyring) {
  const auto header = read_header(bytes, keyring.namer());
  return header && header->sequence == sequence && read_body(*header, bytes, keyring.namer());
}

}  // namespace holdfast

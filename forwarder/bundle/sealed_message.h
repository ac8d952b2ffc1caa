// The clear header and the encryption that bundles and receipts share (FORMAT.md, "Messages"). Pure, except for nonces.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "crypto/key_pair.h"
#include "forwarder/bundle/refusal.h"

namespace holdfast {

inline constexpr std::string_view kMessageMagic = "HFBN";
inline constexpr std::size_t kMessageHeaderBytes = 50;
// What a bundle's records may take once they are decoded. It bounds a gateway's memory.
inline constexpr std::size_t kMaxBundleBytes = std::size_t{32} << 20;
inline constexpr std::size_t kMaxMessageBytes = kMaxBundleBytes + 4096;

enum class MessageKind : std::uint8_t {
  bundle = 1,
  receipt = 2,
  offer = 3,
  part = 4,
  part_answer = 5,
  time_answer = 6,
  outbox_reply = 7
};

// Not authentic until open_message() has succeeded.
struct MessageHeader {
  MessageVersion version = MessageVersion::newest;
  MessageKind kind = MessageKind::bundle;
  KeyId device{}, gateway{};
  std::size_t size = 0;  // of the whole message; at most kMaxMessageBytes
};

// Needs only the first kMessageHeaderBytes.
OrRefusal<MessageHeader> read_message_header(ByteView bytes);

Bytes seal_message(MessageKind kind, const Channel& channel, ByteView body, const Nonce& nonce = fresh_nonce());
// `message` must be exactly one message, of any version. Returns its body.
OrRefusal<Bytes> open_message(MessageKind kind, const Channel& channel, ByteView message);

// The reply of a gateway that cannot authenticate a bundle. Anybody can forge it, so it only names the cause of a hold.
Bytes clear_refusal(Refusal refusal);
std::optional<Refusal> read_clear_refusal(ByteView reply);

}  // namespace holdfast

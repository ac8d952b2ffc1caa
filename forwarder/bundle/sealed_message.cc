#include "forwarder/bundle/sealed_message.h"

#include <algorithm>

#include "spool/base/check.h"

namespace holdfast {
namespace {

constexpr std::string_view kClearRefusalMagic = "HFNO";

}  // namespace

OrRefusal<MessageHeader> read_message_header(ByteView bytes) {
  const std::string_view magic = as_text(bytes).substr(0, kMessageMagic.size());
  if (magic.empty() || !kMessageMagic.starts_with(magic)) return Refusal::not_a_bundle;
  if (bytes.size() < kMessageHeaderBytes) return Refusal::bundle_truncated;
  ByteReader in(bytes.subspan(kMessageMagic.size()));
  MessageHeader header;
  header.version = static_cast<MessageVersion>(in.u8());
  if (header.version < MessageVersion::v1 || header.version > MessageVersion::newest) return Refusal::bundle_version;
  header.kind = static_cast<MessageKind>(in.u8());
  if (header.kind < MessageKind::bundle || header.kind > MessageKind::outbox_reply) return Refusal::not_a_bundle;
  std::ranges::copy(in.raw(header.device.size()), header.device.begin());
  std::ranges::copy(in.raw(header.gateway.size()), header.gateway.begin());
  header.size = in.u32();
  if (header.size > kMaxMessageBytes) return Refusal::bundle_too_large;
  if (header.size < kMessageHeaderBytes + Channel::kTagBytes) return Refusal::bundle_altered;
  return header;
}

Bytes seal_message(MessageKind kind, const Channel& channel, ByteView body, const Nonce& nonce) {
  const std::size_t size = kMessageHeaderBytes + body.size() + Channel::kTagBytes;
  CHECK(size <= kMaxMessageBytes);
  Bytes message;
  message.reserve(size);
  ByteWriter out(message);
  out.raw(as_bytes(kMessageMagic));
  out.u8(static_cast<std::uint8_t>(channel.version()));
  out.u8(static_cast<std::uint8_t>(kind));
  out.raw(channel.device());
  out.raw(channel.gateway());
  out.u32(static_cast<std::uint32_t>(size));
  out.raw(nonce);
  channel.encrypt(body, nonce, message);
  return message;
}

OrRefusal<Bytes> open_message(MessageKind kind, const Channel& channel, ByteView message) {
  const auto parsed = read_message_header(message);
  if (const auto* refusal = std::get_if<Refusal>(&parsed)) return *refusal;
  const auto& header = std::get<MessageHeader>(parsed);
  if (header.kind != kind) return Refusal::not_a_bundle;
  if (header.gateway != channel.gateway()) return Refusal::gateway_key_unknown;
  if (header.device != channel.device()) return Refusal::device_unknown;
  if (message.size() < header.size) return Refusal::bundle_truncated;
  Nonce nonce{};
  std::ranges::copy(message.first(kMessageHeaderBytes).last(nonce.size()), nonce.begin());
  auto body = channel.decrypt(message.first(kMessageHeaderBytes), message.subspan(kMessageHeaderBytes), nonce);
  if (!body || message.size() != header.size) return Refusal::bundle_altered;
  return *std::move(body);
}

Bytes clear_refusal(Refusal refusal) {
  Bytes reply(kClearRefusalMagic.begin(), kClearRefusalMagic.end());
  reply.push_back(static_cast<std::uint8_t>(refusal));
  return reply;
}

std::optional<Refusal> read_clear_refusal(ByteView reply) {
  if (reply.size() != kClearRefusalMagic.size() + 1 || !as_text(reply).starts_with(kClearRefusalMagic))
    return std::nullopt;
  return refusal_from_number(reply.back());
}

}  // namespace holdfast

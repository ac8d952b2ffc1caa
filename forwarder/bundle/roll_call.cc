#include "forwarder/bundle/roll_call.h"

#include <algorithm>
#include <string_view>

namespace holdfast {
namespace {

constexpr std::string_view kRollCallMagic = "HFWH", kRollAnswerMagic = "HFME", kAddressMagic = "HFTO";
// Far more than the time by which the paths from a NATS server to two gateways differ.
constexpr Nanoseconds kRankStep = std::chrono::milliseconds(200);
// A gateway that is merely busy must not lose bundles in progress to another one.
constexpr Nanoseconds kCheckHeadStart = std::chrono::seconds(1);
constexpr Nanoseconds kLongestSpread = std::chrono::milliseconds(20);

Bytes begin_with_instance(std::string_view magic, GatewayInstance instance, std::size_t more_bytes) {
  Bytes bytes;
  bytes.reserve(kAddressBytes + more_bytes);
  ByteWriter out(bytes);
  out.raw(as_bytes(magic));
  out.u32(static_cast<std::uint32_t>(instance));
  return bytes;
}

// How long the others wait for the caller's current gateway.
Nanoseconds head_start(const RollCall& call) {
  if (call.current == GatewayInstance::none) return Nanoseconds(0);
  return call.purpose == RollCall::Purpose::check ? kCheckHeadStart : kRankStep;
}

// Spreads devices over equal gateways, and tends to bring a restarted device back to the one that has its parts.
Nanoseconds spread_delay(const KeyId& device, GatewayInstance own) {
  constexpr int kByteValues = 256;
  return kLongestSpread * short_digest(address_message(own, device)).front() / kByteValues;
}

}  // namespace

Bytes encode_roll_call(const RollCall& call) {
  Bytes bytes = begin_with_instance(kRollCallMagic, call.current, 1 + 2 * sizeof(KeyId));
  ByteWriter out(bytes);
  out.u8(static_cast<std::uint8_t>(call.purpose));
  out.raw(call.device);
  out.raw(call.gateway_key);
  return bytes;
}

Bytes encode_roll_answer(const RollAnswer& answer) {
  Bytes bytes = begin_with_instance(kRollAnswerMagic, answer.instance, 1);
  bytes.push_back(answer.ready ? 1 : 0);
  return bytes;
}

Bytes address_message(GatewayInstance to, ByteView message) {
  Bytes bytes = begin_with_instance(kAddressMagic, to, message.size());
  ByteWriter(bytes).raw(message);
  return bytes;
}

std::optional<RollCall> read_roll_call(ByteView bytes) {
  ByteReader in(bytes);
  if (as_text(in.raw(kRollCallMagic.size())) != kRollCallMagic) return std::nullopt;
  RollCall call;
  call.current = GatewayInstance{in.u32()};
  call.purpose = RollCall::Purpose{in.u8()};
  std::ranges::copy(in.raw(call.device.size()), call.device.begin());
  std::ranges::copy(in.raw(call.gateway_key.size()), call.gateway_key.begin());
  const bool is_known = call.purpose == RollCall::Purpose::choose || call.purpose == RollCall::Purpose::check;
  return in.done() && is_known ? std::optional(call) : std::nullopt;
}

std::optional<RollAnswer> read_roll_answer(ByteView bytes) {
  ByteReader in(bytes);
  if (as_text(in.raw(kRollAnswerMagic.size())) != kRollAnswerMagic) return std::nullopt;
  const GatewayInstance instance{in.u32()};
  const std::uint8_t ready = in.u8();
  if (!in.done() || instance == GatewayInstance::none || ready > 1) return std::nullopt;
  return RollAnswer{instance, ready == 1};
}

std::optional<AddressedMessage> read_addressed(ByteView bytes) {
  ByteReader in(bytes);
  if (as_text(in.raw(kAddressMagic.size())) != kAddressMagic) return std::nullopt;
  const GatewayInstance to{in.u32()};
  if (to == GatewayInstance::none) return std::nullopt;
  return AddressedMessage{to, bytes.subspan(kAddressBytes)};
}

Nanoseconds answer_delay(const RollCall& call, GatewayInstance own, Readiness readiness) {
  const bool is_ready = readiness == Readiness::ready, is_current = call.current == own;
  if (is_current && (is_ready || call.purpose == RollCall::Purpose::check)) return Nanoseconds(0);
  int rank = 0;
  if (readiness == Readiness::failing) rank = is_current || call.current == GatewayInstance::none ? 1 : 2;
  if (readiness == Readiness::keys_unknown) rank = 3;
  return head_start(call) + rank * kRankStep + spread_delay(call.device, own);
}

}  // namespace holdfast

// The messages with which a device finds one of several gateways on a NATS subject, and then addresses it (FORMAT.md,
// "Choosing a gateway"). They are not authenticated: a forged one can delay records, but settles none. Pure.
#pragma once

#include <cstdint>
#include <optional>

#include "crypto/key_pair.h"
#include "spool/base/clock.h"

namespace holdfast {

// Names a running gateway.
enum class GatewayInstance : std::uint32_t { none = 0 };

// What a gateway expects of a device's next message, from best to worst.
enum class Readiness : std::uint8_t { ready, failing, keys_unknown };

struct RollCall {
  enum class Purpose : std::uint8_t {
    choose = 1,  // a device wants the best gateway, and prefers `current`
    check = 2,   // `current` is silent; the device wants another only if it stays so
  };
  Purpose purpose = Purpose::choose;
  GatewayInstance current = GatewayInstance::none;
  KeyId device{}, gateway_key{};
};

struct RollAnswer {
  GatewayInstance instance = GatewayInstance::none;
  bool ready = false;
};

struct AddressedMessage {
  GatewayInstance to = GatewayInstance::none;
  ByteView message;
};

inline constexpr std::size_t kAddressBytes = 8;

Bytes encode_roll_call(const RollCall& call);
Bytes encode_roll_answer(const RollAnswer& answer);
Bytes address_message(GatewayInstance to, ByteView message);
// Each is empty if `bytes` is something else.
std::optional<RollCall> read_roll_call(ByteView bytes);
std::optional<RollAnswer> read_roll_answer(ByteView bytes);
std::optional<AddressedMessage> read_addressed(ByteView bytes);

// How long a gateway waits before it answers. The caller takes the first answer, so the gateways need no coordination,
// and a NATS export that passes only one response is enough.
Nanoseconds answer_delay(const RollCall& call, GatewayInstance own, Readiness readiness);

}  // namespace holdfast

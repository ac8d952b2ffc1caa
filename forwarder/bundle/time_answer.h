// A gateway's answer to an empty bundle that asks for the time (FORMAT.md, "The time"). Pure, except for nonces.
#pragma once

#include <optional>

#include "forwarder/bundle/receipt.h"

namespace holdfast {

struct TimeAnswer {
  ShortDigest question{};
  Nanoseconds since_1970{0};
  bool is_busy = false;  // a receipt would have refused the bundle as `gateway_busy`
  bool operator==(const TimeAnswer&) const = default;
};

Bytes encode_time_answer(const TimeAnswer& answer);
std::optional<TimeAnswer> decode_time_answer(ByteView body);

Bytes seal_time_answer(const Channel& channel, const TimeAnswer& answer);
// Empty unless the reply is authentic, and answers that very question.
std::optional<TimeAnswer> open_time_answer(const Channel& channel, ByteView reply, const ShortDigest& question);

}  // namespace holdfast

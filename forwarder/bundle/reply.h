// A gateway's reply to a bundle: a receipt or the time, and for a device that takes messages also the answer of the
// outbox (FORMAT.md, "Messages from the hub"). Pure, except for nonces.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "forwarder/bundle/bundle.h"
#include "forwarder/bundle/receipt.h"
#include "forwarder/bundle/refill_fields.h"
#include "forwarder/downlink.h"

namespace holdfast {

// A gateway's answer to an empty bundle that asks for the time (FORMAT.md, "The time"). Pure, except for nonces.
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

// A slice of what encode_messages() makes of one large message.
struct MessagePart {
  MessageDigest message{};
  std::uint32_t checksum = 0;  // of the whole, because another gateway may compress it differently
  std::size_t offset = 0, total = 0;
  Bytes bytes{};
};

struct OutboxAnswer {
  std::optional<Nanoseconds> hub_time{};  // since 1970; empty if the hub's clock is not set
  // Of the first waiting message that is not in `messages`, or zero. Empty if the outbox could not be used, so the
  // request's receipt must be repeated.
  std::optional<std::size_t> next_bytes{};
  std::vector<DueRecord> messages{};  // each has a key with kHubKeyPrefix, and a deadline
  std::optional<MessagePart> part{};  // in place of `messages`
};

Bytes encode_messages(std::span<const DueRecord> messages, const std::string& site);
// Empty unless all of them are valid.
std::optional<std::vector<DueRecord>> decode_messages(ByteView body);

Bytes encode_outbox_answer(const OutboxAnswer& answer, const std::string& site);
// `outbox` is from encode_outbox_answer(). Without it and `refill`, the result is a plain message of that kind.
Bytes seal_reply(const Channel& channel, MessageKind kind, ByteView body, ByteView outbox,
                 const std::optional<RefillAnswer>& refill = {});

struct GatewayReply {
  OrRefusal<std::vector<Outcome>> outcomes;  // as from outcomes_of_reply(); a refusal if it is the time
  // These are authentic, and answer that very bundle.
  std::optional<TimeAnswer> time{};
  std::optional<OutboxAnswer> outbox{};
  std::optional<RefillAnswer> refill{};
};

GatewayReply open_reply(const Channel& channel, ByteView reply, const ShortDigest& bundle, std::size_t records);

// The gateway target's side of a Downlink. Its calls may wait for the disk.
class MessageReceiver : public Downlink {
 public:
  virtual MessageReceipt receipt() const = 0;
  // For the reply to a report that left at the monotonic time `asked_at`.
  virtual void note_reply(const DownlinkRequest& request, Nanoseconds asked_at, OutboxAnswer answer) = 0;
};

}  // namespace holdfast

#include "forwarder/bundle/reply.h"

#include <algorithm>
#include <utility>

#include "forwarder/encoding/utc_time.h"
#include "spool/columns/varint.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kLatestHubMilliseconds = std::uint64_t{1} << 42;  // the year 2109, so that sums cannot overflow

bool is_hub_message(const DueRecord& record) {
  const Envelope& envelope = record.envelope;
  return record.key.starts_with(kHubKeyPrefix) && !envelope.payload_omitted &&
         parse_time(find_header(envelope, kExpiresHeader).value_or("")).has_value();
}

// Empty if there is none, or if it is not valid.
std::optional<MessagePart> read_message_part(VarintReader& in) {
  MessagePart part;
  if (VarintReader(in).number() == 0) return std::nullopt;
  const ByteView bytes = as_bytes(in.text(kMessagePartBytes));
  part.bytes.assign(bytes.begin(), bytes.end());
  std::ranges::copy(in.raw(part.message.size()), part.message.begin());
  part.checksum = static_cast<std::uint32_t>(in.number(UINT32_MAX));
  part.offset = in.size(kMostRequestedBytes);
  part.total = in.size(kMostRequestedBytes);
  return in.good() && part.offset + bytes.size() <= part.total ? std::optional(std::move(part)) : std::nullopt;
}

std::optional<OutboxAnswer> read_outbox_answer(VarintReader& in) {
  OutboxAnswer answer;
  if (const std::uint64_t time = in.number(kLatestHubMilliseconds); time > 0)
    answer.hub_time = std::chrono::milliseconds(time);
  if (const std::size_t next = in.size(kMostRequestedBytes + 1); next > 0) answer.next_bytes = next - 1;
  const ByteView body = as_bytes(in.text());
  if (!in.good()) return std::nullopt;
  const bool may_have_messages = answer.hub_time && answer.next_bytes;
  if (body.empty() && may_have_messages) answer.part = read_message_part(in);
  if (body.empty()) return answer;
  auto messages = decode_messages(body);
  if (!messages || !may_have_messages) return std::nullopt;
  answer.messages = *std::move(messages);
  return answer;
}

GatewayReply decode_outbox_reply(ByteView body, const ShortDigest& bundle, std::size_t records) {
  VarintReader in(body);
  const auto kind = static_cast<MessageKind>(in.number(UINT8_MAX));
  const ByteView inner = as_bytes(in.text());
  std::optional<OutboxAnswer> outbox = read_outbox_answer(in);
  if (!outbox) return {Refusal::receipt_malformed};
  in.number(0);
  const std::optional<RefillAnswer> refill = decode_refill_answer(as_bytes(in.text()));
  if (kind == MessageKind::time_answer) {
    const auto time = decode_time_answer(inner);
    if (!time) return {Refusal::receipt_malformed};
    if (time->question != bundle) return {Refusal::receipt_stale};
    return {Refusal::receipt_forged, time, std::move(outbox), refill};
  }
  auto decoded = decode_receipt(inner);
  Receipt* receipt = std::get_if<Receipt>(&decoded);
  if (kind != MessageKind::receipt || receipt == nullptr) return {Refusal::receipt_malformed};
  if (receipt->bundle != bundle) return {Refusal::receipt_stale};  // (M2)
  if (!receipt->refusal && receipt->outcomes.size() != records) return {Refusal::receipt_malformed};
  return {outcomes_of_receipt(std::move(*receipt), records), std::nullopt, std::move(outbox), refill};
}

}  // namespace

Bytes encode_time_answer(const TimeAnswer& answer) {
  VarintWriter out;
  out.raw(answer.question);
  out.number(static_cast<std::uint64_t>(answer.since_1970.count()));
  out.number(answer.is_busy ? 1 : 0);
  return out.bytes();
}

std::optional<TimeAnswer> decode_time_answer(ByteView body) {
  VarintReader in(body);
  TimeAnswer answer;
  std::ranges::copy(in.raw(answer.question.size()), answer.question.begin());
  answer.since_1970 = Nanoseconds(static_cast<std::int64_t>(in.number(INT64_MAX)));
  answer.is_busy = in.number(1) == 1;
  return in.good() ? std::optional(answer) : std::nullopt;
}

Bytes seal_time_answer(const Channel& channel, const TimeAnswer& answer) {
  return seal_message(MessageKind::time_answer, channel, encode_time_answer(answer));
}

std::optional<TimeAnswer> open_time_answer(const Channel& channel, ByteView reply, const ShortDigest& question) {
  const auto opened = open_message(MessageKind::time_answer, channel, reply);
  const Bytes* body = std::get_if<Bytes>(&opened);
  const auto answer = body == nullptr ? std::nullopt : decode_time_answer(*body);
  return answer && answer->question == question ? answer : std::nullopt;
}

Bytes encode_messages(std::span<const DueRecord> messages, const std::string& site) {
  std::vector<Delivery> deliveries;
  deliveries.reserve(messages.size());
  for (const DueRecord& message : messages) deliveries.push_back({&message, {}});
  return encode_bundle({site, site}, deliveries, true);
}

std::optional<std::vector<DueRecord>> decode_messages(ByteView body) {
  auto decoded = decode_bundle(body);
  Bundle* bundle = std::get_if<Bundle>(&decoded);
  if (bundle == nullptr || bundle->records.size() > kMostMessagesInReply ||
      !std::ranges::all_of(bundle->records, is_hub_message))
    return std::nullopt;
  return std::move(bundle->records);
}

Bytes encode_outbox_answer(const OutboxAnswer& answer, const std::string& site) {
  const auto time = std::chrono::ceil<std::chrono::milliseconds>(answer.hub_time.value_or(Nanoseconds(0)));
  VarintWriter out;
  out.number(std::min(static_cast<std::uint64_t>(time.count()), kLatestHubMilliseconds));
  out.number(answer.next_bytes ? *answer.next_bytes + 1 : 0);
  out.text(as_text(answer.messages.empty() ? Bytes() : encode_messages(answer.messages, site)));
  if (const auto& part = answer.part) {
    out.text(as_text(part->bytes));
    out.raw(part->message);
    out.number(part->checksum);
    out.number(part->offset);
    out.number(part->total);
  }
  return out.bytes();
}

Bytes seal_reply(const Channel& channel, MessageKind kind, ByteView body, ByteView outbox,
                 const std::optional<RefillAnswer>& refill) {
  if (outbox.empty() && !refill) return seal_message(kind, channel, body);
  VarintWriter out;
  out.number(static_cast<std::uint64_t>(kind));
  out.text(as_text(body));
  out.raw(outbox);
  if (refill) {
    if (outbox.empty()) out.raw(encode_outbox_answer({}, ""));
    out.number(0);
    out.text(as_text(encode_refill_answer(*refill)));
  }
  return seal_message(MessageKind::outbox_reply, channel, out.bytes());
}

GatewayReply open_reply(const Channel& channel, ByteView reply, const ShortDigest& bundle, std::size_t records) {
  const auto parsed = read_message_header(reply);
  const auto* header = std::get_if<MessageHeader>(&parsed);
  if (header == nullptr || header->kind != MessageKind::outbox_reply)
    return {outcomes_of_reply(channel, reply, bundle, records), open_time_answer(channel, reply, bundle)};
  const auto body = open_message(MessageKind::outbox_reply, channel, reply);
  if (const auto* refusal = std::get_if<Refusal>(&body)) return {as_reply_refusal(*refusal)};
  return decode_outbox_reply(std::get<Bytes>(body), bundle, records);
}

}  // namespace holdfast

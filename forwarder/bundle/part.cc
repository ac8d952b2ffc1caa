#include "forwarder/bundle/part.h"

#include "forwarder/bundle/receipt.h"
#include "forwarder/bundle/refill_fields.h"
#include "forwarder/settings/rules.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostContentHeaders = std::size_t{1} << 18;  // each takes 64 bytes of memory, however short
constexpr std::size_t kMostMissingRanges = 64;
constexpr std::size_t kPartNumbersBytes = 20;  // the offer's sizes, the offset, and the section's sizes
constexpr std::uint64_t kContentPriorityMask = 15, kContentClockTrusted = 16, kContentPayloadOmitted = 32;
constexpr std::uint64_t kContentMarked = 64, kContentFacts = 128;

Bytes encode_other_fields(const DueRecord& record) {
  const Envelope& envelope = record.envelope;
  VarintWriter out;
  const Acceptance accepted = record.first_accepted();
  const FactNumbers facts = fact_numbers(envelope.reading);
  const unsigned mask = fact_mask(facts);
  out.number(record.first_priority() | (accepted.clock_trusted ? kContentClockTrusted : 0) |
             (envelope.payload_omitted ? kContentPayloadOmitted : 0) |
             (envelope.reading.is_marked ? kContentMarked : 0) | (mask != 0 ? kContentFacts : 0));
  if (mask != 0) out.number(mask);
  write_fact_numbers(facts, [&](std::size_t, std::uint64_t number) { out.number(number); });
  out.text(envelope.source);
  out.text(envelope.origin.stream);
  out.number(accepted.sequence);
  out.number(static_cast<std::uint64_t>(accepted.wall_ns));
  out.number(envelope.origin.sequence);
  out.number(static_cast<std::uint64_t>(envelope.origin.timestamp_ns));
  out.number(envelope.original_size);
  out.number(envelope.headers.size());
  for (const Header& header : envelope.headers) {
    out.text(header.name);
    out.text(header.value);
  }
  return out.bytes();
}

std::optional<DueRecord> decode_other_fields(ByteView fields) {
  VarintReader in(fields);
  DueRecord record;
  Envelope& envelope = record.envelope;
  const std::uint64_t flags = in.number((2 * kContentFacts) - 1);
  envelope.reading.is_marked = (flags & kContentMarked) != 0;
  if ((flags & kContentFacts) != 0) {
    const auto facts =
        read_fact_numbers(envelope.reading.is_marked, in.number(), [&](std::size_t) { return in.number(); });
    if (!facts) return std::nullopt;
    envelope.reading = *facts;
  }
  record.priority = static_cast<Priority>(flags & kContentPriorityMask);
  record.clock_trusted = (flags & kContentClockTrusted) != 0;
  envelope.payload_omitted = (flags & kContentPayloadOmitted) != 0;
  envelope.source = in.text();
  envelope.origin.stream = in.text();
  record.sequence = in.number();
  record.accepted_wall_ns = static_cast<std::int64_t>(in.number());
  envelope.origin.sequence = in.number();
  envelope.origin.timestamp_ns = static_cast<std::int64_t>(in.number());
  envelope.original_size = in.number();
  for (std::size_t left = in.size(kMostContentHeaders); left > 0 && in.good(); --left) {
    std::string name(in.text());
    envelope.headers.push_back({std::move(name), std::string(in.text())});
  }
  if (!in.done() || record.priority >= kPriorities) return std::nullopt;
  return record;
}

ShortDigest digest_of_content(ByteView payload, ByteView fields) {
  VarintWriter digests;
  digests.raw(short_digest(payload));
  digests.raw(short_digest(fields));
  return short_digest(digests.bytes());
}

void write_record_name(const Offer& offer, VarintWriter& out) {
  out.text(offer.key);
  out.text(offer.subject);
  out.number(offer.size);
  out.number(offer.payload_size);
  out.raw(offer.digest);
}

VarintWriter start_with_offer(const Offer& offer) {
  VarintWriter out;
  out.text(offer.site);
  out.text(offer.key_site == offer.site ? std::string_view() : offer.key_site);
  write_record_name(offer, out);
  return out;
}

Offer read_offer(VarintReader& in) {
  Offer offer;
  offer.site = in.text();
  offer.key_site = in.text();
  if (offer.key_site.empty()) offer.key_site = offer.site;
  offer.key = in.text();
  offer.subject = in.text();
  offer.size = in.size(kMaxContentBytes);
  offer.payload_size = in.size(offer.size);
  std::ranges::copy(in.raw(offer.digest.size()), offer.digest.begin());
  if (!is_bundle_site(offer.site) || !is_bundle_site(offer.key_site) || offer.payload_size == offer.size ||
      !is_printable_word(offer.key, kMaxBundleBytes, "") || !valid_subject(offer.subject))
    in.fail();
  return offer;
}

std::optional<MessageKind> kind_of_message(ByteView message) {
  const auto parsed = read_message_header(message);
  const auto* header = std::get_if<MessageHeader>(&parsed);
  return header == nullptr ? std::nullopt : std::optional(header->kind);
}

}  // namespace

bool is_part_range(ByteRange range, std::uint64_t size) {
  return range.first < range.end && range.end <= size && range.first % kPartUnit == 0 &&
         (range.end % kPartUnit == 0 || range.end == size);
}

TransferId transfer_id(const KeyId& device, const Offer& offer) {
  VarintWriter out;
  out.raw(device);
  write_record_name(offer, out);
  write_named_refill(offer.refill, out);
  return short_digest(out.bytes());
}

bool SplitRecord::fits(const DueRecord& record) {
  return record.envelope.headers.size() <= kMostContentHeaders &&
         record.envelope.payload.size() + encode_other_fields(record).size() <= kMaxContentBytes;
}

SplitRecord::SplitRecord(const BundleOrigin& origin, const DueRecord& record)
    : payload_(record.envelope.payload),
      fields_(encode_other_fields(record)),
      offer_{origin.site,
             origin.key_site,
             record.key,
             record.envelope.subject,
             payload_.size() + fields_.size(),
             payload_.size(),
             digest_of_content(payload_, fields_),
             record.refill} {}

std::size_t SplitRecord::overhead() const {
  return kMessageHeaderBytes + start_with_offer(offer_).bytes().size() + kPartNumbersBytes +
         (offer_.refill != 0 ? sizeof offer_.refill : 0) + Channel::kTagBytes;
}

Bytes SplitRecord::seal_offer(const Channel& channel, bool is_finished, const Nonce& nonce) const {
  VarintWriter body = start_with_offer(offer_);
  body.number(is_finished ? 1 : 0);
  write_named_refill(offer_.refill, body);
  return seal_message(MessageKind::offer, channel, body.bytes(), nonce);
}

Bytes SplitRecord::seal_part(const Channel& channel, ByteRange range, bool compress, const Nonce& nonce) const {
  CHECK(is_part_range(range, offer_.size) && range.size() <= kMaxPartBytes);
  const auto first = static_cast<std::size_t>(range.first), end = static_cast<std::size_t>(range.end);
  const std::size_t border = payload_.size();
  VarintWriter data;
  data.raw(payload_.first(std::min(end, border)).subspan(std::min(first, border)));
  data.raw(ByteView(fields_).first(std::max(end, border) - border).subspan(std::max(first, border) - border));
  VarintWriter body = start_with_offer(offer_);
  body.number(first);
  write_section(data.bytes(), compress, body);
  write_named_refill(offer_.refill, body);
  return seal_message(MessageKind::part, channel, body.bytes(), nonce);
}

bool is_offer_or_part(ByteView message) {
  const auto kind = kind_of_message(message);
  return kind == MessageKind::offer || kind == MessageKind::part;
}

OrRefusal<Part> decode_offer_or_part(MessageKind kind, ByteView body) {
  VarintReader in(body);
  Part part;
  part.offer = read_offer(in);
  if (kind == MessageKind::offer) {
    part.is_finished = in.number(1) == 1;
  } else {
    part.offset = in.size(part.offer.size);
    Bytes buffer;
    const auto section = read_section(in, kMaxPartBytes, buffer);
    if (const auto* data = std::get_if<ByteView>(&section)) part.data.assign(data->begin(), data->end());
    if (!is_part_range(part.range(), part.offer.size)) in.fail();
  }
  part.offer.refill = read_named_refill(in);
  if (!in.done()) return Refusal::bundle_malformed;
  return part;
}

OrRefusal<Part> open_offer_or_part(const Channel& channel, ByteView message) {
  const MessageKind kind = kind_of_message(message) == MessageKind::offer ? MessageKind::offer : MessageKind::part;
  const auto body = open_message(kind, channel, message);
  if (const auto* refusal = std::get_if<Refusal>(&body)) return *refusal;
  return decode_offer_or_part(kind, std::get<Bytes>(body));
}

std::optional<DueRecord> join_record(const Offer& offer, Bytes content) {
  if (content.size() != offer.size) return std::nullopt;
  const ByteView fields = ByteView(content).subspan(offer.payload_size);
  if (digest_of_content(ByteView(content).first(offer.payload_size), fields) != offer.digest) return std::nullopt;
  std::optional<DueRecord> record = decode_other_fields(fields);
  if (!record || (record->envelope.payload_omitted && offer.payload_size > 0)) return std::nullopt;
  content.resize(offer.payload_size);
  record->key = offer.key;
  record->refill = offer.refill;
  record->envelope.subject = offer.subject;
  record->envelope.payload = std::move(content);
  record->bytes = bundled_size(*record);
  return record;
}

Bytes encode_part_answer(const PartAnswer& answer) {
  VarintWriter out;
  out.raw(answer.request);
  out.raw(answer.transfer);
  out.raw(answer.cache);
  const std::size_t count = std::min(answer.missing.size(), kMostMissingRanges);
  out.number(count);
  std::uint64_t previous_end = 0;
  for (std::size_t at = 0; at < count; ++at) {
    const ByteRange range{answer.missing[at].first, (at + 1 == count ? answer.missing.back() : answer.missing[at]).end};
    out.number(range.first - std::exchange(previous_end, range.end));
    out.number(range.size());
  }
  if (answer.outcome) {
    write_outcome(*answer.outcome, out);
    write_hub_mark({&*answer.outcome, 1}, out);
  }
  return out.bytes();
}

OrRefusal<PartAnswer> decode_part_answer(ByteView body) {
  VarintReader in(body);
  PartAnswer answer;
  std::ranges::copy(in.raw(answer.request.size()), answer.request.begin());
  std::ranges::copy(in.raw(answer.transfer.size()), answer.transfer.begin());
  std::ranges::copy(in.raw(answer.cache.size()), answer.cache.begin());
  std::uint64_t end = 0;
  for (std::size_t left = in.size(kMostMissingRanges); left > 0 && in.good(); --left) {
    const std::uint64_t first = end + in.number(kMaxContentBytes - end);
    if (first == end && !answer.missing.empty()) in.fail();
    end = first + in.number(kMaxContentBytes - first);
    if (end == first) in.fail();
    answer.missing.push_back({first, end});
  }
  if (in.good() && !in.done()) answer.outcome = read_outcome(in);
  if (answer.outcome && !in.done()) {
    in.number(0);
    read_hub_mark(in, {&*answer.outcome, 1});
  }
  if (!in.done()) return Refusal::receipt_malformed;
  return answer;
}

Bytes seal_part_answer(const Channel& channel, const PartAnswer& answer, const Nonce& nonce) {
  return seal_message(MessageKind::part_answer, channel, encode_part_answer(answer), nonce);
}

OrRefusal<PartAnswer> open_part_answer(const Channel& channel, ByteView message) {
  const auto body = open_message(MessageKind::part_answer, channel, message);
  if (const auto* refusal = std::get_if<Refusal>(&body)) return as_reply_refusal(*refusal);
  return decode_part_answer(std::get<Bytes>(body));
}

OrRefusal<PartAnswer> answer_of_reply(const Channel& channel, ByteView reply, const ShortDigest& request,
                                      const Offer& offer) {
  if (kind_of_message(reply) != MessageKind::part_answer) {
    const auto outcomes = outcomes_of_reply(channel, reply, request, 0);
    const auto* refusal = std::get_if<Refusal>(&outcomes);
    return refusal != nullptr ? *refusal : Refusal::receipt_malformed;
  }
  auto opened = open_part_answer(channel, reply);
  const auto* answer = std::get_if<PartAnswer>(&opened);
  if (answer == nullptr) return opened;
  if (answer->request != request || answer->transfer != transfer_id(channel.device(), offer))
    return Refusal::receipt_stale;
  const auto is_aligned = [&](const ByteRange& range) { return is_part_range(range, offer.size); };
  if (!std::ranges::all_of(answer->missing, is_aligned)) return Refusal::receipt_malformed;
  return opened;
}

}  // namespace holdfast

#include "spool/record/envelope.h"

#include <algorithm>
#include <bit>
#include <limits>

#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/base/check.h"

namespace holdfast {
namespace {

constexpr std::uint8_t kBodyVersion = 1;
constexpr std::uint8_t kFlagPayloadOmitted = 1u << 0;
constexpr std::uint8_t kFlagProvenance = 1u << 1;
constexpr std::uint8_t kFlagMarked = 1u << 2;
constexpr std::uint8_t kFlagFacts = 1u << 3;
constexpr std::uint8_t kKnownFlags = kFlagPayloadOmitted | kFlagProvenance | kFlagMarked | kFlagFacts;

constexpr std::size_t kPrefix = 4;                               // u32 length before every text
constexpr std::size_t kFixedSize = 2 + 5 * kPrefix + 3 * 8 + 4;  // version, flags; 5 texts; 3 numbers; header count
constexpr std::size_t kSmallestHeader = 2 * kPrefix;
constexpr std::size_t kFixedProvenanceSize = 2 * kPrefix + 4 * 8 + 1;  // 2 texts; 4 numbers; clock

// Room for `more` bytes. Grows by doubling, so that many bodies appended to one buffer do not copy it each time.
void make_room(Bytes& out, std::size_t more) {
  const std::size_t needed = out.size() + more;
  if (needed > out.capacity()) out.reserve(std::max(needed, 2 * out.capacity()));
}

void write_origin(const Origin& origin, ByteWriter& out) {
  out.prefixed(as_bytes(origin.stream));
  out.u64(origin.sequence);
  out.u64(static_cast<std::uint64_t>(origin.timestamp_ns));
}

void read_origin(ByteReader& in, Origin& origin) {
  origin.stream = as_text(in.prefixed());
  origin.sequence = in.u64();
  origin.timestamp_ns = static_cast<std::int64_t>(in.u64());
}

void write_provenance(const Provenance& provenance, ByteWriter& out) {
  CHECK(!provenance.site.empty());
  out.prefixed(as_bytes(provenance.site));
  out.u64(provenance.accepted.sequence);
  out.u64(static_cast<std::uint64_t>(provenance.accepted.wall_ns));
  out.u8(provenance.accepted.clock_trusted ? 1 : 0);
  write_origin(provenance.via, out);
}

bool read_provenance(ByteReader& in, Provenance& provenance) {
  provenance.site = as_text(in.prefixed());
  provenance.accepted.sequence = in.u64();
  provenance.accepted.wall_ns = static_cast<std::int64_t>(in.u64());
  const std::uint8_t clock = in.u8();
  provenance.accepted.clock_trusted = clock == 1;
  read_origin(in, provenance.via);
  return clock <= 1 && !provenance.site.empty();
}

// Decimal digits, white space around them forgiven; no sign, nothing else.
std::optional<std::uint64_t> parse_size(std::string_view text) {
  return parse_decimal<std::uint64_t>(trim_ends(text, " \t"));
}

}  // namespace

std::size_t encoded_size(const ReadingFacts& facts) {
  const unsigned mask = fact_mask(fact_numbers(facts));
  return mask == 0 ? 0 : 1 + 8 * static_cast<std::size_t>(std::popcount(mask));
}

std::size_t encoded_size(const std::string& key, const Envelope& envelope) {
  std::size_t size = kFixedSize + key.size() + envelope.source.size() + envelope.subject.size() +
                     envelope.origin.stream.size() + envelope.payload.size() + encoded_size(envelope.reading);
  for (const Header& header : envelope.headers) size += kSmallestHeader + header.name.size() + header.value.size();
  if (const auto& provenance = envelope.provenance)
    size += kFixedProvenanceSize + provenance->site.size() + provenance->via.stream.size();
  return size;
}

void encode_body(const std::string& key, const Envelope& envelope, Bytes& out) {
  const std::size_t size = encoded_size(key, envelope);
  CHECK(size <= std::numeric_limits<std::uint32_t>::max());
  CHECK(!envelope.payload_omitted || envelope.payload.empty());
  make_room(out, size);
  ByteWriter writer(out);
  const FactNumbers facts = fact_numbers(envelope.reading);
  const unsigned mask = fact_mask(facts);
  writer.u8(kBodyVersion);
  writer.u8(static_cast<std::uint8_t>((envelope.payload_omitted ? kFlagPayloadOmitted : 0) |
                                      (envelope.provenance ? kFlagProvenance : 0) |
                                      (envelope.reading.is_marked ? kFlagMarked : 0) | (mask != 0 ? kFlagFacts : 0)));
  writer.prefixed(as_bytes(key));
  writer.prefixed(as_bytes(envelope.source));
  writer.prefixed(as_bytes(envelope.subject));
  write_origin(envelope.origin, writer);
  if (envelope.provenance) write_provenance(*envelope.provenance, writer);
  if (mask != 0) {
    writer.u8(static_cast<std::uint8_t>(mask));
    write_fact_numbers(facts, [&](std::size_t, std::uint64_t number) { writer.u64(number); });
  }
  writer.u64(envelope.original_size);
  writer.u32(static_cast<std::uint32_t>(envelope.headers.size()));
  for (const Header& header : envelope.headers) {
    writer.prefixed(as_bytes(header.name));
    writer.prefixed(as_bytes(header.value));
  }
  writer.prefixed(envelope.payload);
}

std::optional<RecordBody> decode_body(ByteView bytes) {
  ByteReader in(bytes);
  if (in.u8() != kBodyVersion) return std::nullopt;
  const std::uint8_t flags = in.u8();
  if ((flags & ~kKnownFlags) != 0) return std::nullopt;

  RecordBody body;
  Envelope& envelope = body.envelope;
  body.key = as_text(in.prefixed());
  envelope.source = as_text(in.prefixed());
  envelope.subject = as_text(in.prefixed());
  read_origin(in, envelope.origin);
  if ((flags & kFlagProvenance) != 0 && !read_provenance(in, envelope.provenance.emplace())) return std::nullopt;
  envelope.reading.is_marked = (flags & kFlagMarked) != 0;
  if ((flags & kFlagFacts) != 0) {
    const auto facts = read_fact_numbers(envelope.reading.is_marked, in.u8(), [&](std::size_t) { return in.u64(); });
    if (!facts) return std::nullopt;
    envelope.reading = *facts;
  }
  envelope.original_size = in.u64();
  const std::uint32_t headers = in.u32();
  // So that a lying count cannot make us reserve more than the bytes that are there could hold.
  if (headers > in.remaining() / kSmallestHeader) return std::nullopt;
  envelope.headers.reserve(headers);
  for (std::uint32_t i = 0; i < headers && in.good(); ++i) {
    Header& header = envelope.headers.emplace_back();
    header.name = as_text(in.prefixed());
    header.value = as_text(in.prefixed());
  }
  const ByteView payload = in.prefixed();
  envelope.payload_omitted = (flags & kFlagPayloadOmitted) != 0;
  if (!in.done() || (envelope.payload_omitted && !payload.empty())) return std::nullopt;
  envelope.payload.assign(payload.begin(), payload.end());
  return body;
}

std::optional<std::string_view> find_header(const Envelope& envelope, std::string_view name) {
  for (const Header& header : envelope.headers) {
    if (equal_ignoring_case(header.name, name)) return header.value;
  }
  return std::nullopt;
}

void note_omitted_payload(Envelope& envelope) {
  const auto text = find_header(envelope, "Nats-Msg-Size");
  const auto size = text ? parse_size(*text) : std::nullopt;
  envelope.payload_omitted = size.has_value() && envelope.payload.empty();
  envelope.original_size = envelope.payload_omitted ? *size : 0;
}

}  // namespace holdfast

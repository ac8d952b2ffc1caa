// One incoming message as a value, and its strict byte layout inside a sealed record (spool/FORMAT.md, "Record body").
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "crypto/bytes.h"
#include "spool/record/reading_facts.h"

namespace holdfast {

struct Header {
  std::string name;
  std::string value;
  bool operator==(const Header&) const = default;
};

// Where the message stood in its stream. A message that was pushed to holdfast has no stream: its `sequence` is random,
// and its `timestamp_ns` is the time of arrival.
struct Origin {
  std::string stream;
  std::uint64_t sequence = 0;
  std::int64_t timestamp_ns = 0;  // the stream's own time for it, since 1970
  bool operator==(const Origin&) const = default;
};

// When a spool accepted a record, and as which.
struct Acceptance {
  std::uint64_t sequence = 0;
  std::int64_t wall_ns = 0;
  bool clock_trusted = false;
  bool operator==(const Acceptance&) const = default;
};

// Marks a record that another device accepted first. Its key, priority and envelope, including `source` and `origin`,
// are that device's, and nothing here changes them. Only an authentic bundle and a NATS source with `provenance = true`
// may set one.
struct Provenance {
  std::string site;  // never empty
  Acceptance accepted;
  Origin via{};  // the position in the stream that brought it here; empty for a bundle
  bool operator==(const Provenance&) const = default;
};

struct Envelope {
  std::string source;  // the name of the source in the configuration
  std::string subject;
  std::vector<Header> headers;  // in the order they came, names as they were spelled
  Bytes payload;
  Origin origin;
  // A headers-only consumer left the payload out: `payload` is empty, `original_size` says what it had.
  // (Nats-Msg-Size: a valid non-negative integer, and no body.)
  bool payload_omitted = false;
  std::uint64_t original_size = 0;
  std::optional<Provenance> provenance{};
  ReadingFacts reading{};
  bool operator==(const Envelope&) const = default;
};

// The record's time for every target, since 1970: the message's own if its source reads one, or else the origin's.
inline std::int64_t timestamp_of(const Envelope& envelope) {
  return envelope.reading.own_time_ns != 0 ? envelope.reading.own_time_ns : envelope.origin.timestamp_ns;
}

// The position at this appliance's own source. The ledger sees no other, because devices share stream names.
inline const Origin& local_origin(const Envelope& envelope) {
  return envelope.provenance ? envelope.provenance->via : envelope.origin;
}

// What is sealed: the message and the canonical key it is known by.
struct RecordBody {
  std::string key;
  Envelope envelope;
  bool operator==(const RecordBody&) const = default;
};

// Appends. `encoded_size` says beforehand how many bytes: at most 4 GiB - 1 (the caller has refused larger ones as
// too_large).
void encode_body(const std::string& key, const Envelope& envelope, Bytes& out);
std::size_t encoded_size(const std::string& key, const Envelope& envelope);
// The part of that size which the facts take.
std::size_t encoded_size(const ReadingFacts& facts);
// Nothing when the bytes are not exactly one body of a version that is known.
std::optional<RecordBody> decode_body(ByteView bytes);

// The first header whose name equals `name` without regard to case; nothing when there is none.
std::optional<std::string_view> find_header(const Envelope& envelope, std::string_view name);

// Sets payload_omitted and original_size (0 where nothing was left out) from what came. A source calls it once, when
// headers and payload are in.
void note_omitted_payload(Envelope& envelope);

}  // namespace holdfast

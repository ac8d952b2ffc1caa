// The messages that carry one large record in parts (FORMAT.md, "Records in parts"). Pure, except for nonces.
//
// Each part repeats the offer, so parts may arrive in any order, twice, and without an offer before them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "forwarder/bundle/bundle.h"

namespace holdfast {

// A part begins at a multiple of this, and ends at one or at the end of the content.
inline constexpr std::size_t kPartUnit = 4U << 10;
inline constexpr std::size_t kMaxPartBytes = 4U << 20;  // before compression
// The largest spool.max_record_bytes, and a margin for the metadata.
inline constexpr std::size_t kMaxContentBytes = std::size_t{129} << 20;

struct ByteRange {
  std::uint64_t first = 0, end = 0;

  std::uint64_t size() const { return end - first; }
  bool operator==(const ByteRange&) const = default;
};

// A set of offsets into a record's content.
// In order, not empty, and with gaps between them.
using ByteRanges = std::vector<ByteRange>;

inline std::uint64_t total_size(const ByteRanges& ranges) {
  std::uint64_t total = 0;
  for (const ByteRange& range : ranges) total += range.size();
  return total;
}

inline void remove_range(ByteRanges& ranges, ByteRange removed) {
  if (removed.size() == 0) return;
  ByteRanges kept;
  for (const ByteRange& range : ranges) {
    if (range.first < removed.first) kept.push_back({range.first, std::min(range.end, removed.first)});
    if (range.end > removed.end) kept.push_back({std::max(range.first, removed.end), range.end});
  }
  ranges = std::move(kept);
}

// What `ranges`, which may overlap and be in any order, leave of the first `size` bytes.
inline ByteRanges gaps_between(std::vector<ByteRange> ranges, std::uint64_t size) {
  std::ranges::sort(ranges, {}, &ByteRange::first);
  ByteRanges gaps;
  std::uint64_t covered = 0;
  for (const ByteRange& range : ranges) {
    if (range.first >= size) break;
    if (range.first > covered) gaps.push_back({covered, range.first});
    covered = std::max(covered, range.end);
  }
  if (covered < size) gaps.push_back({covered, size});
  return gaps;
}

// Whether a part may cover this range of a record's content.
bool is_part_range(ByteRange range, std::uint64_t size);

// Names a record's content, which is its payload followed by its other fields.
struct Offer {
  std::string site, key_site;  // as in BundleOrigin
  std::string key, subject;
  std::size_t size = 0, payload_size = 0;
  ShortDigest digest{};
  RefillId refill = 0;  // of a copy

  bool operator==(const Offer&) const = default;
};

// Binds the device's key and the whole offer except its sites. It is the same after a restart.
using TransferId = ShortDigest;
TransferId transfer_id(const KeyId& device, const Offer& offer);

// The sender's view of a record, which must outlive it. Making one reads the whole payload, and copies none of it.
class SplitRecord {
 public:
  // Whether the format can carry it. Its subject and key must be valid for a bundle.
  static bool fits(const DueRecord& record);
  // `origin.health` is not used.
  SplitRecord(const BundleOrigin& origin, const DueRecord& record);

  const Offer& offer() const { return offer_; }
  // About what a part takes besides its data.
  std::size_t overhead() const;
  // With `is_finished`, it tells the gateway that the device has the receipt.
  Bytes seal_offer(const Channel& channel, bool is_finished = false, const Nonce& nonce = fresh_nonce()) const;
  // `range` keeps to kPartUnit and kMaxPartBytes.
  Bytes seal_part(const Channel& channel, ByteRange range, bool compress, const Nonce& nonce = fresh_nonce()) const;

 private:
  ByteView payload_;
  Bytes fields_;
  Offer offer_;
};

// An offer is a part without data.
struct Part {
  Offer offer;
  bool is_finished = false;  // only an offer
  std::size_t offset = 0;
  Bytes data;

  ByteRange range() const { return {offset, offset + data.size()}; }
};

// By the clear header alone.
bool is_offer_or_part(ByteView message);
// The refusal is always bundle_malformed.
OrRefusal<Part> decode_offer_or_part(MessageKind kind, ByteView body);
OrRefusal<Part> open_offer_or_part(const Channel& channel, ByteView message);

// The record, as decode_bundle() would give it. `content` becomes its payload. Empty unless it is what was offered.
std::optional<DueRecord> join_record(const Offer& offer, Bytes content);

// Tells apart gateways that do not share their parts.
using CacheId = std::array<std::uint8_t, 8>;

struct PartAnswer {
  ShortDigest request{};  // of the whole message that it answers
  TransferId transfer{};
  CacheId cache{};
  // What the gateway still needs. If nothing is missing and there is no outcome, it has not delivered the record yet.
  ByteRanges missing{};
  // Of the whole record, or why the gateway cannot take it now.
  std::optional<Outcome> outcome{};
};

// If there are very many gaps, the last ones become one.
Bytes encode_part_answer(const PartAnswer& answer);
OrRefusal<PartAnswer> decode_part_answer(ByteView body);
Bytes seal_part_answer(const Channel& channel, const PartAnswer& answer, const Nonce& nonce = fresh_nonce());
// A refusal is one of those that begin with `receipt_`. The caller must compare `transfer` with its own.
OrRefusal<PartAnswer> open_part_answer(const Channel& channel, ByteView message);

// The answer, if `reply` is an authentic one to exactly that message about that record. Otherwise the cause of a hold,
// as for outcomes_of_reply().
OrRefusal<PartAnswer> answer_of_reply(const Channel& channel, ByteView reply, const ShortDigest& request,
                                      const Offer& offer);

}  // namespace holdfast

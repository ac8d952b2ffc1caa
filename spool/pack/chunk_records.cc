#include "spool/pack/chunk_records.h"

#include <algorithm>

#include "spool/base/check.h"
#include "spool/record/compared_payload.h"
#include "spool/record/site_component.h"

namespace holdfast {
namespace {

// Entry n has the number 2n + 2.
enum FurtherColumn : std::uint8_t { kBootColumn, kClockColumn, kKeySiteColumn, kProvenanceColumn, kOriginalSizeColumn };
static_assert(kOriginalSizeColumn + 1 == kFurtherChunkColumns);
using FurtherColumns = std::array<VarintReader, kFurtherChunkColumns>;

enum ProvenanceMarker : std::uint8_t { kNoProvenance, kUntrustedProvenance, kTrustedProvenance };

// Above this, hashing the payload at each read costs more than the stored key does.
constexpr std::size_t kLargestRehashedPayload = 512;
// The two lengths that a header has in a frame.
constexpr std::size_t kPackedHeaderOverhead = 8;

bool read_further_columns(VarintReader& in, FurtherColumns& further) {
  for (std::uint64_t previous = 0; !in.done();) {
    const std::uint64_t number = in.number();
    const ByteView column = as_bytes(in.text());
    if (!in.good() || number <= previous) return false;
    previous = number;
    if (number % 2 == 1) continue;
    if (number / 2 > further.size()) return false;
    further.at(static_cast<std::size_t>(number / 2 - 1)) = VarintReader(column);
  }
  return true;
}

}  // namespace

void ChunkEncoder::add(const FrameHeader& header, const RecordBody& body) {
  const Envelope& envelope = body.envelope;
  CHECK(!envelope.payload_omitted || envelope.payload.empty());
  const std::string site = unescaped_site(body.key);
  const bool is_costly = envelope.payload.size() > kLargestRehashedPayload && body.key.starts_with("hash:");
  const std::size_t rule = is_costly ? 0 : key_rule_of(body.key, site, envelope);
  columns_.add(body.key, rule, envelope, header.priority,
               {header.sequence, header.accepted_wall_ns, header.clock_trusted});
  further_[kBootColumn].delta(header.boot, previous_.boot);
  // Both clocks advance together, so their difference hardly changes.
  further_[kClockColumn].delta(header.accepted_mono_ns - static_cast<std::uint64_t>(header.accepted_wall_ns),
                               previous_.clock_offset);
  columns_.add_name(further_[kKeySiteColumn], rule == 0 ? std::string_view() : site);
  add_provenance(envelope.provenance);
  if (!envelope.payload_omitted) further_[kOriginalSizeColumn].number(envelope.original_size);
}

void ChunkEncoder::add_provenance(const std::optional<Provenance>& provenance) {
  VarintWriter& out = further_[kProvenanceColumn];
  if (!provenance) return out.number(kNoProvenance);
  CHECK(!provenance->site.empty());
  PreviousColumnValues& previous = previous_.provenance;
  out.number(provenance->accepted.clock_trusted ? kTrustedProvenance : kUntrustedProvenance);
  columns_.add_name(out, provenance->site);
  out.delta(provenance->accepted.sequence, previous.sequence);
  out.delta(static_cast<std::uint64_t>(provenance->accepted.wall_ns), previous.accepted);
  columns_.add_name(out, provenance->via.stream);
  out.delta(provenance->via.sequence, previous.origin_sequence);
  out.delta(static_cast<std::uint64_t>(provenance->via.timestamp_ns), previous.origin_time);
}

std::size_t ChunkEncoder::size() const {
  std::size_t total = columns_.size();
  for (const VarintWriter& column : further_) total += column.bytes().size();
  return total;
}

ByteView ChunkEncoder::finish(bool compress) {
  metadata_.clear();
  columns_.write_to(metadata_);
  for (std::size_t i = 0; i < further_.size(); ++i) {
    metadata_.number(2 * i + 2);
    metadata_.text(as_text(further_[i].bytes()));
    further_[i].clear();
  }
  CHECK(metadata_.bytes().size() + columns_.payloads().size() <= kMaxChunkBytes);
  plain_.clear();
  sections_.write(metadata_.bytes(), compress, plain_);
  sections_.write(columns_.payloads(), compress, plain_);
  columns_.clear();
  previous_ = {};
  return plain_.bytes();
}

std::shared_ptr<const DecodedChunk> DecodedChunk::decode(const ChunkHeader& header, Bytes decrypted) {
  CHECK(decrypted.size() >= kChunkHeaderSize + kChunkTagSize);
  auto chunk = std::make_shared<DecodedChunk>();
  chunk->header_ = header;
  chunk->decrypted_ = std::move(decrypted);
  const ByteView whole = chunk->decrypted_;
  VarintReader in(whole.first(whole.size() - kChunkTagSize).subspan(kChunkHeaderSize));
  const auto first = expand_section(in, kMaxChunkBytes, chunk->metadata_);
  const auto* metadata = std::get_if<ByteView>(&first);
  if (metadata == nullptr) return nullptr;
  const auto second = expand_section(in, kMaxChunkBytes - metadata->size(), chunk->payloads_);
  const auto* payloads = std::get_if<ByteView>(&second);
  if (payloads == nullptr || !in.done() || !chunk->read_entries(*metadata, *payloads)) return nullptr;
  return chunk;
}

bool DecodedChunk::read_entries(ByteView metadata, ByteView payloads) {
  VarintReader in(metadata);
  ColumnReader columns(in, payloads);
  FurtherColumns further;
  if (!read_further_columns(in, further)) return false;
  PreviousChunkValues previous;
  entries_.reserve(header_.count);
  while (entries_.size() < header_.count) {
    Entry entry{columns.next(kLargestPackedFrame / kPackedHeaderOverhead), {}};
    ColumnRecord& record = entry.record;
    entry.boot = static_cast<std::uint32_t>(further[kBootColumn].delta(previous.boot));
    entry.accepted_mono_ns =
        further[kClockColumn].delta(previous.clock_offset) + static_cast<std::uint64_t>(record.accepted.wall_ns);
    entry.key_site = columns.name_in(further[kKeySiteColumn]);
    entry.provenance = read_provenance(columns, further[kProvenanceColumn], previous.provenance);
    if (!record.payload_omitted) record.original_size = further[kOriginalSizeColumn].number();
    if (!columns.good() || previous.boot > UINT32_MAX || !is_valid_next(entry)) return false;
    entries_.push_back(std::move(entry));
  }
  return columns.done() && std::ranges::all_of(further, &VarintReader::done);
}

std::uint32_t DecodedChunk::read_provenance(ColumnReader& columns, VarintReader& in, PreviousColumnValues& previous) {
  const std::uint64_t marker = in.number(kTrustedProvenance);
  if (marker == kNoProvenance) return 0;
  const std::string_view site = columns.name_in(in);
  in.delta(previous.sequence);
  in.delta(previous.accepted);
  const std::string_view via_stream = columns.name_in(in);
  in.delta(previous.origin_sequence);
  in.delta(previous.origin_time);
  if (site.empty()) in.fail();
  provenances_.push_back({site, via_stream, previous, marker == kTrustedProvenance});
  return static_cast<std::uint32_t>(provenances_.size());
}

bool DecodedChunk::is_valid_next(const Entry& entry) const {
  const ColumnRecord& record = entry.record;
  const Sequence own = record.accepted.sequence;
  const bool in_order = entries_.empty() ? own == header_.first_sequence : own > sequence(size() - 1);
  std::uint64_t bytes = record.expanded_size(kPackedHeaderOverhead) + record.stored_key.size() + entry.key_site.size();
  if (entry.provenance != 0) bytes += provenances_.back().site.size() + provenances_.back().via_stream.size();
  return in_order && record.priority == header_.priority && bytes <= kLargestPackedFrame && record.has_key();
}

std::optional<std::size_t> DecodedChunk::find(Sequence wanted) const {
  const auto found = std::partition_point(entries_.begin(), entries_.end(),
                                          [&](const Entry& entry) { return entry.record.accepted.sequence < wanted; });
  if (found == entries_.end() || found->record.accepted.sequence != wanted) return std::nullopt;
  return static_cast<std::size_t>(found - entries_.begin());
}

RecordStamp DecodedChunk::stamp(std::size_t number) const {
  const Entry& entry = entries_.at(number);
  RecordStamp result{entry.record.accepted, entry.boot, entry.accepted_mono_ns};
  if (entry.provenance != 0) {
    const auto& [site, via_stream, numbers, clock_trusted] = provenances_[entry.provenance - 1];
    result.site = site;
    result.at_site = {numbers.sequence, static_cast<std::int64_t>(numbers.accepted), clock_trusted};
  }
  return result;
}

RecordId DecodedChunk::id(std::size_t number, const Namer& namer) const {
  const Entry& entry = entries_.at(number);
  const auto key = entry.record.key(entry.key_site);
  CHECK(key.has_value());
  return namer.record_id(*key);
}

std::size_t DecodedChunk::memory_bytes() const {
  const auto bytes_of = []<typename T>(const std::vector<T>& list) { return list.capacity() * sizeof(T); };
  std::size_t total = sizeof(DecodedChunk) + bytes_of(decrypted_) + bytes_of(metadata_) + bytes_of(payloads_) +
                      bytes_of(entries_) + bytes_of(provenances_);
  for (const Entry& entry : entries_) total += bytes_of(entry.record.headers);
  return total;
}

void DecodedChunk::expand(std::size_t number, std::string& key, Envelope& envelope) const {
  const Entry& entry = entries_.at(number);
  entry.record.expand(envelope);
  auto computed = entry.record.key(entry.key_site, envelope);
  CHECK(computed.has_value());
  key = std::move(*computed);
  if (entry.provenance != 0) {
    const auto& [site, via_stream, numbers, clock_trusted] = provenances_[entry.provenance - 1];
    envelope.provenance =
        Provenance{std::string(site),
                   {numbers.sequence, static_cast<std::int64_t>(numbers.accepted), clock_trusted},
                   {std::string(via_stream), numbers.origin_sequence, static_cast<std::int64_t>(numbers.origin_time)}};
  }
}

ChunkMember DecodedChunk::member(std::size_t number, const Namer& namer, MemberDigests digests) const {
  const Entry& entry = entries_.at(number);
  ChunkMember result;
  RecordBody& body = result.body;
  expand(number, body.key, body.envelope);
  FrameHeader& frame = result.header;
  frame.clock_trusted = entry.record.accepted.clock_trusted;
  frame.body_size = static_cast<std::uint32_t>(encoded_size(body.key, body.envelope) + kFrameTagSize);
  frame.data_key_id = header_.data_key_id;
  frame.sequence = entry.record.accepted.sequence;
  frame.accepted_wall_ns = entry.record.accepted.wall_ns;
  frame.accepted_mono_ns = entry.accepted_mono_ns;
  frame.boot = entry.boot;
  frame.route = header_.route;
  frame.priority = header_.priority;
  if (digests != MemberDigests::none) frame.id = namer.record_id(body.key);
  if (digests == MemberDigests::id_and_content) frame.content = content_of(namer, frame.id, body.envelope);
  return result;
}

}  // namespace holdfast

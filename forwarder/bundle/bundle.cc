#include "forwarder/bundle/bundle.h"

#include "forwarder/bundle/health_report.h"
#include "forwarder/bundle/refill_fields.h"
#include "forwarder/former_site.h"
#include "forwarder/settings/rules.h"
#include "spool/columns/columns.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

// In place of a report.
constexpr std::string_view kReadsMarks = "\x7f";
constexpr std::size_t kLongestSite = 64, kLongestHealthReport = 1024;
// About what the objects take. They also exceed what the columns need for a record and a header.
constexpr std::size_t kBundledRecordOverhead = 320, kBundledHeaderOverhead = 64;

// `budget` is what remains of kMaxBundledRecordBytes.
OrRefusal<DueRecord> read_bundled_record(ColumnReader& columns, const std::string& key_site, std::size_t& budget) {
  const ColumnRecord stored = columns.next(budget / kBundledHeaderOverhead);
  if (stored.expanded_size(kBundledHeaderOverhead) > budget) return Refusal::bundle_too_large;
  DueRecord record;
  record.priority = stored.priority;
  record.sequence = stored.accepted.sequence;
  record.accepted_wall_ns = stored.accepted.wall_ns;
  record.clock_trusted = stored.accepted.clock_trusted;
  record.envelope = stored.envelope();
  record.key = stored.key(key_site, record.envelope).value_or("");
  record.bytes = bundled_size(record);
  if (record.bytes > budget) return Refusal::bundle_too_large;
  budget -= record.bytes;
  const bool printable_key = is_printable_word(record.key, kMaxBundleBytes, "");
  if (!columns.good() || record.priority >= kPriorities || !printable_key || !valid_subject(record.envelope.subject))
    return Refusal::bundle_malformed;
  return record;
}

OrRefusal<Bundle> read_records(ByteView metadata, ByteView payloads) {
  VarintReader in(metadata);
  Bundle bundle;
  BundleOrigin& origin = bundle.origin;
  origin.site = in.text(kLongestSite);
  origin.key_site = in.text(kLongestSite);
  if (origin.key_site.empty()) origin.key_site = origin.site;
  // A report that cannot be read must not keep the records back.
  const std::string_view report = in.text(kLongestHealthReport);
  origin.health = decode_health(as_bytes(report), &origin.downlink);
  origin.reads_marks = report == kReadsMarks || (origin.health && origin.health->totals);
  const std::uint64_t count = in.number();
  ColumnReader columns(in, payloads);
  origin.refill = read_named_refill(in);
  if (!in.done() || !is_bundle_site(origin.site) || !is_bundle_site(origin.key_site)) return Refusal::bundle_malformed;
  if (count > kMaxBundleRecords) return Refusal::bundle_too_large;
  bundle.records.reserve(static_cast<std::size_t>(count));
  std::size_t budget = kMaxBundledRecordBytes;
  while (bundle.records.size() < count) {
    auto record = read_bundled_record(columns, origin.key_site, budget);
    if (const auto* refusal = std::get_if<Refusal>(&record)) return *refusal;
    bundle.records.emplace_back(std::get<DueRecord>(std::move(record))).refill = origin.refill;
  }
  if (!columns.done()) return Refusal::bundle_malformed;
  return bundle;
}

}  // namespace

void write_section(ByteView bytes, bool compress, VarintWriter& out) {
  SectionWriter(kBundleZstdLevel).write(bytes, compress, out);
}

OrRefusal<ByteView> read_section(VarintReader& in, std::size_t most, Bytes& buffer) {
  const auto section = expand_section(in, most, buffer);
  if (const auto* fault = std::get_if<SectionFault>(&section))
    return *fault == SectionFault::too_large ? Refusal::bundle_too_large : Refusal::bundle_malformed;
  return std::get<ByteView>(section);
}

bool is_bundle_site(std::string_view site) {
  return is_printable_word(site, kLongestSite, "/");
}

std::size_t bundled_size(const DueRecord& record) {
  const Envelope& envelope = record.envelope;
  std::size_t size = kBundledRecordOverhead + record.key.size() + envelope.subject.size() + envelope.source.size() +
                     envelope.origin.stream.size() + envelope.payload.size();
  for (const Header& header : envelope.headers)
    size += kBundledHeaderOverhead + header.name.size() + header.value.size();
  return size;
}

std::string accepting_site(const Delivery& delivery, const std::string& own) {
  std::string site = site_named_by_key(delivery.record->key);
  return site.empty() ? delivery.record->site(own) : site;
}

Bytes encode_bundle(const BundleOrigin& origin, std::span<const Delivery> records, bool compress,
                    SectionWriter* reused) {
  CHECK(records.size() <= kMaxBundleRecords);
  ColumnWriter columns;
  for (const Delivery& delivery : records) {
    const DueRecord& record = *delivery.record;
    columns.add(record.key, key_rule_of(record.key, origin.key_site, record.envelope), record.envelope,
                record.first_priority(), record.first_accepted());
  }
  VarintWriter metadata;
  metadata.text(origin.site);
  metadata.text(origin.key_site == origin.site ? std::string_view() : origin.key_site);
  if (origin.health) {
    metadata.text(as_text(encode_health(*origin.health, origin.downlink)));
  } else {
    metadata.text(origin.reads_marks ? kReadsMarks : "");
  }
  metadata.number(records.size());
  columns.write_to(metadata);
  write_named_refill(origin.refill, metadata);
  // Apart, because numbers and payloads have different statistics.
  VarintWriter body;
  SectionWriter own(kBundleZstdLevel);
  SectionWriter& sections = reused != nullptr ? *reused : own;
  sections.write(metadata.bytes(), compress, body);
  sections.write(columns.payloads(), compress, body);
  return body.bytes();
}

OrRefusal<Bundle> decode_bundle(ByteView body) {
  VarintReader in(body);
  Bytes metadata_buffer, payload_buffer;
  const auto metadata = read_section(in, kMaxBundleBytes, metadata_buffer);
  if (const auto* refusal = std::get_if<Refusal>(&metadata)) return *refusal;
  const auto payloads = read_section(in, kMaxBundleBytes - std::get<ByteView>(metadata).size(), payload_buffer);
  if (const auto* refusal = std::get_if<Refusal>(&payloads)) return *refusal;
  if (!in.done()) return Refusal::bundle_malformed;
  return read_records(std::get<ByteView>(metadata), std::get<ByteView>(payloads));
}

Bytes seal_bundle(const Channel& channel, const BundleOrigin& origin, std::span<const Delivery> records, bool compress,
                  SectionWriter* reused) {
  return seal_message(MessageKind::bundle, channel, encode_bundle(origin, records, compress, reused));
}

OrRefusal<Bundle> open_bundle(const Channel& channel, ByteView message) {
  const auto body = open_message(MessageKind::bundle, channel, message);
  if (const auto* refusal = std::get_if<Refusal>(&body)) return *refusal;
  return decode_bundle(std::get<Bytes>(body));
}

}  // namespace holdfast

#include "forwarder/bundle/bundle.h"

#include <algorithm>
#include <array>
#include <unordered_map>

#include "forwarder/bundle/health_report.h"
#include "forwarder/bundle/section.h"
#include "spool/columns/varint.h"
#include "forwarder/former_site.h"
#include "forwarder/settings/rules.h"
#include "spool/record/identity.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

// Escaping can triple what a key is computed from, before the key's size is known.
constexpr std::size_t kMostKeyInputBytes = 65536;
constexpr std::size_t kLongestSite = 64, kLongestHealthReport = 1024;
// About what the objects take. They also exceed what the columns need for a record and a header.
constexpr std::size_t kBundledRecordOverhead = 320, kBundledHeaderOverhead = 64;

enum Column : std::uint8_t {
  kTableColumn,
  kFlagsColumn,
  kSubjectColumn,
  kSourceColumn,
  kSequenceColumn,
  kAcceptedColumn,
  kOriginSequenceColumn,
  kOriginTimeColumn,
  kHeaderNamesColumn,
  kHeaderValuesColumn,
  kKeysColumn,
  kSizesColumn,
  kColumns,
};

// A record's flags: its priority, then these bits, then the number of its key rule.
constexpr std::uint64_t kPriorityMask = 15, kClockTrustedFlag = 16, kPayloadOmittedFlag = 32, kKeyRuleShift = 6;

// Number 0 means that the key is given; number n that it is computed by entry n - 1.
const std::array<IdentityRule, 6>& key_rules() {
  static const std::array<IdentityRule, 6> rules{{{Strategy::stream_sequence},
                                                  {Strategy::request},
                                                  {Strategy::message_id, MessageIdScope::global},
                                                  {Strategy::message_id, MessageIdScope::site},
                                                  {Strategy::message_id, MessageIdScope::stream},
                                                  {Strategy::payload_hash}}};
  return rules;
}

std::optional<std::string> computed_key(std::size_t rule, const std::string& site, const Envelope& envelope) {
  std::size_t input = envelope.subject.size() + envelope.source.size() + envelope.origin.stream.size();
  for (const Header& header : envelope.headers) input += header.value.size();
  if (input > kMostKeyInputBytes) return std::nullopt;
  auto identified = identify(key_rules().at(rule - 1), site, envelope);
  auto* identity = std::get_if<Identity>(&identified);
  return identity == nullptr ? std::nullopt : std::optional(std::move(identity->key));
}

std::size_t key_rule_of(const DueRecord& record, const std::string& site) {
  constexpr std::array<std::pair<std::string_view, std::size_t>, 7> kRulesByPrefix{
      {{"seq:", 1}, {"req:", 2}, {"gen:", 2}, {"msg:", 3}, {"msg:", 4}, {"msg:", 5}, {"hash:", 6}}};
  for (const auto& [prefix, rule] : kRulesByPrefix) {
    if (record.key.starts_with(prefix) && computed_key(rule, site, record.envelope) == record.key) return rule;
  }
  return 0;
}

struct PreviousValues {
  std::uint64_t sequence = 0, accepted = 0, origin_sequence = 0, origin_time = 0;
};

class ColumnWriter {
 public:
  explicit ColumnWriter(const std::string& key_site) : key_site_(key_site) {}

  // The record must outlive the writer.
  void add(const DueRecord& record) {
    const Envelope& envelope = record.envelope;
    const std::size_t rule = key_rule_of(record, key_site_);
    const Acceptance accepted = record.first_accepted();
    columns_[kFlagsColumn].number(record.priority | (accepted.clock_trusted ? kClockTrustedFlag : 0) |
                                  (envelope.payload_omitted ? kPayloadOmittedFlag : 0) | rule << kKeyRuleShift);
    add_name(kSubjectColumn, envelope.subject);
    add_name(kSourceColumn, envelope.source);
    add_name(kSourceColumn, envelope.origin.stream);
    columns_[kSequenceColumn].delta(accepted.sequence, previous_.sequence);
    columns_[kAcceptedColumn].delta(static_cast<std::uint64_t>(accepted.wall_ns), previous_.accepted);
    columns_[kOriginSequenceColumn].delta(envelope.origin.sequence, previous_.origin_sequence);
    columns_[kOriginTimeColumn].delta(static_cast<std::uint64_t>(envelope.origin.timestamp_ns), previous_.origin_time);
    columns_[kHeaderNamesColumn].number(envelope.headers.size());
    for (const Header& header : envelope.headers) {
      add_name(kHeaderNamesColumn, header.name);
      columns_[kHeaderValuesColumn].text(header.value);
    }
    if (rule == 0) columns_[kKeysColumn].text(record.key);
    columns_[kSizesColumn].number(envelope.payload_omitted ? envelope.original_size : envelope.payload.size());
    payloads_.raw(envelope.payload);
  }

  void write_to(VarintWriter& out) const {
    for (const VarintWriter& column : columns_) out.text(as_text(column.bytes()));
  }
  const Bytes& payloads() const { return payloads_.bytes(); }

 private:
  // A name is given by its position in the table, counted from 1, or as 0 when it is the next new one.
  void add_name(Column column, std::string_view name) {
    const auto [entry, is_new] = table_.try_emplace(name, table_.size() + 1);
    if (is_new) columns_[kTableColumn].text(name);
    columns_.at(column).number(is_new ? 0 : entry->second);
  }

  const std::string& key_site_;
  std::array<VarintWriter, kColumns> columns_;
  VarintWriter payloads_;
  std::unordered_map<std::string_view, std::size_t> table_;
  PreviousValues previous_;
};

class ColumnReader {
 public:
  ColumnReader(VarintReader& in, ByteView payloads, const std::string& key_site)
      : key_site_(key_site), payloads_(payloads) {
    for (VarintReader& column : columns_) column = VarintReader(as_bytes(in.text()));
  }

  OrRefusal<DueRecord> next() {
    DueRecord record;
    Envelope& envelope = record.envelope;
    const std::uint64_t flags = columns_[kFlagsColumn].number(((key_rules().size() + 1) << kKeyRuleShift) - 1);
    record.priority = static_cast<Priority>(flags & kPriorityMask);
    record.clock_trusted = (flags & kClockTrustedFlag) != 0;
    envelope.payload_omitted = (flags & kPayloadOmittedFlag) != 0;
    envelope.subject = take(name_in(kSubjectColumn));
    envelope.source = take(name_in(kSourceColumn));
    envelope.origin.stream = take(name_in(kSourceColumn));
    record.sequence = columns_[kSequenceColumn].delta(previous_.sequence);
    record.accepted_wall_ns = static_cast<std::int64_t>(columns_[kAcceptedColumn].delta(previous_.accepted));
    envelope.origin.sequence = columns_[kOriginSequenceColumn].delta(previous_.origin_sequence);
    envelope.origin.timestamp_ns = static_cast<std::int64_t>(columns_[kOriginTimeColumn].delta(previous_.origin_time));
    for (std::uint64_t left = columns_[kHeaderNamesColumn].number(); left > 0 && good(); --left) {
      if (!charge(kBundledHeaderOverhead)) break;
      std::string name(take(name_in(kHeaderNamesColumn)));
      envelope.headers.push_back({std::move(name), std::string(take(columns_[kHeaderValuesColumn].text()))});
    }
    if (envelope.payload_omitted) {
      envelope.original_size = columns_[kSizesColumn].number();
    } else {
      const ByteView payload = payloads_.raw(columns_[kSizesColumn].size(kMaxBundleBytes));
      if (charge(payload.size())) envelope.payload.assign(payload.begin(), payload.end());
    }
    const auto rule = static_cast<std::size_t>(flags >> kKeyRuleShift);
    record.key = rule == 0 ? columns_[kKeysColumn].text() : computed_key(rule, key_site_, envelope).value_or("");
    if (!charge(kBundledRecordOverhead + record.key.size())) return Refusal::bundle_too_large;
    const bool printable_key = is_printable_word(record.key, kMaxBundleBytes, "");
    if (!good() || record.priority >= kPriorities || !printable_key || !valid_subject(envelope.subject))
      return Refusal::bundle_malformed;
    record.bytes = bundled_size(record);
    return record;
  }

  bool done() const { return payloads_.done() && std::ranges::all_of(columns_, &VarintReader::done); }

 private:
  bool good() const { return payloads_.good() && std::ranges::all_of(columns_, &VarintReader::good); }

  std::string_view name_in(Column column) {
    const std::size_t position = columns_.at(column).size(table_.size());
    return position > 0 ? table_[position - 1] : table_.emplace_back(columns_[kTableColumn].text());
  }
  // One long name in the table can be used many times, so the expanded size has its own limit.
  bool charge(std::size_t bytes) {
    expanded_ += bytes;
    return expanded_ <= kMaxBundledRecordBytes;
  }
  std::string_view take(std::string_view text) { return charge(text.size()) ? text : std::string_view(); }

  const std::string& key_site_;
  std::array<VarintReader, kColumns> columns_;
  VarintReader payloads_;
  std::vector<std::string_view> table_;
  PreviousValues previous_;
  std::uint64_t expanded_ = 0;
};

OrRefusal<Bundle> read_records(ByteView metadata, ByteView payloads) {
  VarintReader in(metadata);
  Bundle bundle;
  BundleOrigin& origin = bundle.origin;
  origin.site = in.text(kLongestSite);
  origin.key_site = in.text(kLongestSite);
  if (origin.key_site.empty()) origin.key_site = origin.site;
  // A report that cannot be read must not keep the records back.
  origin.health = decode_health(as_bytes(in.text(kLongestHealthReport)));
  const std::uint64_t count = in.number();
  ColumnReader columns(in, payloads, origin.key_site);
  if (!in.done() || !is_bundle_site(origin.site) || !is_bundle_site(origin.key_site)) return Refusal::bundle_malformed;
  if (count > kMaxBundleRecords) return Refusal::bundle_too_large;
  bundle.records.reserve(static_cast<std::size_t>(count));
  while (bundle.records.size() < count) {
    auto record = columns.next();
    if (const auto* refusal = std::get_if<Refusal>(&record)) return *refusal;
    bundle.records.push_back(std::get<DueRecord>(std::move(record)));
  }
  if (!columns.done()) return Refusal::bundle_malformed;
  return bundle;
}

}  // namespace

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

Bytes encode_bundle(const BundleOrigin& origin, std::span<const Delivery> records, bool compress) {
  CHECK(records.size() <= kMaxBundleRecords);
  ColumnWriter columns(origin.key_site);
  for (const Delivery& delivery : records) columns.add(*delivery.record);
  VarintWriter metadata;
  metadata.text(origin.site);
  metadata.text(origin.key_site == origin.site ? std::string_view() : origin.key_site);
  metadata.text(as_text(origin.health ? encode_health(*origin.health) : Bytes()));
  metadata.number(records.size());
  columns.write_to(metadata);
  // Apart, because numbers and payloads have different statistics.
  VarintWriter body;
  write_section(metadata.bytes(), compress, body);
  write_section(columns.payloads(), compress, body);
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

Bytes seal_bundle(const Channel& channel, const BundleOrigin& origin, std::span<const Delivery> records,
                  bool compress) {
  return seal_message(MessageKind::bundle, channel, encode_bundle(origin, records, compress));
}

OrRefusal<Bundle> open_bundle(const Channel& channel, ByteView message) {
  const auto body = open_message(MessageKind::bundle, channel, message);
  if (const auto* refusal = std::get_if<Refusal>(&body)) return *refusal;
  return decode_bundle(std::get<Bytes>(body));
}

}  // namespace holdfast

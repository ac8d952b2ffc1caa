#include "spool/columns/columns.h"

#include <algorithm>

#include "spool/record/identity.h"

namespace holdfast {
namespace {

// Escaping can triple what a key is computed from, before the key's size is known.
constexpr std::size_t kMostKeyInputBytes = 65536;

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
};
static_assert(kSizesColumn + 1 == kRecordColumns);

// A record's flags: its priority, then these bits, then the number of its key rule.
constexpr std::uint64_t kPriorityMask = 15, kClockTrustedFlag = 16, kPayloadOmittedFlag = 32, kKeyRuleShift = 6;
// These bits follow that number.
constexpr std::uint64_t kKeyRuleMask = 7, kMarkedFlag = 512, kFactsFlag = 1024;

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

template <typename Record>
bool is_within_key_input_limit(const Record& record, std::string_view stream) {
  std::size_t input = record.subject.size() + record.source.size() + stream.size();
  for (const auto& [name, value] : record.headers) input += value.size();
  return input <= kMostKeyInputBytes;
}

std::optional<std::string> computed_key(std::size_t rule, std::string_view site, const Envelope& envelope) {
  if (!is_within_key_input_limit(envelope, envelope.origin.stream)) return std::nullopt;
  auto identified = identify(key_rules().at(rule - 1), site, envelope);
  auto* identity = std::get_if<Identity>(&identified);
  return identity == nullptr ? std::nullopt : std::optional(std::move(identity->key));
}

}  // namespace

std::size_t key_rule_of(std::string_view key, std::string_view site, const Envelope& envelope) {
  static constexpr std::array<std::pair<std::string_view, std::size_t>, 8> kRulesByPrefix{
      {{"seq:", 1}, {"req:", 2}, {"gen:", 2}, {"file:", 2}, {"msg:", 3}, {"msg:", 4}, {"msg:", 5}, {"hash:", 6}}};
  for (const auto& [prefix, rule] : kRulesByPrefix) {
    if (key.starts_with(prefix) && computed_key(rule, site, envelope) == key) return rule;
  }
  return 0;
}

void ColumnWriter::add(std::string_view key, std::size_t key_rule, const Envelope& envelope, Priority priority,
                       const Acceptance& accepted) {
  const FactNumbers facts = fact_numbers(envelope.reading);
  const unsigned mask = fact_mask(facts);
  columns_[kFlagsColumn].number(priority | (accepted.clock_trusted ? kClockTrustedFlag : 0) |
                                (envelope.payload_omitted ? kPayloadOmittedFlag : 0) | key_rule << kKeyRuleShift |
                                (envelope.reading.is_marked ? kMarkedFlag : 0) | (mask != 0 ? kFactsFlag : 0));
  if (mask != 0) {
    columns_[kFlagsColumn].number(mask);
    write_fact_numbers(facts, [&](std::size_t index, std::uint64_t number) {
      columns_[kFlagsColumn].delta(number, previous_.facts[index]);
    });
  }
  add_name(columns_[kSubjectColumn], envelope.subject);
  add_name(columns_[kSourceColumn], envelope.source);
  add_name(columns_[kSourceColumn], envelope.origin.stream);
  columns_[kSequenceColumn].delta(accepted.sequence, previous_.sequence);
  columns_[kAcceptedColumn].delta(static_cast<std::uint64_t>(accepted.wall_ns), previous_.accepted);
  columns_[kOriginSequenceColumn].delta(envelope.origin.sequence, previous_.origin_sequence);
  columns_[kOriginTimeColumn].delta(static_cast<std::uint64_t>(envelope.origin.timestamp_ns), previous_.origin_time);
  columns_[kHeaderNamesColumn].number(envelope.headers.size());
  for (const Header& header : envelope.headers) {
    add_name(columns_[kHeaderNamesColumn], header.name);
    columns_[kHeaderValuesColumn].text(header.value);
  }
  if (key_rule == 0) columns_[kKeysColumn].text(key);
  columns_[kSizesColumn].number(envelope.payload_omitted ? envelope.original_size : envelope.payload.size());
  payloads_.raw(envelope.payload);
}

// A name is given by its position in the table, counted from 1, or as 0 when it is the next new one.
void ColumnWriter::add_name(VarintWriter& column, std::string_view name) {
  const auto known = table_.find(name);
  column.number(known == table_.end() ? 0 : known->second);
  if (known != table_.end()) return;
  table_.emplace(name, table_.size() + 1);
  columns_[kTableColumn].text(name);
}

void ColumnWriter::write_to(VarintWriter& out) const {
  for (const VarintWriter& column : columns_) out.text(as_text(column.bytes()));
}

std::size_t ColumnWriter::size() const {
  std::size_t total = payloads_.bytes().size();
  for (const VarintWriter& column : columns_) total += column.bytes().size();
  return total;
}

void ColumnWriter::clear() {
  for (VarintWriter& column : columns_) column.clear();
  payloads_.clear();
  table_.clear();
  previous_ = {};
}

std::uint64_t ColumnRecord::expanded_size(std::size_t header_overhead) const {
  std::uint64_t size = std::uint64_t{subject.size()} + source.size() + stream.size() + payload.size();
  for (const auto& [name, value] : headers) size += header_overhead + name.size() + value.size();
  return size;
}

void ColumnRecord::expand(Envelope& into, bool with_payload) const {
  into.source += source;
  into.subject += subject;
  into.headers.reserve(headers.size());
  for (const auto& [name, value] : headers) into.headers.push_back({std::string(name), std::string(value)});
  if (with_payload) into.payload = Bytes(payload.begin(), payload.end());
  into.origin.stream += stream;
  into.origin.sequence = origin_sequence;
  into.origin.timestamp_ns = origin_time_ns;
  into.payload_omitted = payload_omitted;
  into.original_size = original_size;
  into.reading = reading;
}

Envelope ColumnRecord::envelope(bool with_payload) const {
  Envelope expanded;
  expand(expanded, with_payload);
  return expanded;
}

std::optional<std::string> ColumnRecord::key(std::string_view site, const Envelope& expanded) const {
  if (key_rule == 0) return std::string(stored_key);
  return computed_key(key_rule, site, expanded);
}

std::optional<std::string> ColumnRecord::key(std::string_view site) const {
  return key(site, envelope(key_rule != 0 && key_rules().at(key_rule - 1U).strategy == Strategy::payload_hash));
}

bool ColumnRecord::has_key() const {
  if (key_rule == 0) return true;
  // identify() can fail only for lack of a usable message id, or of the payload.
  if (payload_omitted || key_rules().at(key_rule - 1U).strategy == Strategy::message_id) return key("").has_value();
  return is_within_key_input_limit(*this, stream);
}

ColumnReader::ColumnReader(VarintReader& in, ByteView payloads) : payloads_(payloads) {
  for (VarintReader& column : columns_) column = VarintReader(as_bytes(in.text()));
}

ColumnRecord ColumnReader::next(std::size_t most_headers) {
  ColumnRecord record;
  VarintReader& flags_column = columns_[kFlagsColumn];
  const std::uint64_t flags = flags_column.number((2 * kFactsFlag) - 1);
  record.priority = static_cast<Priority>(flags & kPriorityMask);
  record.accepted.clock_trusted = (flags & kClockTrustedFlag) != 0;
  record.payload_omitted = (flags & kPayloadOmittedFlag) != 0;
  record.key_rule = static_cast<std::uint8_t>((flags >> kKeyRuleShift) & kKeyRuleMask);
  if (record.key_rule > key_rules().size()) {
    record.key_rule = 0;
    flags_column.fail();
  }
  record.reading.is_marked = (flags & kMarkedFlag) != 0;
  if ((flags & kFactsFlag) != 0) {
    const auto facts = read_fact_numbers(record.reading.is_marked, flags_column.number(kAllFactNumbers),
                                         [&](std::size_t index) { return flags_column.delta(previous_.facts[index]); });
    facts ? void(record.reading = *facts) : flags_column.fail();
  }
  record.subject = name_in(columns_[kSubjectColumn]);
  record.source = name_in(columns_[kSourceColumn]);
  record.stream = name_in(columns_[kSourceColumn]);
  record.accepted.sequence = columns_[kSequenceColumn].delta(previous_.sequence);
  record.accepted.wall_ns = static_cast<std::int64_t>(columns_[kAcceptedColumn].delta(previous_.accepted));
  record.origin_sequence = columns_[kOriginSequenceColumn].delta(previous_.origin_sequence);
  record.origin_time_ns = static_cast<std::int64_t>(columns_[kOriginTimeColumn].delta(previous_.origin_time));
  VarintReader& names = columns_[kHeaderNamesColumn];
  const std::uint64_t headers = names.number();
  record.headers.reserve(static_cast<std::size_t>(std::min<std::uint64_t>(headers, most_headers + 1)));
  while (record.headers.size() < headers && good()) {
    const std::string_view name = name_in(names);
    record.headers.emplace_back(name, columns_[kHeaderValuesColumn].text());
    if (record.headers.size() > most_headers) names.fail();
  }
  if (record.payload_omitted) {
    record.original_size = columns_[kSizesColumn].number();
  } else {
    record.payload = payloads_.raw(columns_[kSizesColumn].size(SIZE_MAX));
  }
  if (record.key_rule == 0) record.stored_key = columns_[kKeysColumn].text();
  return record;
}

std::string_view ColumnReader::name_in(VarintReader& column) {
  const std::size_t position = column.size(table_.size());
  return position > 0 ? table_[position - 1] : table_.emplace_back(columns_[kTableColumn].text());
}

bool ColumnReader::good() const {
  return payloads_.good() && std::ranges::all_of(columns_, [](const VarintReader& column) { return column.good(); });
}

bool ColumnReader::done() const {
  return payloads_.done() && std::ranges::all_of(columns_, &VarintReader::done);
}

}  // namespace holdfast

#include "forwarder/reading/value_source.h"

#include <algorithm>
#include <array>
#include <utility>

#include "crypto/text.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/encoding/topic_subject.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/producer_request.h"
#include "forwarder/reading/origin.h"
#include "forwarder/settings/suggest.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr auto kNamedSources = std::to_array<std::pair<std::string_view, ColumnSource>>({
    {"payload", ColumnSource::payload},
    {"payload:text", ColumnSource::payload_text},
    {"key", ColumnSource::key},
    {"subject", ColumnSource::subject},
    {"site", ColumnSource::site},
    {"source", ColumnSource::source},
    {"file", ColumnSource::file},
    {"query", ColumnSource::query},
    {"stream", ColumnSource::stream},
    {"stream_sequence", ColumnSource::stream_sequence},
    {"timestamp", ColumnSource::timestamp},
    {"timestamp_ns", ColumnSource::timestamp_ns},
    {"spool_sequence", ColumnSource::spool_sequence},
    {"accepted_at", ColumnSource::accepted_at},
    {"clock", ColumnSource::clock},
    {"priority", ColumnSource::priority},
    {"item", ColumnSource::item},
    {"item_key", ColumnSource::item_key},
});

constexpr const char* kUnknownSource =
    R"(must be "payload", "payload:text", "field:PATH", "header:NAME", "key", "subject", "site", "source", "file", )"
    R"("query", "stream", "stream_sequence", "timestamp", "timestamp_ns", "spool_sequence", "accepted_at", "clock", )"
    R"("priority", "item", "item:PATH", "item_key" or a subject token like "{2}"; )"
    R"(a column also takes "other_fields")";

bool is_printable_source(std::string_view text) {
  return is_utf8(text) && std::ranges::none_of(text, [](char c) { return static_cast<unsigned char>(c) < ' '; });
}

bool take_source_prefix(std::string_view& text, std::string_view prefix) {
  if (!equal_ignoring_case(text.substr(0, prefix.size()), prefix)) return false;
  text.remove_prefix(prefix.size());
  return true;
}

// Returns what is wrong with the text, or null.
const char* read_value_source(std::string_view text, ValueSource& into) {
  into.source_text = text;
  if (const bool is_field = take_source_prefix(text, "field:"); is_field || take_source_prefix(text, "item:")) {
    auto path = parse_field_path(text);
    if (!path.ok())
      return is_field ? R"(must be a dotted field path without a leading "$.", like "field:order.id")"
                      : R"(must be a dotted path, like "item:value")";
    into.source = is_field ? ColumnSource::field : ColumnSource::item;
    into.field = *std::move(path);
  } else if (take_source_prefix(text, "header:")) {
    if (text.empty() || !is_printable_source(text)) return kUnknownSource;
    into.source = ColumnSource::header;
    into.header = text;
  } else if (text.find('{') != std::string_view::npos) {
    auto parsed = SubjectTemplate::parse(text);
    if (!parsed || !is_printable_source(text))
      return "has an unknown variable; use {1} to {99} for a subject token, {subject}, {site}, {stream} or {key}";
    into.source = ColumnSource::from_template;
    into.text_template = *std::move(parsed);
  } else {
    std::array<std::string_view, kNamedSources.size()> words;
    std::ranges::transform(kNamedSources, words.begin(), [](const auto& named) { return named.first; });
    const auto index = match_word(text, words);
    if (!index) return kUnknownSource;
    into.source = kNamedSources.at(*index).second;
  }
  return nullptr;
}

// For the sources that only a record has.
std::optional<std::string_view> record_source_text(ColumnSource source, const Delivery& delivery, std::string& buffer) {
  const Acceptance accepted = delivery.record->first_accepted();
  switch (source) {
    case ColumnSource::key:
      return delivery.wire_key;
    case ColumnSource::spool_sequence:
      // A spool begins at 1. A record that is replayed from a json file has none.
      if (accepted.sequence == 0) return std::nullopt;
      return buffer = std::to_string(accepted.sequence);
    case ColumnSource::accepted_at:
      return buffer = format_time(accepted.wall_ns);
    case ColumnSource::clock:
      return accepted.clock_trusted ? "trusted" : "untrusted";
    case ColumnSource::priority:
      return buffer = std::to_string(delivery.record->first_priority());
    default:
      return std::nullopt;
  }
}

}  // namespace

const char* ValueSource::rule(std::string_view text) {
  ValueSource unused;
  return read_value_source(text, unused);
}

std::optional<ValueSource> ValueSource::parse(std::string_view text) {
  ValueSource parsed;
  return read_value_source(text, parsed) == nullptr ? std::optional(std::move(parsed)) : std::nullopt;
}

bool ValueSource::is_from_message() const {
  return source == ColumnSource::field || source == ColumnSource::header || source == ColumnSource::from_template;
}

std::optional<std::string_view> ValueSource::text(const Reading& reading, std::string& buffer,
                                                  WordSpelling spelling) const {
  const Envelope& envelope = reading.envelope;
  switch (source) {
    case ColumnSource::payload:
    case ColumnSource::payload_text:
      if (envelope.payload_omitted) return std::nullopt;
      return as_text(envelope.payload);
    case ColumnSource::field: {
      auto found = reading.payload.get().field(field);
      auto* const value = std::get_if<FieldValue>(&found);
      if (value == nullptr || envelope.payload_omitted) return std::nullopt;
      return buffer = std::move(value->text);
    }
    case ColumnSource::header:
      return find_header(envelope, header);
    case ColumnSource::from_template: {
      const bool is_topic = spelling == WordSpelling::topic && find_header(envelope, kFromTopicHeader) == "1";
      const std::string_view key = reading.delivery == nullptr ? std::string_view() : reading.delivery->wire_key;
      auto rendered = text_template.render(envelope, reading.site, key, is_topic ? topic_of_subject : nullptr);
      if (!rendered) return std::nullopt;
      return buffer = *std::move(rendered);
    }
    case ColumnSource::subject:
      return envelope.subject;
    case ColumnSource::site:
      return reading.site;
    case ColumnSource::source:
      return envelope.source;
    case ColumnSource::file:
      buffer = file_of(envelope).value_or("");
      return buffer.empty() ? std::nullopt : std::optional<std::string_view>(buffer);
    case ColumnSource::query:
      buffer = hex_escaped(reading_query(envelope), '%', [](char c, std::size_t) { return c > ' ' && c <= '~'; });
      return buffer.empty() ? std::nullopt : std::optional<std::string_view>(buffer);
    case ColumnSource::stream:
      if (envelope.origin.stream.empty()) return std::nullopt;
      return envelope.origin.stream;
    case ColumnSource::stream_sequence:
      if (envelope.origin.stream.empty()) return std::nullopt;
      return buffer = std::to_string(envelope.origin.sequence);
    case ColumnSource::timestamp:
      return buffer = format_time(timestamp_of(envelope));
    case ColumnSource::timestamp_ns:
      return buffer = std::to_string(timestamp_of(envelope));
    default:
      return reading.delivery == nullptr ? std::nullopt : record_source_text(source, *reading.delivery, buffer);
  }
}

std::string ValueSource::explain_missing(const Reading& reading) const {
  if (source == ColumnSource::field) return reading.payload.get().explain_missing(field);
  if (source == ColumnSource::header) return "the record has no header `" + header + '`';
  return "the record has no value for `" + source_text + '`';
}

}  // namespace holdfast

#include "forwarder/clients/batches/batch_object.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>

#include "crypto/text.h"
#include "forwarder/encoding/file_content.h"
#include "forwarder/encoding/json_string.h"
#include "forwarder/encoding/stored_credentials.h"
#include "forwarder/encoding/utc_time.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"
#include "spool/record/payload_field.h"

namespace holdfast {
namespace {

// Other text is read as Latin-1, because one invalid byte makes a query fail for all objects.
std::string batch_utf8(std::string_view text) {
  if (is_utf8(text)) return std::string(text);
  std::string converted;
  for (const std::uint8_t byte : as_bytes(text)) append_code_point(byte, converted);
  return converted;
}

void append_batch_string(std::string& lines, std::string_view text) {
  lines += '"';
  if (is_utf8(text)) {
    append_json_escaped(lines, text, JsonEscapes::shortest);
  } else {
    append_json_escaped(lines, batch_utf8(text), JsonEscapes::shortest);
  }
  lines += '"';
}

// These two kinds of key hold the nanoseconds. Repeating them would add up to a seventh to a typical object.
std::string batch_time(const Delivery& delivery) {
  std::string time = format_time(timestamp_of(delivery.record->envelope));
  if (delivery.record->envelope.reading.has_own_time) return time;
  if (!delivery.wire_key.starts_with("seq:") && !delivery.wire_key.starts_with("gen:")) return time;
  return time.substr(0, std::string_view("2026-03-01T08:15:02.250").size()) + 'Z';
}

// Query engines ignore the case of names, and refuse an object that has one twice.
void append_batch_headers(std::string& lines, const std::vector<Header>& headers) {
  using Named = std::pair<std::string, const Header*>;
  std::vector<Named> named;
  named.reserve(headers.size());
  for (const Header& header : headers) {
    if (!holds_credential(header)) named.emplace_back(in_lower_case(batch_utf8(header.name)), &header);
  }
  std::ranges::sort(named);  // those of one name stay in the order of their addresses
  for (auto entry = named.begin(); entry != named.end();) {
    if (entry != named.begin()) lines += ',';
    const auto& [name, header] = *entry;
    append_batch_string(lines, header->name);
    append_batch_string(lines += ':', header->value);
    for (++entry; entry != named.end() && entry->first == name; ++entry) {
      lines.pop_back();  // the closing quote
      append_json_escaped(lines += ", ", batch_utf8(entry->second->value), JsonEscapes::shortest);
      lines += '"';
    }
  }
}

void append_batch_payload(std::string& lines, ByteView payload) {
  const std::string_view text = as_text(payload);
  if (!is_utf8(text)) {
    lines.append(R"("payload_base64":")").append(to_base64(payload)) += '"';
    return;
  }
  const auto value = read_json_value(text);
  if (const Reason* why = std::get_if<Reason>(&value); why != nullptr && *why == Reason::not_json) {
    append_json_escaped(lines.append(R"("payload_text":")"), text, JsonEscapes::shortest);
    lines += '"';
    return;
  }
  // JSON has line ends only between its tokens.
  lines += R"("payload":)";
  std::copy_if(text.begin(), text.end(), std::back_inserter(lines), [](char c) { return c != '\n' && c != '\r'; });
}

}  // namespace

std::string BatchName::text() const {
  const std::chrono::year_month_day date{std::chrono::sys_days(std::chrono::days(day))};
  return fmt::format("date={:04}-{:02}-{:02}/{}.ndjson{}", static_cast<int>(date.year()),
                     static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()), to_hex(id),
                     compression_suffix(compression));
}

std::int32_t batch_day(const DueRecord& record) {
  const Nanoseconds time(timestamp_of(record.envelope));
  return static_cast<std::int32_t>(std::chrono::floor<std::chrono::days>(time).count());
}

void append_batch_line(std::string& lines, const Delivery& delivery, const std::string& site) {
  const DueRecord& record = *delivery.record;
  const Envelope& envelope = record.envelope;
  append_batch_string(lines += R"({"key":)", delivery.wire_key);
  append_batch_string(lines += R"(,"site":)", record.site(site));
  append_batch_string(lines += R"(,"subject":)", envelope.subject);
  lines.append(R"(,"time":")").append(batch_time(delivery)).append(R"(","clock":")").append(timestamp_trust(record));
  append_batch_headers(lines += R"(","headers":{)", envelope.headers);
  lines += "},";
  if (envelope.payload_omitted) {
    lines += fmt::format(R"("payload_omitted":true,"original_size":{})", envelope.original_size);
  } else {
    append_batch_payload(lines, envelope.payload);
  }
  lines += "}\n";
}

Bytes compress_batch(std::string_view lines, Compression compression) {
  return compress(as_bytes(lines), compression);
}

}  // namespace holdfast

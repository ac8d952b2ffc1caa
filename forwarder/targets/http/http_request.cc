#include "forwarder/targets/http/http_request.h"

#include <algorithm>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/encoding/file_content.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/encoding/utc_time.h"

namespace holdfast {
namespace {

std::string name_of(std::string_view text) {
  const auto is_plain = [](char c, std::size_t) { return c != '%' && is_http_token_character(c); };
  return "Holdfast-Header-" + hex_escaped(text, '%', is_plain);
}

void add_message(const Envelope& envelope, std::span<const Header> kept, std::vector<Header>& headers) {
  headers.push_back({"Holdfast-Subject", escaped_header_value(envelope.subject)});
  if (!envelope.origin.stream.empty()) {
    headers.push_back({"Holdfast-Stream", escaped_header_value(envelope.origin.stream)});
    headers.push_back({"Holdfast-Sequence", std::to_string(envelope.origin.sequence)});
  }
  headers.push_back({"Holdfast-Timestamp", std::to_string(envelope.origin.timestamp_ns)});
  if (envelope.payload_omitted) {
    headers.push_back({"Holdfast-Payload-Omitted", std::to_string(envelope.original_size)});
  }
  for (const Header& header : envelope.headers) {
    if (std::ranges::count(kept, header) > 0) continue;
    headers.push_back({name_of(header.name), escaped_header_value(header.value)});
  }
}

}  // namespace

std::vector<Header> http_record_headers(const Delivery& delivery, const std::string& site, HttpBody body,
                                        std::span<const Header> kept) {
  const DueRecord& record = *delivery.record;
  std::vector<Header> headers;
  headers.reserve(record.envelope.headers.size() + 16);
  headers.push_back({"Holdfast-Site", delivery.site_or(site)});
  if (record.sequence > 0) headers.push_back({"Holdfast-Spool-Sequence", std::to_string(record.sequence)});
  headers.push_back({"Holdfast-Accepted-At", format_time(record.accepted_wall_ns)});
  headers.push_back({"Holdfast-Clock", record.clock_trusted ? "trusted" : "untrusted"});
  if (body == HttpBody::raw) add_message(record.envelope, kept, headers);
  return headers;
}

Bytes http_envelopes(std::span<const Delivery> records, const std::string* site) {
  Bytes lines;
  for (const Delivery& delivery : records) {
    FileContent line(*delivery.record, delivery.wire_key, FileFormat::json,
                     site == nullptr ? std::string_view() : delivery.site_or(*site));
    if (records.size() == 1) return std::move(line).take_bytes();
    lines.insert(lines.end(), line.bytes().begin(), line.bytes().end());
  }
  return lines;
}

}  // namespace holdfast

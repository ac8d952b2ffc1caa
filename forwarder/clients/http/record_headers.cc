#include "forwarder/clients/http/record_headers.h"

#include <algorithm>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/encoding/stored_credentials.h"
#include "forwarder/encoding/utc_time.h"

namespace holdfast {
namespace {

std::string prefixed_header_name(std::string_view text) {
  const auto is_plain = [](char c, std::size_t) { return c != '%' && is_http_token_character(c); };
  return "Holdfast-Header-" + hex_escaped(text, '%', is_plain);
}

}  // namespace

void append_custody_headers(const Delivery& delivery, const std::string& site, std::vector<Header>& headers) {
  const DueRecord& record = *delivery.record;
  headers.push_back({"Holdfast-Site", delivery.record->site(site)});
  const Acceptance accepted = record.first_accepted();
  if (accepted.sequence > 0) headers.push_back({"Holdfast-Spool-Sequence", std::to_string(accepted.sequence)});
  headers.push_back({"Holdfast-Accepted-At", format_time(accepted.wall_ns)});
  headers.push_back({"Holdfast-Clock", accepted.clock_trusted ? "trusted" : "untrusted"});
}

void append_message_headers(const Envelope& envelope, std::span<const Header> kept, std::vector<Header>& headers) {
  headers.push_back({"Holdfast-Subject", escaped_header_value(envelope.subject)});
  if (!envelope.origin.stream.empty()) {
    headers.push_back({"Holdfast-Stream", escaped_header_value(envelope.origin.stream)});
    headers.push_back({"Holdfast-Sequence", std::to_string(envelope.origin.sequence)});
  }
  headers.push_back({"Holdfast-Timestamp", std::to_string(timestamp_of(envelope))});
  if (envelope.payload_omitted) {
    headers.push_back({"Holdfast-Payload-Omitted", std::to_string(envelope.original_size)});
  }
  for (const Header& header : envelope.headers) {
    if (holds_credential(header)) continue;
    if (std::ranges::count(kept, header) > 0) continue;
    headers.push_back({prefixed_header_name(header.name), escaped_header_value(header.value)});
  }
}

}  // namespace holdfast

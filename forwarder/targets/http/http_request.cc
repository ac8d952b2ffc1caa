#include "forwarder/targets/http/http_request.h"

#include "forwarder/clients/http/record_headers.h"
#include "forwarder/encoding/file_content.h"

namespace holdfast {

std::vector<Header> http_record_headers(const Delivery& delivery, const std::string& site, HttpBody body,
                                        std::span<const Header> kept) {
  const DueRecord& record = *delivery.record;
  std::vector<Header> headers;
  headers.reserve(record.envelope.headers.size() + 16);
  append_custody_headers(delivery, site, headers);
  if (body == HttpBody::raw) append_message_headers(record.envelope, kept, headers);
  return headers;
}

Bytes http_envelopes(std::span<const Delivery> records, const std::string& site, JsonForm form) {
  // A frame is about as large as its JSON. A buffer that doubles would leave as much memory again unused.
  std::size_t expected = 0;
  for (const Delivery& delivery : records)
    expected += delivery.record->bytes + delivery.record->envelope.payload.size() / 3;
  Bytes lines;
  if (records.size() > 1) lines.reserve(expected);
  for (const Delivery& delivery : records) {
    FileContent line(*delivery.record, delivery.wire_key, FileFormat::json, delivery.record->site(site), form);
    if (records.size() == 1) return std::move(line).take_bytes();
    lines.insert(lines.end(), line.bytes().begin(), line.bytes().end());
  }
  return lines;
}

}  // namespace holdfast

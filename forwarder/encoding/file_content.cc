// The JSON is written by hand: a library's next release may escape differently, and bytes under a key never change.
#include "forwarder/encoding/file_content.h"

#include <algorithm>

#include "crypto/text.h"
#include "forwarder/encoding/json_string.h"

namespace holdfast {
namespace {

void append_text(std::string& out, std::string_view name, std::string_view text) {
  const bool readable = is_utf8(text);
  out.append("\"").append(name).append(readable ? "\":\"" : "_base64\":\"");
  append_json_escaped(out, readable ? text : to_base64(as_bytes(text)), JsonEscapes::numeric_controls);
  out.push_back('"');
}

void append_rest(std::string& out, const DueRecord& record, std::string_view site, JsonForm form) {
  const Envelope& envelope = record.envelope;
  out.append("\"headers\":[");
  for (const Header& header : envelope.headers) {
    if (out.back() != '[') out.push_back(',');
    out.push_back('{');
    append_text(out, "name", header.name);
    out.push_back(',');
    append_text(out, "value", header.value);
    out.push_back('}');
  }
  out.append("],");
  append_text(out, "stream", envelope.origin.stream);
  out.append(",\"sequence\":").append(envelope.origin.stream.empty() ? "0" : std::to_string(envelope.origin.sequence));
  out.append(",\"timestamp_ns\":").append(std::to_string(envelope.origin.timestamp_ns));
  if (envelope.payload_omitted) {
    out.append(",\"payload_omitted\":true,\"original_size\":").append(std::to_string(envelope.original_size));
  }
  if (form == JsonForm::current) append_text(out.append(","), "clock", timestamp_trust(record));
  if (form != JsonForm::without_site) append_text(out.append(","), "site", site);
  out.append("}\n");
}

}  // namespace

// The timestamp of a file or a stream is never corrected.
const char* timestamp_trust(const DueRecord& record) {
  const bool is_trusted =
      record.first_accepted().clock_trusted && Nanoseconds(record.envelope.origin.timestamp_ns) >= kEarliestTrueTime;
  return is_trusted ? "trusted" : "untrusted";
}

const char* file_suffix(FileFormat format) {
  return format == FileFormat::json ? ".json" : "";
}

FileContent::FileContent(const DueRecord& record, std::string_view wire_key, FileFormat format, std::string_view site,
                         JsonForm form) {
  const Envelope& envelope = record.envelope;
  if (format == FileFormat::raw) {
    bytes_ = envelope.payload;
    telling_ = bytes_.size();
    return;
  }
  std::string json = "{";
  append_text(json, "key", wire_key);
  json.push_back(',');
  append_text(json, "subject", envelope.subject);
  json.append(",\"payload\":\"");
  std::string rest;
  append_rest(rest, record, site, site.empty() ? JsonForm::without_site : form);
  // In pieces, so that a large payload is in memory only once as base64.
  constexpr std::size_t kPieceBytes = std::size_t{3} << 14;  // a multiple of 3 needs no padding
  constexpr std::string_view kPayloadEnd = "\",";
  const ByteView payload = envelope.payload;
  const auto append = [this](std::string_view text) {
    const ByteView bytes = as_bytes(text);
    bytes_.insert(bytes_.end(), bytes.begin(), bytes.end());
  };
  bytes_.reserve(json.size() + (payload.size() + 2) / 3 * 4 + kPayloadEnd.size() + rest.size());
  append(json);
  for (std::size_t at = 0; at < payload.size(); at += kPieceBytes)
    append(to_base64(payload.subspan(at, std::min(kPieceBytes, payload.size() - at))));
  append(kPayloadEnd);
  telling_ = bytes_.size();
  exactly_ = false;
  append(rest);
}

bool FileContent::is_same_record(ByteView existing) const {
  if (exactly_ ? existing.size() != telling_ : existing.size() < telling_) return false;
  return std::equal(bytes_.begin(), bytes_.begin() + static_cast<std::ptrdiff_t>(telling_), existing.begin());
}

}  // namespace holdfast

// The JSON is written by hand: a library's next release may escape differently, and bytes under a key never change.
#include "forwarder/encoding/file_content.h"

#include <openssl/evp.h>

#include <algorithm>

#include "crypto/text.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/first_sequence.h"
#include "forwarder/encoding/json_string.h"
#include "forwarder/encoding/stored_credentials.h"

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
    if (holds_credential(header)) continue;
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
  out.append(",\"timestamp_ns\":").append(std::to_string(timestamp_of(envelope)));
  if (envelope.payload_omitted) {
    out.append(",\"payload_omitted\":true,\"original_size\":").append(std::to_string(envelope.original_size));
  }
  // `replay` needs these to give the same point again.
  const ReadingFacts& facts = envelope.reading;
  const bool is_reading = facts.has_own_time || (facts.names_file && !is_whole_file(envelope));
  if (is_reading || (facts.is_marked && form == JsonForm::stored)) {
    out.append(",\"reading\":[").append(std::to_string(fact_numbers(facts).front()));
    out.append(",").append(std::to_string(facts.step)).append(",").append(std::to_string(facts.shift_ms));
    if (form == JsonForm::stored) out.append(",").append(std::to_string(first_sequence_of(record)));
    out.append("]");
  }
  if (form <= JsonForm::current) append_text(out.append(","), "clock", timestamp_trust(record));
  if (form != JsonForm::without_site) append_text(out.append(","), "site", site);
  out.append("}\n");
}

}  // namespace

// The timestamp of a file or a stream is never corrected.
const char* timestamp_trust(const DueRecord& record) {
  const bool is_trusted =
      record.first_accepted().clock_trusted && Nanoseconds(timestamp_of(record.envelope)) >= kEarliestTrueTime;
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
  constexpr std::size_t kUsualTextBytes = 512;
  std::string text;  // everything but the payload
  text.reserve(kUsualTextBytes);
  append_text(text.append("{"), "key", wire_key);
  append_text(text.append(","), "subject", envelope.subject);
  const std::size_t payload_at = text.append(",\"payload\":\"").size();
  const std::size_t rest_at = text.append("\",").size();
  append_rest(text, record, site, site.empty() ? JsonForm::without_site : form);

  // to_base64() takes constant time, for secrets, and is several times slower. It would also copy a large payload.
  const std::size_t encoded = (envelope.payload.size() + 2) / 3 * 4;
  bytes_.resize(text.size() + encoded);
  std::uint8_t* const payload = std::copy_n(as_bytes(text).data(), payload_at, bytes_.data());
  EVP_EncodeBlock(payload, envelope.payload.data(), static_cast<int>(envelope.payload.size()));
  std::ranges::copy(as_bytes(text).subspan(payload_at), payload + encoded);  // overwrites OpenSSL's final zero
  telling_ = rest_at + encoded;
  exactly_ = false;
}

bool FileContent::is_same_record(ByteView existing) const {
  if (exactly_ ? existing.size() != telling_ : existing.size() < telling_) return false;
  return std::equal(bytes_.begin(), bytes_.begin() + static_cast<std::ptrdiff_t>(telling_), existing.begin());
}

}  // namespace holdfast

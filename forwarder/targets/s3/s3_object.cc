#include "forwarder/targets/s3/s3_object.h"

#include <fmt/format.h>

#include <algorithm>

#include "crypto/digest.h"
#include "crypto/text.h"
#include "forwarder/clients/pieces/join_store.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/encoding/stored_method.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/producer_request.h"
#include "forwarder/reading/origin.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostValue = 256;  // S3 allows 2 KiB of metadata in all
constexpr std::size_t kMaxName = 200;    // of 255 that file systems have; the suffix comes on top

std::string escape(std::string_view text) {
  return hex_escaped(text, '_', [&](char c, std::size_t n) {
    const bool at_end = n == 0 || n + 1 == text.size();
    return is_alphanumeric_or(c, "-") || (c == '.' && !at_end);
  });
}

std::string encoded(std::string_view text) {
  std::string out = escaped_header_value(text);
  if (out.size() > kMostValue) out = "h:" + to_hex(sha256(as_bytes(out)));
  return out;
}

// It is printable and at most 200 bytes, and has its own %XX in it.
std::string key_text(const std::string& wire_key) {
  const bool printable = std::ranges::all_of(wire_key, [](char c) { return c > 0x20 && c < 0x7f; });
  return printable ? wire_key : encoded(wire_key);
}

std::string crc32c_text(ByteView bytes) {
  const std::uint32_t crc = crc32c(bytes);
  const std::array<std::uint8_t, 4> big_endian = {static_cast<std::uint8_t>(crc >> 24),
                                                  static_cast<std::uint8_t>(crc >> 16),
                                                  static_cast<std::uint8_t>(crc >> 8), static_cast<std::uint8_t>(crc)};
  return to_base64(big_endian);
}

std::vector<Header> metadata_of(const Delivery& delivery, std::string digest, const std::string& site) {
  const DueRecord& record = *delivery.record;
  const Envelope& envelope = record.envelope;
  std::vector<Header> headers;
  const auto add = [&](const char* name, std::string value) {
    headers.push_back({std::string(kS3Metadata) + name, std::move(value)});
  };
  add("key", key_text(delivery.wire_key));
  add("digest", std::move(digest));
  add("subject", encoded(envelope.subject));
  add("site", encoded(delivery.record->site(site)));
  if (!envelope.origin.stream.empty()) {
    add("stream", encoded(envelope.origin.stream));
    add("sequence", std::to_string(envelope.origin.sequence));
  }
  add("timestamp", std::to_string(timestamp_of(envelope)));
  const Acceptance accepted = record.first_accepted();
  if (accepted.sequence > 0) add("spool-sequence", std::to_string(accepted.sequence));
  add("accepted-at", format_time(accepted.wall_ns));
  add("clock", accepted.clock_trusted ? "trusted" : "untrusted");
  if (const std::string query = reading_query(envelope); !query.empty()) add("query", encoded(query));
  for (const auto& [name, value] : logger_labels(envelope)) add(name.c_str(), encoded(value));
  if (const std::string_view method = kept_method(envelope); !method.empty()) add("method", std::string(method));
  if (envelope.payload_omitted) add("payload-omitted", std::to_string(envelope.original_size));
  return headers;
}

// Seconds since 1970, with nine decimals.
std::string seconds_text(std::int64_t ns) {
  constexpr std::int64_t kSecond = 1'000'000'000;
  return fmt::format("{}{}.{:09}", ns < 0 ? "-" : "", std::abs(ns / kSecond), std::abs(ns % kSecond));
}

void name_by_path(const Delivery& delivery, const S3Naming& naming, S3Object& object) {
  const auto file = dropped_file_of(delivery.record->envelope, delivery.record->site(naming.site), delivery.wire_key,
                                    naming.suffix, NameBytes::utf8);
  if (!file) return;
  const std::string directory = naming.prefix + file->directory + '/';
  if (file->name.empty()) {
    object.key = s3_object_key(directory, delivery.wire_key, naming.suffix);
    return;
  }
  object.key = directory + file->name;
  if (naming.keeps_both) object.second_key = directory + file->second_name;
  object.metadata.push_back({"x-amz-meta-mtime", seconds_text(file->modified_ns)});
}

// Both have the value, or both lack it.
bool agree(const S3Object& object, const HttpResponse& found, std::string_view name) {
  const std::string header = std::string(kS3Metadata).append(name);
  const auto ours =
      std::ranges::find_if(object.metadata, [&](const Header& one) { return std::string_view(one.name) == header; });
  const auto theirs = found.header(header);
  if (ours == object.metadata.end()) return !theirs;
  return theirs && *theirs == ours->value;
}

bool any_content_of(const S3Object& object, const std::function<bool(const Bytes&)>& matches) {
  const auto& earlier = object.earlier_content;
  return matches(object.content) ||
         (earlier && (matches(earlier(JsonForm::without_clock)) || matches(earlier(JsonForm::without_site))));
}

}  // namespace

bool fits_s3_metadata(const Envelope& envelope) {
  return escaped_header_value(reading_query(envelope)).size() <= kMostValue;
}

std::string s3_object_key(std::string_view prefix, std::string_view wire_key, std::string_view suffix) {
  std::string name = escape(wire_key);
  if (name.size() > kMaxName) name = escape("h:" + to_hex(sha256(as_bytes(wire_key))));
  return std::string(prefix).append(name).append(suffix);
}

S3Object s3_batch_object(std::string key, Bytes content) {
  S3Object object;
  object.key = std::move(key);
  object.content = std::move(content);
  object.sha256 = to_hex(sha256(object.content));
  object.crc32c = crc32c_text(object.content);
  object.metadata = {{std::string(kS3Metadata) + "digest", object.sha256}};
  return object;
}

std::vector<Header> s3_headers_of_piece(std::vector<Header> configured) {
  std::erase_if(configured, [](const Header& one) { return one.name == "x-amz-storage-class"; });
  return configured;
}

S3Object s3_object(const Delivery& delivery, const S3Naming& naming) {
  if (naming.in_batches) return s3_batch_object(naming.prefix + delivery.wire_key, delivery.record->envelope.payload);
  S3Object object;
  const std::string& site = delivery.record->site(naming.site);
  const bool as_it_is = naming.compression == Compression::none;
  if (naming.format == FileFormat::raw) {
    object.content = compress(delivery.record->envelope.payload, naming.compression);
  } else {
    object.content =
        FileContent(*delivery.record, delivery.wire_key, naming.format, site, JsonForm::stored).take_bytes();
    if (!as_it_is) object.content = compress(object.content, naming.compression);
  }
  object.compression = naming.compression;
  const std::string digest = to_hex(sha256(delivery.record->envelope.payload));
  object.sha256 = as_it_is && naming.format == FileFormat::raw ? digest : to_hex(sha256(object.content));
  object.crc32c = crc32c_text(object.content);
  object.metadata = metadata_of(delivery, digest, naming.site);
  object.is_piece = naming.joins_pieces() && is_piece(delivery.record->envelope);
  if (object.is_piece) {
    if (const auto transfer = transfer_of(delivery, naming.site))
      object.key = naming.prefix + transfer->path_of(transfer->piece.number);
  } else if (naming.by_path || (naming.keep_file_names && is_whole_file(delivery.record->envelope))) {
    name_by_path(delivery, naming, object);
  } else {
    object.key = s3_object_key(naming.prefix, delivery.wire_key, naming.suffix);
  }
  if (naming.format == FileFormat::json) {
    object.earlier_content = [record = delivery.record, key = delivery.wire_key, site,
                              compression = naming.compression](JsonForm form) {
      return compress(FileContent(*record, key, FileFormat::json, site, form).bytes(), compression);
    };
  }
  return object;
}

S3Likeness s3_likeness(const S3Object& object, const HttpResponse& found) {
  if (!found.header(std::string(kS3Metadata) + "digest")) {
    const auto size = parse_decimal<std::uint64_t>(found.header("Content-Length").value_or(""));
    // Another release may compress the same content to another size.
    const bool fits = any_content_of(object, [&](const Bytes& content) {
      return object.compression == Compression::none ? size == content.size() : size && *size <= 2 * content.size();
    });
    return fits ? S3Likeness::unsaid : S3Likeness::other;
  }
  for (const char* name : {"key", "digest", "subject", "payload-omitted"}) {
    if (!agree(object, found, name)) return S3Likeness::other;
  }
  const bool same = agree(object, found, "spool-sequence") && agree(object, found, "accepted-at");
  return same ? S3Likeness::same_try : S3Likeness::same_content;
}

bool s3_has_content(const S3Object& object, std::string_view found) {
  return any_content_of(object, [&](const Bytes& content) {
    if (object.compression == Compression::none) return as_text(content) == found;
    const std::optional<Bytes> ours = decompress(content, object.compression, SIZE_MAX);
    return ours && decompress(as_bytes(found), object.compression, ours->size()) == ours;
  });
}

}  // namespace holdfast

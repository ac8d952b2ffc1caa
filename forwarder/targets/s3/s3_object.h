// What an S3 target makes of a record: a contract with whoever reads the bucket (FORMAT.md).
// A compressed object has no Content-Encoding that somebody on the way could undo. Pure.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/encoding/compression.h"
#include "forwarder/encoding/file_content.h"
#include "forwarder/target.h"

namespace holdfast {

inline constexpr std::string_view kS3Metadata = "x-amz-meta-holdfast-";

struct S3Object {
  std::string key;  // empty: the record's path is refused
  Bytes content;
  std::string sha256;  // of the content, in hexadecimal
  std::string crc32c;  // of the content, in base64 as x-amz-checksum-crc32c has it
  std::vector<Header> metadata;
  // The content as earlier releases wrote it. Only for JSON, and only while the record exists.
  std::function<Bytes(JsonForm)> earlier_content{};
  std::string second_key{};  // for when `key` holds another record; empty: it has none
  Compression compression = Compression::none;  // of the content, unless it is a batch
  bool is_piece = false;                        // of a large file
};

// Whether an object's metadata holds the query and the method of the record's request.
bool fits_s3_metadata(const Envelope& envelope);

struct S3Naming {
  std::string prefix;
  std::string suffix;
  FileFormat format = FileFormat::raw;
  std::string site;
  Compression compression = Compression::none;
  bool by_path = false;     // layout = "path"
  bool keeps_both = false;  // of two records with one path
  bool in_batches = false;  // each delivery is a finished object of a BatchTarget
  bool keep_file_names = false;  // whole files and their pieces go by path

  bool uses_paths() const { return by_path || keep_file_names; }
  bool joins_pieces() const {
    return uses_paths() && !in_batches && format == FileFormat::raw && compression == Compression::none;
  }
};

// No byte of the name has two spellings in a URL, so no client, proxy or server can disagree on it or on its signature.
std::string s3_object_key(std::string_view prefix, std::string_view wire_key, std::string_view suffix);
S3Object s3_object(const Delivery& delivery, const S3Naming& naming);
S3Object s3_batch_object(std::string key, Bytes content);
// Those of the configured headers that a piece gets. An archive class cannot be copied, and others charge for a month.
std::vector<Header> s3_headers_of_piece(std::vector<Header> configured);

enum class S3Likeness : std::uint8_t {
  same_try,      // this very record put it there
  same_content,  // another one with the same subject and payload did
  other,
  unsaid,  // it has no metadata of ours, and a size that this object may have: its bytes would tell
};
// What the store has under the object's key, by the headers with which it answered (HEAD or GET).
S3Likeness s3_likeness(const S3Object& object, const HttpResponse& found);
// Whether these bytes are the object's, as this release or an earlier one writes it.
bool s3_has_content(const S3Object& object, std::string_view found);

}  // namespace holdfast

// What a file target writes for a record: a contract with whoever reads its directory. Pure.
// docs/reference/targets/file.md specifies both formats.
//
// Two arrivals under one key are the same record when subject and payload are the same (json), or the payload is (raw):
// the first stays, whatever its headers and site were. Those first bytes never change.
#pragma once

#include <utility>

#include "spool/spool.h"

namespace holdfast {

enum class FileFormat : std::uint8_t { raw, json };

const char* file_suffix(FileFormat format);

// The field `clock`, for JSON whose only time is the timestamp: "trusted" or "untrusted".
const char* timestamp_trust(const DueRecord& record);

// The JSON object as this release stores it for `replay` and as it sends it, and as earlier ones did, newest first.
enum class JsonForm : std::uint8_t { stored, current, without_clock, without_site };

class FileContent {
 public:
  // Without a `site`, the JSON has the form `without_site`, which also lacks `clock`.
  FileContent(const DueRecord& record, std::string_view wire_key, FileFormat format, std::string_view site = {},
              JsonForm form = JsonForm::current);

  const Bytes& bytes() const { return bytes_; }
  Bytes take_bytes() && { return std::move(bytes_); }
  // A file with these bytes is this record's.
  bool is_same_record(ByteView existing) const;

 private:
  Bytes bytes_;
  std::size_t telling_ = 0;  // the first bytes, which say what record it is
  bool exactly_ = true;      // nothing may follow but what is in bytes_
};

}  // namespace holdfast

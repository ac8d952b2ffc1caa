// The character encoding of a source's text: its key `encoding`, which iconv converts. Immutable; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "spool/base/text_encoding.h"

namespace holdfast {

class ConfigTable;

class Charset {
 public:
  Charset() = default;  // UTF-8
  explicit Charset(TextEncoding marked) : form_(marked) {}
  // Nothing unless iconv knows the name, and the encoding is UTF-16 or has ASCII's digits and line endings.
  static std::optional<Charset> named(std::string_view name);

  bool is_utf8() const { return !is_utf16() && iconv_name_.empty(); }
  bool is_utf16() const { return form_ != TextEncoding::utf8; }
  bool is_big_endian() const { return form_ == TextEncoding::utf16_be; }
  std::string name() const { return iconv_name_.empty() ? encoding_name(form_) : iconv_name_; }

  // Appends whole characters to `out` as UTF-8. If `bytes` are not valid, it returns false and leaves `out` unchanged.
  bool decode(std::string_view bytes, std::string& out) const;
  // Whether the line is evidently UTF-8, which decode() would refuse or turn into text like "MÃ¼hle". For `init`.
  bool misreads_utf8(std::string_view line) const;
  // The rest of a sentence about text that decode() refuses, with the remedy.
  std::string problem() const;

 private:
  TextEncoding form_ = TextEncoding::utf8;
  std::string iconv_name_;  // empty for UTF-8 and UTF-16
};

// A TextRule for the key.
const char* encoding_rule(std::string_view value);
// Unless the source `splits` its text, the key is an error.
Charset read_encoding_key(ConfigTable& source, bool splits);

}  // namespace holdfast

#include "appliance/intake/rows/charset.h"

#include <iconv.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <map>
#include <memory>
#include <utility>

#include "crypto/text.h"
#include "forwarder/settings/config_table.h"
#include "spool/base/ascii.h"
#include "spool/base/byte_scan.h"

namespace holdfast {
namespace {

bool has_only_ascii(std::string_view bytes) {
  return !any_byte(bytes, [](std::uint8_t byte) { return byte >= 0x80; });
}

// Null if iconv lacks the encoding. A descriptor has state and is slow to open, so each thread keeps its own.
iconv_t converter_between(const std::string& from, const std::string& to) {
  thread_local std::map<std::pair<std::string, std::string>, std::shared_ptr<void>> converters;
  if (const auto found = converters.find({from, to}); found != converters.end()) return found->second.get();
  iconv_t opened = ::iconv_open(to.c_str(), from.c_str());
  if (std::bit_cast<std::intptr_t>(opened) == -1) return nullptr;
  converters[{from, to}].reset(opened, ::iconv_close);
  return opened;
}

bool append_with_iconv(iconv_t converter, std::string_view bytes, std::string& out) {
  constexpr std::size_t kMostGrowth = 4, kFailed = SIZE_MAX;
  if (converter == nullptr) return false;
  const std::size_t begin = out.size();
  std::size_t unread = bytes.size(), free = kMostGrowth * unread;
  out.resize(begin + free);
  char *from = const_cast<char*>(bytes.data()), *to = out.data() + begin;
  ::iconv(converter, nullptr, nullptr, nullptr, nullptr);
  // The second call writes a last character that a combining mark could have followed.
  const bool converted = ::iconv(converter, &from, &unread, &to, &free) != kFailed &&
                         ::iconv(converter, nullptr, nullptr, &to, &free) != kFailed;
  out.resize(out.size() - free);
  return converted;
}

// Files with these names are in Microsoft's form. The strict Shift-JIS turns a backslash into a yen sign, and the
// strict EUC-KR reads Microsoft's additional syllables as control characters.
std::string iconv_name_of(std::string_view name) {
  const auto is_name = [name](std::string_view one) { return equal_ignoring_case(name, one); };
  if (std::ranges::any_of(std::array{"Shift_JIS", "Shift-JIS", "SJIS", "csShiftJIS", "MS_Kanji"}, is_name))
    return "CP932";
  if (std::ranges::any_of(std::array{"EUC-KR", "EUCKR", "csEUCKR", "ks_c_5601-1987"}, is_name)) return "CP949";
  return std::string(name);
}

}  // namespace

std::optional<Charset> Charset::named(std::string_view name) {
  // An empty name is the locale's encoding, and a suffix like //IGNORE drops characters.
  if (name.empty() || name.find_first_of(std::string_view("/,\0", 3)) != std::string_view::npos) return std::nullopt;
  Charset charset;
  charset.iconv_name_ = iconv_name_of(name);
  const auto reads = [&](std::string_view bytes, std::string_view text) {
    std::string decoded;
    return append_with_iconv(converter_between(charset.iconv_name_, "UTF-8"), bytes, decoded) && decoded == text;
  };
  constexpr std::string_view kAscii = "09,;\"\r\n", kWide = "é€";
  if (reads(kWide, kWide)) return Charset();
  for (const TextEncoding form : {TextEncoding::utf16_le, TextEncoding::utf16_be}) {
    if (reads(encode_as_utf16(kAscii, form), kAscii)) return Charset(form);
  }
  return reads(kAscii, kAscii) ? std::optional(charset) : std::nullopt;
}

bool Charset::decode(std::string_view bytes, std::string& out) const {
  const std::size_t before = out.size();
  bool is_valid = false;
  if (is_utf8()) {
    is_valid = has_only_ascii(bytes) || holdfast::is_utf8(bytes);
    out += bytes;
  } else {
    is_valid = is_utf16() ? append_utf16_as_utf8(bytes, form_, out)
                          : append_with_iconv(converter_between(iconv_name_, "UTF-8"), bytes, out);
  }
  if (!is_valid) out.resize(before);
  return is_valid;
}

bool Charset::misreads_utf8(std::string_view line) const {
  if (iconv_name_.empty() || has_only_ascii(line) || !holdfast::is_utf8(line)) return false;
  std::string read;
  if (!decode(line, read)) return true;
  // A pair of bytes in Chinese text can be one character of UTF-8 by chance.
  const auto begins_character = [](unsigned char byte) { return (byte & 0xc0U) != 0x80U; };
  if (std::ranges::count_if(read, begins_character) <= std::ranges::count_if(line, begins_character)) return false;
  // So can "Ø°" in windows-1252, but that encoding lacks the Arabic letter that it would be.
  return append_with_iconv(converter_between("UTF-8", iconv_name_), line, read);
}

std::string Charset::problem() const {
  return "is not valid " + name() + R"(; set the source's `encoding` to that of the text, such as "windows-1252")";
}

const char* encoding_rule(std::string_view value) {
  return Charset::named(value) ? nullptr
                               : R"(must be a name from `iconv -l`, like "windows-1252", "cp932" or "UTF-16LE"; )"
                                 "UTF-32 and EBCDIC cannot be split";
}

Charset read_encoding_key(ConfigTable& source, bool splits) {
  std::string name;
  if (!source.text("encoding", name, encoding_rule)) return Charset();
  if (!splits) source.complain("encoding", "needs `split`, because other payloads are never converted; remove the key");
  return Charset::named(name).value_or(Charset());
}

}  // namespace holdfast

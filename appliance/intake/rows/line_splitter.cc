#include "appliance/intake/rows/line_splitter.h"

#include <algorithm>
#include <array>
#include <string>

namespace holdfast {
namespace {

using namespace std::string_view_literals;

constexpr std::size_t kSignatureBytes = 4, kSearchedStartBytes = 4096;

// A short first line, such as "1\n", must not wait for more input.
bool shows_encoding(std::string_view start) {
  if (start.size() >= kSignatureBytes) return true;
  return start.size() >= 2 && start.find('\n') != std::string_view::npos &&
         start.find_first_of("\0\xfe\xff"sv) == std::string_view::npos;
}

// gzip, zstd, xz, LZ4 and ZIP.
bool is_compressed_text(std::string_view start) {
  constexpr std::array kSignatures{"\x1f\x8b\x08"sv, "\x28\xb5\x2f\xfd"sv, "\xfd\x37zX"sv, "\x04\x22\x4d\x18"sv,
                                   "PK\x03\x04"sv};
  return std::ranges::any_of(kSignatures, [start](std::string_view one) { return start.starts_with(one); });
}

// UTF-16 without a byte order mark can be valid UTF-8, and would be cut inside its characters.
bool has_alternating_zeros(std::string_view start) {
  const auto has = [start](std::size_t at) { return start[at] != '\0'; };
  return start.size() >= kSignatureBytes && has(0) != has(1) && has(0) == has(2) && has(1) == has(3);
}

// Finds a one-byte or two-byte code unit at a multiple of its size.
inline std::size_t find_code_unit(std::string_view text, std::string_view unit, std::size_t from) {
  if (unit.size() == 1) return text.find(unit.front(), from);
  std::size_t at = text.find(unit, from);
  while (at != std::string_view::npos && at % unit.size() != 0) at = text.find(unit, at + 1);
  return at;
}

// For text without a byte order mark whose source states UTF-16. No line of it would ever end.
const char* utf16_mismatch(std::string_view start, bool is_big_endian) {
  start = start.substr(0, kSearchedStartBytes);
  const auto has = [start](std::string_view unit) { return find_code_unit(start, unit, 0) != std::string_view::npos; };
  if (has("\n") && !has("\0"sv))
    return R"(the text is not UTF-16; set the source's `encoding` to that of the text, or remove it for UTF-8)";
  if (has("\0\n"sv) == has("\n\0"sv) || has("\0\n"sv) == is_big_endian) return nullptr;
  return is_big_endian ? R"(the text has the other byte order; set the source's `encoding` to "UTF-16LE")"
                       : R"(the text has the other byte order; set the source's `encoding` to "UTF-16BE")";
}

Bytes bytes_of_line(std::string_view line) {
  const ByteView bytes = as_bytes(line);
  return {bytes.begin(), bytes.end()};
}

}  // namespace

bool has_binary_signature(std::string_view start) {
  constexpr auto kSignatures = std::to_array<std::string_view>(
      {"\x89PNG", "\xff\xd8\xff", "GIF87a", "GIF89a", "%PDF-", "\xd0\xcf\x11\xe0", "SQLite format 3"});
  return std::ranges::any_of(kSignatures, [start](std::string_view one) { return start.starts_with(one); });
}

Result<bool> LineSplitter::begin(std::string_view& rest, bool ended) {
  if (!ended && !shows_encoding(rest)) return false;
  if (is_compressed_text(rest))
    return Error{ErrorKind::invalid, "the text is compressed and cannot be split into lines; decompress it first"};
  const TextEncoding marked = detect_encoding(rest);
  if (marked == TextEncoding::utf32) return Error{ErrorKind::invalid, "the text is UTF-32; save it as UTF-8"};
  if (marked != TextEncoding::utf8 || rest.starts_with(kUtf8Bom)) {
    encoding_ = Charset(marked);
    rest.remove_prefix(encoding_.is_utf16() ? 2 : kUtf8Bom.size());
  } else if (encoding_.is_utf16()) {
    if (const char* mismatch = utf16_mismatch(rest, encoding_.is_big_endian()))
      return Error{ErrorKind::invalid, mismatch};
  } else if (has_alternating_zeros(rest)) {
    return Error{ErrorKind::invalid,
                 R"(the text has NUL bytes; if it is UTF-16, set the source's `encoding` to "UTF-16LE" or "UTF-16BE")"};
  }
  if (encoding_.is_utf16()) {
    line_feed_ = encoding_.is_big_endian() ? "\0\n"sv : "\n\0"sv;
    carriage_return_ = encoding_.is_big_endian() ? "\0\r"sv : "\r\0"sv;
  }
  begun_ = true;
  return true;
}

void LineSplitter::allow_carriage_return_endings(std::string_view start, bool ended) {
  start = start.substr(0, kSearchedStartBytes);
  if (find_code_unit(start, line_feed_, 0) != std::string_view::npos) return;
  // An LF may yet follow the last ones.
  start.remove_suffix(start.size() % line_feed_.size());
  while (!ended && start.ends_with(carriage_return_)) start.remove_suffix(carriage_return_.size());
  if (find_code_unit(start, carriage_return_, 0) != std::string_view::npos) line_feed_ = carriage_return_;
}

void LineSplitter::skip_zeros(std::string_view& rest) const {
  if (!rest.starts_with('\0')) return;
  const std::size_t zeros = std::min(rest.find_first_not_of('\0'), rest.size());
  rest.remove_prefix(zeros - zeros % line_feed_.size());
}

Result<std::optional<std::string_view>> LineSplitter::next(std::string_view& rest, bool ended) {
  using MaybeLine = std::optional<std::string_view>;
  if (!begun_) {
    const auto begun = begin(rest, ended);
    if (!begun) return begun.error();
    if (!*begun) return MaybeLine();
  }
  const MaybeLine line = take(rest, ended, searched_);
  searched_ = line ? 0 : rest.size() - (rest.size() % line_feed_.size());
  if (line && find_code_unit(*line, carriage_return_, 0) != std::string_view::npos) saw_carriage_return_ = true;
  return line;
}

std::optional<std::string_view> LineSplitter::take(std::string_view& rest, bool ended, std::size_t searched) const {
  const std::size_t unit = line_feed_.size(), end = find_code_unit(rest, line_feed_, searched);
  if (end == std::string_view::npos && (!ended || rest.empty())) return std::nullopt;
  std::string_view line = rest.substr(0, end);
  rest.remove_prefix(std::min(rest.size(), line.size() + unit));
  if (unit == 1 ? line.ends_with('\r') : line.size() % 2 == 0 && line.ends_with(carriage_return_))
    line.remove_suffix(unit);
  return line;
}

Result<Bytes> LineSplitter::payload(std::string_view line) const {
  if (!converts()) return bytes_of_line(line);
  if (std::string converted; encoding_.decode(line, converted)) return bytes_of_line(converted);
  return Error{ErrorKind::invalid, "the text " + encoding_.problem()};
}

Result<Bytes> LineSplitter::stored_payload(std::string_view line) const {
  if (!converts()) return bytes_of_line(line);
  Result<Bytes> converted = payload(line);
  if (!converted && !encoding_.is_utf16()) converted = bytes_of_line(line);
  return converted;
}

Bytes LineSplitter::identity(std::string_view line) const {
  if (std::string converted; encoding_.is_utf16() && encoding_.decode(line, converted)) return bytes_of_line(converted);
  return bytes_of_line(line);
}

}  // namespace holdfast

#include "appliance/intake/rows/line_splitter.h"

#include <algorithm>
#include <array>
#include <string>

namespace holdfast {
namespace {

using namespace std::string_view_literals;

constexpr std::size_t kSignatureBytes = 4;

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

// Finds a one-byte or two-byte code unit at a multiple of its size.
std::size_t find_code_unit(std::string_view text, std::string_view unit, std::size_t from) {
  std::size_t at = text.find(unit, from);
  while (at != std::string_view::npos && at % unit.size() != 0) at = text.find(unit, at + 1);
  return at;
}

}  // namespace

Result<bool> LineSplitter::begin(std::string_view& rest, bool ended) {
  if (!ended && !shows_encoding(rest)) return false;
  if (is_compressed_text(rest))
    return Error{ErrorKind::invalid, "the text is compressed and cannot be split into lines; decompress it first"};
  encoding_ = detect_encoding(rest.substr(0, kSignatureBytes));
  if (encoding_ == TextEncoding::utf32) return Error{ErrorKind::invalid, "the text is UTF-32; save it as UTF-8"};
  std::string_view mark = kUtf8Bom;
  if (converts()) {
    const bool little_endian = encoding_ == TextEncoding::utf16_le;
    mark = little_endian ? "\xff\xfe" : "\xfe\xff";
    line_feed_ = little_endian ? "\n\0"sv : "\0\n"sv;
    carriage_return_ = little_endian ? "\r\0"sv : "\0\r"sv;
  }
  if (rest.starts_with(mark)) rest.remove_prefix(mark.size());
  begun_ = true;
  return true;
}

void LineSplitter::allow_carriage_return_endings(std::string_view start, bool ended) {
  constexpr std::size_t kSearchedBytes = 4096;
  start = start.substr(0, kSearchedBytes);
  if (find_code_unit(start, line_feed_, 0) != std::string_view::npos) return;
  // An LF may yet follow the last ones.
  start.remove_suffix(start.size() % line_feed_.size());
  while (!ended && start.ends_with(carriage_return_)) start.remove_suffix(carriage_return_.size());
  if (find_code_unit(start, carriage_return_, 0) != std::string_view::npos) line_feed_ = carriage_return_;
}

void LineSplitter::skip_zeros(std::string_view& rest) const {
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
  const std::size_t unit = line_feed_.size(), end = find_code_unit(rest, line_feed_, searched_);
  if (end == std::string_view::npos && (!ended || rest.empty())) {
    searched_ = rest.size() - rest.size() % unit;
    return MaybeLine();
  }
  std::string_view line = rest.substr(0, end);
  rest.remove_prefix(std::min(rest.size(), line.size() + unit));
  searched_ = 0;
  if (line.size() % unit == 0 && line.ends_with(carriage_return_)) line.remove_suffix(unit);
  if (find_code_unit(line, carriage_return_, 0) != std::string_view::npos) saw_carriage_return_ = true;
  return MaybeLine(line);
}

Result<Bytes> LineSplitter::payload(std::string_view line) const {
  std::string converted;
  if (converts()) {
    if (!append_utf16_as_utf8(line, encoding_, converted))
      return Error{ErrorKind::invalid, "the text is malformed UTF-16; save it as UTF-8"};
    line = converted;
  }
  const ByteView bytes = as_bytes(line);
  return Bytes(bytes.begin(), bytes.end());
}

}  // namespace holdfast

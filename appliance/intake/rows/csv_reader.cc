#include "appliance/intake/rows/csv_reader.h"

#include <algorithm>
#include <utility>

#include "appliance/intake/rows/csv_options.h"

namespace holdfast {
namespace {

// A quote that a power cut left open must not swallow the rest of the file.
constexpr std::uint64_t kMaxCsvRowLines = 20;

// The first long run of a byte that is not printable, as in reserved space that a power loss has left unwritten.
std::string_view find_filler(std::string_view text) {
  constexpr std::size_t kShortestFiller = 4096;
  for (std::size_t at = 0; at + kShortestFiller <= text.size();) {
    const char c = text[at];
    const std::size_t size = std::min(text.find_first_not_of(c, at), text.size()) - at;
    const auto byte = static_cast<unsigned char>(c);
    if (size >= kShortestFiller && c != '\t' && (byte < ' ' || byte >= 0x7f)) return text.substr(at, size);
    at += size;
  }
  return {};
}

bool is_visible_ascii(char c) {
  return c > ' ' && c < '\x7f';
}

inline std::string_view take_cell(std::string_view& text, char delimiter) {
  const std::string_view cell(text.data(), std::min(text.find(delimiter), text.size()));
  text.remove_prefix(cell.size());
  return cell;
}

// trim_blanks() is slow, and few cells need it.
std::string_view trimmed_cell(std::string_view cell) {
  while (cell.starts_with(' ')) cell.remove_prefix(1);
  return cell.empty() || (is_visible_ascii(cell.front()) && is_visible_ascii(cell.back())) ? cell : trim_blanks(cell);
}

}  // namespace

Bytes CsvReader::text_of_bad_row(std::string_view raw) const {
  constexpr std::size_t kKeptFillerBytes = 16;
  std::string shortened;
  for (std::string_view run = find_filler(raw); !run.empty(); run = find_filler(raw)) {
    const auto before = static_cast<std::size_t>(run.data() - raw.data());
    shortened += raw.substr(0, before + kKeptFillerBytes + run.size() % 2);  // UTF-16 keeps its alignment
    raw.remove_prefix(before + run.size());
  }
  return lines_.identity(shortened.append(raw));
}

std::string CsvReader::decoded_start(std::size_t most) const {
  while (most < text_.size() && most > 0 && (static_cast<unsigned char>(text_[most]) & 0xc0U) == 0x80U) --most;
  return replace_invalid_utf8(std::string_view(text_).substr(0, most));
}

std::optional<CsvRecord> CsvReader::next(std::string_view& rest, std::uint64_t& line, bool ended) {
  for (;;) {
    lines_.skip_zeros(rest);
    auto record = take_record(rest, line, ended);
    if (!record || record->problem != nullptr) return record;
    if (!record->cells.empty() && text_ != "\x1a") return record;  // DOS ends a file with Ctrl-Z
  }
}

std::optional<CsvRecord> CsvReader::take_record(std::string_view& rest, std::uint64_t& line, bool ended) {
  std::string_view after_first = rest;
  const auto first = lines_.take(after_first, ended);
  if (!first) return std::nullopt;
  text_.clear();
  is_undecoded_ = false;
  if (!find_filler(*first).empty()) {
    rest = after_first;
    return CsvRecord{*first, line++, "the line has a long run of one unprintable byte, as after a power loss"};
  }
  const bool decoded = append_decoded(*first);
  Quoting quoting = decoded ? split_text() : Quoting::malformed;
  std::string_view after = after_first, raw = *first;
  std::uint64_t lines = 1;
  for (; quoting == Quoting::open && lines < kMaxCsvRowLines; ++lines) {
    const auto more = lines_.take(after, ended);
    if (!more && !ended) return std::nullopt;
    text_ += '\n';
    if (!more || !find_filler(*more).empty() || !append_decoded(*more)) break;
    raw = {first->data(), more->data() + more->size()};
    quoting = split_text();
  }
  if (quoting != Quoting::closed) {
    rest = after_first;
    return CsvRecord{*first, line++,
                     decoded ? "a quote does not close properly within 20 lines" : "the line is malformed UTF-16"};
  }
  rest = after;
  const std::size_t width = cells_.size();
  while (!cells_.empty() && cells_.back().empty()) cells_.pop_back();
  return CsvRecord{raw, std::exchange(line, line + lines), nullptr, cells_, width, is_undecoded_};
}

// Files that were joined have a byte order mark before each header.
bool CsvReader::append_decoded(std::string_view line) {
  const Charset& encoding = lines_.encoding();
  const std::size_t begin = text_.size();
  if (!encoding.decode(line, text_)) {
    if (encoding.is_utf16()) return false;
    text_ += line;
    is_undecoded_ = true;
  }
  if (std::string_view(text_).substr(begin).starts_with(kUtf8Bom)) text_.erase(begin, kUtf8Bom.size());
  return true;
}

CsvReader::Quoting CsvReader::split_text() {
  cells_.clear();
  unquoted_.clear();
  for (std::string_view text = text_;; text.remove_prefix(1)) {
    std::string_view cell = take_cell(text, delimiter_);
    if (cell.empty() || !is_visible_ascii(cell.front()) || !is_visible_ascii(cell.back())) cell = trimmed_cell(cell);
    if (cell.starts_with('"')) {
      text = {cell.data(), text.data() + text.size()};
      const auto inside = take_quoted(text);
      if (!inside) return Quoting::open;
      if (!trimmed_cell(take_cell(text, delimiter_)).empty()) return Quoting::malformed;
      cell = trimmed_cell(*inside);
    } else if (cell.empty() && delimiter_ == ' ' && !text.empty()) {
      continue;  // several spaces align the columns
    }
    if (cells_.size() <= kMaxCsvColumns) {
      cells_.emplace_back(cell.data(), cell.size());
    } else if (!cell.empty()) {
      cells_.back() = cell;
    }
    if (text.empty()) return Quoting::closed;
  }
}

// `text` begins with a quote. Nothing if that does not close.
std::optional<std::string_view> CsvReader::take_quoted(std::string_view& text) {
  unquoted_.reserve(text_.size());  // so that cells stay valid while it grows
  const std::size_t begin = unquoted_.size();
  for (;; unquoted_ += '"') {
    const std::size_t quote = text.find('"', 1);
    if (quote == std::string_view::npos) return std::nullopt;
    unquoted_ += text.substr(1, quote - 1);
    text.remove_prefix(quote + 1);
    if (!text.starts_with('"')) return std::string_view(unquoted_).substr(begin);
  }
}

}  // namespace holdfast

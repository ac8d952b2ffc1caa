#include "appliance/intake/rows/undecoded_row.h"

#include <string>
#include <vector>

#include "appliance/intake/rows/csv_reader.h"
#include "crypto/text.h"
#include "forwarder/reading/stored_text.h"
#include "spool/record/json_view.h"

namespace holdfast {
namespace {

constexpr std::size_t kUndecodedStyleBytes = 3;

Result<std::optional<Bytes>> decode_stored_text(const Charset& encoding, std::string_view bytes) {
  if (std::string text; encoding.decode(bytes, text)) return std::optional(Bytes(text.begin(), text.end()));
  return Error{ErrorKind::invalid, "the row " + encoding.problem() + ", and requeue it"};
}

}  // namespace

Bytes undecoded_row_payload(ByteView object, std::string_view row, char delimiter, CsvNumberStyle style) {
  const std::string kept = std::string{delimiter, style.decimal, style.is_padded ? '0' : '-'}.append(row);
  const std::string json = std::string(kUndecodedRowStart) + to_base64(as_bytes(kept)) + "\"," +
                           replace_invalid_utf8(as_text(object).substr(1));
  return {json.begin(), json.end()};
}

Result<std::optional<Bytes>> decode_stored_row(const CsvOptions& options, ByteView payload) {
  if (!as_text(payload).starts_with(kUndecodedRowStart)) return std::optional<Bytes>();
  const JsonView json(as_text(payload));
  if (json.error()) return std::optional<Bytes>();
  std::vector<std::string> names;
  std::string buffer;
  Bytes kept;
  json.for_each_member(json.root(), [&](const JsonField& member) {
    if (names.empty()) kept = from_base64(member.decoded_string(buffer)).value_or(Bytes());
    names.emplace_back(member.decoded_name(buffer));
    return true;
  });
  const std::string_view style = as_text(kept).substr(0, kUndecodedStyleBytes);
  if (style.size() < kUndecodedStyleBytes) return std::optional<Bytes>();
  auto text = decode_stored_text(options.encoding, as_text(kept).substr(style.size()));
  if (!text) return text;
  const Bytes row = text->value_or(Bytes());
  CsvReader reader(LineSplitter(), style[0]);
  std::string_view rest = as_text(row);
  std::uint64_t line = 1;
  const CsvCells cells = reader.next(rest, line, true).value_or(CsvRecord()).cells;
  if (cells.empty() || cells.size() >= names.size() || !rest.empty())
    return Error{ErrorKind::invalid,
                 "the row does not fit its header in " + options.encoding.name() + "; check the source's `encoding`"};
  CsvObjects objects;
  objects.set_names(std::span(names).subspan(1));
  std::vector<CsvColumn> seen(objects.columns());
  return std::optional(objects.of(cells, {options.decimal.value_or(style[1]), style[2] == '0'}, options.missing, seen));
}

Result<std::optional<Bytes>> decode_stored_line(const Charset& encoding, ByteView payload) {
  if (encoding.is_utf8() || encoding.is_utf16() || is_utf8(as_text(payload))) return std::optional<Bytes>();
  return decode_stored_text(encoding, as_text(payload));
}

}  // namespace holdfast

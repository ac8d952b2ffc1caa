#include "forwarder/targets/sql/odbc/odbc_parameters.h"

#include <algorithm>
#include <numeric>

#include "crypto/text.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxShortText = 4000, kMaxShortBinary = 2000;
// An array may take twice the size of its values, and this much more.
constexpr std::uint64_t kPaddingAllowance = 256U << 10;

// Returns the index of each "$n" that it replaced. The dialects put no quote character inside a quoted text.
std::vector<std::size_t> replace_numbered_places(std::string_view text, std::string& out) {
  std::vector<std::size_t> indexes;
  char quote = 0;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char c = text[at];
    if (c == quote) {
      quote = 0;
    } else if (quote == 0 && (c == '\'' || c == '"' || c == '`')) {
      quote = c;
    } else if (quote == 0 && c == '$') {
      const std::size_t end = std::min(text.find_first_not_of("0123456789", at + 1), text.size());
      if (const auto number = parse_decimal<std::size_t>(text.substr(at + 1, end - at - 1))) {
        indexes.push_back(*number - 1);
        out.push_back('?');
        at = end - 1;
        continue;
      }
    }
    out.push_back(c);
  }
  return indexes;
}

// Of the value at `index` in each of the rows, which have `width` values.
OdbcParameter bind_column(std::span<const SqlValue> rows, std::size_t width, std::size_t index) {
  using enum OdbcParameter::Type;
  OdbcParameter parameter;
  std::size_t longest = 0;
  for (std::size_t at = index; at < rows.size(); at += width) {
    const ByteView view = rows[at].view();
    longest = std::max(longest, view.size());
    if (rows[at].form == SqlValue::Form::bytes) parameter.type = binary;
    if (parameter.type == ascii && std::ranges::any_of(view, [](std::uint8_t byte) { return byte >= 0x80; }))
      parameter.type = utf16;
  }
  parameter.is_long = longest > (parameter.type == binary ? kMaxShortBinary : kMaxShortText);
  parameter.stride = (longest + 1) * (parameter.type == utf16 ? sizeof(char16_t) : 1);  // with a terminator
  parameter.buffer.resize(parameter.stride * (rows.size() / width));
  for (std::size_t at = index; at < rows.size(); at += width) {
    ByteView view = rows[at].view();
    const std::string wide = parameter.type == utf16 ? encode_as_utf16(as_text(view), TextEncoding::utf16_le) : "";
    if (!wide.empty()) view = as_bytes(wide);
    std::ranges::copy(view, &parameter.buffer[at / width * parameter.stride]);
    parameter.lengths.push_back(rows[at].form == SqlValue::Form::null ? OdbcParameter::kNull
                                                                      : static_cast<long>(view.size()));
  }
  return parameter;
}

// How many of the first rows go into one array; at least one.
std::size_t rows_of_next_array(std::span<const SqlValue> values, std::size_t width, std::size_t max_array_value) {
  std::vector<std::size_t> longest(width);
  std::uint64_t bytes = 0;
  for (std::size_t row = 0; row < values.size() / width; ++row) {
    std::uint64_t padded = 0;
    for (std::size_t i = 0; i < width; ++i) {
      const std::size_t size = values[row * width + i].view().size();
      if (size > max_array_value) return std::max<std::size_t>(1, row);
      longest[i] = std::max(longest[i], size);
      bytes += size;
      padded += longest[i];
    }
    if (padded * (row + 1) > 2 * bytes + kPaddingAllowance) return row;
  }
  return values.size() / width;
}

}  // namespace

OdbcStatement odbc_statement(const std::string& text, std::span<const SqlValue> values, std::size_t rows,
                             std::size_t max_array_value) {
  if (values.empty()) return {text, {}};
  OdbcStatement statement;
  const std::size_t width = values.size() / rows;
  std::vector<std::size_t> indexes = replace_numbered_places(text, statement.text);
  if (indexes.empty()) {
    indexes.resize(width);
    std::iota(indexes.begin(), indexes.end(), 0);
  }
  while (!values.empty()) {
    OdbcArray& array = statement.arrays.emplace_back();
    array.rows = rows_of_next_array(values, width, max_array_value);
    const auto taken = values.first(array.rows * width);
    for (const std::size_t index : indexes) array.parameters.push_back(bind_column(taken, width, index));
    values = values.subspan(taken.size());
  }
  return statement;
}

}  // namespace holdfast

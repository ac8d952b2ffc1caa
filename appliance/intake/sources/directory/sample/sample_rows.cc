#include "appliance/intake/sources/directory/sample/sample_rows.h"

#include <algorithm>
#include <utility>

#include "crypto/text.h"
#include "forwarder/encoding/json_text.h"
#include "spool/record/field_path.h"
#include "spool/record/non_finite.h"

namespace holdfast {
namespace {

// Each row repeats the header's names, so short rows below a wide header grow without bound.
constexpr std::size_t kMostSampleGrowth = 16;

// A power loss leaves bytes that no encoding explains.
bool is_undamaged(std::string_view line) {
  return line.find("\xff\xff") == std::string_view::npos &&
         std::ranges::none_of(line, [](unsigned char c) { return c < '\t' || (c > '\r' && c < ' '); });
}

Result<SampleRows> read_sample_table(CsvOptions options, const Charset& encoding, std::string_view text, bool ended,
                                     std::size_t most) {
  options.time = {};
  options.needs_line_ending = false;
  options.encoding = encoding;
  auto opened = CsvSplitter::open(options, text, ended);
  if (!opened) return opened.error();
  SampleRows rows{{}, *std::move(opened)};
  if (!rows.csv) return rows;
  std::string_view rest = text.substr(rows.csv->layout().data_offset);
  std::uint64_t line = rows.csv->layout().data_line;
  for (std::size_t bytes = 0; rows.payloads.size() < most && bytes < kMostSampleGrowth * text.size();) {
    const std::optional<CsvRow> row = rows.csv->next(rest, line, ended);
    if (!row) break;
    bytes += row->payload.size();
    rows.has_foreign_text = rows.has_foreign_text || (row->is_undecoded && is_undamaged(row->raw));
    if (row->problem == nullptr && !row->is_undecoded) rows.payloads.emplace_back(as_text(row->payload));
  }
  return rows;
}

void add_sample_values(const JsonView& json, const JsonField& object, const SampleValue* parent,
                       std::vector<SampleValue>& values) {
  std::string buffer;
  json.for_each_member(object, [&](const JsonField& member) {
    SampleValue value{parent == nullptr ? "" : parent->name + '.', parent == nullptr ? "" : parent->path + '.',
                      member.type};
    value.is_nested = parent != nullptr;
    for (const char c : member.decoded_name(buffer)) {
      value.name += c;
      value.path.append(c == '.' || c == '\\' ? "\\" : "").push_back(c);
    }
    if (member.type == JsonType::object && member.depth < kMaxFieldKeys) {
      if (value.path.size() < kMaxFieldPath) add_sample_values(json, member, &value, values);
      return true;
    }
    if (member.type == JsonType::string) value.text = member.decoded_string(buffer);
    if (member.type == JsonType::number || member.type == JsonType::boolean) value.text = member.text;
    values.push_back(std::move(value));
    return values.size() < kMostListedFields;
  });
}

}  // namespace

Result<SampleRows> read_sample_rows(const SampledFormat& format, std::string_view text, bool ended, std::size_t most) {
  if (format.csv) return read_sample_table(*format.csv, format.encoding, text, ended, most);
  SampleRows rows;
  if (!format.splits_lines) {
    if (ended && !text.empty()) rows.payloads.emplace_back(text);
    return rows;
  }
  for (LineSplitter lines(format.encoding); rows.payloads.size() < most;) {
    const auto next = lines.next(text, ended);
    if (!next) return next.error();
    const std::optional<std::string_view>& line = *next;
    if (!line) break;
    const Result<Bytes> payload = lines.payload(*line);
    if (!payload || payload->empty()) continue;
    const std::string& added = rows.payloads.emplace_back(as_text(*payload));
    rows.has_foreign_text = rows.has_foreign_text || (added.starts_with('{') && !is_utf8(added) && is_undamaged(added));
  }
  return rows;
}

std::optional<std::vector<SampleValue>> sample_values(std::string_view payload) {
  const std::string_view text = bare_json_text(payload);
  if (!text.starts_with('{')) return std::nullopt;
  const FiniteView view(as_bytes(text));
  const JsonView& json = view.get().json();
  if (json.error()) return std::nullopt;
  std::vector<SampleValue> values;
  add_sample_values(json, json.root(), nullptr, values);
  return values;
}

}  // namespace holdfast

#include "appliance/cli/setup/sample/sample_columns.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "appliance/intake/sources/directory/sample/sample_rows.h"
#include "spool/base/ascii.h"
#include "spool/record/payload_field.h"

namespace holdfast {
namespace {

// A row of InnoDB or PostgreSQL must fit about 8,100 bytes, with holdfast's own columns. InnoDB takes 1,017 columns.
constexpr std::size_t kSampleRowBytes = 7400, kMostSampleColumns = 1000;
constexpr std::size_t kLongestColumnStem = 58;  // of 63 bytes; the rest is for a number
constexpr std::size_t kDigitsOfAnId = 14;       // milliseconds since 1970 have 13, and a double holds 15

// For U+00C0 to U+017F.
constexpr std::string_view kPlainLetters =
    "aaaaaaaceeeeiiiidnooooo_ouuuuytsaaaaaaaceeeeiiiidnooooo_ouuuuyty"
    "aaaaaaccccccccddddeeeeeeeeeegggggggghhhhiiiiiiiiiiiijjkkkllllllllllnnnnnnnnn"
    "oooooooorrrrrrssssssssttttttuuuuuuuuuuuuwwyyyzzzzzzs";
static_assert(kPlainLetters.size() == 0x180 - 0xc0);

// The servers' own columns, and reserved words that could name a field. A query would need quotes for those.
constexpr std::string_view kReservedColumnNames =
    " cmax cmin ctid tableoid xmax xmin db_roll_ptr db_row_id db_trx_id fts_doc_id"
    " add all and any array as asc between binary both by call case change check column condition create cross"
    " current_date current_time current_user database default delete desc distinct do double drop else end false fetch"
    " float for force from full function grant group having in index insert int integer interval into is join key keys"
    " lag lead left like limit lines load localtime localtimestamp lock long loop match mod not null offset on only"
    " option or order out over precision primary range rank read real release repeat return right row rows select set"
    " show signal system table then to trigger true union unique update usage use user using utc_date utc_time"
    " utc_timestamp values when where window with write ";

std::string plain_column_name(std::string_view name) {
  std::string plain;
  for (std::size_t at = 0; at < name.size(); ++at) {
    char c = ascii_lower(name[at]);
    const bool has_two_bytes = (static_cast<unsigned char>(c) & 0xe0U) == 0xc0 && at + 1 < name.size();
    const char32_t code = has_two_bytes ? code_point_of(name.substr(at++, 2)) : 0;
    if (code >= 0xc0 && code < 0x180) c = kPlainLetters[code - 0xc0];
    if (code == U'\u00b5' || code == U'\u03bc') c = 'u';
    if (code == U'\u00b2' || code == U'\u00b3') c = code == U'\u00b2' ? '2' : '3';
    const bool is_kept = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
    if (!is_kept && !plain.empty() && plain.back() != '_') plain += '_';
    if (is_kept) plain += c;
    if (c == '%') plain += "pct_";
  }
  if (plain.ends_with('_')) plain.pop_back();
  return plain;
}

std::string column_stem(const SampleField& field, std::size_t number) {
  std::string stem = plain_column_name(field.name);
  if (stem.empty()) return "column_" + std::to_string(number);
  if (stem.front() <= '9' || stem.starts_with("holdfast_")) stem.insert(0, "_");
  if (kReservedColumnNames.find(' ' + stem + ' ') != std::string_view::npos) stem += '_';
  return stem.substr(0, kLongestColumnStem);
}

// With the bytes that a value takes in its row. Longer text is stored outside the row.
std::pair<const char*, std::size_t> column_type(const SampleField& field, bool is_mysql) {
  const int kinds = int{field.has_number} + int{field.has_boolean} + int{field.has_array};
  const std::size_t text_bytes =
      is_mysql ? std::clamp<std::size_t>(field.longest + 2, 21, 41) : std::clamp<std::size_t>(field.longest + 2, 8, 24);
  if (field.has_text || kinds != 1) return {"", text_bytes};
  if (field.has_boolean) return {"boolean", 1};
  if (field.has_array) return {is_mysql ? "" : "jsonb", is_mysql ? 41 : 24};
  if (is_mysql) return field.has_long_number ? std::pair("decimal(38,18)", 17U) : std::pair("double", 8U);
  return field.has_fraction && !field.has_long_number ? std::pair("double precision", 8U) : std::pair("numeric", 12U);
}

void note_sample_value(const SampleValue& value, SampleField& field) {
  field.longest = std::max(field.longest, value.text.size());
  field.has_text |= value.type == JsonType::string || value.type == JsonType::object;
  field.has_boolean |= value.type == JsonType::boolean;
  field.has_array |= value.type == JsonType::array;
  if (value.type != JsonType::number) return;
  const bool is_whole = value.text.find_first_of(".eE") == std::string::npos;
  field.has_number = true;
  field.has_fraction |= !is_whole;
  field.has_long_number |= is_whole && value.text.size() >= kDigitsOfAnId;
}

}  // namespace

std::vector<SampleField> sample_fields(std::span<const std::string> payloads) {
  std::vector<SampleField> fields;
  std::map<std::string, std::pair<std::size_t, std::size_t>> by_path;  // the index, and the rows that have it
  for (const std::string& payload : payloads) {
    for (const SampleValue& value : sample_values(payload).value_or(std::vector<SampleValue>())) {
      if (fields.size() == kMostListedFields && !by_path.contains(value.path)) continue;
      const auto [known, is_new] = by_path.try_emplace(value.path, fields.size(), 0);
      if (is_new) fields.push_back({value.name, value.path});
      ++known->second.second;
      note_sample_value(value, fields[known->second.first]);
    }
  }
  for (SampleField& field : fields) {
    field.is_sometimes_absent = by_path.at(field.path).second < payloads.size();
    const auto inner = by_path.lower_bound(field.path + '.');
    field.has_text |= inner != by_path.end() && inner->first.starts_with(field.path + '.');  // it can be an object
  }
  std::erase_if(fields, [](const SampleField& field) { return !parse_field_path(field.path).ok(); });
  return fields;
}

std::vector<SampleColumn> sample_columns(std::span<const SampleField> fields, bool is_mysql,
                                         std::span<const std::string> taken) {
  std::set<std::string> names{"file", "other_fields", "payload", "query", "record_key"};
  names.insert(taken.begin(), taken.end());
  std::vector<SampleColumn> columns;
  std::size_t bytes = 0;
  for (const SampleField& field : fields.first(std::min(fields.size(), kMostSampleColumns))) {
    const auto [type, size] = column_type(field, is_mysql);
    if ((bytes += size) > kSampleRowBytes) break;
    const std::string stem = column_stem(field, columns.size() + 1);
    std::string name = stem;
    for (int number = 2; !names.insert(name).second; ++number) name = stem + '_' + std::to_string(number);
    columns.push_back({name, field.path, type, field.is_sometimes_absent || (field.longest == 0 && !field.has_array)});
  }
  return columns;
}

const SampleField* field_named(std::span<const SampleField> fields, std::string_view name) {
  const auto exact = std::ranges::find(fields, name, &SampleField::name);
  if (exact != fields.end()) return &*exact;
  const auto is_meant = [plain = plain_column_name(name)](const SampleField& field) {
    return plain_column_name(field.name) == plain;
  };
  return std::ranges::count_if(fields, is_meant) == 1 ? &*std::ranges::find_if(fields, is_meant) : nullptr;
}

std::vector<std::string> sample_items(std::span<const std::string> payloads, const std::string& path) {
  const Result<FieldPath> keys = path == "." ? Result<FieldPath>(FieldPath()) : parse_field_path(path);
  std::vector<std::string> items;
  for (const std::string& payload : keys ? payloads : payloads.first(0)) {
    const PayloadView view(as_bytes(payload));
    const auto found = view.locate(*keys);
    const auto* holder = std::get_if<JsonField>(&found);
    if (holder == nullptr || holder->type != JsonType::array) continue;
    view.json().for_each_member(*holder, [&](const JsonField& element) {
      items.emplace_back(element.text);
      return true;
    });
  }
  return items;
}

}  // namespace holdfast

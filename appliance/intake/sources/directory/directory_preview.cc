#include "appliance/intake/sources/directory/directory_preview.h"

#include <utility>

#include "appliance/intake/sources/directory/files/file_messages.h"
#include "appliance/intake/sources/directory/files/name_filter.h"
#include "spool/base/ascii.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

Json csv_settings_json(const CsvSplitter& csv) {
  const CsvLayout& layout = csv.layout();
  std::uint64_t data_line = layout.data_line;
  for (const CsvOtherLine& other : csv.other_lines()) {
    if (other.line == data_line && other.type == CsvLineType::units) ++data_line;
  }
  return Json::Fields{{"delimiter", std::string(1, layout.delimiter)},
                      {"decimal", csv.state().has_decimal_comma && !csv.state().has_decimal_point ? "," : "."},
                      {"header_line", layout.header_line},
                      {"data_line", data_line},
                      {"names", json_list(layout.names)}};
}

Json csv_lines_json(const CsvSplitter& csv) {
  const auto fields = [](const CsvOtherLine& other) -> Json {
    const char* type = other.type == CsvLineType::units ? "units" : "remark";
    return Json::Fields{
        {"line", other.line}, {"type", other.type == CsvLineType::header ? "header" : type}, {"text", other.text}};
  };
  return Json::Fields{{"skipped", csv.state().skipped}, {"first", json_list(csv.other_lines(), fields)}};
}

}  // namespace

Result<void> preview_file(const DirectoryOptions& options, OutgoingMessage file, SourcePreview& preview) {
  const bool is_named = file.headers.size() == 1 && equal_ignoring_case(file.headers.front().name, kPathHeader);
  if (!file.id.empty() || (!file.headers.empty() && !is_named))
    return Error{ErrorKind::invalid, "a file has no id or headers; only --header 'Holdfast-Path: NAME' can be used"};
  std::string name = is_named ? file.headers.front().value : preview.file_name;
  if (name.empty()) {
    name = "input";
  } else if (preview.inputs++ == 0 && !takes_file(options, name)) {
    preview.warn("the source would skip a file of this name; see its `include` and `exclude`");
  }
  if (travels_in_pieces(options, name, file.payload.size()))
    return Error{ErrorKind::invalid, "the file would travel in pieces, which the target joins; preview a smaller one"};
  if (!options.follows && !fits_in_record(options, name, file.payload.size()))
    return Error{ErrorKind::invalid, "the file exceeds spool.max_record_bytes; raise that, or make smaller files"};
  const std::int64_t now = system_clock().wall().since_1970.count();
  auto messages = FileMessages::of(options, {name, now, "preview"}, std::move(file.payload));
  if (!messages) return messages.error();
  const std::optional<CsvSplitter>& csv = messages->csv();
  while (messages->left() > 0) {
    Incoming message = messages->next();
    preview.take(std::move(message), messages->problem() == nullptr ? "" : messages->problem());
  }
  // Only now, because the rows decide the decimal mark.
  if (csv) {
    preview.csv = csv_settings_json(*csv);
    if (options.csv && options.csv->time.syntax.zone)
      preview.csv.set("time_zone", options.csv->time.syntax.zone->name());
    preview.csv_lines = csv_lines_json(*csv);
  }
  return {};
}

}  // namespace holdfast

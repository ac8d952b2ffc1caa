// The messages that a source would make of the start of a file, and their values. Pure; accepts any bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/intake/present_files.h"
#include "appliance/intake/rows/csv_splitter.h"
#include "spool/record/json_view.h"

namespace holdfast {

struct SampleRows {
  std::vector<std::string> payloads;  // without bad rows
  std::optional<CsvSplitter> csv{};   // after the last row
  bool has_foreign_text = false;      // a row or an object is in another encoding
};

// `ended` says that nothing follows the text. An error is one that would block the file. Times are not read.
Result<SampleRows> read_sample_rows(const SampledFormat& format, std::string_view text, bool ended,
                                    std::size_t most = SIZE_MAX);

struct SampleValue {
  std::string name;  // the keys that lead to it, with dots between them
  std::string path;  // the same with the escapes of a FieldPath
  JsonType type = JsonType::null;
  std::string text{};  // a string's characters, a number or a boolean as written, and otherwise empty
  bool is_nested = false;
};

// The members of a JSON object, and of the objects inside it. Nothing if the payload is not an object.
std::optional<std::vector<SampleValue>> sample_values(std::string_view payload);

}  // namespace holdfast

#include "appliance/cli/setup/add/file_column.h"

#include <fmt/format.h>

#include <algorithm>

#include "spool/base/ascii.h"

namespace holdfast {

std::string add_file_column(ConfigDocument& document, const ConfigDocument::Section& table) {
  const std::vector<const ConfigDocument::Section*> children = document.children(table);
  const auto section = std::ranges::find(children, "target.table.columns", &ConfigDocument::Section::name);
  const ConfigDocument::Entry* entry = table.find("columns");
  if (entry == nullptr && section == children.end()) return "";
  std::string columns = entry != nullptr ? ',' + entry->value.substr(1) : "";  // like ,a="site",b="field:b"
  if (entry == nullptr) {
    for (const ConfigDocument::Entry& one : (*section)->entries) columns += fmt::format(",{}={}", one.key, one.value);
  }
  columns = in_lower_case(columns);
  std::erase(columns, '"');
  std::ranges::replace(columns, '}', ',');
  if ((columns + ',').find("=file,") != std::string::npos) return "";
  std::string name = columns.find(",file=") == std::string::npos ? "file" : "holdfast_file";
  if (entry != nullptr) {
    const std::size_t at = entry->written_value.begin + 1;
    document.replace({at, at}, fmt::format(R"( {} = "file",)", name));
  } else {
    document.insert_below_heading(**section, fmt::format("{} = \"file\"\n", name));
  }
  return name;
}

}  // namespace holdfast

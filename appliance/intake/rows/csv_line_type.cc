#include "appliance/intake/rows/csv_line_type.h"

#include <algorithm>

#include "appliance/intake/rows/csv_options.h"
#include "appliance/intake/rows/csv_value.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// Without such a sign, a title above the header could not be told from a header above its units.
bool is_csv_unit(std::string_view cell) {
  constexpr std::string_view kUnits =
      " - # s ms us ns sec secs second seconds min minutes h hr hours d days utc gmt ts rn m mm cm km ft in meter "
      "meters metre metres feet inches l ml litre litres liter liters m3 g kg mg t n nm c f k deg degc degf degrees "
      "celsius kelvin fahrenheit v mv kv volt volts a ma amps w kw wh kwh hz rpm ohm pa hpa kpa mpa bar mbar dbar mb "
      "psi psia mmhg inhg torr ppm ppb ppt psu ntu fnu lux db dbm percent pct count counts units knots mph cfs smp "
      "avg max tot std ";
  constexpr std::size_t kLongestUnit = 20;
  if (cell.size() > kLongestUnit) return false;
  std::string word = " ";
  for (const char c : cell) word += ascii_lower(c);
  word += ' ';
  const auto has = [&](std::string_view part) { return word.find(part) != std::string::npos; };
  if (has(" n/a ") || has(" date/time ")) return false;
  if (cell.find_first_of("[(") == 0 || has("hh:mm") || has("yy") || has(" deg ")) return true;
  if (cell.find_first_of(" ([_") != std::string_view::npos) return false;  // a name, like "Temp (°C)"
  return kUnits.find(word) != std::string_view::npos || has("/") || has("%") || has("°") || has("µ") || has("³");
}

}  // namespace

CsvLineType csv_line_type(const CsvRecord& line, std::span<const std::string> header, bool is_below_header) {
  const CsvCells cells = line.cells;
  if (line.problem != nullptr) return CsvLineType::row;
  if (cells.front() == "TOA5") return CsvLineType::remark;  // it has a serial number, and changes with the program
  const auto is_value = [](std::string_view cell) {
    return is_csv_measurement(cell) || equal_ignoring_case(cell, "nan");
  };
  if (std::any_of(cells.rbegin(), cells.rend(), is_value)) return CsvLineType::row;
  std::size_t names = 0, others = 0, units = 0;
  for (const std::string_view cell : cells) {
    if (cell.empty()) continue;
    const bool is_name = std::ranges::find(header, cell) != header.end();
    ++(is_name ? names : others);
    if (!is_name && is_csv_unit(cell)) ++units;
  }
  if (is_below_header && units > 0 && 4 * units >= others && cells.size() <= header.size()) return CsvLineType::units;
  if (names > 0 && names + others >= 2 && cells.size() <= kMaxCsvColumns) return CsvLineType::header;
  constexpr std::size_t kLongestRemark = 1024;  // more text than that is data
  return line.width >= header.size() || line.raw.size() > kLongestRemark ? CsvLineType::row : CsvLineType::remark;
}

}  // namespace holdfast

#include "appliance/intake/rows/csv_words.h"

#include <algorithm>
#include <string>
#include <vector>

#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::string_view kCsvTimeWords =
    " time date datetime timestamp stamp utc epoch unix zeit uhr uhrzeit zeitstempel datum heure hora fecha ora tijd ";

// The runs of letters and digits, in lower case and between spaces. A capital after a small letter begins a word.
std::vector<std::string> csv_words_of(std::string_view text) {
  constexpr std::size_t kSearchedBytes = 256;
  const auto is_small = [](char c) { return c >= 'a' && c <= 'z'; };
  const auto is_in_word = [&](char c) { return is_small(ascii_lower(c)) || (c >= '0' && c <= '9'); };
  std::vector<std::string> words;
  char before = ' ';
  for (const char c : text.substr(0, kSearchedBytes)) {
    if (is_in_word(c) && (!is_in_word(before) || (is_small(before) && !is_small(c)))) words.emplace_back(" ");
    if (is_in_word(c)) words.back() += ascii_lower(c);
    before = c;
  }
  for (std::string& word : words) word += ' ';
  return words;
}

bool lists_csv_word(std::string_view list, std::string_view word) {
  return list.find(word) != std::string_view::npos;
}

// A note in brackets does not count.
bool has_only_csv_words(std::string_view cell, std::string_view list) {
  const auto words = csv_words_of(cell.substr(0, cell.find_first_of("([", 1)));
  return !words.empty() && std::ranges::all_of(words, [list](const auto& word) { return lists_csv_word(list, word); });
}

}  // namespace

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
  const std::string word = ' ' + in_lower_case(cell) + ' ';
  const auto has = [&](std::string_view part) { return word.find(part) != std::string::npos; };
  if (has(" n/a ") || has(" date/time ")) return false;
  if (cell.find_first_of("[(") == 0 || has("hh:mm") || has("yy") || has(" deg ")) return true;
  if (cell.find_first_of(" ([_") != std::string_view::npos) return false;  // a name, like "Temp (°C)"
  return kUnits.find(word) != std::string_view::npos || has("/") || has("%") || has("°") || has("µ") || has("³");
}

bool begins_with_severity(std::string_view cell) {
  constexpr std::string_view kSeverities =
      " debug info note notice event warn warning alarm alert err error fault fail fatal critical ";
  const auto words = csv_words_of(cell);
  return !words.empty() && lists_csv_word(kSeverities, words.front());
}

bool ends_with_outcome(std::string_view cell) {
  constexpr std::string_view kOutcomes =
      " ok err error failed failure timeout lost reset adjusted changed started restarted stopped ";
  const auto words = csv_words_of(cell);
  return !words.empty() && lists_csv_word(kOutcomes, words.back());
}

bool is_time_name(std::string_view cell) {
  return has_only_csv_words(cell, kCsvTimeWords);
}

bool suggests_time(std::string_view text) {
  constexpr std::string_view kHints =
      " t ts dt at sec secs second seconds ms millis milliseconds clock created updated ";
  return std::ranges::any_of(csv_words_of(text), [kHints](const std::string& word) {
    const auto has = [&word](const char* part) { return word.find(part) != std::string::npos; };
    return lists_csv_word(kCsvTimeWords, word) || lists_csv_word(kHints, word) || has("time") || has("stamp") ||
           has("epoch") || has("unix") || has("zeit");
  });
}

bool is_metadata_name(std::string_view cell) {
  return has_only_csv_words(cell,
                            " model device instrument logger serial sn number no id version ver revision rev firmware "
                            "fw software sw hardware hw site station location operator project samples interval ");
}

}  // namespace holdfast

// Chooses the titles that name a logger, and writes them as `csv.logger`.

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/base/quoting.h"
#include "appliance/cli/setup/init_config.h"
#include "appliance/cli/setup/sample/survey_steps.h"
#include "appliance/intake/rows/date_text.h"
#include "appliance/intake/rows/logger_title.h"
#include "appliance/service/terminal/terminal_text.h"
#include "crypto/text.h"
#include "forwarder/encoding/hex_escape.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// A later value is a better name.
enum class TitleMeaning : std::uint8_t { changing, unclear, name, serial };

struct LoggerTitle {
  std::string text;
  std::string pattern;  // empty if no pattern finds its value
  TitleMeaning meaning = TitleMeaning::unclear;
};

bool is_title_word(std::string_view word, std::string_view list) {
  return list.find(fmt::format(" {} ", word)) != std::string_view::npos;
}

// By its last word, so that "Logger battery" is no name, and "Serial number" is one.
TitleMeaning meaning_of_label(std::string_view label) {
  std::string lower = in_lower_case(label);
  std::erase(lower, '/');
  std::ranges::replace_if(lower, [](char c) { return (c & 0x80) == 0 && !is_alphanumeric_or(c, ""); }, ' ');
  TitleMeaning meaning = TitleMeaning::unclear;
  for (std::string_view rest = lower; !rest.empty();) {
    const std::string_view word = take_until(rest, " ");
    if (word.empty() || is_title_word(word, " no nr num number ")) continue;
    if (is_title_word(word, " rows records samples readings lines points count battery interval min max mean file "))
      return TitleMeaning::changing;
    if (is_title_word(word, " serial serialno serialnumber sn seriennummer seriennr serie série imei mac eui ")) {
      meaning = TitleMeaning::serial;
    } else if (meaning != TitleMeaning::serial) {
      const bool is_name = is_title_word(
          word, " logger datalogger station device id name site location standort room meter sensor channel ");
      meaning = is_name ? TitleMeaning::name : TitleMeaning::unclear;
    }
  }
  return meaning;
}

// Eight digits alone may be a serial number.
bool has_title_date(std::string_view text) {
  const DateText found = find_date_text(text);
  return !found.time.empty() || found.date.find_first_not_of("0123456789") != std::string_view::npos;
}

// Like "3.61 V" or "87%".
bool is_title_measurement(std::string_view value) {
  constexpr std::size_t kLongestUnit = 4;
  const std::string_view number = value.substr(0, value.find_first_not_of("+-0123456789.,"));
  const std::string_view unit = value.substr(number.size());
  return !number.empty() && unit.size() <= kLongestUnit && unit.find_first_of("0123456789") == std::string_view::npos &&
         (number.find_first_of(".,") != std::string_view::npos || unit.starts_with(' ') || unit == "%");
}

// The end of a label: a colon, a delimiter, or the blank before the first word with a digit.
std::size_t end_of_title_label(std::string_view title) {
  const std::size_t digit = title.find_first_of("0123456789"), mark = title.find_first_of(":=,;\t");
  const bool is_clock = mark != std::string_view::npos && has_title_date(title.substr(0, mark + 3));
  if (mark != std::string_view::npos && (mark < digit || (title[mark] == ':' && !is_clock))) return mark;
  return digit == std::string_view::npos ? digit : title.find_last_of(" #", digit);
}

// Takes a label and its value from the start of `line`. `next` is the title below, which may hold the value.
LoggerTitle take_title(std::string_view& line, std::string_view next, bool is_first) {
  const std::string_view whole = std::exchange(line, {});
  const std::size_t mark = end_of_title_label(whole);
  const std::size_t begin = whole.find_first_not_of(":=#,;\t \"", mark);
  LoggerTitle title{std::string(whole), "", meaning_of_label(whole.substr(0, mark))};
  if (begin == std::string_view::npos) {
    const bool has_value_below = mark != std::string_view::npos && !next.empty() &&
                                 title.meaning > TitleMeaning::unclear && next.find(':') == std::string_view::npos;
    if (has_value_below) return {title.text, fmt::format("{}{}*", whole, kBetweenTitles), title.meaning};
    const bool has_text =
        std::ranges::any_of(whole, [](char c) { return (c & 0x80) != 0 || is_alphanumeric_or(c, ""); });
    const bool is_name = has_text && !has_title_date(whole) && mark == std::string_view::npos;
    return {title.text, is_first ? "*" : "", is_name ? TitleMeaning::unclear : TitleMeaning::changing};
  }
  std::string_view value = whole.substr(begin), after;
  const std::size_t cell = value.find_first_of(kTitleDelimiters), word = value.find(' ');
  if (cell != std::string_view::npos && !is_title_measurement(trim_ends(value, kTitlePadding)) &&
      value.find_first_of(":=0123456789", cell) != std::string_view::npos) {
    after = value.substr(cell, 1);
    line = value.substr(value.find_first_not_of(kTitlePadding, cell));
    value = value.substr(0, cell);
  }
  if (title.meaning > TitleMeaning::unclear && word < value.size() && has_title_date(value.substr(word))) {
    after = " ";
    value = value.substr(0, word);
  }
  const bool measures = title.meaning != TitleMeaning::serial && is_title_measurement(trim_ends(value, kTitlePadding));
  if (measures || has_title_date(value)) title.meaning = TitleMeaning::changing;
  title.text = whole.substr(0, begin + value.size());
  // Blanks may align the values, so they are left to the asterisk.
  const std::string_view label = whole.substr(0, begin), bare = label.substr(0, label.find_last_not_of(' ') + 1);
  title.pattern = fmt::format("{}*{}", after == " " || label.size() == bare.size() + 1 ? label : bare, after);
  return title;
}

std::vector<LoggerTitle> titles_with_meanings(std::string_view titles) {
  // Campbell Scientific's format has the station, the model and the serial number in its next cells.
  if (titles.starts_with(R"("TOA5",")")) return {{std::string(titles), R"("TOA5","*","*","*")", TitleMeaning::serial}};
  if (titles.starts_with("TOA5,")) return {{std::string(titles), "TOA5,*,*,*,", TitleMeaning::serial}};
  std::vector<LoggerTitle> found;
  for (std::string_view rest = titles; !rest.empty();) {
    const bool is_below_fixed_title = !found.empty() && found.back().meaning != TitleMeaning::changing;
    const std::string above = is_below_fixed_title ? found.back().text : "";
    std::string_view line = take_until(rest, kBetweenTitles);
    const std::string_view next = rest.substr(0, rest.find(kBetweenTitles));
    while (!line.empty()) {
      LoggerTitle& title = found.emplace_back(take_title(line, next, found.empty()));
      // A title without a label is found by the one above it.
      if (title.pattern.empty() && !above.empty()) title.pattern = fmt::format("{}{}*", above, kBetweenTitles);
      if (logger_pattern_rule(title.pattern) != nullptr || logger_in_titles({&title.pattern, 1}, titles).empty())
        title.pattern.clear();
    }
  }
  return found;
}

// Returns false, and keeps all titles, if there is no answer.
bool ask_for_logger_title(std::vector<LoggerTitle>& titles, const std::string& path, const Ask& ask) {
  std::string question = fmt::format("{} has these titles:\n", escape_line(path));
  for (std::size_t n = 0; n < titles.size(); ++n)
    question += fmt::format("{:3}  {}\n", n + 1, escape_line(titles[n].text));
  question += "Which names the logger? Give its number, or 0 for none:";
  for (std::optional<std::string> answer = ask(question); answer && !answer->empty(); answer = ask(question)) {
    const std::size_t number = parse_decimal<std::size_t>(*answer).value_or(SIZE_MAX);
    if (number > titles.size()) continue;
    titles = number == 0 ? std::vector<LoggerTitle>() : std::vector{titles[number - 1]};
    return true;
  }
  return false;
}

// Too few titles would merge loggers, and one like "Operator: Anna" would divide a logger's series.
bool can_choose_unasked(const std::vector<LoggerTitle>& titles) {
  return std::ranges::all_of(titles, [](const LoggerTitle& one) {
    return one.meaning != TitleMeaning::unclear || one.text.find_first_of("0123456789") != std::string::npos;
  });
}

bool have_distinct_patterns(const std::vector<LoggerTitle>& titles) {
  return std::ranges::all_of(titles, [&](const LoggerTitle& one) {
    return !one.pattern.empty() && std::ranges::count(titles, one.pattern, &LoggerTitle::pattern) == 1;
  });
}

}  // namespace

void settle_logger_title(InitPlan& plan, const SampledFiles& files, const Ask& ask) {
  SamplePlan& sample = plan.sample;
  if (plan.drop_directory.empty() || plan.loggers == "one" || sample.keeps_layout || !sample.format.csv ||
      !sample.format.csv->logger.empty())
    return;
  const auto file = std::ranges::find_if(
      files, [](const SampledFile& one) { return one.has_rows() && one.rows.csv && !one.rows.csv->titles().empty(); });
  if (file == files.end()) return;
  const std::string text = file->rows.csv ? file->rows.csv->titles() : "";
  std::vector<LoggerTitle> titles = titles_with_meanings(text);
  // A date may stand beside a name, which then still tells keys apart.
  if (std::ranges::all_of(titles, [](const LoggerTitle& one) {
        return one.meaning == TitleMeaning::changing && has_title_date(one.text);
      }))
    return;
  const bool has_serial = std::ranges::count(titles, TitleMeaning::serial, &LoggerTitle::meaning) > 0;
  const TitleMeaning least = has_serial ? TitleMeaning::name : TitleMeaning::unclear;
  std::erase_if(titles, [&](const LoggerTitle& one) { return one.meaning < least; });
  const bool is_settled = std::ranges::count(titles, TitleMeaning::unclear, &LoggerTitle::meaning) == 0 ||
                          ask_for_logger_title(titles, file->start.path, ask) || can_choose_unasked(titles);
  if (!is_settled || titles.size() > kMostLoggerPatterns || !have_distinct_patterns(titles)) {
    sample.notes += fmt::format(
        "\nIt is unclear which title of {} names the logger. If loggers share a file name, set\n"
        "`csv.logger` to a pattern like \"Serial: *\" before their rows are sent.\n",
        escape_line(file->start.path));
    return;
  }
  std::vector<std::string>& patterns = sample.format.csv->logger;
  for (LoggerTitle& title : titles) patterns.push_back(std::move(title.pattern));
  if (patterns.empty()) patterns.emplace_back();
  sample.csv_keys.push_back("logger = " + (patterns.size() == 1 ? config_string(patterns[0]) : string_list(patterns)));
  if (const std::string name = logger_in_titles(patterns, text); !name.empty())
    sample.notes += fmt::format("\nThe titles of {} name its logger {} (`csv.logger`).\n",
                                escape_line(file->start.path), escape_line(name));
}

}  // namespace holdfast

// Settles the fields, the format and the zone of the readings' own time.

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "appliance/base/quoting.h"
#include "appliance/cli/setup/init_config.h"
#include "appliance/cli/setup/sample/sample_columns.h"
#include "appliance/cli/setup/sample/survey_steps.h"
#include "appliance/intake/sources/directory/sample/time_search.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/reading/source_time.h"
#include "forwarder/settings/config_table.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

// Without a header to decide by, a comma before a space belongs to a name, as in "Date Time, GMT-04:00".
std::vector<std::string> split_time_columns(const std::vector<std::string>& typed,
                                            const std::vector<std::string>& header) {
  const auto is_name = [&](std::string_view text) {
    return std::ranges::any_of(header, [&](const std::string& name) { return equal_ignoring_case(name, text); });
  };
  std::vector<std::string> columns;
  for (const std::string& list : typed) {
    const bool is_whole = header.empty() ? list.find(", ") != std::string::npos : is_name(list);
    if (is_whole) columns.push_back(list);
    for (std::string_view rest = list; !is_whole && !rest.empty();)
      columns.emplace_back(trim_blanks(take_until(rest, ",")));
  }
  return columns;
}

// Keys with an error are not tried, because the check of the whole configuration names their option.
TimeTrial try_planned_times(const InitPlan& plan, const PresentFiles& files) {
  if (!names_time(plan) || (files.format.csv && plan.split != "csv")) return {};
  std::shared_ptr<const SourceTime> time;
  CsvOptions csv;
  Findings findings;
  const auto read = [&](ConfigTable& in) {
    time = SourceTime::read(in);
    csv = read_csv_options(in, true);
  };
  if (ConfigTable::parse(file_time_keys(plan), findings, read) || !findings.errors().empty()) return {};
  if (time != nullptr) return try_message_times(files, *time, files.format.splits_lines);
  CsvOptions layout = files.format.csv.value_or(CsvOptions());
  layout.time = std::move(csv.time);
  layout.encoding = files.format.encoding;
  return try_row_times(files, layout);
}

// Empty if it has no name.
std::string machine_time_zone() {
  constexpr std::string_view kZoneDirectory = "zoneinfo/";
  const char* variable = std::getenv("TZ");
  std::error_code ignored;
  std::string name = variable != nullptr ? variable : std::filesystem::read_symlink("/etc/localtime", ignored).string();
  if (name.starts_with(':')) name.erase(0, 1);
  if (const std::size_t at = name.rfind(kZoneDirectory); at != std::string::npos)
    name.erase(0, at + kZoneDirectory.size());
  // In TZ, "UTC+2" is west of Greenwich.
  const bool is_offset = name.find('/') == std::string::npos && name.find_first_of("+-") != std::string::npos;
  return !is_offset && LocalZone::load(name).ok() ? name : "";
}

// Empty if the operator names none.
std::string ask_for_zone(const Ask& ask, bool is_needed) {
  const std::string usual = machine_time_zone();
  const std::string question =
      fmt::format("In which zone are times without an offset? Give a name like Europe/Berlin, or an offset{}{}",
                  is_needed ? "" : ", or none", usual.empty() ? ":" : fmt::format(" [{}]:", usual));
  for (std::string complaint;;) {
    const std::optional<std::string> answer = ask(complaint + question);
    if (!answer || equal_ignoring_case(*answer, "none")) return "";
    const std::string& zone = answer->empty() ? usual : *answer;
    const Result<LocalZone> loaded = LocalZone::load(zone);
    if (loaded) return zone;
    complaint = fmt::format("That {}.\n", loaded.error().text);
  }
}

// Nothing without a terminal.
std::optional<bool> ask_without_default(const Ask& ask, const std::string& question) {
  std::optional<std::string> answer;
  while ((answer = ask(escape_line(question + " [y/n]"))) && answer->find_first_of("yYnN") != 0) continue;
  return answer ? std::optional(ascii_lower(answer->front()) == 'y') : std::nullopt;
}

// "27.01.09" is taken for the year 2009. Returns the format with the year first if only that gives the week in which
// the file was written.
std::optional<std::string> format_with_year_first(const FoundTime& time, const FileStart& file) {
  constexpr std::string_view kDayFirst = "%d.%m.%y";
  const std::size_t at = time.formats.size() == 1 ? time.formats.front().find(kDayFirst) : std::string::npos;
  if (at == std::string::npos) return std::nullopt;
  const auto fits_file = [&](const std::string& text) {
    Result<TimeFormat> format = TimeFormat::parse(text);
    if (!format) return false;
    TimeSyntax syntax;
    syntax.format = *std::move(format);
    const Result<OwnTime> own = read_own_time(syntax, time.example, 0);
    return own.ok() && std::chrono::abs(Nanoseconds(own->first_ns - file.modified_ns)) < std::chrono::days(7);
  };
  std::string other = time.formats.front();
  other.replace(at, kDayFirst.size(), "%y.%m.%d");
  return fits_file(other) && !fits_file(time.formats.front()) ? std::optional(other) : std::nullopt;
}

// The time that all files state alike. Its `formats` are those that fit each of them.
Result<std::optional<FoundTime>> find_common_time(const SampledFiles& files, const std::vector<std::string>& names,
                                                  const std::vector<std::string>& excluded = {}) {
  std::optional<FoundTime> common;
  std::optional<std::string> year_first;
  const SampledFile *first = nullptr, *without = nullptr;
  const auto differ = [&](const SampledFile& other) {
    return input_error(
        fmt::format("{} and {} do not state their time alike; give each kind of file a source of its own, or name the "
                    "time with --time-column, or add --ignore-time",
                    first->start.path, other.start.path));
  };
  for (const SampledFile& file : files) {
    std::optional<FoundTime> own = find_row_time(file.rows.payloads, names, excluded);
    if (!own && file.has_rows()) without = &file;
    if (!own) continue;
    if (!year_first) year_first = format_with_year_first(*own, file.start);
    if (!common) {
      common = std::move(own);
      first = &file;
      continue;
    }
    if (!std::ranges::equal(own->names, common->names, equal_ignoring_case)) return differ(file);
    std::erase_if(common->formats, [&](const std::string& one) { return std::ranges::count(own->formats, one) == 0; });
    common->is_local = common->is_local || own->is_local;
    common->is_complete = common->is_complete && own->is_complete;
    if (own->doubtful.empty() || (common->is_constant && own->is_constant && own->example != common->example))
      common->doubtful.clear();
  }
  if (common && year_first && common->formats.size() == 1) common->formats.push_back(*year_first);
  if (!common || without == nullptr) return common;
  if (without->rows.csv && names.empty()) return differ(*without);
  common->is_complete = false;
  return common;
}

// How to state that time, or that there is none, without being asked.
std::string options_for_time(const InitPlan& plan, const std::optional<FoundTime>& time) {
  if (!time) return "add --ignore-time";
  if (plan.split != "csv" && time->names.size() > 1) return "repeat this on a terminal";
  const bool has_comma = join_each(time->names, "").find(',') != std::string::npos;
  std::string text = plan.split == "csv" ? "give --time-column " +
                                               join_each(time->names, has_comma ? " --time-column " : ",", shell_word)
                                         : "give --time-field " + shell_word(time->paths.front());
  if (time->formats.size() == 1 && !time->formats.front().empty())
    text += " --time-format " + shell_word(time->formats.front());
  return text;
}

// Asks about each doubtful field. Nothing if no time remains.
Result<std::optional<FoundTime>> confirm_time(const InitPlan& plan, const SampledFiles& files,
                                              std::optional<FoundTime> time, const Ask& ask) {
  std::vector<std::string> excluded;
  while (time && !time->doubtful.empty()) {
    excluded.push_back(time->doubtful);
    auto without = find_common_time(files, {}, excluded);
    if (!without) return without;
    const std::string claim =
        fmt::format("{} belongs to a reading's own time, as in \"{}\"", time->doubtful, time->example);
    const std::optional<bool> belongs = ask_without_default(ask, fmt::format("Is it true that {}?", claim));
    if (!belongs)
      return input_error(fmt::format("the rows do not show whether {}. If it does, {}; otherwise {}", claim,
                                     options_for_time(plan, time), options_for_time(plan, *without)));
    if (*belongs) break;
    time = *without;
  }
  return time;
}

Result<std::string> choose_time_format(const FoundTime& time, bool lacks_zone, const Ask& ask) {
  const std::string field = fmt::format("\"{}\" in {}", time.example, join_each(time.names, " and "));
  const char* zone = lacks_zone && time.is_local ? ", and --time-zone" : "";
  if (time.formats.empty())
    return input_error(fmt::format(
        "--time-format is needed to read times like {}; give it, like '%d.%m.%Y %H:%M'{}, or add --ignore-time", field,
        zone));
  for (const std::string& format : std::span(time.formats).first(time.formats.size() - 1)) {
    const Result<TimeFormat> parsed = TimeFormat::parse(format);
    const std::string date = parsed ? parsed->read(time.example).value_or("").substr(0, 10) : "";
    const bool is_day_first = format.find("%d") < format.find("%m");
    const std::optional<bool> answer = ask_without_default(
        ask, fmt::format("Is the {} in {}, so that it means {}?",
                         is_day_first ? "day before the month" : "month before the day", field, date));
    if (!answer)
      return input_error(fmt::format(
          "--time-format is needed, because {} does not show whether the day comes before the month; give {}{}", field,
          join_each(time.formats, " or ", shell_word), zone));
    if (*answer) return format;
  }
  return time.formats.back();
}

// Whether the owner's own columns or --add-time carry that time as it is written.
bool is_time_carried(const InitPlan& plan, const FoundTime& time) {
  const auto is_stored = [&](const std::string& path) {
    return plan.add_time == path || std::ranges::any_of(plan.columns, [&](const PlannedColumn& column) {
             return column.source.substr(column.source.find(':') + 1) == path;
           });
  };
  return !plan.reads_instants() && !plan.sample.has_dating_target && std::ranges::all_of(time.paths, is_stored);
}

// Only a source gives its time to every target. Without a new one, or for `--rows`, points or a column read it.
Result<void> use_found_time(InitPlan& plan, const FoundTime& time) {
  if (plan.split == "csv") {
    plan.time_columns = time.names;
    return {};
  }
  const bool is_of_source = plan.has_source() && plan.rows.empty();
  if (!is_of_source && time.paths.size() > 1)
    return input_error("the sample has its time in several fields, which only a source can join; add --ignore-time");
  if (is_of_source || plan.writes_points) {
    plan.time_field = time.paths.front();
    plan.sample.more_time_fields.assign(time.paths.begin() + 1, time.paths.end());
    plan.sample.is_time_optional = !time.is_complete || plan.drop_directory.empty();
    return {};
  }
  const auto column = std::ranges::find(plan.columns, "timestamp", &PlannedColumn::source);
  if (column != plan.columns.end())
    *column = {column->name, (plan.rows.empty() ? "field:" : "item:") + time.paths.front(),
               plan.delivers_to_mysql() || plan.sample.has_mysql ? "datetime(6)" : "timestamptz", plan.time_format};
  return {};
}

// As in "2026-03-02T10:00:00Z door opened". Such a time needs no question. A stack trace has many lines without one.
bool lines_begin_with_instants(const InitPlan& plan) {
  if (plan.split != "lines" || plan.listen) return false;
  bool has_instant = false;
  for (const std::string& line : plan.sample.rows) {
    const LeadingTime time = time_at_line_start(line);
    has_instant = has_instant || (!time.text.empty() && !time.is_local);
  }
  return has_instant;
}

Result<void> settle_time(InitPlan& plan, SampledFiles files, const Ask& ask) {
  const SamplePlan& sample = plan.sample;
  const bool is_typed = names_time(plan);
  // A hub's CSV sample stands for its devices' rows, which have their time already.
  const bool can_date = plan.has_source() || (!sample.format.csv && (plan.writes_points || !plan.table.empty()));
  if (sample.keeps_time || (!is_typed && (sample.options.ignores_time || !can_date))) return {};
  if (!is_typed && plan.gateway && plan.has_only_whole_files()) return {};
  for (SampledFile& file : files) {
    if (!plan.rows.empty() && !is_typed) file.rows.payloads = sample_items(file.rows.payloads, plan.rows);
  }
  const bool is_wanted = is_typed || dates_readings(plan) || sample.has_typed_zone || !plan.time_format.empty();
  auto found =
      find_common_time(files, plan.time_columns.empty() && is_typed ? std::vector{plan.time_field} : plan.time_columns);
  if (!found && is_wanted) return found.error();
  if (found && *found && is_wanted && !is_time_carried(plan, **found)) {
    found = confirm_time(plan, files, *found, ask);
    if (!found) return found.error();
    if (!*found) plan.sample.options.ignores_time = true;  // or `check` would find that field again
  }
  const FoundTime time = found ? found->value_or(FoundTime()) : FoundTime();
  if (time.names.empty()) {
    plan.sample.has_time_at_line_start = !is_typed && is_wanted && lines_begin_with_instants(plan);
    return {};
  }
  const std::string stated = stated_zone(*std::ranges::find_if(files, &SampledFile::has_rows), time.names);
  const bool is_clear = time.formats.size() == 1 && (!time.is_local || !stated.empty() || sample.has_typed_zone);
  const bool is_needed =
      is_typed || (is_wanted && (!is_time_carried(plan, time) || (sample.has_typed_zone && !plan.time_format.empty())));
  if (!is_needed && (!is_clear || !time.doubtful.empty() || !time.is_complete || !has_uniform_files(plan))) return {};
  if (!sample.has_typed_zone && !stated.empty()) plan.time_zone = stated;
  if (plan.time_zone.empty() && time.is_local) plan.time_zone = sample.usual_zone;

  const auto reads_time = [&](const PlannedColumn& column) {
    return column.holds_producer_time() && time.paths == std::vector{column.source.substr(column.source.find(':') + 1)};
  };
  // --time-format may be meant for another column.
  const auto has_format = [](const PlannedColumn& column) { return !column.time_format.empty(); };
  if (!is_typed && std::ranges::any_of(plan.columns, has_format) && std::ranges::none_of(plan.columns, reads_time))
    plan.time_format.clear();
  if (plan.time_format.empty() && (!is_typed || !time.formats.empty())) {
    const Result<std::string> format = choose_time_format(time, plan.time_zone.empty(), ask);
    if (!format) return format.error();
    plan.time_format = *format;
  }
  for (PlannedColumn& column : plan.columns) {
    if (reads_time(column)) column.time_format = plan.time_format;
  }
  plan.sample.local_time = time.is_local ? time.example : "";
  plan.needs_no_zone = !time.is_local;
  if (is_typed) return {};
  HOLDFAST_TRY(use_found_time(plan, time));
  if (!is_wanted) plan.sample.is_time_optional = true;  // no target needs it, so a line without it is no fault
  return {};
}

Result<void> settle_time_zone(InitPlan& plan, const TimeTrial& trial, const Ask& ask) {
  const std::string& example = plan.sample.local_time;
  if (!plan.time_zone.empty() || (!plan.reads_instants() && example.empty())) return {};
  const bool has_format = !plan.time_format.empty();
  const bool lacks_offset = has_format && plan.time_format.find("%z") == std::string::npos;
  const bool is_needed = lacks_offset || !trial.without_zone.empty() || !example.empty();
  plan.needs_no_zone = !is_needed && (has_format || trial.has_instant || plan.needs_no_zone);
  if (plan.needs_no_zone) return {};
  plan.time_zone = ask_for_zone(ask, is_needed);
  if (!plan.time_zone.empty() || !is_needed) return {};
  const std::string usual = machine_time_zone();
  return Error{ErrorKind::invalid,
               fmt::format("--time-zone is needed, because the times {} have no offset; give their zone, like {}",
                           !trial.without_zone.empty() ? "in " + trial.without_zone
                           : example.empty()           ? "of --time-format"
                                                       : "like " + escape_line(example),
                           usual.empty() ? "Europe/Berlin" : "this machine's " + usual + ", or an offset like -04:00")};
}

}  // namespace

Result<void> settle_time_and_zone(InitPlan& plan, const SampledFiles& files, const PresentFiles& read, const Ask& ask) {
  std::vector<std::string> header;
  for (const SampledFile& file : files) {
    if (file.rows.csv) std::ranges::copy(file.rows.csv->layout().names, std::back_inserter(header));
  }
  plan.time_columns = split_time_columns(plan.time_columns, header);
  HOLDFAST_TRY(settle_time(plan, files, ask));
  HOLDFAST_TRY(settle_time_zone(plan, try_planned_times(plan, read), ask));
  const TimeTrial trial = try_planned_times(plan, read);
  if (!trial.fits_no_row()) return {};
  return input_error(fmt::format("{} and --time-format fit no row of the present files; correct them. {}",
                                 plan.time_columns.empty() ? "--time-field" : "--time-column", trial.problem));
}

}  // namespace holdfast

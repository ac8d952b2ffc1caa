#include "appliance/cli/setup/init_input.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <utility>

#include "appliance/cli/setup/init_config.h"
#include "appliance/intake/drop_directory.h"
#include "appliance/intake/present_files.h"
#include "appliance/intake/rows/date_text.h"
#include "forwarder/reading/source_time.h"
#include "forwarder/settings/config_table.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

PresentFiles present_files_of(const InitPlan& plan) {
  if (plan.drop_directory.empty()) return {};
  const std::vector<std::string> include{"./" + plan.followed_name};
  const std::vector<std::string> exclude(plan.followed_name.empty() ? 0 : 1, kEverySubdirectory);
  return find_present_files(plan.source_name(), plan.drop_directory, exclude, [&](const std::string& path) {
    return plan.followed_name.empty() ? !is_temporary_name(last_name(path)) : matches_any_pattern(include, path);
  });
}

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
  std::shared_ptr<const SourceTime> time;
  CsvOptions csv;
  Findings findings;
  const auto read = [&](ConfigTable& in) {
    time = SourceTime::read(in);
    csv = read_csv_options(in, true);
  };
  if (ConfigTable::parse(file_time_keys(plan), findings, read) || !findings.errors().empty()) return {};
  if (time != nullptr) return try_message_times(files, *time, plan.split == "lines");
  return csv.time.columns.empty() ? TimeTrial() : try_row_times(files, csv);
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

Result<void> settle_time_zone(InitPlan& plan, const TimeTrial& trial, const Ask& ask) {
  if (!plan.time_zone.empty() || !plan.reads_instants()) return {};
  const bool has_format = !plan.time_format.empty();
  const bool lacks_offset = has_format && plan.time_format.find("%z") == std::string::npos;
  const bool is_needed = lacks_offset || !trial.without_zone.empty();
  plan.needs_no_zone = !is_needed && (has_format || trial.has_instant);
  if (plan.needs_no_zone) return {};
  plan.time_zone = ask_for_zone(ask, is_needed);
  if (!plan.time_zone.empty() || !is_needed) return {};
  const std::string usual = machine_time_zone();
  return Error{ErrorKind::invalid,
               fmt::format("--time-zone is needed, because the times {} have no offset; give their zone, like {}",
                           lacks_offset ? "of --time-format" : "in " + trial.without_zone,
                           usual.empty() ? "Europe/Berlin" : "this machine's " + usual + ", or an offset like -04:00")};
}

// The path without its date and the time of day behind that. Nothing if it has no date.
std::optional<std::string> without_date(const std::string& path) {
  constexpr std::array<std::string_view, 4> kDates{"9999-99-99", "99-99-9999", "99999999", "9999-99"};
  constexpr std::array<std::string_view, 5> kTimes{"-99-99-99", "-999999", "-99-99", "-9999", ""};
  std::string text = path;
  std::ranges::replace_if(text, [](char c) { return std::string_view("_. :T").find(c) != std::string::npos; }, '-');
  std::string shape = text;
  std::ranges::replace_if(shape, [](char c) { return c >= '0' && c <= '9'; }, '9');
  const auto has = [&](std::size_t at, std::string_view part) {
    return shape.compare(at, part.size(), part) == 0 && shape[at + part.size()] != '9';
  };
  for (std::size_t at = 0; at < shape.size(); ++at) {
    const auto* const date = std::ranges::find_if(kDates, [&](std::string_view one) { return has(at, one); });
    if (date == kDates.end() || (at > 0 && shape[at - 1] == '9')) continue;
    if (!has_date_and_time(text.substr(at, date->size()) + (*date == kDates.back() ? "-01 12:00" : " 12:00"))) continue;
    const std::size_t end = at + date->size();
    const std::string_view time = *std::ranges::find_if(kTimes, [&](std::string_view one) { return has(end, one); });
    return path.substr(0, at) + path.substr(end + time.size());
  }
  return std::nullopt;
}

void settle_loggers(InitPlan& plan, const std::vector<std::string>& paths, const Ask& ask) {
  if (!plan.loggers.empty() || paths.size() < 2) return;
  const std::optional<std::string> rest = without_date(paths.front());
  if (!rest || !std::ranges::all_of(paths, [&](const std::string& path) { return without_date(path) == rest; })) return;
  const std::string question =
      fmt::format("Names like {} and {} differ only by a date. Does one logger write all files?",
                  printable_path(paths[1]), printable_path(paths[0]));
  if (ask_yes_or_no(ask, question, false)) plan.loggers = "one";
}

}  // namespace

bool ask_yes_or_no(const Ask& ask, const std::string& question, bool usual) {
  for (;;) {
    const std::optional<std::string> answer = ask(question + (usual ? " [Y/n]" : " [y/N]"));
    if (!answer) return false;
    if (answer->empty()) return usual;
    if (equal_ignoring_case(*answer, "y") || equal_ignoring_case(*answer, "yes")) return true;
    if (equal_ignoring_case(*answer, "n") || equal_ignoring_case(*answer, "no")) return false;
  }
}

Result<void> survey_input(InitPlan& plan, const Ask& ask) {
  const PresentFiles files = present_files_of(plan);
  if (!plan.time_columns.empty())
    plan.time_columns = split_time_columns(plan.time_columns, present_column_names(files));
  HOLDFAST_TRY(settle_time_zone(plan, try_planned_times(plan, files), ask));
  if (const TimeTrial trial = try_planned_times(plan, files); trial.fits_no_row())
    return Error{ErrorKind::invalid,
                 fmt::format("{} and --time-format fit no row of the present files; correct them. {}",
                             plan.time_columns.empty() ? "--time-field" : "--time-column", trial.problem)};
  settle_loggers(plan, files.paths, ask);
  if (!plan.drop_directory.empty()) plan.inputs.names_files = plan.loggers != "one";
  return {};
}

}  // namespace holdfast

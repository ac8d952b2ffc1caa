// The order in which a plan learns from the files, and the question for the number of loggers.

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "appliance/cli/setup/sample/survey_steps.h"
#include "appliance/intake/drop_directory.h"
#include "appliance/intake/sources/directory/sample/time_search.h"
#include "appliance/service/terminal/terminal_text.h"
#include "spool/base/ascii.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

PresentFiles present_files_of(const InitPlan& plan, bool& has_backups) {
  if (plan.drop_directory.empty()) return {};
  const std::vector<std::string> include{"./" + plan.followed_name}, backups = backup_patterns();
  const std::vector<std::string> exclude(plan.followed_name.empty() ? 0 : 1, kEverySubdirectory);
  return find_present_files(plan.source_name(), plan.drop_directory, exclude, [&](const std::string& path) {
    if (!plan.followed_name.empty()) return matches_any_pattern(include, path);
    const bool is_backup = matches_any_pattern(backups, path);
    has_backups = has_backups || is_backup;
    return !is_backup && !is_temporary_name(last_name(path));
  });
}

// The sample, or else the source's own files.
Result<PresentFiles> files_to_read(const InitPlan& plan, const PresentFiles& present) {
  const std::string& typed = plan.sample.options.file;
  if (typed.empty()) return present;
  std::error_code error;
  const std::filesystem::path path = std::filesystem::canonical(typed, error);
  if (error || !std::filesystem::is_regular_file(path, error))
    return input_error("--sample " + typed + " is not a file");
  return PresentFiles{plan.source_name(), path.parent_path(), {path.filename()}};
}

// Empty unless two of the files have the same row with a time.
std::string overlap_of_files(const SampledFiles& files) {
  std::map<std::string_view, const SampledFile*> first_with;
  for (const SampledFile& file : files) {
    const auto is_shared = [&](const std::string& row) {
      return first_with.emplace(row, &file).first->second != &file;
    };
    const auto shared = std::ranges::find_if(file.rows.payloads, is_shared);
    if (shared != file.rows.payloads.end() && find_row_time(file.rows.payloads))
      return fmt::format("{} and {} share rows. ", first_with.at(*shared)->start.path, file.start.path);
  }
  return "";
}

void settle_loggers(InitPlan& plan, const SampledFiles& files, const Ask& ask) {
  if (!plan.loggers.empty() || plan.drop_directory.empty() || (plan.split.empty() && !has_uniform_files(plan))) return;
  const std::string overlap = plan.split.empty() ? "" : overlap_of_files(files);
  if (ask_yes_or_no(ask, overlap + "Does one logger write all files?", false)) {
    plan.loggers = "one";
  } else if (!overlap.empty()) {
    plan.sample.notes += fmt::format(
        "\n{}Each file counts as a logger, so those rows are stored twice.\nIf one logger writes all files, set "
        "loggers = \"one\" before they are sent (--loggers one).\n",
        overlap);
  }
}

// One file without its last ending may be a cut upload. Being wrong about that only delays a followed file's row.
void settle_line_endings(InitPlan& plan, const SampledFiles& files) {
  SamplePlan& sample = plan.sample;
  if (plan.drop_directory.empty() || plan.split.empty() || sample.keeps_layout) return;
  if (!sample.options.file.empty()) return;  // an editor may have ended a sample's last line
  std::size_t ended = 0;
  std::vector<std::string> lacking;
  for (const SampledFile& file : files) {
    if (file.start.bytes.empty() || !file.problem.empty()) continue;
    file.start.lacks_last_ending ? lacking.push_back(file.start.path) : void(++ended);
  }
  if (ended + lacking.size() > 0) sample.needs_line_ending = lacking.size() <= (plan.follows ? ended : 0);
  if (!plan.follows || lacking.empty()) return;
  sample.has_cut_line = lacking.size() <= ended;
  sample.notes +=
      fmt::format("\nThe last line of {} has no ending, so it waits until it has one{}.\n", lacking.front(),
                  sample.has_cut_line ? "" : ",\nor until the file is rotated or the next dated file begins");
}

Result<SampledFiles> survey_rows(InitPlan& plan, const PresentFiles& present, const Ask& ask) {
  SamplePlan& sample = plan.sample;
  auto read = files_to_read(plan, present);
  if (!read) return read.error();
  auto files = read_files(plan, *read, ask);
  if (!files) return files;
  HOLDFAST_TRY(match_typed_columns(plan));
  HOLDFAST_TRY(settle_time_and_zone(plan, *files, *read, ask));
  settle_line_endings(plan, *files);
  choose_shown_sample(plan, *files);
  if (plan.drop_directory.empty() || names_time(plan) || sample.keeps_time) return files;
  const bool has_seen = plan.split.empty() ? !read->paths.empty() || plan.gateway : !sample.rows.empty();
  if (!has_seen && dates_readings(plan)) sample.own_time = OwnTimeKey::unchecked;
  if (sample.options.ignores_time) sample.own_time = OwnTimeKey::ignored;
  return files;
}

Result<void> check_input_options(const InitPlan& plan) {
  const SamplePlan& sample = plan.sample;
  const bool has_rows = !plan.split.empty() || !sample.options.file.empty() || sample.reads_existing_files;
  const auto has_format = [](const PlannedColumn& column) { return !column.time_format.empty(); };
  if (!plan.time_format.empty() && !names_time(plan) && std::ranges::none_of(plan.columns, has_format) &&
      !sample.reads_existing_files)
    return input_error("--time-format needs --time-column, --time-field, or a --column with a timestamp type");
  if (sample.has_typed_zone && !names_time(plan) && plan.table.empty() && !has_rows && !dates_readings(plan))
    return input_error("--time-zone applies to a database's columns, to rows and to --time-field");
  if (!sample.options.encoding.empty() && !has_rows)
    return input_error("--encoding applies to --split and to --sample");
  if (!sample.options.csv.empty() && !sample.format.csv)
    return input_error("--csv applies to CSV files; add --split csv");
  if (sample.options.ignores_time && names_time(plan)) return input_error("--ignore-time excludes --time-column");
  return {};
}

}  // namespace

Error input_error(const std::string& text) {
  return {ErrorKind::invalid, escape_line(text)};
}

bool names_time(const InitPlan& plan) {
  return !plan.time_columns.empty() || !plan.time_field.empty();
}

bool uses_fields(const InitPlan& plan) {
  return !plan.table.empty() || plan.writes_points || (plan.preset != nullptr && plan.delivers_to_mqtt());
}

bool has_uniform_files(const InitPlan& plan) {
  return plan.follows || uses_fields(plan) || dates_readings(plan) || !plan.sample.options.file.empty();
}

bool dates_readings(const InitPlan& plan) {
  return plan.sample.has_dating_target || plan.gateway || !plan.add_time.empty() || plan.sends_batches ||
         (plan.table.empty() ? uses_fields(plan)
                             : std::ranges::count(plan.columns, "timestamp", &PlannedColumn::source) > 0);
}

bool ask_yes_or_no(const Ask& ask, const std::string& question, bool usual) {
  for (;;) {
    const std::optional<std::string> answer = ask(question + (usual ? " [Y/n]" : " [y/N]"));
    if (!answer) return false;
    if (answer->empty()) return usual;
    if (equal_ignoring_case(*answer, "y") || equal_ignoring_case(*answer, "yes")) return true;
    if (equal_ignoring_case(*answer, "n") || equal_ignoring_case(*answer, "no")) return false;
  }
}

Result<void> survey_files(InitPlan& plan, const PresentFiles& present, const Ask& ask) {
  const auto files = survey_rows(plan, present, ask);
  if (!files) return files.error();
  settle_logger_title(plan, *files, ask);
  return {};
}

Result<void> survey_input(InitPlan& plan, const Ask& ask) {
  if (const Result<LocalZone> zone = LocalZone::load(plan.time_zone); !zone && plan.sample.has_typed_zone)
    return input_error("--time-zone cannot be used: it " + zone.error().text);
  bool has_backups = false;
  const PresentFiles present = present_files_of(plan, has_backups);
  const auto files = survey_rows(plan, present, ask);
  if (!files) return files.error();
  if (plan.follows && !plan.sample.needs_line_ending.has_value()) plan.sample.needs_line_ending = true;
  HOLDFAST_TRY(check_input_options(plan));
  HOLDFAST_TRY(add_sample_columns(plan));
  settle_patterns(plan, present, *files, has_backups);
  settle_loggers(plan, *files, ask);
  settle_logger_title(plan, *files, ask);
  if (!plan.drop_directory.empty()) plan.inputs.names_files = plan.loggers != "one";
  return {};
}

}  // namespace holdfast

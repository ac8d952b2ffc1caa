#include "appliance/cli/setup/add/existing_sources.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/base/quoting.h"
#include "appliance/cli/setup/init_config.h"
#include "appliance/intake/source_with_files.h"
#include "appliance/service/config/route_reach.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// A hub's targets are unknown, a table from `init` has the column recorded_at, and batches are filed by day.
bool shows_record_time(const TargetConfig& target) {
  const TargetTraits& traits = target.traits();
  return traits.gateway || traits.records_per_object > 0 || traits.sends_envelopes || target.factory->schema() ||
         target.factory->dates(as_bytes(std::string_view("{}")));
}

// Null if the sources are written as an array.
const ConfigDocument::Section* section_of_source(const ConfigDocument& document, const SourceConfig& source) {
  const std::vector<const ConfigDocument::Section*> all = document.sections("source");
  const auto found = std::ranges::find(all, source.name, [](const auto* one) { return one->text_of("name"); });
  return found == all.end() ? nullptr : *found;
}

// `init` leaves it in a comment below `own_time`, because the key needs a time. Removes that line.
std::string take_noted_zone(ConfigDocument& document, const ConfigDocument::Entry& own_time) {
  constexpr std::string_view kStart = "#time_zone = \"";
  std::string_view rest = std::string_view(document.original()).substr(own_time.lines.end);
  const std::size_t end = rest.find('\n');
  if (!rest.starts_with(kStart) || end == std::string_view::npos) return "";
  document.replace({own_time.lines.end, own_time.lines.end + end + 1}, "");
  rest.remove_prefix(kStart.size());
  return std::string(take_until(rest, "\""));
}

// The table `csv` may be inline, a section, or dotted keys. Returns the lines that are left for the source's section.
std::string add_csv_keys(ConfigDocument& document, const ConfigDocument::Section& source, const std::string& keys) {
  if (keys.empty()) return "";
  if (const ConfigDocument::Entry* entry = source.find("csv")) {
    const std::size_t at = entry->written_value.begin + 1;
    document.replace({at, at}, ' ' + keys + (entry->value == "{}" ? " " : ","));
    return "";
  }
  return "csv = { " + keys + " }\n";
}

class SourceCompletion {
 public:
  SourceCompletion(const SourceConfig& source, const ConfigDocument::Section& section, PresentFiles files,
                   ConfigDocument& document)
      : source_(source), section_(section), files_(std::move(files)), document_(document) {}

  // `command` is the plan of the whole command. It gains the rows, and the first of them to show.
  Result<void> run(const InitOptions& options, Addition& command, const Ask& ask) {
    const bool is_named = !options.sample.completes.empty();
    InitPlan plan = plan_for(options, command.plan, is_named);
    if (is_named && plan.sample.keeps_time) HOLDFAST_TRY(check_time_is_as_typed(options));
    const ConfigDocument::Entry* own_time = section_.find("own_time");
    const bool edits =
        !plan.sample.keeps_time && (is_named || files_.own_time == OwnTimeKey::unset || !files_.paths.empty());
    const std::string noted = edits && own_time != nullptr ? take_noted_zone(document_, *own_time) : "";
    if (!noted.empty()) plan.sample.usual_zone = noted;
    HOLDFAST_TRY(survey_files(plan, files_, ask));
    if (is_named && plan.sample.own_time == OwnTimeKey::unchecked)
      return Error{
          ErrorKind::invalid,
          fmt::format("source {} has no file with a row yet; repeat this when it has one, or add --sample FILE",
                      source_.name)};
    if (edits) write(plan, own_time, command);
    SamplePlan& sample = command.plan.sample;
    sample.has_unread_sources = sample.has_unread_sources || plan.sample.rows.empty();
    std::ranges::move(plan.sample.rows, std::back_inserter(sample.rows));
    if (sample.shown.text.empty() && (is_named || options.sample.file.empty()))
      sample.shown = {plan.sample.shown.file, plan.sample.shown.text, source_.name, source_.subjects.front()};
    return {};
  }

 private:
  // A repeated command finds its own values.
  Result<void> check_time_is_as_typed(const InitOptions& options) const {
    std::string keys;
    std::vector<const ConfigDocument::Section*> sections = document_.children(section_);
    sections.push_back(&section_);
    for (const ConfigDocument::Section* section : sections) {
      for (const ConfigDocument::Entry& entry : section->entries) keys += entry.key + '=' + entry.value + '\n';
    }
    const char* other = options.sample.ignores_time ? "--ignore-time" : nullptr;
    const auto expect = [&](const char* option, std::string_view typed, std::string_view written) {
      if (!typed.empty() && keys.find(written) == std::string::npos) other = option;
    };
    expect("--time-field", options.time_field, options.time_field + '"');
    for (std::string_view rest : options.time_columns) {
      while (!rest.empty()) {
        const std::string_view name = trim_blanks(take_until(rest, ","));
        expect("--time-column", name, name);
      }
    }
    expect("--time-format", options.time_format, "time_format=" + config_string(options.time_format));
    expect("--time-zone", options.time_zone, "time_zone=" + config_string(options.time_zone));
    if (other == nullptr) return {};
    return Error{ErrorKind::invalid,
                 fmt::format("{} differs from how source {} reads its time already; edit its keys `time`, "
                             "`time_format` and `time_zone` in the file, and run `holdfast reload`",
                             other, source_.name)};
  }

  InitPlan plan_for(const InitOptions& options, const InitPlan& command, bool is_named) const {
    InitPlan plan;
    plan.chosen_source_name = source_.name;
    plan.drop_directory = files_.directory;
    plan.split = files_.format.csv ? "csv" : files_.format.splits_lines ? "lines" : "";
    plan.follows = section_.text_of("follow") == "true";
    plan.loggers = source_.names_files ? "several" : "one";
    plan.time_zone = options.time_zone;
    SamplePlan& sample = plan.sample;
    sample.options.ignores_time = options.sample.ignores_time;
    if (is_named) sample.options = options.sample;
    sample.has_typed_zone = !options.time_zone.empty();
    sample.has_dating_target = true;
    sample.usual_zone = command.sample.usual_zone;
    sample.format = files_.format;
    sample.keeps_layout = files_.own_time != OwnTimeKey::unchecked;
    // With --time-field or a column of that time, the new target reads it itself.
    const bool is_read_by_target =
        !dates_readings(command) || command.reads_instants() || files_.own_time == OwnTimeKey::ignored;
    sample.keeps_time = source_.time != nullptr || (!is_named && is_read_by_target);
    if (sample.keeps_time) return plan;
    plan.time_format = options.time_format;
    plan.time_columns = options.time_columns;
    if (!options.time_field.empty())
      plan.split == "csv" ? plan.time_columns.push_back(options.time_field)
                          : void(plan.time_field = options.time_field);
    return plan;
  }

  void write(const InitPlan& plan, const ConfigDocument::Entry* own_time, Addition& command) {
    const std::string csv = csv_keys(plan), facts = file_fact_keys(plan), time = file_time_keys(plan);
    const bool has_time = !plan.time_columns.empty() || !plan.time_field.empty();
    if (own_time != nullptr) document_.replace(own_time->lines, "");
    const ConfigDocument::Entry* encoding = section_.find("encoding");
    if (encoding != nullptr && !plan.sample.options.encoding.empty()) document_.replace(encoding->lines, "");
    const ConfigDocument::Entry* ending = section_.find("needs_line_ending");
    if (ending != nullptr && plan.sample.needs_line_ending.has_value()) document_.replace(ending->lines, "");
    const bool has_other_form =
        !csv.empty() && section_.find("csv") == nullptr &&
        (!document_.children(section_).empty() ||
         std::ranges::any_of(section_.entries, [](const auto& one) { return one.key.starts_with("csv."); }));
    if (has_other_form) {
      command.obstacle = "the table `csv` of source " + source_.name + " is not written as csv = { ... }";
      command.lines += fmt::format("\n# Add these keys to it: {}\n", csv);
    }
    const std::string lines = facts + (plan.split == "csv" ? add_csv_keys(document_, section_, csv) : time);
    if (!lines.empty()) document_.insert_below_heading(section_, lines);
    if (has_time) command.summary += fmt::format("Source {} now reads the time of its rows.\n", source_.name);
  }

  const SourceConfig& source_;
  const ConfigDocument::Section& section_;
  const PresentFiles files_;
  ConfigDocument& document_;
};

}  // namespace

Result<void> survey_existing_sources(const AddOptions& options, const Config& config, ConfigDocument& document,
                                     Addition& made, const Ask& ask) {
  InitPlan& plan = made.plan;
  SamplePlan& sample = plan.sample;
  const bool has_destination = plan.has_target() || !plan.table.empty();
  sample.has_mysql = !plan.has_target() && std::ranges::count(config.targets, "mysql", &TargetConfig::type) > 0;
  sample.has_dating_target = !has_destination && std::ranges::any_of(config.targets, shows_record_time);
  // A replacement keeps the form of the records, unless it writes points.
  const bool replaces = !options.replace.empty() && !plan.writes_points;
  if (plan.has_source() || !has_destination || replaces || (!dates_readings(plan) && plan.table.empty())) return {};
  for (const SourceConfig& source : config.sources) {
    const auto produces = [&](const std::string& pattern) { return source.may_produce(pattern); };
    if (!plan.table_subjects.empty() && std::ranges::none_of(plan.table_subjects, produces)) continue;
    const SourceWithFiles* factory = source.files;
    const ConfigDocument::Section* section = section_of_source(document, source);
    PresentFiles files = factory != nullptr ? factory->present_files() : PresentFiles();
    const bool has_rows = section != nullptr && (files.format.csv || files.format.splits_lines);
    sample.has_unread_sources = sample.has_unread_sources || !has_rows;
    sample.reads_existing_files = sample.reads_existing_files || has_rows;
    if (has_rows)
      HOLDFAST_TRY(SourceCompletion(source, *section, std::move(files), document).run(options.init, made, ask));
  }
  return {};
}

Result<Addition> plan_completion(const AddOptions& options, const Config& config, ConfigDocument& document,
                                 InitPlan plan, const Ask& ask) {
  const auto source = std::ranges::find(config.sources, options.init.sample.completes, &SourceConfig::name);
  const SourceWithFiles* factory = source != config.sources.end() ? source->files : nullptr;
  const ConfigDocument::Section* section = factory != nullptr ? section_of_source(document, *source) : nullptr;
  if (section == nullptr)
    return Error{ErrorKind::invalid, "--complete must name a [[source]] of the type directory; the sources are " +
                                         join_each(config.sources, ", ", &SourceConfig::name)};
  Addition made;
  made.plan = std::move(plan);
  HOLDFAST_TRY(SourceCompletion(*source, *section, factory->present_files(), document).run(options.init, made, ask));
  return made;
}

}  // namespace holdfast

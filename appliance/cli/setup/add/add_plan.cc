#include "appliance/cli/setup/add/add_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "appliance/base/quoting.h"
#include "appliance/cli/setup/add/add_expect.h"
#include "appliance/cli/setup/add/add_notify.h"
#include "appliance/cli/setup/add/existing_parts.h"
#include "appliance/cli/setup/add/existing_sources.h"
#include "appliance/cli/setup/add/file_column.h"
#include "appliance/cli/setup/add/target_form.h"
#include "appliance/cli/setup/init_config.h"
#include "appliance/cli/setup/target_options.h"
#include "appliance/intake/drop_directory.h"
#include "appliance/service/config/route_reach.h"
#include "crypto/text.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/target_tables.h"
#include "spool/base/ascii.h"
#include "spool/fs/transient_path.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

using Section = ConfigDocument::Section;

Error refusal(std::string why) {
  return {ErrorKind::invalid, std::move(why)};
}

template <typename Part>
std::vector<std::string> names_of(const std::vector<Part>& parts) {
  std::vector<std::string> names(parts.size());
  std::ranges::transform(parts, names.begin(), &Part::name);
  return names;
}

Result<void> check_combination(const AddOptions& add, bool is_gateway) {
  const InitOptions& options = add.init;
  const bool has_source = !options.from.empty() || !options.listen.empty();
  const bool has_target = !options.to.empty() || !options.gateway.empty();
  if (!has_source && !has_target && options.table.empty() && options.ignore.empty() && !options.notify &&
      !options.heartbeat && !options.keep_delivered && !options.create_table)
    return refusal(
        "give a source (--from or --listen), a target (--to), --table, --ignore, or another option of "
        "`holdfast add --help`; to change a target, repeat its --to with --replace NAME");
  if (is_gateway && (has_source || !options.gateway.empty()))
    return refusal("this is a gateway's configuration, which takes no source and no other gateway; use --to");
  if (!is_gateway && (options.spool || options.no_spool))
    return refusal("--spool and --no-spool apply to a gateway; a device always has a spool");
  if (!options.from.empty() && !options.listen.empty())
    return refusal("--from and --listen are two sources; add one at a time");
  if (!add.replace.empty() && (has_source || !has_target))
    return refusal("--replace needs the new target, and takes no source");
  if (!options.ignore.empty() && !has_source && (has_target || !options.table.empty()))
    return refusal("--ignore applies to all targets; give it alone, or with a new source");
  if (!add.name.empty() && !has_source && !has_target) return refusal("--name needs a new source or target");
  if (!add.name.empty() && (!is_alphanumeric_or(add.name, "-_.") || add.name.starts_with('.')))
    return refusal("--name must consist of letters, digits, '-', '_' and '.', and must not begin with a dot");
  return {};
}

// For a target that gets the messages of all sources.
TargetInputs inputs_in(const Config& config, const ConfigDocument& document) {
  TargetInputs inputs;
  std::size_t whole_files = 0, csv_files = 0;
  for (const Section* source : document.sections("source")) {
    const std::string type = in_lower_case(source->text_of("type")), split = in_lower_case(source->text_of("split"));
    inputs.has_http = inputs.has_http || type == "http";
    inputs.has_mqtt = inputs.has_mqtt || type == "mqtt";
    if (type == "directory" && (split.empty() || split == "none")) ++whole_files;
    if (split == "csv") ++csv_files;
  }
  inputs.names_files = std::ranges::any_of(config.sources, &SourceConfig::names_files);
  if (config.sources.size() == 1) inputs.only_source_subjects = config.sources.front().subjects;
  inputs.has_whole_files = whole_files > 0;
  inputs.has_only_whole_files = whole_files > 0 && whole_files == config.sources.size();
  inputs.has_csv = csv_files > 0 && csv_files == config.sources.size();
  return inputs;
}

bool has_named_files(const Config& config, const std::vector<std::string>& subjects) {
  return std::ranges::any_of(config.sources, [&](const SourceConfig& source) {
    return source.names_files && any_pattern_matches(subjects, source.subjects.front());
  });
}

bool holds_own_files(const std::string& directory, const Config& config) {
  std::vector<std::string> places{config.appliance.state_dir};
  for (const TargetConfig& target : config.targets) places.push_back(target.traits().local_directory);
  for (const SourceConfig& source : config.sources) {
    const auto* drop = std::any_cast<DropDirectory>(&source.origin);
    if (drop != nullptr && drop->path != directory) places.push_back(drop->path);
  }
  return std::ranges::any_of(places,
                             [&](const std::string& one) { return !one.empty() && resolves_into(one, directory); });
}

// Enough of it to print the command that creates a table.
std::optional<ServerUrl> database_of(const Section& target) {
  const std::string type = in_lower_case(target.text_of("type"));
  if (type != "postgres" && type != "mysql") return std::nullopt;
  ServerUrl url;
  url.protocol = type == "postgres" ? ServerUrl::Protocol::postgres : ServerUrl::Protocol::mysql;
  url.host = target.text_of("host");
  url.port = parse_decimal<std::uint16_t>(target.text_of("port")).value_or(0);
  url.database = target.text_of("database");
  url.user = target.text_of("user");
  return url;
}

// The schema of a second target would clash with the first one's inbox if they share a database.
std::string inbox_of(std::string target) {
  std::ranges::replace_if(target, [](char c) { return c == '-' || c == '.'; }, '_');
  return "inbox_" + target.substr(0, 50);
}

// Empty unless the file's tables, sources and points that name a zone all name the same one.
std::string stated_time_zone(const ConfigDocument& document) {
  constexpr std::string_view kInlineKey = "time_zone=\"";
  std::set<std::string> zones;
  for (const char* kind : {"source", "source.csv", "target", "target.table", "target.point"}) {
    for (const Section* section : document.sections(kind)) {
      for (const ConfigDocument::Entry& entry : section->entries) {
        const std::string text = entry.key + '=' + entry.value;
        for (auto at = text.find(kInlineKey); at != std::string::npos; at = text.find(kInlineKey, at + 1)) {
          std::string_view rest = std::string_view(text).substr(at + kInlineKey.size());
          zones.emplace(take_until(rest, "\""));
        }
      }
    }
  }
  return zones.size() == 1 ? *zones.begin() : "";
}

// As in init, unchanged topics or subjects on a source's own server would return to that source.
void avoid_loop_with_sources(const ConfigDocument& document, InitPlan& plan) {
  for (const Section* source : document.sections("source")) {
    if (!plan.to || plan.has_source() || source->text_of("url") != plan.to->address) continue;
    if (plan.delivers_to_mqtt() && plan.topic.empty() && plan.preset == nullptr) plan.topic_prefix = "forwarded/";
    if (plan.delivers_to_nats() && source->text_of("user") == plan.to->user) plan.subject_prefix = "forwarded.";
  }
}

class AdditionPlanner {
 public:
  AdditionPlanner(const AddOptions& options, const Config& config, ConfigDocument& document, InitPlan plan)
      : options_(options), config_(config), document_(document) {
    plan_ = std::move(plan);
  }

  Result<Addition> run(const Ask& ask) {
    const bool reads_times = !plan_.table.empty() || !plan_.time_columns.empty() || !plan_.time_field.empty();
    if (reads_times && plan_.time_zone.empty()) plan_.time_zone = stated_time_zone(document_);
    HOLDFAST_TRY(survey_existing_sources(options_, config_, document_, made_, ask));
    HOLDFAST_TRY(survey_input(plan_, ask));
    const bool inherits_zone = plan_.time_zone != options_.init.time_zone && plan_.time_zone == plan_.sample.usual_zone;
    if (plan_.has_source()) HOLDFAST_TRY(name_source());
    auto streams = survey_streams(options_.init, plan_, ask);
    if (!streams) return streams.error();
    made_.streams = *std::move(streams);
    plan_.subject_prefix = made_.streams.subject_prefix;
    plan_.low_wear = made_.streams.source_is_work_queue;
    HOLDFAST_TRY(plan_.has_target() ? add_target() : !plan_.table.empty() ? add_table() : Result<void>());
    if (made_.written.sources) add_source();
    if (made_.written.sources && plan_.inputs.names_files) name_files_in_tables();
    add_routes();
    if (inherits_zone && plan_.kept_tables.empty())
      note(fmt::format("Times without an offset are in {}, as elsewhere in the file (--time-zone).", plan_.time_zone));
    add_notifications(config_, document_, made_);
    if (plan_.is_gateway && !config_.takes_custody) HOLDFAST_TRY(decide_on_spool());
    if (options_.init.keep_delivered) HOLDFAST_TRY(keep_delivered(*options_.init.keep_delivered));
    return std::move(made_);
  }

 private:
  void note(const std::string& sentence) { made_.summary.append(sentence).append("\n"); }
  void obstruct(const std::string& why) {
    if (made_.obstacle.empty()) made_.obstacle = why;
  }

  // Only a spool can pace the devices' backlogs, whose rates add up (D15). An owner who replaces a broker has chosen.
  Result<void> decide_on_spool() {
    if (plan_.takes_custody) {
      const char* key = plan_.is_service ? "credential" : "key_file";
      add_section("spool", fmt::format("\n[spool]\n{} = {}\n", key, config_string(kGatewaySpoolKeyFile)));
      note(fmt::format("Added a spool. Back up {}: the hub has the only copy of its queued records.",
                       kGatewaySpoolKeyFile));
      return {};
    }
    const TargetConfig* replaced = find_target(config_, options_.replace);
    const bool is_new_broker =
        made_.written.target && plan_.delivers_to_mqtt() && (replaced == nullptr || replaced->type != "mqtt");
    if (!is_new_broker || options_.init.no_spool) return {};
    return refusal(
        "this gateway has no spool, so it would pass on a device's backlog at once, and the broker would drop what its "
        "subscribers cannot queue; add --spool, or --no-spool if the broker's queues are large enough");
  }

  Result<void> keep_delivered(const std::string& time) {
    if (plan_.is_gateway && !config_.takes_custody)
      return refusal("--keep-delivered needs a spool, which this gateway lacks; give it on each device");
    const std::string literal = config_string(time), line = "keep_delivered = " + literal + '\n';
    made_.lines += "\n# Put this into [spool].\n" + line;
    const std::vector<const Section*> spool = document_.sections("spool");
    if (spool.empty()) {
      obstruct("`spool` is not written as a [spool] section");
      return {};
    }
    const ConfigDocument::Entry* entry = spool.front()->find("keep_delivered");
    if (entry != nullptr && entry->value == literal) return {};
    entry != nullptr ? document_.replace(entry->written_value, literal)
                     : document_.insert_below_heading(*spool.front(), line);
    note(fmt::format("Delivered records are now kept for {}.", time));
    for (const TargetConfig& target : config_.targets) {
      const std::string advice =
          entry == nullptr && can_create_tables(target) ? target.traits().tables->refill_note() : "";
      if (!advice.empty())
        note(fmt::format("For refills of target {}, unless --create-table made its tables: {}", target.name, advice));
    }
    return {};
  }

  // Without a section of that kind to follow, it goes to the end.
  void add_section(const char* kind, const std::string& text, const Section* after = nullptr) {
    made_.lines += text;
    if (document_.is_inline(kind)) obstruct(fmt::format("`{0}` is written as an array, not as [[{0}]] sections", kind));
    const std::vector<const Section*> others = document_.sections(kind);
    if (after == nullptr && !others.empty()) after = others.back();
    after == nullptr ? document_.append(text) : document_.insert_after(*after, text);
  }

  // Gives the plan the name of the first section that has its settings. With --name, only that one counts.
  template <typename Part>
  bool adopt_existing(const char* kind, const std::vector<Part>& parts, std::string& name,
                      std::string (*render)(const InitPlan&)) {
    const std::vector<const Section*> sections = document_.sections(kind);
    const std::string& wanted = options_.name.empty() ? options_.replace : options_.name;
    for (std::size_t i = 0; i < std::min(sections.size(), parts.size()); ++i) {
      if (!wanted.empty() && parts[i].name != wanted) continue;
      name = parts[i].name;
      choose_file_names(plan_);
      if (has_settings(document_, *sections[i], render(plan_))) return true;
    }
    name.clear();
    return false;
  }

  Result<void> choose_name(const char* kind, const std::vector<std::string>& taken, const std::string& usual,
                           std::string& name) {
    if (std::ranges::count(taken, options_.name) > 0)
      return Error{ErrorKind::exists, fmt::format("there is a {} {} with other settings; choose another --name{}", kind,
                                                  options_.name, plan_.has_source() ? "" : ", or use --replace")};
    name = options_.name.empty() ? unused_name(usual, taken) : options_.name;
    choose_file_names(plan_);
    return {};
  }

  Result<void> name_source() {
    made_.written.sources = !adopt_existing("source", config_.sources, plan_.chosen_source_name, sources_text);
    if (!made_.written.sources) return {};
    return choose_name("source", names_of(config_.sources), plan_.source_name(), plan_.chosen_source_name);
  }

  // Sending an existing source only to a new place would take its messages from their present targets.
  Result<void> check_source_is_new(const char* remedy) const {
    if (!plan_.has_source() || made_.written.sources) return {};
    return Error{ErrorKind::exists, fmt::format("source {} exists already; {}", plan_.source_name(), remedy)};
  }

  void add_source() {
    add_section("source", sources_text(plan_));
    note(fmt::format("Added source {}{}.", plan_.source_name(),
                     only_target_.empty() ? "" : ", whose messages go only to target " + only_target_));
  }

  bool has_tables(const Section& target) const {
    const auto is_table = [](const Section* child) { return child->name == "target.table"; };
    return target.find("table") != nullptr || std::ranges::any_of(document_.children(target), is_table);
  }

  const Section* target_named(const std::string& name) const {
    const std::vector<const Section*> all = document_.sections("target");
    const auto found = std::ranges::find(all, name, [](const Section* one) { return one->text_of("name"); });
    return found == all.end() ? nullptr : *found;
  }

  // A new password or host leaves the keys and the tables as they are, unless the options describe others.
  void keep_form_of_replaced() {
    const Section* old = target_named(options_.replace);
    if (old == nullptr) old = target_named(options_.name);  // the command is being repeated
    if (old == nullptr) return;
    // The former target's topics stay, also where they are the default.
    if (!options_.new_form && options_.init.topic.empty() && equal_ignoring_case(old->text_of("type"), "mqtt"))
      plan_.topic.clear();
    if (!options_.new_form) keep_form(document_, *old, plan_);
    if (!options_.init.table.empty() || !options_.init.columns.empty() || !options_.init.time_zone.empty() ||
        !plan_.time_field.empty() || !plan_.delivers_to_database() || !database_of(*old))
      return;
    for (const Section* child : document_.children(*old)) {
      if (!child->name.starts_with("target.table")) continue;
      plan_.kept_tables += '\n' + document_.lines_of({child->heading.begin, child->end});
    }
  }

  // The hub gives records their form, and takes none before it has enrolled the device.
  Result<void> check_form_stays(const Section& old) {
    const std::string lost = join_each(lost_form(document_, old, plan_), ", ");
    if (lost.empty() || options_.new_form) return {};
    if (!plan_.gateway)
      return refusal(fmt::format(
          "nothing was changed, because the backlog would arrive in another form: the new target lacks {}. Repeat "
          "those options, or edit target {} in the file. If the change is intended, add --new-form",
          lost, options_.replace));
    note(fmt::format("Before you enrol this device, give the hub these settings of the former target: {}.", lost));
    return {};
  }

  Result<void> check_no_file_is_divided(const Section& old) const {
    const ConfigDocument planned(target_text(plan_));
    const Section& target = *planned.sections("target").front();
    const bool stays =
        plan_.gateway ? old.text_of("gateway_key") == target.text_of("gateway_key") : has_same_destination(old, target);
    if (options_.divided_file.empty() || stays) return {};
    return Error{ErrorKind::exists,
                 fmt::format("nothing was changed, because target {0} has some pieces of {1}, and its source no longer "
                             "has the file, so no target could join it; let {0} finish it. If {0} is gone for good, "
                             "discard the other pieces, which `holdfast spool list target={0}` shows",
                             options_.replace, printable_path(options_.divided_file))};
  }

  Result<void> add_target() {
    if (!options_.replace.empty()) keep_form_of_replaced();
    const bool exists = adopt_existing("target", config_.targets, plan_.chosen_target_name, target_text);
    if (!options_.replace.empty()) return replace_target(exists);
    if (!exists) {
      HOLDFAST_TRY(check_source_is_new("leave it out, and the new target gets all new messages"));
      HOLDFAST_TRY(choose_name("target", names_of(config_.targets), plan_.target_name(), plan_.chosen_target_name));
      if (!plan_.has_source() && options_.name.empty()) HOLDFAST_TRY(check_destination_is_new());
      write_target(nullptr);
      note(fmt::format("Added target {}.{}", plan_.target_name(),
                       plan_.has_source() ? "" : " It gets all new messages."));
    }
    if (plan_.has_source()) only_target_ = plan_.target_name();
    if (!plan_.has_source()) add_to_routes(!exists);
    return {};
  }

  // Two targets would deliver each message there twice.
  Result<void> check_destination_is_new() const {
    const ConfigDocument planned(target_text(plan_));
    for (const Section* other : document_.sections("target")) {
      if (!has_same_destination(*other, *planned.sections("target").front())) continue;
      if (plan_.delivers_to_database() && find_table(*other) == nullptr) continue;
      return Error{ErrorKind::exists,
                   fmt::format("target {0} delivers there already, with other settings; change it with --replace {0}, "
                               "or add a second one with --name",
                               other->text_of("name"))};
    }
    return {};
  }

  void write_target(const Section* replaced) {
    const auto has_other_inbox = [&](const Section* other) { return other != replaced && has_tables(*other); };
    if (std::ranges::any_of(document_.sections("target"), has_other_inbox)) plan_.inbox = inbox_of(plan_.target_name());
    add_section("target", target_text(plan_), replaced);
    made_.written.target = true;
  }

  // The `targets` of a route, if its strings are those that the configuration's reader has found.
  const ConfigDocument::Entry* targets_of_route(std::size_t index) {
    const std::vector<const Section*> routes = document_.sections("route");
    const ConfigDocument::Entry* entry = index < routes.size() ? routes[index]->find("targets") : nullptr;
    if (entry != nullptr && entry->strings.size() == config_.routes[index].targets.size()) return entry;
    obstruct("the routes are not written as [[route]] sections with a list of targets");
    return nullptr;
  }

  // Commands from a hub are meant for the targets that their routes name. A target that exists may have been left out
  // of a source's own route on purpose.
  void add_to_routes(bool is_new) {
    const SourceConfig* hub = find_hub_source(config_);
    const std::string literal = config_string(plan_.target_name());
    if (!config_.routes.empty()) made_.lines += fmt::format("\n# Add {} to the targets of each route.\n", literal);
    for (std::size_t i = 0; i < config_.routes.size(); ++i) {
      if (config_.routes[i].ignore || (hub != nullptr && is_open_to(config_.routes[i], *hub))) continue;
      const RouteConfig& route = config_.routes[i];
      if (!is_new && (!route.sources.empty() || std::ranges::count(route.targets, plan_.target_name()) > 0)) continue;
      if (!is_new && made_.summary.empty())
        note(fmt::format("Target {} now gets other sources' messages too.", plan_.target_name()));
      if (const ConfigDocument::Entry* targets = targets_of_route(i)) document_.add_to_list(*targets, literal);
    }
  }

  Result<void> replace_target(bool exists) {
    const std::string& old_name = options_.replace;
    const TargetConfig* old = find_target(config_, old_name);
    if (exists && (old == nullptr || old_name == plan_.target_name())) return {};
    if (old == nullptr)
      return refusal(
          fmt::format("--replace names no target; the file has {}", join_each(names_of(config_.targets), ", ")));
    std::vector<std::string> others = names_of(config_.targets);
    std::erase(others, old_name);
    HOLDFAST_TRY(choose_name("target", others, old_name, plan_.chosen_target_name));
    const std::vector<const Section*> sections = document_.sections("target");
    const auto index = static_cast<std::size_t>(old - config_.targets.data());
    const Section* section = index < sections.size() ? sections[index] : nullptr;
    if (section != nullptr) {
      HOLDFAST_TRY(check_no_file_is_divided(*section));
      take_over_delivery_keys(*section, *old);
      document_.comment_out(*section);
    }
    made_.lines += fmt::format("\n# Put this in the place of target {}, also in the routes.", old_name);
    write_target(section);
    note(fmt::format(
        "Target {} has taken over the routes and the backlog of the former {}, whose lines are now comments.",
        plan_.target_name(), old_name));
    if (section != nullptr) HOLDFAST_TRY(check_form_stays(*section));
    if (plan_.target_name() != old_name) rename_in_routes();
    return {};
  }

  // These say how the owner wants records to be delivered, whatever the destination.
  void take_over_delivery_keys(const Section& section, const TargetConfig& old) {
    const bool is_stick = plan_.gateway && !plan_.gateway->url;
    plan_.keeps_order = plan_.keeps_order || (old.keep_order && !is_stick);
    for (const char* key : {"required", "backlog_records", "backlog_bytes", "order", "fresh_share", "uplinks"}) {
      const ConfigDocument::Entry* entry = section.find(key);
      if (entry == nullptr || (entry->key == "uplinks" && (plan_.writes_files() || is_stick))) continue;
      plan_.further_target_lines += document_.lines_of(entry->lines);
    }
  }

  void rename_in_routes() {
    for (std::size_t i = 0; i < config_.routes.size(); ++i) {
      const std::vector<std::string>& names = config_.routes[i].targets;
      const auto at = static_cast<std::size_t>(std::ranges::find(names, options_.replace) - names.begin());
      const ConfigDocument::Entry* targets = at < names.size() ? targets_of_route(i) : nullptr;
      if (targets != nullptr) document_.replace(targets->strings[at], config_string(plan_.target_name()));
    }
  }

  const Section* find_table(const Section& target) const {
    const std::vector<const Section*> tables = document_.children(target);
    const auto found = std::ranges::find(tables, plan_.table, [](const Section* one) { return one->text_of("table"); });
    return found == tables.end() ? nullptr : *found;
  }

  // The section with its tables' own keys, as written.
  std::string copy_of(const Section& section, std::string_view without) const {
    std::string text;
    for (const ConfigDocument::Entry& entry : section.entries) {
      if (entry.key != without) text += document_.lines_of(entry.lines);
    }
    for (const Section* child : document_.children(section)) {
      if (section.name == "target" && child->name.starts_with("target.table")) continue;
      text += document_.lines_of(child->heading);
      for (const ConfigDocument::Entry& entry : child->entries) text += document_.lines_of(entry.lines);
    }
    return text;
  }

  // A table is chosen by the subject alone. A directory source has one that holdfast has made up for it.
  bool has_own_subjects() const {
    const std::vector<std::string> subjects = plan_.source_subjects();
    const auto is_shared = [&](const SourceConfig& other) {
      return std::ranges::any_of(subjects, [&](const std::string& one) { return other.may_produce(one); });
    };
    return !plan_.drop_directory.empty() || (!subjects.empty() && std::ranges::none_of(config_.sources, is_shared));
  }

  // Without options for its columns, a table that the file knows keeps those that it has.
  std::string table_section(const Section* known) const {
    if (known == nullptr || !options_.init.columns.empty()) return table_text(plan_);
    const std::string subjects =
        plan_.table_subjects.empty() ? "" : "subjects = " + string_list(plan_.table_subjects) + '\n';
    ConfigDocument copy("\n[[target.table]]\n" + subjects + copy_of(*known, "subjects"));
    if (plan_.has_source() && plan_.inputs.names_files) add_file_column(copy, *copy.sections("target.table").front());
    return copy.edited();
  }

  // The targets that the new source's messages reach, unless it has its own.
  std::vector<std::string> targets_of_subject(const std::string& subject) const {
    if (!only_target_.empty()) return {only_target_};
    for (const RouteConfig& route : config_.routes) {
      if (route.sources.empty() && any_pattern_matches(route.subjects, subject)) return route.targets;
    }
    return config_.routes.empty() ? names_of(config_.targets) : std::vector<std::string>();
  }

  // The table that is configured already and gets the new directory's rows. Null if there is none.
  const Section* table_for_files(const Section& target, const std::string& subject) const {
    if (!plan_.table.empty()) return find_table(target);
    for (const Section* table : document_.children(target)) {
      if (table->name == "target.table" && any_pattern_matches(subjects_of(*table), subject)) return table;
    }
    return nullptr;
  }

  void name_files_in_tables() {
    const std::string subject = plan_.source_subjects().front();
    for (const std::string& name : targets_of_subject(subject)) {
      const Section* target = target_named(name);
      const Section* table = target != nullptr && database_of(*target) ? table_for_files(*target, subject) : nullptr;
      const std::string column = table == nullptr ? "" : add_file_column(document_, *table);
      if (column.empty()) continue;
      made_.lines +=
          fmt::format("\n# Add {} = \"file\" to the columns of table {}.\n", column, table->text_of("table"));
      note(
          fmt::format("Table {0} of target {1} now names each row's file, so that loggers stay apart (--loggers).\n"
                      "If the table exists, its records wait until you run: ALTER TABLE {0} ADD COLUMN {2} text;",
                      table->text_of("table"), name, column));
    }
  }

  Result<void> add_table() {
    std::vector<const Section*> targets = document_.sections("target");
    std::erase_if(targets, [&](const Section* target) { return !has_tables(*target); });
    const auto is_elsewhere = [&](const Section* other) { return !has_same_destination(*other, *targets.front()); };
    if (targets.empty() || std::ranges::any_of(targets, is_elsewhere))
      return refusal("--table needs exactly one database among the [[target]] sections; name the database with --to");
    const Section* known = nullptr;
    for (const Section* target : targets) known = known != nullptr ? known : find_table(*target);
    const auto has_it = [&](const Section* table) { return has_settings(document_, *table, table_section(known)); };
    if (!made_.written.sources && std::ranges::any_of(document_.sections("target.table"), has_it)) return {};
    HOLDFAST_TRY(check_source_is_new("leave it out, and choose the table's messages with --subjects"));

    const Section& database = *targets.front();
    plan_.chosen_target_name = config_.targets[index_of_target(database)].name;
    plan_.to = database_of(database);
    made_.written.table = known == nullptr;
    if (plan_.has_source() && !has_own_subjects()) {
      add_table_in_own_target(database, known);
    } else {
      HOLDFAST_TRY(add_table_to(database, known));
    }
    if (plan_.has_source()) only_target_ = plan_.target_name();
    return {};
  }

  std::size_t index_of_target(const Section& target) const {
    const std::vector<const Section*> all = document_.sections("target");
    return static_cast<std::size_t>(std::ranges::find(all, &target) - all.begin());
  }

  std::vector<std::string> subjects_of(const Section& table) const {
    const ConfigDocument::Entry* entry = table.find("subjects");
    if (entry == nullptr) return {">"};
    std::vector<std::string> subjects;
    subjects.reserve(entry->strings.size());
    for (const ConfigDocument::Span& span : entry->strings)
      subjects.push_back(document_.original().substr(span.begin + 1, span.end - span.begin - 2));
    return subjects;
  }

  // A record goes to the first table that matches. So the new one goes first, but after those that it would hide.
  Result<void> add_table_to(const Section& database, const Section* known) {
    if (plan_.has_source()) plan_.table_subjects = plan_.source_subjects();
    plan_.extends_target = true;
    const auto covers = [](const std::vector<std::string>& wide, const std::vector<std::string>& narrow) {
      return std::ranges::all_of(narrow, [&](const std::string& one) { return take_all(wide, one); });
    };
    std::vector<const Section*> tables = document_.children(database);
    std::erase_if(tables, [](const Section* child) { return child->name != "target.table"; });
    const Section* hidden = nullptr;
    for (const Section* table : tables) {
      if (!covers(plan_.table_subjects, subjects_of(*table))) continue;
      hidden = table;
      if (covers(subjects_of(*table), plan_.table_subjects))
        return Error{ErrorKind::exists,
                     fmt::format("table {} takes these subjects already, with other settings; to change it, edit its "
                                 "[[target.table]] and run `holdfast reload`",
                                 table->text_of("table"))};
    }
    const std::string text = table_section(known);
    made_.lines += fmt::format("\n# Put this before the first table of target {}.{}", plan_.target_name(), text);
    if (tables.empty()) {
      obstruct("the tables are written as an array, not as [[target.table]] sections");
      return {};
    }
    hidden == nullptr ? document_.insert_before(*tables.front(), text) : document_.insert_after(*hidden, text);
    note(fmt::format("Added table {} to target {}, for {}{}.", plan_.table, plan_.target_name(),
                     join_each(plan_.table_subjects, ", "),
                     hidden == nullptr ? "" : ", apart from narrower tables' subjects"));
    return {};
  }

  // Only a route can tell sources apart whose subjects overlap, and a route chooses targets.
  void add_table_in_own_target(const Section& database, const Section* known) {
    const std::string original = plan_.target_name();
    plan_.chosen_target_name = unused_name(original, names_of(config_.targets));
    if (known == nullptr) plan_.inbox = inbox_of(plan_.target_name());
    if (database.find("table") != nullptr)
      obstruct("the tables are written as an array, not as [[target.table]] sections");
    add_section("target",
                fmt::format("\n# The database of target {}, for source {} alone.\n[[target]]\nname = {}\n{}{}",
                            original, plan_.source_name(), config_string(plan_.target_name()),
                            copy_of(database, "name"), table_section(known)));
    has_new_private_target_ = true;
    note(fmt::format("Added target {} with table {}, in the database of {}.", plan_.target_name(), plan_.table,
                     original));
  }

  // Whether routes that name no source deliver all that the new source can produce, apart from subjects that they
  // ignore.
  bool routes_take_new_source() const {
    std::vector<std::string> routed;
    for (const RouteConfig& route : config_.routes) {
      if (!route.sources.empty()) continue;
      if (route.ignore && take_all(route.subjects, ">")) break;
      routed.insert(routed.end(), route.subjects.begin(), route.subjects.end());
    }
    std::vector<std::string> produced = plan_.source_subjects();
    if (produced.empty()) produced = {">"};
    return std::ranges::all_of(produced, [&](const std::string& one) { return take_all(routed, one); });
  }

  bool is_ignored_already(const std::vector<std::string>& sources) const {
    return std::ranges::any_of(config_.routes, [&](const RouteConfig& route) {
      return route.ignore && route.subjects == plan_.ignored && route.sources == sources;
    });
  }

  void add_routes() {
    const bool is_new = made_.written.sources;
    const std::vector<std::string> sources =
        plan_.has_source() ? std::vector{plan_.source_name()} : std::vector<std::string>();
    std::string routes;
    if (!plan_.ignored.empty() && !is_ignored_already(sources)) {
      routes += ignoring_route_text(plan_.ignored, sources);
      note(fmt::format("Added a route that ignores {}.", join_each(plan_.ignored, ", ")));
    }
    const bool has_one_target = config_.targets.size() == 1 && !made_.written.target && !has_new_private_target_;
    if (is_new && !only_target_.empty() && (!config_.routes.empty() || !has_one_target))
      routes += route_text(sources, {only_target_});
    if (is_new && only_target_.empty() && !config_.routes.empty() && !routes_take_new_source()) {
      obstruct("no route takes all other subjects, so it is unclear where the source's messages should go");
      routes += route_text(sources, {"TARGET"});
    }
    if (routes.empty()) return;
    const std::vector<const Section*> existing = document_.sections("route");
    const std::vector<const Section*> targets = document_.sections("target");
    if (config_.routes.empty())
      return add_section("route", routes + route_text({}, names_of(config_.targets)),
                         targets.empty() ? nullptr : targets.back());
    made_.lines += "\n# Put this before the first route." + routes;
    if (existing.empty()) return obstruct("`route` is written as an array, not as [[route]] sections");
    document_.insert_before(*existing.front(), routes);
  }

  const AddOptions& options_;
  const Config& config_;
  ConfigDocument& document_;
  Addition made_;
  InitPlan& plan_ = made_.plan;
  std::string only_target_;  // of the new source; empty: it goes where unrouted messages go
  bool has_new_private_target_ = false;
};

}  // namespace

Result<Addition> plan_addition(const AddOptions& options, const ExistingConfig& existing, ConfigDocument& document,
                               const Ask& ask) {
  if (asks_for_expectation(options)) return add_expectation(options, existing, document);
  if (options.init.sample.completes.empty()) HOLDFAST_TRY(check_combination(options, existing.is_gateway));
  const Config& config = existing.config;
  InitPlan base;
  base.directory = existing.directory;
  base.site = config.appliance.site;
  base.web = config.web.listen.value_or(ListenAddress());
  base.is_gateway = existing.is_gateway;
  base.takes_custody = config.takes_custody || options.init.spool;
  base.is_service = existing.is_service;
  base.inputs = inputs_in(config, document);
  base.sample.usual_zone = stated_time_zone(document);
  if (!options.init.sample.completes.empty()) return plan_completion(options, config, document, std::move(base), ask);
  auto plan = plan_extension(options.init, std::move(base));
  if (!plan) return plan.error();
  if (!plan->followed_name.empty() && holds_own_files(plan->drop_directory, config)) plan->skips_subdirectories = true;
  if (!plan->table_subjects.empty()) plan->inputs.names_files = has_named_files(config, plan->table_subjects);
  avoid_loop_with_sources(document, *plan);
  HOLDFAST_TRY(plan_target_options(options.init, *plan));
  return AdditionPlanner(options, config, document, *std::move(plan)).run(ask);
}

}  // namespace holdfast

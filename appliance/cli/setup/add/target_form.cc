#include "appliance/cli/setup/add/target_form.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <set>

#include "appliance/cli/setup/init_config.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

using FormSection = ConfigDocument::Section;

// `init` chooses these by itself, so the former target's choice counts, also where that is the default.
constexpr auto kChosenFormKeys = std::to_array<std::string_view>(
    {"content_type", "format", "keep_case", "keep_file_names", "keep_headers", "keep_origin", "keep_retain", "layout"});
// Only an option or an edit writes these. `headers` is not among them, because it may hold the former server's key.
constexpr auto kStatedFormKeys = std::to_array<std::string_view>(
    {"add_time", "batch",       "body",  "bucket",        "compression",    "default_path", "encryption",
     "existing", "expect",      "group", "key",           "key_header",     "kms_key",      "method",
     "mode",     "on_existing", "point", "order_by_path", "properties",     "provenance",   "relay",
     "subject",  "suffix",      "topic", "rotate_after",  "response_bytes", "rotate_bytes", "storage_class"});

// One key of a section, however it is written: `key = ...`, `key.name = ...`, or a section of its own.
struct FormSetting {
  std::string lines, section_lines;
  std::set<std::string> names;  // if it is a table

  bool exists() const { return !lines.empty() || !section_lines.empty(); }
};

// `value` has no blanks, and all its strings are in double quotes.
void add_inline_names(std::string_view value, std::set<std::string>& names) {
  bool is_quoted = false;
  std::string name;
  for (const char c : value) {
    if (c == '=' && !is_quoted) names.insert(name);
    if (c == '"') {
      is_quoted = !is_quoted;
    } else if (is_quoted || (c != '{' && c != ',')) {
      name += c;
    } else {
      name.clear();
    }
  }
}

FormSetting form_setting(const ConfigDocument& document, const FormSection& section, std::string_view key) {
  FormSetting setting;
  for (const ConfigDocument::Entry& entry : section.entries) {
    std::string_view name = entry.key;
    if (take_until(name, ".") != key) continue;
    setting.lines += document.lines_of(entry.lines);
    name.empty() ? add_inline_names(entry.value, setting.names) : void(setting.names.emplace(name));
  }
  for (const FormSection* child : document.children(section)) {
    if (!(child->name + '.').starts_with(fmt::format("{}.{}.", section.name, key))) continue;
    setting.section_lines += document.lines_of(child->heading);
    for (const ConfigDocument::Entry& entry : child->entries) {
      setting.section_lines += document.lines_of(entry.lines);
      setting.names.insert(entry.key);
    }
  }
  return setting;
}

bool have_same_word(const FormSection& one, const FormSection& other, const char* key) {
  return equal_ignoring_case(one.text_of(key), other.text_of(key));
}

std::string body_of_target(const FormSection& target) {
  const std::string body = in_lower_case(target.text_of("body"));
  return body == "raw" ? "" : body;
}

class FormComparison {
 public:
  FormComparison(const ConfigDocument& document, const FormSection& old, const InitPlan& plan)
      : document_(document), old_(old), plan_(plan), planned_(target_text(plan)) {}

  std::vector<std::string> run() {
    if (in_lower_case(old_.text_of("type")) == "gateway") {
      compare_with_sources();
      return lost_;
    }
    const bool relays = old_.text_of("relay") == "true", writes_points = body_of_target(old_) == "influx";
    if (!body_of_target(old_).empty() && body_of_target(old_) != body_of_target(target_))
      lose("body", writes_points ? "--preset influxdb" : "");
    if (relays && target_.text_of("relay") != "true" && plan_.preset == nullptr) lose("relay", "--relay");
    compare_names(old_, target_, "point", "--time-field");
    compare_names(old_, target_, "add_time", "--add-time");
    if (have_same_word(old_, target_, "type")) {
      compare_names(old_, target_, "headers", "");
      compare_url(writes_points ? "--preset influxdb" : relays ? "--relay" : "--to or --preset");
      if (!have_same_word(old_, target_, "topic") && !plan_.topic_prefix.empty()) lose("topic", "--topic");
      if (!have_same_word(old_, target_, "subject") && !plan_.subject_prefix.empty()) lose("subject", "--subjects");
    }
    if (plan_.kept_tables.empty()) compare_tables();
    return lost_;
  }

 private:
  void lose(const std::string& what, std::string_view option) {
    lost_.push_back(option.empty() ? what : fmt::format("{} ({})", what, option));
  }

  void compare_names(const FormSection& old, const FormSection& now, const char* key, const char* option) {
    const FormSetting before = form_setting(document_, old, key), after = form_setting(planned_, now, key);
    if (before.exists() && !after.exists()) return lose(key, option);
    for (const std::string& name : before.names) {
      if (!after.names.contains(name)) lose(fmt::format("{}.{}", key, name), "");
    }
  }

  // The service itself holds a record whose query would be lost, so {reading_query} is not compared.
  void compare_url(const char* option) {
    const std::string before = old_.text_of("url");
    std::string missing;
    for (std::size_t at = before.find('{'); at != std::string::npos; at = before.find('{', at + 1)) {
      const std::string variable = before.substr(at, before.find('}', at) - at + 1);
      const bool is_template = (at == 0 || before[at - 1] != '$') && variable != "{reading_query}";
      if (is_template && target_.text_of("url").find(variable) == std::string::npos) missing += variable;
    }
    if (!missing.empty()) lose(missing + " in url", option);
  }

  // The hub's settings are unknown here, but the sources show what their clients expect.
  void compare_with_sources() {
    if (!plan_.has_http_at_both_ends() || plan_.preset != nullptr || plan_.relays) return;
    for (const FormSection* source : document_.sections("source")) {
      if (in_lower_case(source->text_of("split")) == "influx") return lose("body", "--preset influxdb");
      if (source->text_of("relay") == "true") return lose("relay", "--relay");
    }
  }

  void compare_tables() {
    if (old_.find("table") != nullptr) lose("table", "--table");
    std::vector<const FormSection*> tables = document_.children(old_);
    std::erase_if(tables, [](const FormSection* child) { return child->name != "target.table"; });
    const std::vector<const FormSection*> planned = planned_.sections("target.table");
    for (const FormSection* table : tables) {
      if (planned.empty() || !have_same_word(*table, *planned.front(), "table")) {
        lose("table " + table->text_of("table"), "--table");
      } else {
        compare_table(*table, *planned.front());
      }
    }
  }

  void compare_table(const FormSection& old, const FormSection& now) {
    std::set<std::string> columns = form_setting(planned_, now, "columns").names;
    columns.merge(form_setting(planned_, now, "optional_columns").names);
    for (const std::string& name : form_setting(document_, old, "columns").names) {
      if (!columns.contains(name)) lose("column " + name, "--column");
    }
    for (const char* key : {"subjects", "mode", "effect_key", "update_columns", "time_units", "zones"})
      compare_names(old, now, key, "");
    compare_names(old, now, "rows", "--rows");
    compare_names(old, now, "time_formats", "--time-format");
    compare_names(old, now, "time_zone", "--time-zone");
  }

  const ConfigDocument& document_;
  const FormSection& old_;
  const InitPlan& plan_;
  const ConfigDocument planned_;
  const FormSection& target_ = *planned_.sections("target").front();
  std::vector<std::string> lost_;
};

}  // namespace

void keep_form(const ConfigDocument& document, const FormSection& old, InitPlan& plan) {
  const ConfigDocument planned(target_text(plan));
  const FormSection& target = *planned.sections("target").front();
  const bool names_protocol = plan.preset != nullptr || plan.relays;
  if (plan.gateway || !have_same_word(old, target, "type")) return;
  if (names_protocol && body_of_target(old) != body_of_target(target)) return;
  std::string lines, section_lines;
  const auto keep = [&](std::string_view key, bool replaces_planned) {
    if (plan.sends_batches && (target.find(key) != nullptr || std::ranges::count(plan.omitted_target_keys, key) > 0))
      return;
    if (target.find(key) != nullptr && (!replaces_planned || target.text_of(key) == old.text_of(key))) return;
    if (target.find(key) != nullptr) plan.omitted_target_keys.emplace_back(key);
    const FormSetting setting = form_setting(document, old, key);
    lines += setting.lines;
    section_lines += setting.section_lines;
  };
  for (const std::string_view key : kChosenFormKeys) keep(key, !names_protocol);
  // Dashboards depend on the names that a wrapped value has had.
  const bool keeps_names = plan.preset != nullptr && form_setting(document, old, "add_time").names.contains("wrap");
  for (const std::string_view key : kStatedFormKeys) keep(key, keeps_names && key == "add_time");
  plan.kept_form = lines + section_lines;
}

std::vector<std::string> lost_form(const ConfigDocument& document, const FormSection& old, const InitPlan& plan) {
  return FormComparison(document, old, plan).run();
}

}  // namespace holdfast

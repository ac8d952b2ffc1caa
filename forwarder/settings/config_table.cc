#include "forwarder/settings/config_table.h"

#define TOML_EXCEPTIONS 0
// The parser asserts what a damaged file can make false, and with NDEBUG would take it for true. Neither is an answer
// to an operator: the condition is let pass, and the parser's own error follows.
#undef NDEBUG
#define TOML_ASSERT(expression) static_cast<void>(0)
#include <toml++/toml.h>
#include <algorithm>
#include <bit>
#include <cmath>
#include <filesystem>
#include <map>
#include <set>
#include <utility>

#include "crypto/text.h"
#include "forwarder/settings/config_paths.h"
#include "forwarder/settings/config_text.h"
#include "forwarder/settings/config_values.h"
#include "forwarder/settings/environment.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/settings/suggest.h"
#include "spool/base/ascii.h"
#include "spool/base/check.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

// Sources, targets, routes, subjects of one: more is a mistake, or needs another design.
constexpr std::size_t kMaxListed = 64;
constexpr std::size_t kMaxPairs = 1600;  // as many columns as PostgreSQL allows in a table

int line_of(const toml::source_region& region) {
  return static_cast<int>(region.begin.line);
}

const char* type_text(const toml::node& node) {
  switch (node.type()) {
    case toml::node_type::string:
      return "a string";
    case toml::node_type::integer:
      return "an integer";
    case toml::node_type::floating_point:
      return "a floating-point number";
    case toml::node_type::boolean:
      return "a boolean";
    case toml::node_type::array:
      return "an array";
    case toml::node_type::table:
      return "a table";
    default:
      return "a date or time";
  }
}

std::string written_text(const toml::node& node) {
  return node.is_string() ? restore_characters(**node.as_string()) : std::string();
}

// The entries of an array, or the value itself.
std::vector<const toml::node*> entries_of(const toml::node& node) {
  if (!node.is_array()) return {&node};
  std::vector<const toml::node*> entries;
  for (const toml::node& entry : *node.as_array()) entries.push_back(&entry);
  return entries;
}

// The digits of an integer, or of a whole number like 1e6.
std::optional<std::string> digits_of(const toml::node& node) {
  constexpr double kLargestExact = 9e15;
  if (const auto* integer = node.as_integer()) return std::to_string(**integer);
  const auto* real = node.as_floating_point();
  if (real == nullptr || !(std::abs(**real) <= kLargestExact) || std::trunc(**real) != **real) return std::nullopt;
  return std::to_string(std::llround(**real));
}

bool is_valid_toml(std::string_view text) {
  return !find_text_fault(text) && static_cast<bool>(toml::parse(shield_characters(text) + '\n'));
}

std::string comparable_text(const toml::node& node) {
  std::string text;
  const auto add = [&](std::string_view part) { text.append(std::to_string(part.size())).append(":").append(part); };
  if (const auto* table = node.as_table()) {
    for (const auto& [key, value] : *table) {
      add(key.str());
      add(comparable_text(value));
    }
  } else if (const auto* array = node.as_array()) {
    for (const toml::node& entry : *array) add(comparable_text(entry));
  } else if (const auto* real = node.as_floating_point()) {
    add(std::to_string(std::bit_cast<std::uint64_t>(**real)));
  } else if (const auto* flag = node.as_boolean()) {
    add(**flag ? "true" : "false");
  } else {
    add(digits_of(node).value_or(written_text(node)));
  }
  return text + type_text(node);
}

struct ValueFinder {
  std::string_view text;
  std::vector<std::size_t> line_starts;
  std::map<std::size_t, WrittenValue> values{};

  // A column counts characters.
  std::size_t offset_of(const toml::source_position& position) const {
    std::size_t at = line_starts.at(position.line - 1);
    for (auto column = position.column; column > 1; --column) at += utf8_length(text.substr(at));
    return at;
  }
  TextSpan span_of(const toml::node& node) const {
    return {offset_of(node.source().begin), offset_of(node.source().end)};
  }

  std::string compact(const toml::node& node, std::vector<TextSpan>& strings) const {
    std::string parts;
    if (const auto* table = node.as_table()) {
      for (const auto& [key, value] : *table)
        parts.append(parts.empty() ? "" : ",").append(key.str()).append("=").append(compact(value, strings));
      return '{' + parts + '}';
    }
    if (const auto* array = node.as_array()) {
      for (const toml::node& entry : *array) parts.append(parts.empty() ? "" : ",").append(compact(entry, strings));
      return '[' + parts + ']';
    }
    const TextSpan span = span_of(node);
    parts = text.substr(span.begin, span.end - span.begin);
    if (!node.is_string()) return parts;
    strings.push_back(span);
    parts.front() = parts.back() = '"';
    return parts;
  }

  void search(const toml::node& node) {
    const toml::table* first = node.is_array_of_tables() ? node.as_array()->front().as_table() : node.as_table();
    if (first == nullptr || first->is_inline()) {
      WrittenValue& found = values[span_of(node).begin];
      found.written_value = span_of(node);
      found.value = compact(node, found.strings);
      return;
    }
    for (const toml::node* table : entries_of(node)) {
      for (const auto& [key, value] : *table->as_table()) search(value);
    }
  }
};

// What all tables of one file share.
struct FileReading {
  Findings& findings;
  std::string directory;
  bool keep_unset = false;
  std::vector<std::string> unset_variables = {};  // in the order of reading
  std::vector<ConfiguredPath> paths = {};         // likewise
};

std::string quoted_list(const std::vector<std::string_view>& words) {
  return join_each(words, ", ", [](std::string_view word) { return '"' + std::string(word) + '"'; });
}

}  // namespace

struct ConfigTable::Inside {
  const toml::table& table;
  KeyLines lines;
  FileReading& file;
  const std::size_t earlier_unset_variables = file.unset_variables.size();
  const std::size_t earlier_paths = file.paths.size();
  std::set<std::string> known = {};
  // Keys that have an unset variable: the error to report in place of any other, or nothing once it was reported.
  std::map<std::string, std::string, std::less<>> unset = {};

  Inside(const toml::table& of, std::string name, int line, FileReading& reading)
      : table(of), lines{std::move(name), line}, file(reading) {
    for (const auto& [key, node] : table) lines.keys.emplace(restore_characters(key.str()), line_of(key.source()));
  }

  std::string path(std::string_view key) const {
    return lines.table.empty() ? std::string(key) : lines.table + '.' + std::string(key);
  }
  void complain(std::string_view key, std::string text) {
    if (const auto found = unset.find(key); found != unset.end()) text = std::exchange(found->second, "");
    if (!text.empty()) file.findings.error(lines.of(key), path(key), std::move(text), !lines.keys.contains(key));
  }
  void blame(std::string_view key, const std::string& text, std::string_view meant) {
    if (unset.contains(key)) return complain(key, text);
    file.findings.cause(lines.of(key), path(key), text, meant.empty() ? std::string() : path(meant));
  }
  void warn(std::string_view key, const std::string& text) { file.findings.warning(lines.of(key), path(key), text); }

  const toml::node* find(std::string_view key) {
    known.insert(std::string(key));
    return table.get(shield_characters(key));
  }

  template <typename T>
  const toml::node* find_typed(std::string_view key, const char* wanted) {
    const toml::node* node = find(key);
    if (node == nullptr || node->is<T>()) return node;
    complain(key, std::string("is ") + type_text(*node) + "; must be " + wanted);
    return nullptr;
  }

  Spelling expand(std::string_view key, const toml::node& string) {
    const std::string written = written_text(string);
    ExpandedText expansion = expand_environment(written);
    if (expansion.malformed)
      warn(key, "has a \"${\" that is not expanded; write a variable as ${NAME}, or the literal text as $${");
    for (const std::string& name : expansion.empty) warn(key, "the environment variable " + name + " is empty");
    for (const std::string& name : expansion.unset) {
      const std::string cause = "the environment variable " + name + " is not set; ";
      unset[std::string(key)] = cause + "set it, or write $${" + name + "} for the literal text";
      file.unset_variables.push_back(name);
      if (file.keep_unset) {
        file.findings.warn_of_unset_variable(lines.of(key), path(key),
                                             cause + "a source or target that depends on it waits until it is set");
      } else {
        complain(key, "");
      }
    }
    return {std::move(expansion.text), '"' + written + '"'};
  }

  std::optional<Spelling> string(std::string_view key) {
    const toml::node* node = find(key);
    if (node == nullptr) return std::nullopt;
    if (node->is_string()) return expand(key, *node);
    complain(key, std::string("is ") + type_text(*node) + "; must be a string" +
                      (node->is_value() ? ", so put it in quotes" : ""));
    return std::nullopt;
  }

  // Applies the rule to the value in its most forgiving form.
  const char* judge(std::string_view key, std::string& value, TextRule rule) const {
    if (rule == path_rule) value = resolve_path(value, file.directory);
    if (path_rule(value) == nullptr) file.paths.push_back({path(key), lines.of(key), value, rule == path_rule});
    const char* wanted = rule(value);
    if (wanted == nullptr || rule(trim_blanks(value)) != nullptr) return wanted;
    value = std::string(trim_blanks(value));
    return nullptr;
  }

  // A string or a whole number, for a quantity's parser.
  std::optional<Spelling> quantity(std::string_view key, const toml::node* node, const char* wanted) {
    if (node == nullptr) return std::nullopt;
    if (node->is_string()) return expand(key, *node);
    if (const auto digits = digits_of(*node)) return Spelling{*digits, *digits};
    complain(key, std::string("is ") + type_text(*node) + "; must be " + wanted);
    return std::nullopt;
  }

  std::optional<std::uint64_t> number(std::string_view key, const toml::node* node, std::uint64_t least,
                                      std::uint64_t most) {
    const auto spelling = quantity(key, node, "an integer");
    if (!spelling) return std::nullopt;
    const auto value = parse_count(spelling->text);
    if (value && *value >= least && *value <= most) return value;
    const std::string range = "must be from " + count_text(least) + " to " + count_text(most);
    complain(key, value || !node->is_string() ? range : spelling->shown + " is not a whole number; " + range);
    return std::nullopt;
  }

  // Reads `table`, which stands under `key`.
  void read(const toml::table& inner, std::string_view key, int inner_line, const Read& read_it) {
    ConfigTable in(std::unique_ptr<Inside>(new Inside(inner, path(key), inner_line, file)));
    read_it(in);
    in.inside_->finish();
  }

  // Complains about every key that nobody asked for.
  void finish() {
    const std::vector<std::string_view> words(known.begin(), known.end());
    const std::string unknown = "unknown key in " + (lines.table.empty() ? "this file" : '[' + lines.table + ']');
    const std::string names = join_each(known, ", ");
    for (const auto& [key, line] : lines.keys) {
      if (known.contains(key)) continue;
      // A file full of unknown keys is not worth a search for each.
      const auto meant = file.findings.left_out() == 0 ? meant_key(key, words) : std::nullopt;
      if (meant) {
        blame(key, unknown + "; did you mean `" + std::string(*meant) + "`?", *meant);
      } else {
        complain(key, unknown + "; valid keys: " + names);
      }
    }
  }
};

ConfigTable::ConfigTable(std::unique_ptr<Inside> inside) : inside_(std::move(inside)) {}

ConfigTable::~ConfigTable() = default;

std::optional<Finding> ConfigTable::parse(std::string_view text, Findings& findings, const Read& read,
                                          const std::string& directory) {
  if (auto fault = find_text_fault(text)) return fault;
  const toml::parse_result parsed = toml::parse(shield_characters(text));
  if (!parsed) {
    const Finding error{line_of(parsed.error().source()), "", restore_characters(parsed.error().description())};
    return explain_syntax_error(text, error, is_valid_toml);
  }
  std::error_code ignored;  // without a working directory, path_rule refuses relative paths
  FileReading file{findings, directory.empty() ? std::filesystem::current_path(ignored).string() : directory};
  ConfigTable top(std::unique_ptr<Inside>(new Inside(parsed.table(), "", 1, file)));
  read(top);
  top.inside_->finish();
  return std::nullopt;
}

std::map<std::size_t, WrittenValue> written_values(std::string_view text) {
  if (find_text_fault(text)) return {};
  const toml::parse_result parsed = toml::parse(shield_characters(text) + '\n');
  if (!parsed) return {};
  ValueFinder finder{text, {text.size() - without_bom(text).size()}};
  for (auto at = text.find('\n'); at != std::string_view::npos; at = text.find('\n', at + 1))
    finder.line_starts.push_back(at + 1);
  finder.search(parsed.table());
  return std::move(finder.values);
}

ConfigValues config_values(std::string_view text, std::string_view ignored_key) {
  ConfigValues values;
  if (find_text_fault(text)) return values;
  const toml::parse_result parsed = toml::parse(shield_characters(text));
  if (!parsed) return values;
  for (const auto& [section, node] : parsed.table()) {
    const std::string prefix = restore_characters(section.str()) + '.';
    if (const auto* table = node.as_table()) {
      for (const auto& [key, value] : *table) values[prefix + restore_characters(key.str())] = comparable_text(value);
      continue;
    }
    std::size_t index = 0;
    for (const toml::node* entry : entries_of(node)) {
      toml::table rest;
      if (!ignored_key.empty() && entry->is_table()) {
        rest = *entry->as_table();
        rest.erase(ignored_key);
        entry = &rest;
      }
      values[prefix + std::to_string(index++)] = comparable_text(*entry);
    }
  }
  return values;
}

const KeyLines& ConfigTable::lines() const {
  return inside_->lines;
}

bool ConfigTable::has(std::string_view key) {
  return inside_->find(key) != nullptr;
}

void ConfigTable::complain(std::string_view key, const std::string& text, std::string_view other) {
  inside_->complain(key, text + inside_->lines.beside(other));
}

void ConfigTable::warn(std::string_view key, const std::string& text) {
  inside_->warn(key, text);
}

std::string ConfigTable::written(std::string_view key, std::string_view name) {
  const toml::node* node = inside_->find(key);
  if (node != nullptr && !name.empty()) node = node->is_table() ? node->as_table()->get(name) : nullptr;
  if (node == nullptr) return {};
  return join_each(entries_of(*node), ",", [](const toml::node* entry) { return written_text(*entry); });
}

void ConfigTable::keep_unset_variables() {
  inside_->file.keep_unset = true;
}

std::span<const ConfiguredPath> ConfigTable::paths() const {
  return std::span(inside_->file.paths).subspan(inside_->earlier_paths);
}

std::string ConfigTable::unset_variable() const {
  const std::vector<std::string>& names = inside_->file.unset_variables;
  return names.size() > inside_->earlier_unset_variables ? names[inside_->earlier_unset_variables] : "";
}

bool ConfigTable::text(std::string_view key, std::string& into, TextRule rule) {
  auto value = inside_->string(key);
  if (!value) return false;
  into = std::move(value->text);
  if (const char* wanted = inside_->judge(key, into, rule)) complain(key, wanted);
  return true;
}

void ConfigTable::required_text(std::string_view key, std::string& into, TextRule rule) {
  if (!has(key)) return complain(key, "is missing; it has no default");
  text(key, into, rule);
}

void ConfigTable::texts(std::string_view key, Texts& into, TextRule rule, const char* empty) {
  texts(key, into, rule, empty, kMaxListed);
}

void ConfigTable::texts(std::string_view key, Texts& into, TextRule rule, const char* empty, std::size_t most) {
  const toml::node* node = inside_->find(key);
  if (node == nullptr) return;
  const auto entries = entries_of(*node);
  if (entries.empty() && empty != nullptr) complain(key, empty);
  if (entries.size() > most) return complain(key, "has more than " + std::to_string(most) + " entries");
  for (const toml::node* entry : entries) {
    if (!entry->is_string()) {
      const std::string type = type_text(*entry);
      complain(key, entry == node ? "is " + type + "; must be a string or an array of strings"
                                  : "has " + type + " in it; must be an array of strings");
      continue;
    }
    Spelling value = inside_->expand(key, *entry);
    if (const char* wanted = inside_->judge(key, value.text, rule)) {
      complain(key, value.shown + ' ' + wanted);
    } else if (const std::string meant = from_mqtt_pattern(value.text); rule == pattern_rule && !meant.empty()) {
      const char* wildcard = value.text.find('#') != std::string::npos ? "`#`" : "`+`";
      warn(key, std::string(wildcard) + " is not a wildcard in NATS; did you mean `" + meant + "`?");
    } else if (rule == pattern_rule && value.text.find(',') != std::string::npos) {
      warn(key, value.shown + " is one subject that contains a comma; write several as [\"a\", \"b\"]");
    }
    into.push_back(std::move(value.text));
  }
}

void ConfigTable::counts(std::string_view key, std::vector<int>& into, int least, int most) {
  const toml::node* node = inside_->find(key);
  if (node == nullptr) return;
  const auto entries = entries_of(*node);
  if (entries.empty()) return complain(key, "is empty; add an entry or remove the key");
  if (entries.size() > kMaxListed) return complain(key, "has more than 64 entries");
  into.clear();
  for (const toml::node* entry : entries) {
    const auto value = inside_->number(key, entry, static_cast<std::uint64_t>(least), static_cast<std::uint64_t>(most));
    if (value) into.push_back(static_cast<int>(*value));
  }
}

void ConfigTable::flag(std::string_view key, bool& into) {
  const toml::node* node = inside_->find(key);
  if (node != nullptr && node->is_string()) {  // the only form that a variable can have
    constexpr std::string_view kWords[] = {"false", "true"};
    const auto index = match_word(inside_->expand(key, *node).text, kWords);
    if (!index) return complain(key, "is a string; must be true or false");
    into = *index == 1;
  } else if (inside_->find_typed<bool>(key, "true or false") != nullptr) {
    into = **node->as_boolean();
  }
}

void ConfigTable::duration(std::string_view key, Nanoseconds& into, Nanoseconds least, Nanoseconds most) {
  const auto spelling = inside_->quantity(key, inside_->find(key), "a duration like \"500ms\"");
  if (!spelling) return;
  const auto value = parse_duration(spelling->text);
  if (!value) return complain(key, spelling->shown + ' ' + duration_problem(spelling->text));
  if (*value < least || *value > most)
    return complain(key, "must be from " + exact_duration_text(least) + " to " + exact_duration_text(most));
  into = *value;
}

void ConfigTable::percent(std::string_view key, double& into) {
  const auto spelling = inside_->quantity(key, inside_->find(key), "a percentage like \"1%\"");
  if (!spelling) return;
  const auto value = parse_percent(spelling->text);
  if (!value) return complain(key, spelling->shown + " is not a percentage like \"1%\"");
  into = *value;
}

void ConfigTable::share(std::string_view key, double& into) {
  double hundredths = -1;
  percent(key, hundredths);
  if (hundredths >= 0) into = hundredths / 100;
}

std::optional<ConfigTable::Spelling> ConfigTable::quantity(std::string_view key, const char* wanted) {
  return inside_->quantity(key, inside_->find(key), wanted);
}

void ConfigTable::field_path(std::string_view key, FieldPath& into) {
  if (!has(key)) return complain(key, "is missing; must name a field, like \"order.id\"");
  const auto value = inside_->string(key);
  if (!value) return;
  auto path = parse_field_path(value->text);
  if (!path) return complain(key, path.error().text);
  into = std::move(*path);
}

std::optional<std::size_t> ConfigTable::required_choice(std::string_view key,
                                                        const std::vector<std::string_view>& words) {
  if (!has(key)) complain(key, "is missing; must be one of " + quoted_list(words));
  const auto index = one_of(key, words, /*is_cause=*/true);
  return index ? std::optional(static_cast<std::size_t>(*index)) : std::nullopt;
}

void ConfigTable::section(std::string_view key, bool required, const Read& read) {
  static const toml::table kEmpty;
  const toml::node* node = inside_->find(key);
  if (node == nullptr && required) return inside_->read(kEmpty, key, 1, read);
  if (node == nullptr) return;
  if (!node->is_table())
    return inside_->blame(key, std::string("is ") + type_text(*node) + "; must be a table, [" + std::string(key) + "]",
                          key);
  inside_->read(*node->as_table(), key, line_of(node->source()), read);
}

void ConfigTable::each(std::string_view key, const Read& read) {
  const toml::node* node = inside_->find(key);
  if (node == nullptr) return;
  const std::string wanted = "must be written as [[" + inside_->path(key) + "]]";
  if (!node->is_array()) return inside_->blame(key, std::string("is ") + type_text(*node) + "; " + wanted, key);
  if (node->as_array()->size() > kMaxListed) return complain(key, "has more than 64 entries");
  for (const toml::node& entry : *node->as_array()) {
    if (!entry.is_table()) return complain(key, std::string("has ") + type_text(entry) + " in it; " + wanted);
    inside_->read(*entry.as_table(), key, line_of(entry.source()), read);
  }
}

bool ConfigTable::has_array(std::string_view key) {
  const toml::node* node = inside_->find(key);
  return node != nullptr && node->is_array();
}

bool ConfigTable::inner(std::string_view key, const Read& read) {
  const toml::node* node = inside_->find(key);
  if (node == nullptr || !node->is_table()) return false;
  inside_->read(*node->as_table(), key, inside_->lines.of(key), read);
  return true;
}

void ConfigTable::pairs(std::string_view key, Pairs& into, TextRule name_rule, TextRule value_rule) {
  read_pairs(key, into, name_rule, value_rule, false);
}

void ConfigTable::pairs_with_lists(std::string_view key, Pairs& into, TextRule name_rule, TextRule value_rule) {
  read_pairs(key, into, name_rule, value_rule, true);
}

void ConfigTable::read_pairs(std::string_view key, Pairs& into, TextRule name_rule, TextRule value_rule, bool lists) {
  const toml::node* node = inside_->find_typed<toml::table>(key, "a table of strings, { name = \"text\" }");
  if (node == nullptr) return;
  const toml::table& table = *node->as_table();
  if (table.size() > kMaxPairs) return complain(key, "has more than 1600 entries");
  inside_->read(table, key, inside_->lines.of(key), [&](ConfigTable& in) {
    for (const auto& [name, value] : table) {
      const std::string word = restore_characters(name.str());
      if (const char* wanted = name_rule(word)) in.complain(word, wanted);
      Texts values;
      if (lists && value.is_array()) {
        in.texts(word, values, value_rule, "is empty; add an entry or remove the key");
      } else {
        in.text(word, values.emplace_back(), value_rule);
      }
      for (std::string& one : values) into.emplace_back(word, std::move(one));
    }
  });
}

std::optional<std::uint64_t> ConfigTable::number(std::string_view key, std::uint64_t least, std::uint64_t most) {
  return inside_->number(key, inside_->find(key), least, most);
}

std::optional<std::uint64_t> ConfigTable::size(std::string_view key, std::uint64_t least, std::uint64_t most,
                                               std::string_view why) {
  const auto spelling = inside_->quantity(key, inside_->find(key), "a size like \"64MiB\"");
  if (!spelling) return std::nullopt;
  const auto value = parse_bytes(spelling->text);
  if (value && *value >= least && *value <= most) return value;
  const std::string range = "must be from " + exact_bytes_text(least) + " to " + exact_bytes_text(most);
  complain(key, value ? range + (why.empty() ? "" : "; ") + std::string(why)
                      : spelling->shown + ' ' + size_problem(spelling->text));
  return std::nullopt;
}

std::optional<std::ptrdiff_t> ConfigTable::one_of(std::string_view key, const std::vector<std::string_view>& words,
                                                  bool is_cause) {
  const auto value = inside_->string(key);
  if (!value) return std::nullopt;
  if (const auto index = match_word(value->text, words)) return static_cast<std::ptrdiff_t>(*index);
  std::string text = value->shown + " is invalid; must be one of " + quoted_list(words);
  if (const auto meant = closest_word(value->text, words)) text += "; did you mean \"" + std::string(*meant) + "\"?";
  if (is_cause) {
    inside_->blame(key, text, {});
  } else {
    complain(key, text);
  }
  return std::nullopt;
}

}  // namespace holdfast

#include "appliance/cli/tree/usage_error.h"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/settings/suggest.h"

namespace holdfast {
namespace {

std::string help_hint(const CLI::App& command) {
  return fmt::format("Run `{} --help` for usage.", command_path(command));
}

// The commands called `word` in the groups of `parent`, or else its own command that `word` resembles.
std::vector<const CLI::App*> similar_commands(const CLI::App& parent, const std::string& word) {
  std::vector<std::string_view> names;
  std::vector<const CLI::App*> nested;
  for (const CLI::App* command : subcommands_of(parent)) {
    names.emplace_back(command->get_name());
    if (const CLI::App* inner = find_subcommand(*command, word)) nested.push_back(inner);
  }
  const auto closest = closest_word(word, names);
  if (!nested.empty() || !closest) return nested;
  return {find_subcommand(parent, std::string(*closest))};
}

std::string unknown_option_text(const CLI::App& command, const std::string& word) {
  const std::string name = word.substr(0, word.find('='));
  std::vector<std::string_view> names;
  for (const CLI::Option* option : command.get_options())
    names.insert(names.end(), option->get_lnames().begin(), option->get_lnames().end());
  const auto closest = closest_word(name.substr(std::min(name.find_first_not_of('-'), name.size())), names);
  return fmt::format("unknown option {} for `{}`. {}", escape_line(name), command_path(command),
                     closest ? fmt::format("Did you mean --{}?", *closest) : help_hint(command));
}

// The option that `word` is, as in -c, --config or --config=FILE. Otherwise null.
const CLI::Option* option_in_word(const CLI::App& command, const std::string& word) {
  if (word.starts_with("--")) return command.get_option_no_throw(word.substr(0, word.find('=')));
  return word.size() == 2 && word.front() == '-' ? command.get_option_no_throw(word) : nullptr;
}

bool needs_value(const CLI::Option* option) {
  return option != nullptr && std::min(option->get_type_size_min(), option->get_items_expected_min()) > 0;
}

// The option in `word` whose value must be the next word. Otherwise null.
const CLI::Option* option_awaiting_value(const CLI::App& command, std::string word) {
  // Short flags can precede a short option, as in -yc.
  while (word.size() > 2 && !word.starts_with("--")) {
    const CLI::Option* first = option_in_word(command, word.substr(0, 2));
    if (first == nullptr || needs_value(first)) return nullptr;
    word.erase(1, 1);
  }
  const CLI::Option* option = option_in_word(command, word);
  return needs_value(option) && word.find('=') >= word.size() - 1 ? option : nullptr;
}

// " (TIME)". CLI11's own names for types mean nothing to a user.
std::string value_type_note(const CLI::Option& option) {
  const std::string type = option.get_type_name();
  const bool is_generic = type.empty() || type.starts_with("TEXT") || type.starts_with("UINT") ||
                          type.starts_with("INT") || type.starts_with("FLOAT");
  return is_generic ? "" : " (" + type + ')';
}

}  // namespace

std::optional<std::string> missing_value_text(const CLI::App& root, std::span<const std::string> words) {
  const CLI::App* command = &root;
  for (auto word = words.begin(); word != words.end() && *word != "--"; ++word) {
    if (const CLI::App* inner = find_subcommand(*command, *word)) command = inner;
    const CLI::Option* option = option_awaiting_value(*command, *word);
    if (option == nullptr) continue;
    if (++word == words.end() || option_in_word(*command, *word) != nullptr)
      return fmt::format("{} is missing its value{}. {}", option->get_name(), value_type_note(*option),
                         help_hint(*command));
  }
  return std::nullopt;
}

std::string unknown_command_text(const CLI::App& parent, const std::string& word) {
  std::string similar;
  for (const CLI::App* command : similar_commands(parent, word))
    similar += fmt::format("{}`{}`", similar.empty() ? "" : " or ", command_path(*command));
  return fmt::format("unknown command \"{}\". {}", escape_line(word),
                     similar.empty() ? help_hint(parent) : "Did you mean " + similar + '?');
}

std::optional<std::string> unexpected_word_text(const CLI::App& root) {
  for (const CLI::App* command = &root;; command = command->get_subcommands().front()) {
    for (const std::string& word : command->remaining()) {
      if (word == "--") continue;
      if (word.size() > 1 && word.starts_with('-')) return unknown_option_text(*command, word);
      if (!subcommands_of(*command).empty()) return unknown_command_text(*command, word);
      return fmt::format("unexpected argument \"{}\". {}", escape_line(word), help_hint(*command));
    }
    if (command->get_subcommands().empty()) return std::nullopt;
  }
}

}  // namespace holdfast

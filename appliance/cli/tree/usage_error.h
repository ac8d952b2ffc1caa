// Explains a command line that has an unknown word or lacks a value, and suggests what was probably meant. Pure.
#pragma once

#include <optional>
#include <span>
#include <string>

#include "appliance/cli/tree/command_tree.h"

namespace holdfast {

// `parent` has no command called `word`.
std::string unknown_command_text(const CLI::App& parent, const std::string& word);

// Before parsing, because CLI11 would take the next option for the value: describes the first option that lacks its
// value. Any word that is not an option of the same command is a value, also if it begins with a hyphen.
std::optional<std::string> missing_value_text(const CLI::App& root, std::span<const std::string> words);

// After parsing failed: describes the first word that was not understood, if there is one.
std::optional<std::string> unexpected_word_text(const CLI::App& root);

}  // namespace holdfast

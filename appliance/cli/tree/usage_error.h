// Explains a command line that names an unknown command or option, and suggests what was probably meant. Pure.
#pragma once

#include <optional>
#include <string>

#include "appliance/cli/tree/command_tree.h"

namespace holdfast {

// `parent` has no command called `word`.
std::string unknown_command_text(const CLI::App& parent, const std::string& word);

// After parsing failed: describes the first word that was not understood, if there is one.
std::optional<std::string> unexpected_word_text(const CLI::App& root);

}  // namespace holdfast

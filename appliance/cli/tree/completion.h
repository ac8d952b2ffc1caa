// Shell completion. The scripts only pass the typed words to `holdfast __complete`, which finds the candidates in the
// command tree, so they never lag behind the program.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "appliance/cli/tree/command_tree.h"
#include "appliance/service/control/commands.h"

namespace holdfast {

inline constexpr std::string_view kCompleteCommand = "__complete";

// Gives an argument its candidates, as the type names in commands.h do.
inline constexpr const char* kCommandType = "COMMAND";

// `shell` is "bash" or "zsh".
std::string_view completion_script(std::string_view shell);

// `words` follow the program's name; the last one is being typed. The first line of the result is "files" if the shell
// should complete a file name, and otherwise "words". Each further line is a candidate, a tab and a description.
std::string complete_words(CommandTree& tree, std::span<const std::string> words);

}  // namespace holdfast

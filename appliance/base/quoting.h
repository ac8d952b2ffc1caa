// Quotes a user's text for the configuration file and for printed commands. Pure.
#pragma once

#include <string>
#include <string_view>

namespace holdfast {

// A TOML string that the configuration reader turns back into `text`, without expanding ${NAME}. `text` is UTF-8.
std::string config_string(std::string_view text);

// One word for a POSIX shell, quoted only if necessary.
std::string shell_word(std::string_view text);

}  // namespace holdfast

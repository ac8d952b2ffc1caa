// What a command needs to know about the terminal, and the question that it asks before deleting.
#pragma once

#include <cstddef>
#include <string>

namespace holdfast {

// Whether the descriptor is a terminal that understands cursor movement.
bool can_redraw(int descriptor);

struct TerminalSize {
  std::size_t rows = 24;
  std::size_t columns = 80;
};
// The defaults if the terminal does not report a size.
TerminalSize terminal_size(int descriptor);

// Whether standard input is a terminal.
bool can_confirm();
// Asks on the terminal, even if standard error is redirected. True only for "y" or "yes".
bool confirm(const std::string& question);

}  // namespace holdfast

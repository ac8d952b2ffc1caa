// What a command needs to know about the terminal, and how it reads an answer or a key from it.
#pragma once

#include <cstddef>
#include <string>

#include "spool/base/clock.h"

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

// Makes keys arrive without Enter and without an echo, if this is the foreground process of standard input's terminal.
// restore_terminal() undoes that, and may be called in a signal handler.
void read_single_keys();
void restore_terminal();
// Waits for `limit`, but returns true as soon as q is pressed. In the background or without a terminal, it only waits.
bool quit_key_within(Nanoseconds limit);

}  // namespace holdfast

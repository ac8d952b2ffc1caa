#include "appliance/cli/terminal.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <sstream>

#include "spool/base/ascii.h"

namespace holdfast {

bool can_redraw(int descriptor) {
  const char* type = std::getenv("TERM");
  return ::isatty(descriptor) != 0 && (type == nullptr || std::string_view(type) != "dumb");
}

TerminalSize terminal_size(int descriptor) {
  winsize size{};
  if (::ioctl(descriptor, TIOCGWINSZ, &size) != 0 || size.ws_row == 0 || size.ws_col == 0) return {};
  return {size.ws_row, size.ws_col};
}

bool can_confirm() {
  return ::isatty(STDIN_FILENO) != 0;
}

bool confirm(const std::string& question) {
  const std::string prompt = question + " [y/N] ";
  // A terminal is normally open for writing too.
  const bool asked = ::isatty(STDERR_FILENO) == 0 && ::write(STDIN_FILENO, prompt.data(), prompt.size()) > 0;
  if (!asked) std::fputs(prompt.c_str(), stderr);
  std::string line, word;
  if (!std::getline(std::cin, line)) std::fputs("\n", stderr);
  std::istringstream(line) >> word;
  return equal_ignoring_case(word, "y") || equal_ignoring_case(word, "yes");
}

}  // namespace holdfast

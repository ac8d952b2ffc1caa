#include "appliance/service/terminal/terminal.h"

#include <poll.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <sstream>
#include <thread>

#include "spool/base/ascii.h"

namespace holdfast {
namespace {

termios original_terminal_mode{};
volatile std::sig_atomic_t terminal_mode_is_saved = 0;

// The terminal would stop a background process that reads it or changes its mode.
bool is_in_foreground() {
  return ::tcgetpgrp(STDIN_FILENO) == ::getpgrp();
}

}  // namespace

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

void read_single_keys() {
  termios mode{};
  if (!is_in_foreground() || ::tcgetattr(STDIN_FILENO, &mode) != 0) return;
  if (terminal_mode_is_saved == 0) original_terminal_mode = mode;
  terminal_mode_is_saved = 1;
  mode.c_lflag &= ~static_cast<tcflag_t>(ICANON | ECHO);
  mode.c_cc[VMIN] = 1;
  mode.c_cc[VTIME] = 0;
  (void)::tcsetattr(STDIN_FILENO, TCSANOW, &mode);
}

void restore_terminal() {
  if (terminal_mode_is_saved != 0 && is_in_foreground())
    (void)::tcsetattr(STDIN_FILENO, TCSANOW, &original_terminal_mode);
}

bool quit_key_within(Nanoseconds limit) {
  const auto deadline = std::chrono::steady_clock::now() + limit;
  while (is_in_foreground()) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
    pollfd input{STDIN_FILENO, POLLIN, 0};
    if (left.count() <= 0 || ::poll(&input, 1, static_cast<int>(left.count())) <= 0) break;
    char key = 0;
    if (!is_in_foreground() || ::read(STDIN_FILENO, &key, 1) != 1) break;
    if (key == 'q' || key == 'Q') return true;
  }
  std::this_thread::sleep_until(deadline);
  return false;
}

}  // namespace holdfast

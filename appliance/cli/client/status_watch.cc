#include "appliance/cli/client/status_watch.h"

#include <fmt/format.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <thread>

#include "appliance/cli/client/gateway_hooks.h"
#include "appliance/cli/client/report.h"
#include "appliance/cli/client/session.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kShortestInterval = std::chrono::milliseconds(100);
constexpr Nanoseconds kLongestInterval = std::chrono::hours(1);
constexpr Nanoseconds kStatusLimit = std::chrono::seconds(10);  // after this the screen says that there is no response

std::optional<Nanoseconds> parse_interval(const std::string& text) {
  const bool has_unit = text.find_first_not_of("0123456789.") != std::string::npos;
  const auto interval = parse_duration(has_unit ? text : text + 's');
  if (!interval || *interval < kShortestInterval || *interval > kLongestInterval) return std::nullopt;
  return interval;
}

// Overwrites the screen line by line, which does not flicker. Scrolling would move the headline out of sight.
std::string screen_text(std::string_view report, const std::string& footer, TerminalSize size) {
  std::string out = "\x1b[H";
  std::size_t rows = 0;
  while (!report.empty() && rows + 3 < size.rows) {
    std::size_t end = std::min(report.find('\n'), size.columns);
    while (end > 1 && end < report.size() && (static_cast<unsigned char>(report[end]) & 0xc0u) == 0x80) --end;
    const std::string_view row = report.substr(0, end);
    // At the last column, erasing to the end of the line would erase the last character.
    out += fmt::format("{}{}\n", row, row.size() < size.columns ? "\x1b[K" : "");
    report.remove_prefix(row.size());
    if (report.starts_with('\n')) report.remove_prefix(1);
    ++rows;
  }
  out += report.empty() ? "" : std::string_view("(enlarge the window to see more)").substr(0, size.columns - 1);
  return out + "\x1b[K\n" + footer.substr(0, size.columns - 1) + "\x1b[K\n\x1b[J";
}

[[noreturn]] void end_watch(int /*signal*/) {
  restore_terminal();
  ::_exit(kExitGood);
}

// Returns the exit code.
int repeat_status(const std::string& socket, bool json, const std::string& footer, Nanoseconds pause) {
  const bool redraws = !json && can_redraw(STDOUT_FILENO);
  for (;;) {
    // Each time, because the shell resets the terminal when it suspends a job.
    if (redraws) read_single_keys();
    const auto status = ask_service(socket, "status", Json(), kStatusLimit);
    if (!status && status.error().kind != ErrorKind::unavailable)
      return fail(status.error(), exit_code(status.error()));
    std::string text;
    if (json) {
      text =
          json_text(status ? *status : Json(Json::Fields{{"running", false}, {"error", status.error().text}})) + '\n';
    } else {
      text = status ? report_text("status", *status) : "holdfast: " + status.error().text + "; waiting for it\n";
      if (redraws) {
        text = screen_text(text, footer, terminal_size(STDOUT_FILENO));
      } else {
        text += '\n';
      }
    }
    if (std::fwrite(text.data(), 1, text.size(), stdout) != text.size() || std::fflush(stdout) != 0) return kExitFailed;
    if (!redraws) {
      std::this_thread::sleep_for(pause);
    } else if (quit_key_within(pause)) {
      return kExitGood;
    }
  }
}

}  // namespace

int watch_status(const CommonOptions& options, const std::string& interval) {
  const auto pause = parse_interval(interval);
  if (!pause) return fail({ErrorKind::invalid, "--interval must be from 100ms to 1h"}, kExitUsage);
  const auto gateway = find_gateway_socket(options.config);
  const auto loaded = gateway ? CommandConfig() : config_for_command(options.config);
  if (!loaded) return kExitUsage;
  const std::string socket = gateway.value_or(loaded->config.control.socket);
  for (const int signal : {SIGINT, SIGTERM}) (void)std::signal(signal, end_watch);
  std::string footer = fmt::format("Every {}. Press q or Ctrl-C to stop.", interval);
  if (loaded->has_errors) footer += " The configuration file has errors.";
  const int code = repeat_status(socket, options.json, footer, *pause);
  restore_terminal();
  return code;
}

}  // namespace holdfast

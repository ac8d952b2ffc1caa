// The delivery simulator: runs the real forwarder, uplink accounting and alerts on a simulated clock, link and
// upstream, and checks rules D1 to D9, D14 and D15.
//
//   delivery_sim [--seeds A..B] [--rule Dn] [--keep-going]   stops at the first violation, unless it keeps going
//   delivery_sim --seed N --trace                            prints everything that happens
//
// With --hub the records come from three sites. With --scripts a seed chooses a case of scripts.h.
//
// Exit status: 0 if no rule was broken, 1 if one was, 2 for wrong arguments.

#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <csignal>
#include <cstdlib>

#include "tests/delivery_sim/device.h"
#include "tests/delivery_sim/scripts.h"

namespace holdfast::sim {
namespace {

constexpr std::size_t kTimelineLines = 25, kSeedsListed = 8;
constexpr std::array kRules{1, 2, 3, 4, 5, 6, 7, 8, 9, 14, 15};

struct Arguments {
  std::uint64_t first = 1, last = 1000;
  std::uint64_t rule = 0;  // all
  bool trace = false, keep_going = false;
  std::string_view mode;  // empty, "--hub" or "--scripts"
};

bool parse_number(std::string_view text, std::uint64_t& number) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  return error == std::errc() && end == text.data() + text.size();
}

bool parse_value(std::string_view flag, std::string_view value, Arguments& parsed) {
  if (flag == "--seed") return parse_number(value, parsed.first) && parse_number(value, parsed.last);
  if (flag == "--rule")
    return value.starts_with('D') && parse_number(value.substr(1), parsed.rule) &&
           std::ranges::count(kRules, parsed.rule) > 0;
  const std::size_t dots = value.find("..");
  return flag == "--seeds" && dots != std::string_view::npos && parse_number(value.substr(0, dots), parsed.first) &&
         parse_number(value.substr(dots + 2), parsed.last) && parsed.first <= parsed.last;
}

bool parse_arguments(std::span<char*> words, Arguments& parsed) {
  for (std::size_t at = 1; at < words.size(); ++at) {
    const std::string_view flag = words[at];
    if (flag == "--trace") {
      parsed.trace = true;
    } else if (flag == "--keep-going") {
      parsed.keep_going = true;
    } else if (flag == "--hub" || flag == "--scripts") {
      parsed.mode = flag;
    } else if (++at == words.size() || !parse_value(flag, words[at], parsed)) {
      return false;
    }
  }
  return true;
}

std::array<char, 64> crash_note{};
std::size_t crash_note_size = 0;

void name_seed_on_crash(int signal) {
  if (::write(STDERR_FILENO, crash_note.data(), crash_note_size) < 0) std::_Exit(1);
  (void)std::signal(signal, SIG_DFL);
  (void)std::raise(signal);
}

// Returns a description of the seed.
std::string run_seed(std::string_view mode, std::uint64_t seed, Journal& journal) {
  if (mode == "--scripts") {
    run_script(seed, journal);
    return fmt::format("seed {}\n", seed);
  }
  const Scenario scenario = mode.empty() ? make_scenario(seed) : make_hub_scenario(seed);
  if (journal.printing) fmt::print("{}", scenario.text());
  simulate(scenario, journal);
  return scenario.text();
}

// Only a second run keeps a trace, so that the first is fast.
void print_timeline(std::string_view mode, std::uint64_t seed, Rule rule) {
  Journal journal{.tracing = true};
  const std::string text = run_seed(mode, seed, journal);
  const auto found = journal.violations.find(rule);
  const std::size_t end = found == journal.violations.end() ? 0 : found->second.line;
  fmt::print("D{} is broken by {}", static_cast<int>(rule), text);
  for (std::size_t line = end - std::min(end, kTimelineLines); line < end; ++line)
    fmt::print("{}\n", journal.trace[line]);
  fmt::print("See `delivery_sim --seed {} --trace{}{}`.\n\n", seed, mode.empty() ? "" : " ", mode);
}

int run_seeds(const Arguments& arguments) {
  struct Tally {
    std::vector<std::uint64_t> seeds;
    std::string example;
  };
  std::map<Rule, Tally> broken;
  std::uint64_t runs = 0;
  for (std::uint64_t seed = arguments.first; runs <= arguments.last - arguments.first; ++seed) {
    ++runs;
    crash_note_size = fmt::format_to_n(crash_note.data(), crash_note.size(), "crash in seed {}\n", seed).size;
    Journal journal{.tracing = arguments.trace, .printing = arguments.trace};
    run_seed(arguments.mode, seed, journal);
    for (const auto& [rule, violation] : journal.violations) {
      if (arguments.rule != 0 && static_cast<std::uint64_t>(rule) != arguments.rule) continue;
      Tally& tally = broken[rule];
      tally.seeds.push_back(seed);
      if (tally.seeds.size() > 1) continue;
      tally.example = violation.text;
      if (!arguments.trace) print_timeline(arguments.mode, seed, rule);
    }
    if (!broken.empty() && !arguments.keep_going) break;
  }
  for (const int rule : kRules) {
    if (arguments.rule != 0 && static_cast<std::uint64_t>(rule) != arguments.rule) continue;
    const auto found = broken.find(static_cast<Rule>(rule));
    fmt::print("D{}: broken by {} of {} seeds", rule, found == broken.end() ? 0 : found->second.seeds.size(), runs);
    if (found != broken.end()) {
      const auto& [seeds, example] = found->second;
      fmt::print(" ({}): {}", fmt::join(std::span(seeds).first(std::min(seeds.size(), kSeedsListed)), " "), example);
    }
    fmt::print("\n");
  }
  return broken.empty() ? 0 : 1;
}

}  // namespace
}  // namespace holdfast::sim

int main(int argc, char** argv) try {
  holdfast::sim::Arguments arguments;
  if (!holdfast::sim::parse_arguments({argv, static_cast<std::size_t>(argc)}, arguments)) {
    fmt::print(
        stderr,
        "usage: delivery_sim [--hub | --scripts] [--seeds A..B | --seed N] [--trace] [--rule Dn] [--keep-going]\n");
    return 2;
  }
  ::setenv("TZ", "UTC0", 1);
  (void)std::setvbuf(stdout, nullptr, _IOLBF, 0);
  for (const int signal : {SIGABRT, SIGSEGV}) (void)std::signal(signal, holdfast::sim::name_seed_on_crash);
  return holdfast::sim::run_seeds(arguments);
} catch (const std::exception& error) {
  (void)std::fputs(error.what(), stderr);
  return 1;
}

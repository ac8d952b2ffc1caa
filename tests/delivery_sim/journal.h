// The result of one seed: the first violation of each rule, and on request a trace.
#pragma once

#include <fmt/format.h>

#include <map>
#include <string>
#include <vector>

#include "tests/delivery_sim/scenario.h"

namespace holdfast::sim {

enum class Rule : std::uint8_t { d1 = 1, d2, d3, d4, d5, d6, d7, d8, d9, d14 = 14, d15 };

struct Violation {
  std::string text;
  std::size_t line = 0;  // the size of the trace when it was found
};

struct Journal {
  bool tracing = false;
  bool printing = false;  // the trace is printed at once, so that it survives a crash
  std::vector<std::string> trace{};
  std::map<Rule, Violation> violations{};

  template <typename... Values>
  void note(Nanoseconds now, std::string_view who, std::string_view format, const Values&... values) {
    if (tracing) add(now, who, fmt::vformat(format, fmt::make_format_args(values...)));
  }
  template <typename... Values>
  void fail(Rule rule, Nanoseconds now, std::string_view who, std::string_view format, const Values&... values) {
    if (violations.contains(rule)) return;
    const std::string text = fmt::vformat(format, fmt::make_format_args(values...));
    note(now, who, "VIOLATION of D{}: {}", static_cast<int>(rule), text);
    violations[rule] = {text, trace.size()};
  }

 private:
  void add(Nanoseconds now, std::string_view who, const std::string& text) {
    trace.push_back(fmt::format("{:12.3f} {:3} {}", to_seconds(now), who, text));
    if (printing) fmt::print("{}\n", trace.back());
  }
};

}  // namespace holdfast::sim

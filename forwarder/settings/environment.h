// Environment variables in configuration strings: `${NAME}`, `${NAME:-default}`, and `$${` for a literal `${`.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

struct ExpandedText {
  std::string text;                // an unset or malformed reference stays as it was written
  std::vector<std::string> unset;  // names, as is `empty`
  std::vector<std::string> empty;
  bool malformed = false;  // a `${` that begins no reference
};

// The value of a variable is not expanded again.
ExpandedText expand_environment(std::string_view text);

// Why a source or target waits, and what to do.
inline std::string unset_variable_problem(const std::string& name) {
  return "the environment variable " + name + " is not set; set it and restart the service, or write $${" + name +
         "} for the literal text";
}

inline bool mentions_variable(std::string_view text) {
  return text.find("${") != std::string_view::npos;
}

}  // namespace holdfast

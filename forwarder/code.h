// The codes that say why a target's records wait, and what each means: fixed words of ours, for status and log. A
// peer's own words are never among them (I7). Pure.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <span>
#include <string_view>

#include "spool/base/error_code.h"

namespace holdfast {

enum class CodeKind : std::uint8_t {
  plain,   // a fault that needs an operator
  outage,  // see is_outage()
  unfit,   // see is_unfit()
};

// Which other records a failure says something about (D3).
enum class FailureScope : std::uint8_t {
  unknown,
  // Those of one table or stream. If Target::contact() finds such a fault, it has reached the upstream. No record may
  // ever need that table, so the finding is a warning and delays no delivery.
  subject,
  site,        // those of the same former site
  size,        // large records of about the same size
  hub_target,  // only those that a gateway routes to the same target
};

struct Code {
  const char* code;
  const char* cause;   // what is wrong, as a clause in lower case
  const char* remedy;  // what to do, likewise; empty if the failure ends by itself
  CodeKind kind = CodeKind::plain;
  FailureScope scope = FailureScope::unknown;
  std::chrono::seconds backoff_cap{0};  // if somebody is probably waiting to see the repair work; see backoff_for()
};

// Searches the codes of every target type; defined in targets/registry.cc. Shared codes are in code.cc.
using CodeFilter = std::function<bool(const Code&)>;
const Code* find_type_code(const CodeFilter& matches);

// The status code of a target's failed call: the error's own, else "unreachable". See also coded_error() and
// detail_of() in spool/base/error_code.h.
const char* code_of(const Error& error);

// The code of that name, which lives for ever; "unknown_error" if there is none.
const char* known_code(std::string_view name);

// The row of that name. Its texts are all empty if there is none.
const Code& code_named(std::string_view name);

// The cause and the remedy in one line for an operator; empty for a code that is not one.
std::string_view code_text(std::string_view code);

// Whether the failure ends without work on the device: the link is down, or the server is busy.
bool is_outage(std::string_view code);

// Whether a code says that the upstream, as it is, would have a record twice or lose one that it confirmed: that is why
// nothing is sent there.
bool is_unfit(std::string_view code);

}  // namespace holdfast

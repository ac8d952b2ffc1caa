// The codes that say why a target's records wait, and what each means: fixed words of ours, for status and log. A
// peer's own words are never among them (I7). Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string_view>

#include "spool/base/result.h"

namespace holdfast {

enum class CodeKind : std::uint8_t {
  plain,
  of_error,  // the text of an Error may begin with it: see code_of()
  unfit,     // see is_unfit()
};

struct Code {
  const char* code;
  const char* text;
  CodeKind kind = CodeKind::plain;
};

// Searches the codes of every target type; defined in targets/registry.cc. Shared codes are in code.cc.
using CodeFilter = std::function<bool(const Code&)>;
const Code* find_type_code(const CodeFilter& matches);

// Of a call that said nothing of any record: the code that its text begins with, else "unreachable".
const char* code_of(const Error& error);

// The code of that name, which lives for ever; "unknown_error" if there is none.
const char* known_code(std::string_view name);

// One line for an operator; empty for a code that is not one.
std::string_view code_text(std::string_view code);

// Whether the failure ends without work on the device: the link is down, or the server is busy.
bool is_outage(std::string_view code);

// Whether a code says that the upstream, as it is, would have a record twice or lose one that it confirmed: that is why
// nothing is sent there.
bool is_unfit(std::string_view code);

}  // namespace holdfast

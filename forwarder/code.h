// The codes that say why a target's records wait, and what each means: fixed words of ours, for status and log. A
// peer's own words are never among them (I7). Pure.
#pragma once

#include <cstdint>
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

// The codes of each target type. Those that several types share are in code.cc.
std::span<const Code> nats_codes();
std::span<const Code> file_codes();
std::span<const Code> http_codes();
std::span<const Code> s3_codes();
std::span<const Code> sql_codes();

// Of a call that said nothing of any record: the code that its text begins with, else "unreachable".
const char* code_of(const Error& error);

// One line for an operator; empty for a code that is not one.
std::string_view code_text(std::string_view code);

// Whether a code says that the upstream, as it is, would have a record twice or lose one that it confirmed: that is why
// nothing is sent there.
bool is_unfit(std::string_view code);

}  // namespace holdfast

// The text of a configuration file before and after the TOML parser: names the causes that the parser would describe
// badly, and keeps from it the input that it cannot handle. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "forwarder/settings/config_finding.h"

namespace holdfast {

// Finds a wrong encoding, a non-ASCII character outside strings and comments, or a key with so many parts that the
// parser would overflow its stack.
std::optional<Finding> find_text_fault(std::string_view text);

// toml++ 3.3 has undefined behaviour when it tests certain characters between U+0080 and U+FEFF for white space. These
// functions move that range to the private use plane 16 and back. `text` is valid UTF-8.
std::string shield_characters(std::string_view text);
std::string restore_characters(std::string_view text);

// Rewords the parser's `error` where the line shows a common mistake, such as a value without quotes.
Finding explain_syntax_error(std::string_view text, Finding error, bool (*is_valid_toml)(std::string_view));

}  // namespace holdfast

// The one rule for what a credential is, in a header, a user property or a query (docs/guides/security.md, "Producers'
// credentials"). Pure.
#pragma once

#include <string_view>

namespace holdfast {

// Case, digits, separators and percent-escapes in the name are ignored. A message's id is never a credential.
bool is_credential(std::string_view name, std::string_view value);

// The same, and also the signature of a URL, which grants access. The signature in a header is about the payload.
bool is_credential_parameter(std::string_view name, std::string_view value);

// Whether it is a word like "true" or "failed", a decimal fraction, or a number of at most five characters. That is
// data under a name that has two meanings.
bool is_small_value(std::string_view value);

}  // namespace holdfast

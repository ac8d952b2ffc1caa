// Errors that carry a code. Callers branch on Error::code. The text repeats the code as "code: detail" for people and
// logs, and only these functions know that form.
#pragma once

#include <string_view>

#include "spool/base/result.h"

namespace holdfast {

// `code` must outlive the error, as a string literal does. If it is empty, the text is `detail` alone.
Error coded_error(ErrorKind kind, const char* code, std::string_view detail);

bool has_code(const Error& error, std::string_view code);

// The text without its leading "code: ". The result points into `error`.
std::string_view detail_of(const Error& error);

// The same text and code, for a caller that must react differently.
Error with_kind(ErrorKind kind, Error error);

}  // namespace holdfast

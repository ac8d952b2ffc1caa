// Which of a producer's headers the HTTP target sends under their own names (`keep_headers`). Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace holdfast {

// holdfast's own headers, those of the connection, Authorization and Content-Type. `headers` cannot set them freely.
bool is_reserved_header(std::string_view name);
// False for credentials, headers of the connection and holdfast's own.
bool may_keep_header(std::string_view name);
// A pattern is a name, or the beginning of one followed by '*'. Case is ignored.
bool matches_header_pattern(std::span<const std::string> patterns, std::string_view name);

// The TextRule for an entry of `keep_headers`.
const char* kept_header_rule(std::string_view pattern);

}  // namespace holdfast

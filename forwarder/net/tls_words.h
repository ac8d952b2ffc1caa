// What a client library's text says of a TLS connection that was not made. Its reasons are OpenSSL's, which no locale
// translates; the text itself is only looked at, and never shown (I7). Pure.
#pragma once

#include <string_view>

namespace holdfast {

// "certificate_refused": the server's certificate is expired, of another name, or of nobody who is trusted.
// "credentials_refused": the server does not take ours. "file_unusable": a file of ours is no such. Else empty.
const char* code_of_tls_words(std::string_view words);

}  // namespace holdfast

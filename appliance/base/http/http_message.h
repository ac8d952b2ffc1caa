// Requests and responses of the HTTP server, as values.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "spool/record/envelope.h"

namespace holdfast {

struct ServerRequest {
  std::string method;
  std::string target;  // path and query, still percent-encoded; it has no spaces, but may have bytes beyond ASCII
  std::vector<Header> headers;
  Bytes body;

  // The first value of a header, whose name is compared without regard to case.
  std::optional<std::string_view> header(std::string_view name) const;
  std::string_view path() const;
  // Whether it is a POST or PUT with neither Content-Length nor Transfer-Encoding. HTTP gives it an empty body.
  bool lacks_length() const;
};

// The server adds Content-Length and Connection, and omits the body for HEAD and for status 204.
struct ServerResponse {
  int status = 200;
  std::string_view content_type = "application/json";  // a string literal
  std::string body{};
  std::vector<Header> headers{};
  std::string error_code{};  // set by error_response()
};

// {"error": {"code": code, "text": text}}. Statuses 429 and 503 also get Retry-After. Refusals are counted by `code`,
// so it must not depend on the request's text.
ServerResponse error_response(int status, std::string_view code, std::string_view text);
ServerResponse length_required_response();

}  // namespace holdfast

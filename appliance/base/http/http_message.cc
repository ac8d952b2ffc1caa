#include "appliance/base/http/http_message.h"

#include "appliance/base/json.h"
#include "spool/base/ascii.h"

namespace holdfast {

std::optional<std::string_view> ServerRequest::header(std::string_view name) const {
  for (const Header& one : headers) {
    if (equal_ignoring_case(one.name, name)) return one.value;
  }
  return std::nullopt;
}

std::string_view ServerRequest::path() const {
  return std::string_view(target).substr(0, target.find('?'));
}

bool ServerRequest::lacks_length() const {
  return (method == "POST" || method == "PUT" || method == "PATCH") && !header("Content-Length") &&
         !header("Transfer-Encoding");
}

ServerResponse error_response(int status, std::string_view code, std::string_view text) {
  ServerResponse response{status};
  response.body = json_text(Json::Fields{{"error", Json::Fields{{"code", code}, {"text", text}}}}) + '\n';
  if (status == 429 || status == 503) response.headers.push_back({"Retry-After", "5"});
  response.error_code = code;
  return response;
}

ServerResponse length_required_response() {
  return error_response(411, "length_required", "send a Content-Length header, with 0 for an empty message");
}

}  // namespace holdfast

#include "appliance/intake/sources/http/request_credentials.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/intake/sources/http/request_target.h"
#include "crypto/text.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// "NAME:TOKEN", or "TOKEN:" from clients that send a key as the user.
void offer_login(std::string_view login, std::vector<OfferedToken>& tokens) {
  const std::size_t colon = login.find(':');
  if (colon == std::string_view::npos) return;
  tokens.push_back(token_of_login(login.substr(0, colon), login.substr(colon + 1)));
}

void offer_authorization(std::string_view header, std::vector<OfferedToken>& tokens) {
  const std::string_view scheme = header.substr(0, header.find(' '));
  std::string value(header.substr(std::min(header.size(), header.find_first_not_of(' ', scheme.size()))));
  if (equal_ignoring_case(scheme, "Basic")) {
    value.append((4 - value.size() % 4) % 4, '=');
    if (const auto login = from_base64(value)) offer_login(as_text(*login), tokens);
  } else if (equal_ignoring_case(scheme, "Token")) {
    tokens.push_back({value});
    offer_login(value, tokens);  // as InfluxDB 2 clients log in to version 1
  } else if (equal_ignoring_case(scheme, "Bearer")) {
    tokens.push_back({std::move(value)});
  }
}

}  // namespace

std::vector<OfferedToken> offered_tokens(const ServerRequest& request, std::string_view parameter) {
  std::vector<OfferedToken> tokens;
  if (const auto header = request.header("Authorization")) offer_authorization(*header, tokens);
  if (const auto header = request.header("X-Api-Key")) tokens.push_back({std::string(*header)});
  if (parameter.empty()) return tokens;
  // Only the first, so that one request cannot try hundreds.
  std::string target = request.target;
  if (auto values = take_parameter(target, parameter); !values.empty()) tokens.push_back({std::move(values.front())});
  return tokens;
}

ServerResponse token_challenge(std::string_view parameter) {
  const std::string in_query = parameter.empty() ? "" : fmt::format(", as the query parameter `{}`", parameter);
  ServerResponse response = error_response(
      401, "unauthorized",
      fmt::format("send a valid token as `Authorization: Bearer TOKEN`, as `X-Api-Key: TOKEN`{}, or in a "
                  "Basic login with the token's name",
                  in_query));
  // Some clients send a login only after they are asked for one.
  response.headers = {{"WWW-Authenticate", "Bearer"}, {"WWW-Authenticate", "Basic realm=\"holdfast\""}};
  return response;
}

}  // namespace holdfast

#include "forwarder/targets/http/configured_secrets.h"

#include <algorithm>

#include "spool/base/ascii.h"
#include "spool/record/credential_rule.h"

namespace holdfast {

bool is_path_token(std::string_view segment) {
  constexpr std::size_t kShortestPathToken = 20;  // as in the URL of a webhook
  return segment.size() >= kShortestPathToken && segment.find('.') == std::string_view::npos;
}

std::vector<std::string> secrets_in_options(const HttpTargetOptions& options, const HttpTargetOptions& masked) {
  std::vector<std::string> secrets;
  for (const Header& header : options.headers) {
    if (is_credential(header.name, header.value) || std::ranges::count(masked.headers, header) == 0)
      secrets.push_back(header.value);
  }
  const std::string written = options.url + '&' + options.default_path, shown = masked.url + masked.default_path;
  for (std::string_view rest = written; !rest.empty();) {
    const std::string_view part = rest.substr(0, rest.find_first_of("/?&{}"));
    rest.remove_prefix(std::min(part.size() + 1, rest.size()));
    std::string_view value = part;
    const std::string_view name = part.find('=') == std::string_view::npos ? "" : take_until(value, "=");
    const bool is_secret = name.empty() ? is_path_token(value) : name == "key" || name == "code" || name == "p";
    if (is_secret || is_credential_parameter(name, value) || shown.find(part) == std::string::npos)
      secrets.emplace_back(value);
  }
  return secrets;
}

}  // namespace holdfast

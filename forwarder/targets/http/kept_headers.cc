#include "forwarder/targets/http/kept_headers.h"

#include <algorithm>
#include <initializer_list>

#include "forwarder/clients/http/http_client.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

bool header_matches(std::string_view pattern, std::string_view name) {
  if (!pattern.ends_with('*')) return equal_ignoring_case(pattern, name);
  pattern.remove_suffix(1);
  return equal_ignoring_case(pattern, name.substr(0, pattern.size()));
}

bool header_matches_any(std::initializer_list<std::string_view> patterns, std::string_view name) {
  return std::ranges::any_of(patterns, [name](std::string_view pattern) { return header_matches(pattern, name); });
}

}  // namespace

bool is_reserved_header(std::string_view name) {
  return header_matches_any(
      {"Holdfast-*", "Authorization", "Connection", "Content-Length", "Content-Type", "Expect", "Host", "Keep-Alive",
       "Proxy-Authorization", "Proxy-Connection", "TE", "Trailer", "Transfer-Encoding", "Upgrade"},
      name);
}

// The HTTP source stores none of these, but a NATS message can have any header. With Accept-Encoding, `expect` would
// get a compressed response.
bool may_keep_header(std::string_view name) {
  if (equal_ignoring_case(name, "Content-Type")) return true;
  return !is_reserved_header(name) &&
         !header_matches_any({"Cookie*", "Set-Cookie", "X-Api-Key", "Api-Key", "ApiKey", "X-Auth-Token", "Proxy-*",
                              "HTTP2-Settings", "Accept-Encoding"},
                             name);
}

bool matches_header_pattern(std::span<const std::string> patterns, std::string_view name) {
  return std::ranges::any_of(patterns, [name](const std::string& pattern) { return header_matches(pattern, name); });
}

const char* kept_header_rule(std::string_view pattern) {
  const std::string_view name = pattern.substr(0, pattern.find('*'));
  if (pattern.empty() || pattern.size() > name.size() + 1 || !std::ranges::all_of(name, is_http_token_character))
    return R"(must be a header name or its beginning and a '*', like "Content-Type" or "ce-*")";
  if (may_keep_header(pattern)) return nullptr;
  return "names a credential, a header of the connection or one of holdfast's own, which are never passed on; remove "
         "it, and use header_files for a credential";
}

}  // namespace holdfast

#include "spool/record/site_component.h"

#include <algorithm>

#include "spool/record/identity.h"

namespace holdfast {
namespace {

// `parts` is the key without "msg:". The global scope has `{id}`, `{id}:conflict:{hex}` and
// `{id}:duplicate:{stream}:{sequence}:{timestamp_ns}`. No stream in a key of scope "stream" is named "conflict".
bool is_global_message_id(std::string_view parts) {
  const auto separators = std::ranges::count(parts, ':');
  const bool conflict = parts.substr(0, parts.rfind(':')).ends_with(":conflict");
  return separators == 0 || (separators == 2 && conflict) || (separators == 4 && !conflict);
}

}  // namespace

std::optional<std::string_view> site_component(std::string_view key) {
  const std::size_t end = key.find(':');
  if (end == std::string_view::npos) return std::nullopt;
  const std::string_view prefix = key.substr(0, end), parts = key.substr(end + 1);
  const bool has_site = prefix == "msg" ? !is_global_message_id(parts)
                                        : prefix == "seq" || prefix == "req" || prefix == "gen" ||
                                              prefix == "refused" || prefix == "file";
  if (!has_site) return std::nullopt;
  return parts.substr(0, parts.find(':'));
}

std::string unescaped_site(std::string_view key) {
  std::string_view rest = site_component(key).value_or("");
  std::string site(rest.substr(0, rest.find('%')));
  // A site is printable, so only these two characters are escaped.
  for (rest.remove_prefix(site.size()); !rest.empty();) {
    const bool is_colon = rest.starts_with("%3A");
    site += is_colon ? ':' : rest.front();
    rest.remove_prefix(is_colon || rest.starts_with("%25") ? 3 : 1);
  }
  return site;
}

std::string key_with_site(std::string_view key, std::string_view site) {
  std::string changed(key);
  if (const auto component = site_component(key))
    changed.replace(key.find(':') + 1, component->size(), escape_component(site));
  return changed;
}

}  // namespace holdfast

#include "forwarder/former_site.h"

#include <fmt/format.h>

#include "forwarder/settings/rules.h"
#include "spool/record/site_component.h"

namespace holdfast {

std::string site_named_by_key(std::string_view key) {
  constexpr std::size_t kLongestFormerSite = 64;
  std::string site = unescaped_site(key);
  if (!is_printable_word(site, kLongestFormerSite, "/")) site.clear();
  return site;
}

std::string former_site_refusal(std::string_view site, std::string_view former) {
  return fmt::format(
      "{0} has records from when it was named {1}, and {1} is enrolled for another device; to deliver them as {1}, add "
      "the line `{0} formerly {1}` to the gateway's devices file; if the other device uses the same message ids, "
      "targets will discard these records as duplicates, so first save them with `holdfast spool export` on {0}",
      site, former);
}

}  // namespace holdfast

// Records that a device accepted under an earlier name. They keep that name in their keys. Pure.
#pragma once

#include <string>
#include <string_view>

namespace holdfast {

// A gateway's refusal of a site. With hold_lane, it holds the records of that record's site instead of its subject.
inline constexpr const char* kSiteRefused = "site_refused";

// The site in an idempotency key, unescaped. Empty if the key has no valid site.
std::string site_named_by_key(std::string_view key);

// Why a gateway refuses the records that `site` accepted as `former`, and the remedy.
std::string former_site_refusal(std::string_view site, std::string_view former);

}  // namespace holdfast

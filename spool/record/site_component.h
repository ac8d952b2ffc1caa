// The site inside a canonical key (spool/IDENTITY.md, "Renaming a device"). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace holdfast {

// A view into `key`, still escaped. Nothing if the key has no site. Keys of conflicts and duplicates are understood.
std::optional<std::string_view> site_component(std::string_view key);
// The same as it is configured, or empty.
std::string unescaped_site(std::string_view key);

// The key that the same message has at `site`. A key without a site is returned unchanged.
std::string key_with_site(std::string_view key, std::string_view site);

}  // namespace holdfast

#include "forwarder/settings/login_files.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>

namespace holdfast {

std::vector<std::string> login_files_among(std::span<const ConfiguredPath> paths) {
  // A proxy's login has its own status code.
  constexpr auto kKeys = std::to_array<std::string_view>(
      {".password_file", ".token_file", ".creds_file", ".nkey_file", ".bearer_file", ".basic_file",
       ".client_secret_file", ".credentials_file", ".wallet_location", ".tls_cert", ".user_file"});
  std::vector<std::string> files;
  for (const ConfiguredPath& named : paths) {
    const bool is_login = named.key.starts_with("target.header_files.") ||
                          std::ranges::any_of(kKeys, [&](std::string_view key) { return named.key.ends_with(key); });
    if (is_login && std::ranges::count(files, named.path) == 0) files.push_back(named.path);
  }
  return files;
}

std::string login_files_note(std::string_view code, std::vector<std::string> files) {
  std::erase(files, "");
  if ((code != "credentials_refused" && code != "token_refused") || files.empty()) return "";
  return fmt::format(" (the login is in {})", fmt::join(files, " and "));
}

}  // namespace holdfast

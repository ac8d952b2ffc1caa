// Finds and names the files with the credentials of a source or target, for messages about a refused login. Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/settings/config_paths.h"

namespace holdfast {

// Those of one table's paths that hold a password, a token or a client certificate.
std::vector<std::string> login_files_among(std::span<const ConfiguredPath> paths);

// " (the login is in FILE and FILE)". Empty unless `code` is that of a refused login and one of `files` is set.
std::string login_files_note(std::string_view code, std::vector<std::string> files);

}  // namespace holdfast

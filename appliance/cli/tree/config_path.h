// Which configuration file a command reads, if it is given a directory or nothing.
#pragma once

#include <filesystem>
#include <string>

namespace holdfast {

// `path` itself, unless it is a directory. Then it is `preferred` in there, or `other` if only that exists.
std::string config_file_at(const std::string& path, const char* preferred, const char* other);

// `packaged` if that exists, otherwise the caller's own holdfast.toml in the current directory. Without the latter, a
// host that has set up only a gateway uses the gateway.toml beside `packaged`. Reports a choice on standard error.
std::string default_config(const std::string& packaged);

// In a shared directory such as /tmp, another user could otherwise choose what the command reads and writes.
bool belongs_to_caller(const std::filesystem::path& path);

}  // namespace holdfast

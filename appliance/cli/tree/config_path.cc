#include "appliance/cli/tree/config_path.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "appliance/service/config/any_config.h"
#include "appliance/service/terminal/console.h"

namespace holdfast {
namespace {

bool is_missing(const std::string& path) {
  return ::access(path.c_str(), F_OK) != 0 && errno == ENOENT;
}

// The package installs a file with an empty site, also on a host that only runs a gateway.
bool is_set_up(const std::string& device_config) {
  const Result<ConfigText> read = read_config_text(device_config);
  return read ? read->text.find("\nsite = \"\"\n") == std::string::npos : !is_missing(device_config);
}

}  // namespace

std::string config_file_at(const std::string& path, const char* preferred, const char* other) {
  const std::filesystem::path directory(path);
  std::error_code error;
  if (!std::filesystem::is_directory(directory, error)) return path;
  const bool only_other =
      !std::filesystem::exists(directory / preferred, error) && std::filesystem::exists(directory / other, error);
  return (directory / (only_other ? other : preferred)).string();
}

std::string default_config(const std::string& packaged) {
  std::error_code error;
  const bool has_own =
      belongs_to_caller(kInitConfigFile) && !std::filesystem::equivalent(packaged, kInitConfigFile, error);
  if (has_own && is_missing(packaged)) {
    say(std::string("holdfast: using ./") + kInitConfigFile);
    return kInitConfigFile;
  }
  if (has_own) {
    say("holdfast: using " + packaged + "; add `-c .` for the file in this directory");
    return packaged;
  }
  std::string gateway = std::filesystem::path(packaged).replace_filename(kGatewayConfigFile).string();
  if (!std::filesystem::exists(gateway, error) || is_set_up(packaged)) return packaged;
  say("holdfast: using " + gateway);
  return gateway;
}

bool belongs_to_caller(const std::filesystem::path& path) {
  struct stat facts{};
  return ::lstat(path.c_str(), &facts) == 0 && facts.st_uid == ::geteuid();
}

}  // namespace holdfast

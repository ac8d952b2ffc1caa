#include "appliance/cli/tree/config_path.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "appliance/config/any_config.h"
#include "appliance/terminal/console.h"

namespace holdfast {

std::string config_file_at(const std::string& path, const char* preferred, const char* other) {
  const std::filesystem::path directory(path);
  std::error_code error;
  if (!std::filesystem::is_directory(directory, error)) return path;
  const bool only_other =
      !std::filesystem::exists(directory / preferred, error) && std::filesystem::exists(directory / other, error);
  return (directory / (only_other ? other : preferred)).string();
}

std::string default_device_config(const std::string& packaged) {
  std::error_code error;
  if (!belongs_to_caller(kInitConfigFile) || std::filesystem::equivalent(packaged, kInitConfigFile, error))
    return packaged;
  if (::access(packaged.c_str(), F_OK) == 0 || errno != ENOENT) {
    say("holdfast: using " + packaged + "; add `-c .` for the file in this directory");
    return packaged;
  }
  say(std::string("holdfast: using ./") + kInitConfigFile);
  return kInitConfigFile;
}

bool belongs_to_caller(const std::filesystem::path& path) {
  struct stat facts{};
  return ::lstat(path.c_str(), &facts) == 0 && facts.st_uid == ::geteuid();
}

}  // namespace holdfast

// A tmpfs that stands for a card, in a mount namespace of this thread. Mounting needs root.
#pragma once

#include <sched.h>
#include <sys/mount.h>

#include <filesystem>
#include <string>

namespace holdfast {

inline bool mount_memory(const std::string& path, const char* options) {
  std::filesystem::create_directories(path);
  return ::unshare(CLONE_NEWNS) == 0 && ::mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
         ::mount("none", path.c_str(), "tmpfs", 0, options) == 0;
}

}  // namespace holdfast

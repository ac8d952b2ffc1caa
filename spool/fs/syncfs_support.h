// Whether the running kernel lets one syncfs replace the syncs of many files (R21).
#pragma once

#include <sys/utsname.h>

#include <cstdio>

namespace holdfast {

// Since 5.17 syncfs returns what the file system's own sync_fs failed with, and not only lost data pages.
inline bool kernel_syncs_whole() {
  utsname about{};
  int major = 0;
  int minor = 0;
  if (::uname(&about) != 0 || std::sscanf(about.release, "%d.%d", &major, &minor) != 2) return false;
  return major > 5 || (major == 5 && minor >= 17);
}

}  // namespace holdfast

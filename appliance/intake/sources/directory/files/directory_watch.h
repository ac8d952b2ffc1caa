// Hints from inotify that a directory has new names. A watch does not keep its disk from being unmounted.
//
// Threads: one.
#pragma once

#include <sys/inotify.h>

#include <functional>
#include <string>
#include <unordered_map>
#include <vector>

#include "spool/fs/posix_file.h"

namespace holdfast {

// Whether every change on this file system passes through this kernel. On a network share, it does not.
bool reports_all_changes(FileSystem& fs);

// Passes on the waiting events of a non-blocking instance, each with its name. It stops after about 65,000, so that a
// busy producer does not keep the caller here.
void read_inotify(const Descriptor& inotify, const std::function<void(const inotify_event&, std::string_view)>& visit);

class DirectoryWatch {
 public:
  struct Change {
    std::string path;
    bool includes_subdirectories = false;
  };

  // Watches `root`/`path` until it is removed. False if it cannot, such as at the kernel's limit.
  // `with_contents` also reports a file that was written and closed, or has got new times.
  bool add(const std::string& root, const std::string& path, bool with_contents);
  // Does not wait.
  std::vector<Change> take_changes();

 private:
  Descriptor inotify_;
  std::unordered_map<int, std::string> paths_;
};

}  // namespace holdfast

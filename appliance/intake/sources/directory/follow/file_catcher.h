// Opens a file as soon as it is created under a watched path, so that it can be read even if it leaves the directory
// before the next scan. Also notices a file that grows and is truncated between two scans, and one that its writer has
// not closed. It uses inotify. Without that, or beyond its limits, it catches nothing.
//
// Threads: one calls it. It has a thread of its own, which sleeps until a file changes. Use it only on a local
// disk, because the destructor waits for that thread.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "spool/fs/posix_file.h"

namespace holdfast {

struct CaughtFile {
  std::string path;
  std::unique_ptr<File> file;
};

class FileCatcher {
 public:
  explicit FileCatcher(std::string root) : root_(std::move(root)) {}
  FileCatcher(const FileCatcher&) = delete;
  FileCatcher& operator=(const FileCatcher&) = delete;
  ~FileCatcher();

  // `path` is relative to the root. It stays watched until a thousand others have been added.
  void watch(const std::string& path);
  // For is_unclosed() of the files that are created there.
  void watch_directory(const std::string& directory);
  // Whether the file was seen being created or written, and no writer has closed it since.
  bool is_unclosed(const std::string& path);
  // Since the last call, the oldest first.
  std::vector<CaughtFile> take();
  // The largest size that the file had before it became shorter, since forget_sizes(). Otherwise 0.
  std::uint64_t truncated_size(const std::string& path);
  void forget_sizes(const std::string& path);
  // The caller may see a truncation before the thread does. A shorter file with another inode is none.
  void note_stamp(const std::string& path, const PathStamp& stamp);

 private:
  struct WatchedFile {
    std::string path;
    std::uint64_t inode = 0, size = 0, truncated_size = 0;

    void note_size(std::uint64_t now);
  };

  void run();
  // Returns whether a file was written.
  bool read_events();
  // Needs mutex_.
  int add_directory(const std::string& directory);
  void note_write(int watch);
  void note_use(int watch, std::uint32_t mask, const std::string& name);
  void catch_file(int watch, const std::string& name);

  const std::string root_;
  Descriptor inotify_, stop_;
  std::mutex reading_;  // keeps the events in order; taken before mutex_
  std::mutex mutex_;
  std::map<std::pair<int, std::string>, std::string> paths_;  // by watch and name; guarded by mutex_
  std::vector<CaughtFile> caught_;                            // guarded by mutex_
  std::map<int, WatchedFile> files_;                          // by watch; guarded by mutex_
  std::map<int, std::string> directories_;                    // by watch; guarded by mutex_
  std::set<std::string> unclosed_;                            // guarded by mutex_
  std::thread thread_;
};

}  // namespace holdfast

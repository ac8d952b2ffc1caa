// Chooses which of a source's directories each scan lists, so that old empty ones delay no file.
//
// A directory with files of interest is listed in every scan, and so is all of a small tree. The others are idle. An
// idle directory is listed when inotify reports a change. Without a watch it is polled, within a time limit per scan.
// With `keep_files`, directories stay full, so those of a small tree can be idle too.
//
// Threads: one. Each FileSystem must offer FileTimes.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "appliance/intake/sources/directory/files/directory_options.h"
#include "appliance/intake/sources/directory/files/directory_watch.h"
#include "spool/fs/file_times.h"

namespace holdfast {

inline constexpr Nanoseconds kShortestScanPause = std::chrono::milliseconds(500);
// What work adds to the pause after a scan. Each is about 300 times what it takes on a small server.
inline constexpr Nanoseconds kPausePerName = std::chrono::microseconds(500);
inline constexpr Nanoseconds kPausePerCall = std::chrono::milliseconds(2);

// Levels below the source's directory. Cameras and loggers use fewer than ten.
inline constexpr std::ptrdiff_t kMostDirectoryDepth = 100;
inline constexpr const char* kTooDeep = "too_deep";  // the code of list()'s error for a deeper one

class DirectoryTree {
 public:
  enum class Interest : std::uint8_t { wanted, skipped, none };
  // Gets the path of each name that is not a directory.
  using Visit = std::function<Interest(std::string, NameType)>;

  // Both outlive it.
  DirectoryTree(const DirectoryOptions& options, const Clock& clock) : options_(options), clock_(clock) {}

  void begin_scan(FileSystem& fs, bool lists_all);
  // The directory to list() next. "" is the root. Nothing ends the scan.
  std::optional<std::string> next();
  // Returns what the listing adds to the pause.
  Result<Nanoseconds> list(FileSystem& fs, const std::string& path, const Visit& visit);
  // For a directory that has turned out to have a file of interest after its listing.
  void keep_active(const std::string& path);
  void reset();

  // In all directories, as last listed.
  std::uint64_t skipped() const { return skipped_; }

 private:
  // Parents and recently used directories are polled apart from the others, because most new files appear there.
  enum Queue : std::uint8_t { kActive, kLikely, kUnlikely, kQueues };
  struct Node {
    Nanoseconds due{0}, likely_until = Nanoseconds::min();
    std::uint32_t skipped = 0;
    Queue queue = kActive;
  };
  using Nodes = std::map<std::string, Node>;

  void enqueue(Nodes::value_type& node, Queue queue, Nanoseconds due = {});
  void activate(const DirectoryWatch::Change& change);
  void discover(const std::string& path);

  const DirectoryOptions& options_;
  const Clock& clock_;
  Nodes nodes_;
  std::array<std::set<std::pair<Nanoseconds, std::string_view>>, kQueues> queues_;  // views of the keys of nodes_
  DirectoryWatch watch_;
  RootIdentity root_;
  std::optional<bool> can_watch_;
  std::uint64_t skipped_ = 0;

  // Of the scan in progress.
  std::vector<std::string> to_list_;
  bool is_first_scan_ = true, lists_all_ = false;
  Nanoseconds began_{0};
  std::array<std::optional<Nanoseconds>, kQueues> poll_until_;
};

}  // namespace holdfast

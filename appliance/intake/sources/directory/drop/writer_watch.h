// Finds the files of a drop directory that a local program has open for writing. It only listens to inotify, which
// needs read access, and which no writer notices. A watch does not keep its disk from being unmounted.
//
// inotify does not say why a file is opened, merges equal events that follow each other, and knows nothing from before
// the watch. So a file counts as open only on evidence that a close will end: it was created or written while an open
// was outstanding, or it grew by a write. It outlasts a reload, but not the process.
//
// Paths are relative to the drop directory. Threads: one caller. A thread of its own reads the events, so that a new
// subdirectory is watched at once.
#pragma once

#include <sys/inotify.h>

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <unordered_map>
#include <utility>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/intake/sources/directory/files/directory_options.h"
#include "spool/fs/posix_file.h"

namespace holdfast {

enum class Writer : std::uint8_t {
  none,      // or none can be seen, as on a share
  possible,  // the file is older than the watch, events were lost, or it is open and may only be read
  finished,  // it has renamed the file to say so, but has not closed it yet
  active,
};

class WriterWatch {
 public:
  // The same watch for as long as anyone holds it, so that the configuration after a reload shares it with the one
  // before. No I/O; any thread.
  static std::shared_ptr<WriterWatch> of(const std::string& directory);
  // `clock` outlives it.
  WriterWatch(std::string directory, const Clock& clock) : directory_(std::move(directory)), clock_(clock) {}
  WriterWatch(const WriterWatch&) = delete;
  WriterWatch& operator=(const WriterWatch&) = delete;
  WriterWatch(WriterWatch&&) = delete;
  WriterWatch& operator=(WriterWatch&&) = delete;
  ~WriterWatch();

  // For each source that begins to use it.
  void configure(const DirectoryOptions& options);
  // The files that the first scan finds on a disk that has just been mounted have no writer.
  void begin_scan(FileSystem& fs, const RootIdentity& root);
  void note_absent() { has_looked_ = true; }
  // Call it before the directory is listed, or files are moved into it.
  void watch(const std::string& directory);
  // `now` is the file's stamp, and `earlier` the previous one, if any.
  Writer writer_of(const std::string& path, const PathStamp& earlier, const PathStamp& now);
  // About files that have been open for `at_least`, if there are any.
  std::optional<Alert> alert(Nanoseconds at_least);

 private:
  using Key = std::uint64_t;  // of a watch and a name, so that renaming a directory changes none
  struct Usage {
    std::uint16_t opens = 0;
    bool is_counted = false;   // `opens` is complete, because the file's arrival or its writer's close was seen
    bool is_created = false;   // just now; by an open, unless it is a link
    bool is_written = false;   // since the last writer's close
    bool has_grown = false;    // likewise
    bool has_closed = false;   // since the last writer_of(), so growth may precede the close
    bool is_finished = false;  // as in Writer
    bool is_open() const { return has_grown || (opens > 0 && (is_written || is_created)); }
  };
  struct OpenFile {
    std::string path;
    Nanoseconds since{0};
    int watch = -1;              // in closes_, until that reports anything
    bool missed_events = false;  // so only that watch shows that the file is open
  };
  struct Move {
    std::uint32_t cookie = 0;
    Usage usage;
    bool was_temporary = false;
  };

  void run();
  // The rest need mutex_.
  int add_watch(const std::string& directory);
  void read_events();
  void note_close(const inotify_event& event);
  void note_event(const inotify_event& event, std::string_view name);
  void note_file_event(const inotify_event& event, std::string_view name);
  void note_overflow();
  void note_open(Key key, const std::string& path);
  void forget_all();

  const std::string directory_;
  const Clock& clock_;
  std::optional<RootIdentity> root_;
  bool has_looked_ = false, is_new_disk_ = false;
  // closes_ watches the open files themselves. It has few events, so it does not overflow with events_.
  Descriptor events_, closes_, stop_;
  std::thread thread_;

  std::mutex mutex_;
  std::vector<std::string> exclude_;
  bool is_local_ = false, is_ready_when_renamed_ = false;
  std::unordered_map<std::string, int> watches_;
  std::unordered_map<int, std::string> directories_;
  std::unordered_map<Key, Usage> usages_;
  std::map<Key, OpenFile> open_;
  std::optional<Move> move_;  // the latest file that has left a directory
};

}  // namespace holdfast

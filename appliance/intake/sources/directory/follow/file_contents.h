// Opens followed files, so that a gzip or zstd archive reads as its content.
//
// The size() of an archive expands it once, and fails with `corrupt` if it is unfinished, and with `invalid` if it is
// damaged or exceeds a limit. Reading forwards is cheap; going back by more than 256 KiB expands it again. The latest
// few archives keep their decoders between calls, but no descriptor. Other errors are those of FileSystem.
//
// Threads: one. Each FileSystem must offer FileTimes.
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <string>

#include "spool/fs/file_system.h"
#include "spool/fs/file_times.h"

namespace holdfast {

// A file as it was seen. `size` is that of its content.
struct Sighting {
  PathStamp stamp;
  std::uint64_t size = stamp.size;
  bool is_archive = false;
};

struct OpenContent {
  std::unique_ptr<File> file;
  PathStamp stamp;
  bool is_archive = false;

  Result<Sighting> sighting() const;
};

// Nothing for a file that does not offer OpenFileTimes.
std::optional<PathStamp> stamp_of_open(File& file);
// Whether `whole` begins with the first `size` bytes of `part`, judged by the first and the last 4 KiB of those.
bool is_prefix_of(File& part, std::uint64_t size, File& whole);

class FileContents {
 public:
  class Archive;

  // This outlives the file.
  Result<OpenContent> open(FileSystem& fs, const std::string& path);
  // Frees the decoders.
  void release() { measured_.clear(); }

 private:
  std::list<std::shared_ptr<Archive>> measured_;  // the latest first
};

}  // namespace holdfast

// What the service and the commands ask of a source that reads a directory. See SourceConfig::files.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/intake/large_file.h"
#include "appliance/intake/present_files.h"
#include "spool/base/result.h"

namespace holdfast {

// The list of the files that a directory source has sent and kept. An image keeps it, unlike a source's other state.
inline std::string kept_list_name(std::string_view source) {
  return "files-" + std::string(source) + ".state";
}

// A large file that exists only as pieces, in the spool and at the targets, because its source has deleted it or lost
// its disk (P4 in forwarder/clients/pieces/RULES.md).
struct ReleasedFile {
  std::string path;
  std::uint32_t piece_count = 0;  // without the closing piece
  std::vector<RecordId> pieces;   // those that may still be queued
  RecordId closing;
};

class SourceWithFiles {
 public:
  virtual ~SourceWithFiles() = default;

  // These three read the directory, and may hang. `time` is the source's own.
  virtual TimeTrial try_times(const SourceTime& time) const = 0;
  virtual PresentFiles present_files() const = 0;
  virtual std::optional<UnreadTime> unread_time() const = 0;

  // The next three use only the state directory, so they also work while the source is stopped or hangs.
  // The files that travel in pieces, unless they are known to be delivered (P6).
  virtual std::vector<LargeFile> large_files() const = 0;
  // Those whose join is not confirmed.
  virtual std::vector<ReleasedFile> released_files() const = 0;
  // A required target has answered the closing piece with this id. True if the source has durably taken over the repair
  // of a failed join, so that the caller must settle the record (P2).
  virtual bool takes_over_join(Spool& spool, const RecordId& closing, const Outcome& answer) const = 0;

  // The paths of the files that prepare_for_image() would delete. Changes nothing.
  virtual std::vector<std::string> stored_files() const = 0;
  // For `image prepare`: each clone would otherwise send the files again under its own site. Requires a stopped
  // service, an empty spool and the source's state. Durable, and may be repeated.
  virtual Result<void> prepare_for_image() const = 0;
};

}  // namespace holdfast

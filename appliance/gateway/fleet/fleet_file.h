// The fleet's entries in a file that a gateway and `holdfast carry unload` share.
//
// The first line is "holdfast-fleet 1". Each further line is a key, a space and a value (fleet_entry.h), and a key's
// last readable line counts. Writers append under flock(), and replace the file by a rename once most lines are
// obsolete. Readers need no lock. Only new losses are synced, so a power cut can undo the latest other values.
//
// Errors need not name the file. Threads: one may call read() and append(); any may call the others.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "appliance/gateway/fleet/contact_queue.h"
#include "appliance/gateway/fleet/fleet_view.h"
#include "spool/fs/posix_file.h"

namespace holdfast {

// Applies the complete lines of `text`, which follows the first line, and returns their size. Skips unreadable lines.
std::size_t apply_fleet_lines(FleetEntries& entries, std::string_view text);

class FleetFile {
 public:
  explicit FleetFile(std::string path) : path_(std::move(path)) {}

  // Reads what has been written since the last call. `not_found` without the file; `invalid` if it is another kind of
  // file, which is never changed.
  Result<void> read();
  // Also reads. Creates the file and its directory; root gives them to the owner of the directory above. The entries
  // have the values even after an error. Losses are merged with the stored ones, so give their key only once.
  Result<void> append(std::span<const BucketWrite> writes);
  // Whether the last append() wrote its lines, even if it failed afterwards. A retry must then omit their `changes`.
  bool has_written() const { return has_written_; }

  FleetEntry find(const std::string& fingerprint) const;
  FleetView view(std::span<const FleetMember> members, Nanoseconds now) const;

 private:
  Result<void> read_from(int file);
  Result<void> lock_and_append(std::span<const BucketWrite> writes);
  std::string merged_value(const BucketWrite& write) const;
  Result<void> compact(int old_file);

  const std::string path_;
  Descriptor followed_;  // the file that was read last; while it is open, no other file gets its inode number
  std::uint64_t offset_ = 0, lines_ = 0;
  std::uint64_t compacted_lines_ = 0;  // that the last compaction left
  FleetEntries stored_losses_;         // as read from the file; entries_ also has the values of failed writes
  bool has_written_ = false;

  mutable std::mutex mutex_;  // guards changes of entries_, and reads by other threads
  FleetEntries entries_;
};

}  // namespace holdfast

// The claimed files whose content is not in the spool yet, and the alert for those that disappear. The list is saved in
// the state directory, so that a claim which another program removes while holdfast is stopped is noticed too.
//
// Each entry of the list (source_state.h) and each detail of the LossNotice is a ClaimedFile::location(). Other entries
// are ignored. A file whose messages are in memory is not lost. If holdfast stops before their commit, the file is
// still listed, and the next start reports it. A crash between a commit and save() can report a file that is stored.
//
// Threads: one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "appliance/intake/source.h"
#include "appliance/intake/state/loss_notice.h"

namespace holdfast {

inline constexpr const char* kUnstoredClaimsKind = "unstored claims";

class UnstoredClaims {
 public:
  // Both read the saved list. The second is for a simulated disk: `files` is the state directory, and outlives this.
  UnstoredClaims(const std::string& state_dir, std::string_view source);
  UnstoredClaims(FileSystem& files, std::string_view source);

  std::size_t size() const { return is_watched_.size(); }
  bool contains(const std::string& location) const { return is_watched_.contains(location); }

  // For a ClaimTracker, which watches each file from add() or resume() to release().
  void add(const std::string& location);
  // The file's claim had a commit before it was recovered, so the file is stored unless it is known not to be.
  void resume(const std::string& location);
  void note_stored(const std::string& location);
  // A loss, if the file is listed.
  void note_vanished(const std::string& location);
  void release(const std::string& location);
  // Instead of release(), for a file whose remaining messages are all with the intake, under this receipt.
  void await(const std::string& location, std::string receipt, std::size_t messages);

  // Ignores receipts that await() was not given.
  void acknowledge(const Incoming& message);
  // Checks the files that no tracker watches. `fs` is rooted in the drop directory.
  void look_for_lost(FileSystem& fs);
  // Call it after a claim, before a claim is deleted, and regularly. A failure raises an alert and is retried. It does
  // not stop the source, whose files matter more than the list. `now` is monotonic.
  void save(Nanoseconds now);
  void report(SourceStatus& status) const;

 private:
  struct Awaited {
    std::string location;
    std::size_t messages = 0;
  };

  void load();
  Result<void> save_list();

  SourceStateFile file_;
  LossNotice lost_;
  std::map<std::string, bool> is_watched_;  // the list, by location
  std::map<std::string, Awaited> awaited_;  // by receipt
  bool unsaved_ = false;
  Nanoseconds next_sync_ = Nanoseconds::min();
  std::string load_error_, save_error_;
};

}  // namespace holdfast

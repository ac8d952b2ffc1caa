// `expect_every`: how long each source has run without a message, and the alert source_silent.
//
// A silence continues after a restart. <state_dir>/source-<id>+silence.state holds it in milliseconds, as one decimal
// entry in the format of source_state.h. A source that receives messages causes no regular write. A power cut can
// shorten a silence, and so can a file that is damaged or cannot be written; the alert then comes later.
//
// A listener misses what is sent while it does not run, so for a listener that time counts too (B9 in
// appliance/gateway/balance/RULES.md). <state_dir>/source-<id>+heard.state tells by when its silence began. It is
// overwritten without a sync, at most 16 times in each `expect_every`. It is a frame of spool/fs/state_frame.h with the
// magic "HFH1". Its body is little-endian: that moment by the boot clock and by the wall clock as i64 nanoseconds, and
// the boot id after its length as a u32. The wall time is 0 unless it is trusted. A file of any other form counts as
// missing.
//
// Threads: any. The file system outlives it. Times are monotonic.
#pragma once

#include <functional>
#include <mutex>
#include <span>
#include <string>
#include <vector>

#include "appliance/intake/state/source_state.h"
#include "appliance/service/status/appliance_status.h"

namespace holdfast {

// The present moment. Without a boot id, only the time in which a source runs counts.
struct BootTime {
  std::string boot_id;
  Nanoseconds monotonic{0};
  WallTime wall{};
};

// Whether a message could have arrived at this source now. Only such time counts as a silence, of a source or of a
// subject. Otherwise the instrument may well be sending, and another alert gives the cause.
bool is_listening(const ApplianceStatus& status, const SourceView& source);

class SourceSilences {
 public:
  // Reads the files, and ends the silence of each source without `expect_every`. `files` is the state directory.
  SourceSilences(FileSystem& files, std::span<const SourceConfig> sources, const BootTime& now = {});

  // Call every few seconds. The time between two calls counts if the source could accept a message at both. For a
  // listener it also counts otherwise, unless the spool turns messages away.
  // Returns a loss alert for each silence that has just ended after raising its alert. `store` gets each of them before
  // the silence is forgotten, so that no report and no crash falls between the two.
  std::vector<Alert> note(const ApplianceStatus& status, const std::function<void(const Alert&)>& store = {});
  // Call before the process exits or reloads.
  void save();
  std::vector<Alert> alerts() const;

 private:
  struct Silence {
    std::string source;
    Nanoseconds limit;
    SourceStateFile file;
    Nanoseconds length{0}, saved{0};
    std::optional<Nanoseconds> listening_at{}, last_received{};
    Nanoseconds unsaved_limit{0};  // how far `length` may exceed `saved`; zero once a message has arrived in this run
    std::string heard_file{};      // empty unless it is a listener
    std::optional<Nanoseconds> saved_start{};  // what that file says, if this object has written it
    Nanoseconds downtime{0};                   // of `length`, before this run

    bool needs_saving() const;
  };

  void save(Silence& silence);
  void save_start(Silence& silence);

  FileSystem& files_;
  mutable std::mutex mutex_;
  std::vector<Silence> silences_;  // guarded by mutex_
  BootTime now_;                   // likewise
};

}  // namespace holdfast

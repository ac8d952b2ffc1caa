// The last rejection of each record that is still queued, so that an operator can ask why, also after the process that
// saw it has ended. It also counts what their retries have cost (D4). Without the file, records are only retried
// sooner, so a failure to load or save is ignored.
//
// The file, <state_dir>/rejections.state, is replaced by a rename. It is one note frame (crypto/FORMAT.md), because a
// server's text may quote the record (I7). The body is a JSON list of objects with the fields of LastRejection, and
// their target's RetryCharge.
//
// Threads: any, but only one at a time calls maintain() or close(). The spool and the directory outlive it.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "appliance/status/appliance_status.h"
#include "forwarder/delivery/state/past_rejections.h"
#include "forwarder/outcome.h"
#include "spool/spool.h"

namespace holdfast {

inline constexpr const char* kRejectionsFile = "rejections.state";

struct LastRejection {
  TargetNumber target{};
  Sequence sequence = 0;
  std::string id;  // as `spool list` shows it
  std::string error, target_said;
  std::uint64_t count = 0;       // up to kQuickAttempts
  std::int64_t retried_in = -1;  // see PastRejections
};

class Rejections {
 public:
  // Reads the file, and writes nothing.
  Rejections(Spool& spool, FileSystem& state_directory, const SecretKey& spool_key);

  // Does no I/O. Beyond its limit, it keeps the oldest records.
  void note(TargetNumber target, const DueRecord& record, const Outcome& outcome, RetryCharge charge);
  PastRejections past(TargetNumber target, const DueRecord& record) const;
  // For an operator who has repaired the cause.
  void renew_retry_share(const std::string& target);
  // One for each target that has rejected the record and still waits for it.
  std::vector<LastRejection> of(const RecordSummary& record) const;
  // The oldest of each target.
  std::vector<RejectionView> views() const;

  // Forgets records that have left, and saves when that is due. Call it every second while the device is active.
  void maintain(Nanoseconds now);
  // Saves now. Call it before the spool is closed.
  void close();

 private:
  struct Entry {
    LastRejection rejection;
    bool is_saved = false;
    bool is_new = true;  // since the last maintain()
  };

  void load();
  void forget_settled(bool thoroughly);
  // Returns how many entries it has tried to write.
  std::size_t save(bool also_for_new);
  Result<void> write(const std::string& body);

  Spool& spool_;
  FileSystem& directory_;
  const SecretKey key_;
  const Namer namer_;
  bool has_file_ = false;
  Nanoseconds next_save_ = Nanoseconds::min();

  mutable std::mutex mutex_;  // guards the next two members
  std::map<TargetNumber, std::map<Sequence, Entry>> entries_;
  std::map<TargetNumber, RetryCharge> charges_;
};

}  // namespace holdfast

// The last rejection of each record that is still queued, so that an operator can ask why, also after the process that
// saw it has ended. It also counts what their retries have cost (D4). Without the file, records are only retried
// sooner, so a failure to load or save is ignored.
//
// For a record without a rejection, it keeps the last refusal: a retry or hold that came with the server's text.
// Refusals affect no retry, displace no rejection, and cause a write only in close().
//
// The file, <state_dir>/rejections.state, is replaced by a rename. It is one note frame (crypto/FORMAT.md), because a
// server's text may quote the record (I7). The body is a JSON list of objects with the fields of LastRejection, and
// their target's RetryCharge. A refusal has `refused_by` in place of `target`.
//
// Threads: any, but only one at a time calls maintain() or close(). The spool and the directory outlive it.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "appliance/service/status/appliance_status.h"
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
  bool is_refusal = false;
};

class Rejections {
 public:
  // Reads the file, and writes nothing.
  Rejections(Spool& spool, FileSystem& state_directory, const SecretKey& spool_key);

  // Does no I/O. Beyond its limit, it keeps the rejections of the oldest records, and the latest refusals.
  void note(TargetNumber target, const DueRecord& record, const Outcome& outcome, RetryCharge charge);
  PastRejections past(TargetNumber target, const DueRecord& record) const;
  // For an operator who has repaired the cause.
  void renew_retry_share(const std::string& target);
  // One for each target that has rejected or refused the record and still waits for it.
  std::vector<LastRejection> of(const RecordSummary& record) const;
  // The oldest rejection of each target.
  std::vector<RejectionView> views() const;

  // Forgets records that have left, and saves when that is due. Call it every second while the device is active.
  void maintain(Nanoseconds now);
  // Saves now. Call it before the spool is closed.
  void close();

 private:
  struct Entry {
    LastRejection rejection;
    bool is_saved = false;
    bool is_new = true;                // since the last maintain()
    std::uint64_t refusal_number = 0;  // rises with each refusal of this run
  };

  void note_refusal(LastRejection refusal);
  static void keep_within_limit(std::map<Sequence, Entry>& entries);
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

  mutable std::mutex mutex_;  // guards the next three members
  std::uint64_t refusals_ = 0;
  std::map<TargetNumber, std::map<Sequence, Entry>> entries_;
  std::map<TargetNumber, RetryCharge> charges_;
};

}  // namespace holdfast

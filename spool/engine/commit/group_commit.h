// Who puts at the same time shares a commit, its sync and its fate: one of them leads, for all who came until then.
// Threads: any; nothing else is locked while it locks.
#pragma once

#include <condition_variable>
#include <mutex>
#include <span>
#include <vector>

#include "spool/engine/commit/commit.h"

namespace holdfast {

class Committer {
 public:
  Committer(Storage& storage, Catalog& catalog, Crew& crew, FreeSegment free_segment)
      : storage_(storage), catalog_(catalog), crew_(crew), free_segment_(std::move(free_segment)) {}

  Result<std::vector<Verdict>> put_batch(std::span<const Arrival> arrivals);  // as Spool::put_batch

 private:
  void join(CommitRequest& mine);                            // returns when `mine` is done
  void commit_group(std::span<CommitRequest* const> group);  // fills in verdicts or error of each; one group at a time

  Storage& storage_;
  Catalog& catalog_;
  Crew& crew_;
  FreeSegment free_segment_;
  std::mutex mutex_;  // guards the members below
  std::condition_variable changed_;
  std::vector<CommitRequest*> waiting_;
  bool leading_ = false;
};

}  // namespace holdfast

// Records that every required target has and that wait for an optional one alone: which they are, and whether one more
// may wait. So an optional target may fall behind, as far as its limit says, and no further: neither the others nor the
// disk wait for it (R63). In memory: a start finds them again.
//
// Threads: the spool holds its state lock.
#pragma once

#include <map>
#include <string>

#include "spool/index/index.h"
#include "spool/spool_options.h"

namespace holdfast {

class Lag {
 public:
  // Both outlive it.
  Lag(const Manifest& tables, const std::map<std::string, LagLimit>& limits) : tables_(tables), limits_(limits) {}

  // The configuration has it, and as an optional one. No other target may lag.
  bool has_limit(TargetNumber target) const { return limit_of(target) != nullptr; }
  // True: the record may wait for it, or does already. Of its `size` bytes counts what a file of it takes on the disk.
  bool wait(TargetNumber target, Sequence sequence, std::uint64_t size);
  // It waits for it no longer.
  void end(TargetNumber target, Sequence sequence);
  // The record has left.
  void forget(Sequence sequence);
  // Of those that wait for it; 0: none does.
  Sequence youngest(TargetNumber target) const;

  LagLimit used(TargetNumber target) const;
  LagLimit limit(TargetNumber target) const;

 private:
  struct Waiting {
    std::map<Sequence, std::uint64_t> files;  // what each takes, or will
    std::uint64_t bytes = 0;
  };
  const LagLimit* limit_of(TargetNumber target) const;

  const Manifest& tables_;
  const std::map<std::string, LagLimit>& limits_;
  std::map<TargetNumber, Waiting> waiting_;
};

}  // namespace holdfast

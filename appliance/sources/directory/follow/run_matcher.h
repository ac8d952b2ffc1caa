// Finds the longest run in a position's history that a rewritten file begins with, one row at a time. Its memory is
// constant, and its progress is in the position, so a match can continue after a restart.
//
// `corrupt` means that the history is damaged. After any other error, a new matcher can continue. Threads: one.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "appliance/sources/directory/follow/position_store.h"

namespace holdfast {

class RunMatcher {
 public:
  // Both outlive it.
  RunMatcher(PositionStore& store, FilePosition& position) : store_(store), position_(position) {}

  // Whether the file's next row extends a known run. If not, the position stops matching.
  Result<bool> is_known(std::uint64_t digest);

 private:
  struct CachedBlock {
    std::uint64_t number = UINT64_MAX;
    std::vector<std::uint64_t> digests;
  };

  // A failure sets error_.
  std::uint64_t at(std::uint64_t index, CachedBlock& cache);
  std::optional<std::uint64_t> find_run_followed_by(std::uint64_t digest);
  bool is_run_repeated_at(std::uint64_t start);
  Result<void> copy_run_to_end();

  PositionStore& store_;
  FilePosition& position_;
  CachedBlock front_, back_;
  std::optional<Error> error_;
};

}  // namespace holdfast

// Finds the end of a burst of intake. The journal has then freed megabytes, which the allocator would keep in an arena
// that deliveries may not use. Returning them during the burst would cost page faults. Pure. Threads: one.
#pragma once

#include <cstdint>
#include <utility>

namespace holdfast {

class BurstDetector {
 public:
  // Call it about once a second, with the spool's counts. True once after each burst.
  bool has_ended(std::uint64_t taken, std::uint64_t in_journal) {
    const std::uint64_t moves = 2 * taken - in_journal;  // into the journal, and out of it
    const bool is_quiet = moves < std::exchange(moves_, moves) + kQuietMoves;
    if (!is_quiet || moves < moves_at_end_ + kBurstMoves) return false;
    moves_at_end_ = moves;
    return true;
  }

 private:
  static constexpr std::uint64_t kQuietMoves = 1000;    // between two calls: a few percent of the full rate
  static constexpr std::uint64_t kBurstMoves = 16'384;  // their records take about 1 MiB

  std::uint64_t moves_ = 0, moves_at_end_ = 0;
};

}  // namespace holdfast

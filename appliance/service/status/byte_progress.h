// The progress of a delivery in bytes, for a backlog in which a count of records says little. Pure.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

#include "appliance/base/json.h"
#include "spool/base/clock.h"

namespace holdfast {

struct ApplianceStatus;

// What the slowest target lacks, including the parts of large files that are still at their source.
struct BytesLeft {
  std::uint64_t bytes = 0;
  std::uint64_t at_source = 0;  // of those
  bool is_large = false;        // part of a file is at its source, or the queued records are large on average
  std::uint64_t of_files = 0;   // the whole size of the large files, with their delivered parts
};

BytesLeft bytes_left(const ApplianceStatus& status);
// From `status --json`. With `only_target`, it is that target's, whether or not it is required.
BytesLeft bytes_left(const Json& status, const std::string& only_target);

class ByteProgress {
 public:
  // Call it regularly. A rise of `left` is new input.
  void note(Nanoseconds now, const BytesLeft& left);

  std::uint64_t done() const { return done_; }
  std::uint64_t total() const { return done_ + left_; }
  // Both are empty until something has been delivered.
  std::optional<double> per_second() const;
  std::optional<Nanoseconds> time_left() const;

 private:
  std::uint64_t done_ = 0, left_ = 0, at_source_ = 0, of_files_ = 0;
  std::uint64_t done_at_input_ = 0;
  Nanoseconds noted_at_{0}, input_at_{0};
  std::deque<std::pair<Nanoseconds, std::uint64_t>> steps_;  // done_, at its latest changes
};

}  // namespace holdfast

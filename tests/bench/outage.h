// A spool on a new disk that fills with small records while its target is down, and is then drained.
//
// Each fill ends with a clean stop, so that all of its records are in files. A failed step aborts the benchmark.
#pragma once

#include <cstdint>
#include <string>

#include "tests/bench/bench_disk.h"
#include "tests/bench/bench_spool.h"

namespace holdfast {

class Outage {
 public:
  // Creates the journal and the reserve. The disk has space for one file per record, whatever `pack` is.
  Outage(const Scale& scale, std::uint64_t records, bool pack);

  // Commits batches at full speed beside a maintenance thread. Returns records a second, including the stop.
  double fill_timed();
  // The same, but maintenance writes nearly all files before the stop.
  void fill_in_burst();
  // Commits one record at a time on a simulated clock. Continues beyond `records` until the next flush, which leaves
  // little for the stop to write.
  void fill_at_rate(unsigned per_second);
  // Delivers everything beside a maintenance thread. Returns records a second, including the synced removal of the
  // names.
  double drain();

  std::uint64_t records() const { return records_; }
  DiskUsage backlog_usage() const;  // everything except the journal and the reserve
  double device_bytes() const;      // written since construction

 private:
  const BenchDisk disk_;
  const std::string spool_, key_file_;
  const bool pack_;
  std::uint64_t records_;
  double written_before_ = 0;
};

// Commits `records` JSON readings in batches.
void put_small_records(BenchSpool& box, std::uint64_t records);

}  // namespace holdfast

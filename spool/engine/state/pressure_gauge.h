// Why the intake must pause: limits that are reached, a disk that is full (INVARIANTS.md, I9). With hysteresis.
// Threads: the spool holds its state lock.
#pragma once

#include <array>
#include <cstdint>

#include "spool/fs/no_room.h"
#include "spool/spool_options.h"
#include "spool/spool_status.h"

namespace holdfast {

// Each finds out for itself: where there is none for a segment there may be some for files.
enum class RoomFor : std::uint8_t {
  commits,
  files,
  large_files,  // records that the journal does not take
  segments,
  what_has_files,  // rows of what was found, the way into quarantine: it may have what the reserve has left
  directories,     // smaller copies of them
  name_counts,     // what the index notes after names were removed
};

class PressureGauge {
 public:
  explicit PressureGauge(const SpoolLimits& limits) : limits_(limits) {}

  struct Used {
    std::uint64_t bytes = 0;
    std::uint64_t records = 0;
    bool reserve_spent = false;
    std::uint64_t file_bytes = 0, quarantine_bytes = 0;  // parts of `bytes`
    std::uint64_t quarantined = 0;
  };
  // What is ours. What is in the journal only may have to go to files, and is counted as if it were there.
  void read(const SpaceInfo& space, const Used& used, const Used& journal, Nanoseconds now);
  // A commit has added to the journal: a limit does not wait for the next reading.
  void note_journal(const Used& journal);
  // Records moved from the journal into files. They must still count for a commit that precedes the next reading.
  void note_flushed(const Used& flushed);
  // There was none, though no limit was reached. Where a commit found that, the intake pauses.
  void note_no_room(RoomFor what, Nanoseconds now);
  bool may_have_room(RoomFor what, Nanoseconds now);  // else it is not worth a try (R75)

  Pressure pressure() const { return pressure_; }
  const SpaceInfo& space() const { return space_; }
  const Used& on_disk() const { return used_; }  // without the records that only the journal has
  std::uint64_t bytes_against_limit() const { return used_.bytes + journal_.bytes + headroom(); }
  // How much would have to be freed for `bytes` more to stay well clear of max_bytes, min_free_bytes and eviction.
  std::uint64_t bytes_missing(std::uint64_t bytes) const;
  bool lacks_bytes() const;                           // whatever frees some is worth its work
  bool can_spare_inodes(std::uint64_t inodes) const;  // likewise, of min_free_inodes
  // The quarantine's first bytes are kept inside the eviction margin, so a spool that is evicting still has space for
  // some refused messages, and they cause no eviction (R162).
  std::uint64_t quarantine_allowance() const;
  bool fits_in_allowance(std::uint64_t quarantine_bytes, std::uint64_t new_bytes) const;
  bool has_backlog() const;  // more than the records in transit
  // While records can be evicted there is no hysteresis, which would cost records or prolong a pause.
  void set_can_evict(bool can_evict) { can_evict_ = can_evict; }

 private:
  NoRoom& no_room(RoomFor what) { return no_room_.at(static_cast<std::size_t>(what)); }
  std::uint64_t headroom() const;
  std::uint64_t missing_with(std::uint64_t bytes, std::uint64_t margins) const;
  void weigh(const Used& journal, double slack);

  const SpoolLimits limits_;
  Pressure pressure_;
  bool can_evict_ = false;
  SpaceInfo space_;
  Used used_;     // beside the journal's
  Used journal_;  // as last weighed
  Used largest_commit_;
  // By RoomFor. The journal frees itself without the disk: commits try again soon.
  std::array<NoRoom, 7> no_room_{NoRoom(std::chrono::seconds(1))};
};

}  // namespace holdfast

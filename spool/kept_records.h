// What a refill asks of the spool, and what it gets: delivered records of a period (INVARIANTS.md, I10). Values.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "spool/due.h"

namespace holdfast {

struct KeptQuery {
  // Records that still wait for it are left out. It also decides which times were corrected.
  TargetNumber target{};
  // When the first site accepted them, since 1970. Both ends are included.
  Nanoseconds since = Nanoseconds::min(), until = Nanoseconds::max();
  Sequence below = UINT64_MAX;  // Spool::next_sequence() when the request was made
  // Whether the present routes give the record to the target. Empty accepts all. It must not call the spool.
  std::function<bool(const DueRecord&)> accepts{};
  bool horizon_is_gap = true;  // otherwise only KeptPage::meets_horizon shows it
};

// The caller may store it. It stays valid across restarts, wherever the records move meanwhile.
struct KeptCursor {
  Sequence after = 0;    // the caller may lower it, to get records again
  bool has_gap = false;  // delivered records of the period may be missing: it met the horizon or a damaged file
  bool operator==(const KeptCursor&) const = default;
};

struct KeptPage {
  // In order of sequence, each once, with the key and the times of its first delivery. They have no `id`.
  std::vector<DueRecord> records;
  bool is_last = false;        // a page before the last may be empty
  bool meets_horizon = false;  // the period reaches back to records that may not be kept
};

// Where the records begin that a target may have confirmed since some time. The default excludes none.
struct DeliveryStart {
  Sequence first = 1;
  Nanoseconds arrived{0};  // since 1970; none of them was committed to this spool before
};

struct KeptCount {
  std::uint64_t records = 0, bytes = 0;  // bytes as in DueRecord
  bool has_gap = false;
};

// The copies of one refill that are in the spool.
struct HeldCopies {
  std::uint64_t waiting = 0, quarantined = 0;
};

}  // namespace holdfast

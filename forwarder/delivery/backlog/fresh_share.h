// Gives new records a share of the link while a backlog drains. Pure.
//
// Records from a boundary on are fresh, and a second cursor reads them. The boundary stays where the last outage ended.
// If fresh records arrive faster than the link carries them, it follows the newest, and the rest join the backlog.
#pragma once

#include <algorithm>
#include <cstdint>
#include <limits>
#include <utility>

#include "spool/due.h"

namespace holdfast {

class FreshShare {
 public:
  // `next` is the sequence that the spool assigns next.
  FreshShare(double share, Sequence next) : share_(share), boundary_(next), seen_(next) {
    cursor_.generation = std::numeric_limits<std::uint64_t>::max();  // only the main cursor is ever rewound
    move_boundary(next);
  }

  bool is_fresh(Sequence sequence) const { return sequence >= boundary_; }
  Sequence boundary() const { return boundary_; }
  DueCursor& cursor() { return cursor_; }

  static constexpr std::size_t kNewestKept = 16;  // records: a few seconds of a slow link

  struct Unsent {  // in the window
    std::size_t old = 0, fresh = 0, fresh_bytes = 0;
    Sequence first = std::numeric_limits<Sequence>::max(), last = 0;  // of the fresh ones
  };
  void count(const DueRecord& record, Unsent& unsent) const {
    ++(is_fresh(record.sequence) ? unsent.fresh : unsent.old);
    if (!is_fresh(record.sequence)) return;
    unsent.fresh_bytes += record.bytes;
    unsent.first = std::min(unsent.first, record.sequence);
    unsent.last = std::max(unsent.last, record.sequence);
  }
  // Call before each read. `most_bytes` is what fresh records may take in the window. `outage`: nothing can be sent.
  void update(Sequence next, const Unsent& unsent, std::size_t most_bytes, bool outage) {
    const Sequence previous = std::exchange(seen_, next);
    const std::uint64_t kept = kNewestKept + std::exchange(sent_, 0);
    if (unsent.fresh > 1) spacing_ = std::max<Sequence>((unsent.last - unsent.first) / (unsent.fresh - 1), 1);
    const bool behind = unsent.fresh > kept || unsent.fresh_bytes >= most_bytes;
    const bool far_behind = unsent.fresh > 0 && (next - unsent.first) / spacing_ > kLongestLag;
    if (unsent.fresh == 0 && (next - previous) / spacing_ <= kept) following_ = false;
    following_ = following_ || outage || (behind && (unsent.old == 0 || far_behind));
    if (outage) move_boundary(previous);
    if (following_ && behind) move_boundary(next - std::min(next, kept * spacing_));
  }

  // Which kind goes next if both are waiting.
  bool is_fresh_next() const { return credit_ >= 0; }
  // Each kind may use what the other leaves, without owing anything for it.
  void sent(bool fresh, std::size_t bytes, bool other_waits) {
    const auto size = static_cast<double>(bytes);
    ++sent_;
    if (fresh && other_waits) credit_ -= (1 - share_) * size;
    if (!fresh) credit_ = other_waits ? credit_ + share_ * size : std::min(credit_ + share_ * size, 0.0);
  }

 private:
  static constexpr Sequence kLongestLag = 4096;  // beyond this, fresh records are a backlog of their own

  void move_boundary(Sequence to) {
    boundary_ = std::max({boundary_, to, Sequence{1}});
    for (Sequence& after : cursor_.after) after = std::max(after, boundary_ - 1);
  }

  double share_;
  Sequence boundary_, seen_;
  Sequence spacing_ = 1;  // sequences per record of this target; other routes use the rest
  DueCursor cursor_;
  bool following_ = false;
  std::uint64_t sent_ = 0;  // records since the last update
  double credit_ = 0;       // bytes that fresh records are owed
};

}  // namespace holdfast

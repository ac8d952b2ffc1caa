// Value types shared by the spool's public API and its storage layers.
#pragma once

#include <cstdint>
#include <map>

#include "crypto/bytes.h"
#include "crypto/digest.h"
#include "spool/record/priority.h"
#include "spool/record/reason.h"

namespace holdfast {

using Sequence = std::uint64_t;
using RefillId = std::uint64_t;  // of a request to send delivered records again; never 0

// Sequences whose files share a directory: its names fill 400 blocks.
inline constexpr Sequence kDirectorySequences = Sequence{1} << 14U;
// The first of those beside it, by which the directory is named.
constexpr Sequence first_in_directory(Sequence sequence) {
  return sequence & ~(kDirectorySequences - 1);
}

enum class TargetNumber : std::uint32_t {};
enum class RouteNumber : std::uint32_t {};

struct RouteTarget {
  TargetNumber target{};
  bool required = true;
  bool operator==(const RouteTarget&) const = default;
};

struct QuarantinedRecord {
  Sequence sequence = 0;
  RecordId id;
  Reason reason = Reason::none;
  TargetNumber target{};  // who rejected it, 0 for none
  RouteNumber route{};
  Priority priority = 0;
  std::uint64_t size = 0;
  std::int64_t accepted_wall_ns = 0;
};

// See Spool::set_memo(). Of two copies, the one with the higher version is newer.
struct Memo {
  std::uint64_t version = 0;
  Bytes content{};
};

// A keyed digest of a site's name, which must not reach the disk as text (I7).
enum class SiteTag : std::uint64_t {};

// The share of copies in the totals of the same names. A copy that is lost is not told apart.
struct CopyTotals {
  std::uint64_t taken = 0, delivered = 0, discarded = 0, evicted = 0;

  void add(const CopyTotals& more) {
    taken += more.taken;
    delivered += more.delivered;
    discarded += more.discarded;
    evicted += more.evicted;
  }
  // In custody or in the quarantine.
  std::uint64_t held() const { return taken > delivered + discarded ? taken - delivered - discarded : 0; }
  bool operator==(const CopyTotals&) const = default;
};

// The accounting (I3): taken = delivered + in custody + quarantined + expired + discarded + lost. These are the sums
// that cannot be looked at.
struct Totals {
  std::uint64_t taken = 0;  // committed by segments that are retired, or found without one
  std::uint64_t delivered = 0;
  std::uint64_t discarded = 0;
  std::uint64_t expired = 0;
  std::uint64_t lost = 0;
  std::map<TargetNumber, std::uint64_t> without{};  // of the delivered: optional targets that have not got them
  std::uint64_t evicted = 0;                        // of the discarded
  CopyTotals copies{};
  bool operator==(const Totals&) const = default;
};

}  // namespace holdfast

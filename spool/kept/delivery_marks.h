// When each target had confirmed which records, in bounded space, and the content of deliveries.state (spool/FORMAT.md,
// "Delivery marks"). A mark that is missing only makes an answer include earlier records. Pure; times are since 1970.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "spool/kept_records.h"

namespace holdfast {

inline constexpr const char* kDeliveryMarksFile = "deliveries.state";

struct DeliveryMark {
  Nanoseconds time{0};
  Sequence waiting = 0;  // no lower sequence waited for the target
  Sequence next = 0;     // no record from this sequence on had been committed
};

class DeliveryMarks {
 public:
  static constexpr std::size_t kMostMarks = 256;  // of a target; they fit into a block
  static constexpr std::size_t kMostRequeues = 16;

  // False if the last mark says the same. Its end is then remembered, and becomes a mark with the next change.
  bool add(TargetNumber target, const DeliveryMark& mark);
  // Whether the last mark still holds, as long as the spool's next sequence is this.
  bool is_drained(TargetNumber target, Sequence next) const;
  // Both return whether an answer has changed.
  bool lower(TargetNumber target, Sequence waiting);
  bool add_requeue(Sequence sequence);
  // The records that were requeued so far have sequences below `next`.
  void end_requeue(Sequence next);

  DeliveryStart since(TargetNumber target, Nanoseconds time) const;

  Bytes encode(const Namer& namer) const;
  // Empty if the bytes are damaged.
  static std::optional<DeliveryMarks> decode(ByteView bytes, const Namer& namer);

 private:
  // Records below `below` may first have had a sequence as low as `first`.
  struct Requeue {
    Sequence first = 0, below = UINT64_MAX;
  };
  struct History {
    std::vector<DeliveryMark> marks;  // in order of time
    Nanoseconds unchanged_until{0};
  };

  std::map<TargetNumber, History> targets_;
  std::vector<Requeue> requeues_;  // oldest first
};

}  // namespace holdfast

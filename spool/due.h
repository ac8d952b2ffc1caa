// What a target is given, and what it says of each: a record that is due and its settlement. Values.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <variant>

#include "crypto/digest.h"
#include "spool/record/envelope.h"
#include "spool/record/priority.h"
#include "spool/record/reason.h"
#include "spool/record/types.h"
#include "spool/record_time.h"

namespace holdfast {

// Where one target's reading stands. A value of the caller's: a fresh one begins at the oldest.
struct DueCursor {
  std::array<Sequence, kPriorities> after{};
  std::uint64_t generation = 0;  // the spool rewinds a cursor of an earlier generation (retarget, what was found again)
};

enum class Drain : std::uint8_t { fifo, priority };

struct DueRecord {
  Sequence sequence = 0;
  // The id, or the spool's Namer that derives it from `key`. A pack stores no ids, and most deliveries need none.
  std::variant<RecordId, const Namer*> id_source;
  Priority priority = 0;
  std::string key;  // canonical
  Envelope envelope;
  std::int64_t accepted_wall_ns = 0;
  bool clock_trusted = false;
  bool surely_unsent = false;  // taken in this life and handed out for this target for the first time
  std::size_t bytes = 0;       // what it costs in a window
  // The site that accepted it, if the device has been renamed since. The spool owns the string.
  const std::string* former_site = nullptr;
  RunTime accepted_in{};  // the times above are as the frame has them, until a Timekeeper corrects them
  bool has_one_json_form = false;  // no release before 0.4.0 can have sent it; set by a Timekeeper
  bool has_query_lane = false;     // set by a forwarder for a request with a query, unless it keeps its order
  RefillId refill = 0;             // not 0 for a copy (Spool::copy_route), whose `key` is that of its first delivery
  std::optional<Priority> copied_priority{};  // of that delivery
  std::string shared_order{};                 // set by a forwarder if the record keeps its order with other subjects

  // With keep_order, records with the same value go in order. No subject equals a `shared_order`.
  const std::string& order_subject() const { return shared_order.empty() ? envelope.subject : shared_order; }

  // Needs the spool to be open.
  RecordId id() const {
    const auto* namer = std::get_if<const Namer*>(&id_source);
    return namer != nullptr ? (*namer)->record_id(key) : std::get<RecordId>(id_source);
  }

  // Targets send only what these return. `sequence` and the times above are this spool's, for scheduling and ages.
  bool from_other_device() const { return envelope.provenance.has_value(); }
  Priority first_priority() const { return copied_priority.value_or(priority); }
  Acceptance first_accepted() const {
    return envelope.provenance ? envelope.provenance->accepted : Acceptance{sequence, accepted_wall_ns, clock_trusted};
  }
  // The site that first accepted it. `configured` is this appliance's.
  const std::string& site(const std::string& configured) const {
    if (envelope.provenance) return envelope.provenance->site;
    return former_site == nullptr ? configured : *former_site;
  }
};

enum class Fate : std::uint8_t { delivered, duplicate, duplicate_unexpected, rejected };

struct Settlement {
  Sequence sequence = 0;
  Fate fate = Fate::delivered;
  Reason reason = Reason::none;  // rejected: why
  std::string words;             // rejected: the target's own, at most 1 KiB is kept, sealed
};

}  // namespace holdfast

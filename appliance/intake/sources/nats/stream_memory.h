// What is remembered of a stream and its consumer, and told of them, as functions: of the spool, or of a
// test.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "spool/arrival.h"
#include "spool/base/result.h"
#include "spool/record/identity.h"

namespace holdfast {

// Where a consumer began, when it was first pulled from; and of which stream: one that is made again has the same name.
struct Beginning {
  std::uint64_t sequence = 0;
  std::int64_t stream_created_ns = 0;
};

struct StreamMemory {
  // Spool::last_committed, first_committed, note_stream.
  std::function<Result<std::vector<StreamPosition>>(std::uint64_t at_or_below)> last_committed;
  std::function<Result<std::optional<std::uint64_t>>()> first_committed;
  std::function<void(const StreamFloor&)> note;
  // Of this consumer, over all lives; what could not be noted is noted by the next.
  std::function<Result<std::vector<Beginning>>()> beginnings;
  std::function<void(const Beginning&)> note_beginning;
  // Whether the consumer has had a name that is unique to a site. Needed only with NatsSourceOptions::site.
  std::function<Result<bool>()> has_unique_name;
  std::function<void()> note_unique_name;
};

}  // namespace holdfast

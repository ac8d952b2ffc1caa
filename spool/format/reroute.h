// A change that an operator made to the route of queued records, and the file that lists these changes
// (spool/FORMAT.md, "Reroutes"). Pure.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "spool/format/route.h"

namespace holdfast {

struct Reroute {
  TargetNumber from{};
  TargetNumber to{};             // 0: no target replaces it
  Sequence first = 0, last = 0;  // the records that it applies to
  bool operator==(const Reroute&) const = default;
};

// Bounds the file, and the work for each record in an index rebuild. A command usually needs one entry.
inline constexpr std::size_t kMaxReroutes = 4096;
inline constexpr std::size_t kMaxRerouteFileBytes = 4 + kMaxReroutes * 24 + sizeof(Mac);

// `to` replaces `from`, required or not. Without `to`, `from` is removed; if it was the last required target, the
// others become required, or the record could never leave (R23). Empty if `from` was the only target.
Route replace_target(const Route& route, TargetNumber from, TargetNumber to);

// The route that the record has after all of these changes. `original` if the manifest has no such route.
RouteNumber current_route(const Manifest& manifest, std::span<const Reroute> reroutes, Sequence sequence,
                          RouteNumber original);

Bytes encode_reroutes(std::span<const Reroute> reroutes, const Namer& namer);
// Empty if the bytes are corrupt or belong to another spool.
std::optional<std::vector<Reroute>> decode_reroutes(ByteView bytes, const Namer& namer);

}  // namespace holdfast

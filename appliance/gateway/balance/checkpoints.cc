#include "appliance/gateway/balance/checkpoints.h"

#include <algorithm>

namespace holdfast {
namespace {

// A position is a time, so that it also orders the checkpoints of gateways that share a view.
constexpr Nanoseconds kCheckpointTick = std::chrono::milliseconds(100);
constexpr std::uint64_t kLastCheckpoint = INT64_MAX / 2 / kCheckpointTick.count();

template <typename Test>
bool any_checkpoint(KnownHubs hubs, const Test& test) {
  return std::ranges::any_of(hubs, [&](const HubEntry& hub) { return !hub.marks.empty() && test(hub.marks.front()); });
}

}  // namespace

std::uint64_t run_id(const HubMark& checkpoint) {
  return std::uint64_t{checkpoint.hub} << 16 | checkpoint.run;
}

bool has_checkpoint(KnownHubs hubs, std::uint64_t run, std::uint64_t position) {
  return any_checkpoint(hubs, [&](const HubMark& known) { return run_id(known) == run && known.position >= position; });
}

bool has_any_checkpoint(KnownHubs hubs) {
  return any_checkpoint(hubs, [](const HubMark&) { return true; });
}

bool is_lost_checkpoint(const HubMark& checkpoint, KnownHubs hubs) {
  const auto precedes = [&](const HubMark& known) {
    return known.hub == checkpoint.hub && known.position < checkpoint.position;
  };
  return !has_checkpoint(hubs, run_id(checkpoint), checkpoint.position) && any_checkpoint(hubs, precedes);
}

HubEntry CheckpointRun::begin(KnownHubs hubs, Nanoseconds wall, Nanoseconds now) {
  HubMark mark = latest_.value_or(HubMark{id_, static_cast<std::uint16_t>(id_), HubMark::kFirstCheckpoint});
  for (const HubEntry& hub : hubs) {
    if (hub.marks.empty()) continue;
    if (!latest_) mark.hub = hub.marks.front().hub;
    mark.position = std::max(mark.position, hub.marks.front().position);
  }
  const auto ticks = static_cast<std::uint64_t>(std::max(wall, Nanoseconds(0)) / kCheckpointTick);
  mark.position = std::min(std::max(mark.position + 1, ticks), kLastCheckpoint);
  latest_ = mark;
  // The checkpoint that only names a new view must not delay that of the first receipt.
  began_at_ = now - (has_any_checkpoint(hubs) || stored_ ? Nanoseconds(0) : kEvery);
  // The store drops the entries with the earliest times, which must be those with the lowest positions.
  return {.hub = id_, .at = static_cast<std::int64_t>(mark.position) * kCheckpointTick, .marks = {mark}};
}

Nanoseconds CheckpointRun::wait(Nanoseconds now) const {
  if (!began_at_ || !is_pending() || (given_at_ && now - *given_at_ < kEvery)) return Nanoseconds(0);
  return std::max(*began_at_ + kLongestWait - now, Nanoseconds(0));
}

std::optional<HubMark> CheckpointRun::give(Nanoseconds now) {
  given_at_ = now;
  return stored_;
}

}  // namespace holdfast

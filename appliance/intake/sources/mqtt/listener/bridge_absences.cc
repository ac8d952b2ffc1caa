#include "appliance/intake/sources/mqtt/listener/bridge_absences.h"

#include <algorithm>
#include <ranges>
#include <utility>

namespace holdfast {
namespace {

constexpr std::size_t kMostAbsentBridges = 4096;
constexpr Nanoseconds kBridgePresenceStep = std::chrono::seconds(1);  // so that most messages cost one lookup

}  // namespace

BridgeAbsences::BridgeAbsences(std::string state_dir, const std::string& source_id)
    : saved_(std::move(state_dir), source_id), at_start_(saved_.since()) {}

Nanoseconds BridgeAbsences::since(std::uint64_t client) const {
  const auto found = caught_up_at_.find(client);
  return found == caught_up_at_.end() ? at_start_ : found->second;
}

void BridgeAbsences::note_caught_up(std::uint64_t client, Nanoseconds now) {
  if (now < kEarliestTrueTime || std::chrono::abs(now - since(client)) < kBridgePresenceStep) return;
  if (caught_up_at_.size() >= kMostAbsentBridges) caught_up_at_.clear();
  caught_up_at_[client] = now;
  saved_.note_alive(std::ranges::min(std::views::values(caught_up_at_)));
  saved_.note_settled(messages_);
}

}  // namespace holdfast

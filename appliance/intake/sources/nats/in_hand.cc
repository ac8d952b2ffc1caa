#include "appliance/intake/sources/nats/in_hand.h"

#include <algorithm>

namespace holdfast {

void InHand::add(std::uint64_t sequence, std::string reply, Moment now) {
  messages_[sequence] = {std::move(reply), now, now};
}

std::vector<std::uint64_t> InHand::sequences() const {
  std::vector<std::uint64_t> all;
  all.reserve(messages_.size());
  for (const auto& [sequence, message] : messages_) all.push_back(sequence);
  return all;
}

std::size_t InHand::count_since(Moment moment) const {
  const auto was_here = [&](const auto& one) { return one.second.came_at <= moment; };
  return static_cast<std::size_t>(std::ranges::count_if(messages_, was_here));
}

std::size_t InHand::count_through(std::uint64_t sequence) const {
  const auto is_included = [&](const auto& one) { return one.first <= sequence; };
  return static_cast<std::size_t>(std::ranges::count_if(messages_, is_included));
}

std::vector<std::string> InHand::due(Nanoseconds age, Moment now) {
  std::vector<std::string> replies;
  for (auto& [sequence, message] : messages_) {
    if (now - message.told_at < age) continue;
    replies.push_back(message.reply);
    message.told_at = now;
  }
  return replies;
}

}  // namespace holdfast

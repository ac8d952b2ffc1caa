// What a device that takes messages from the hub adds to a health report (FORMAT.md, "Messages from the hub"). Values.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>
#include <vector>

#include "crypto/key_pair.h"

namespace holdfast {

inline constexpr std::size_t kMostMessagesInReply = 64;
inline constexpr std::size_t kMostRequestedBytes = std::size_t{1} << 20;

// Short enough for a report to name all messages of a reply. A key has 64 random bits.
using MessageDigest = std::array<std::uint8_t, 6>;

inline MessageDigest message_digest(std::string_view key) {
  MessageDigest digest{};
  std::copy_n(short_digest(as_bytes(key)).begin(), digest.size(), digest.begin());
  return digest;
}

struct MessageReceipt {
  std::vector<MessageDigest> received{}, refused{};  // together at most kMostMessagesInReply

  bool empty() const { return received.empty() && refused.empty(); }
  bool operator==(const MessageReceipt&) const = default;
};

struct DownlinkRequest {
  std::size_t bytes = 0;  // that the device can take now
  MessageReceipt receipt{};

  bool operator==(const DownlinkRequest&) const = default;
};

}  // namespace holdfast

// Counts the PUBLISH packets at QoS 0 that begin in one connection's input. It follows only the packets' lengths and
// keeps no bytes, so it can also count input that will never be decoded. Pure.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace holdfast {

class Qos0Scanner {
 public:
  // `input` continues that of the last call. Nothing is counted after an invalid length.
  std::uint64_t scan(std::string_view input) {
    std::uint64_t found = 0;
    while (!input.empty() && length_bytes_ < kMaxLengthBytes) {
      if (!in_length_ && remaining_ > 0) {
        const std::size_t skipped = std::min(remaining_, input.size());
        input.remove_prefix(skipped);
        remaining_ -= skipped;
        continue;
      }
      const std::size_t byte = static_cast<unsigned char>(input.front());
      input.remove_prefix(1);
      if (in_length_) {
        remaining_ |= (byte & 0x7fU) << (7U * length_bytes_);
        in_length_ = byte >= 0x80U;
        length_bytes_ = in_length_ ? length_bytes_ + 1 : 0;
      } else {
        if ((byte & kTypeAndQosBits) == kPublishAtQos0) ++found;
        in_length_ = true;
      }
    }
    return found;
  }

 private:
  static constexpr std::size_t kMaxLengthBytes = 4, kTypeAndQosBits = 0xf6, kPublishAtQos0 = 0x30;

  bool in_length_ = false;
  std::size_t length_bytes_ = 0;
  std::size_t remaining_ = 0;  // of the packet's body
};

}  // namespace holdfast

// The numbers and strings of packs, bundles and receipts (forwarder/bundle/FORMAT.md, "Notation"). Pure.
#pragma once

#include <cstdint>
#include <string_view>
#include <utility>

#include "crypto/bytes.h"

namespace holdfast {

class VarintWriter {
 public:
  void number(std::uint64_t value) {
    for (; value >= 0x80; value >>= 7) bytes_.push_back(static_cast<std::uint8_t>(value | 0x80));
    bytes_.push_back(static_cast<std::uint8_t>(value));
  }
  // Writes `value - previous`, modulo 2^64, and then sets `previous`.
  void delta(std::uint64_t value, std::uint64_t& previous) {
    const std::uint64_t difference = value - previous;
    number((difference << 1) ^ (0 - (difference >> 63)));
    previous = value;
  }
  void raw(ByteView bytes) { bytes_.insert(bytes_.end(), bytes.begin(), bytes.end()); }
  void text(std::string_view text) {
    number(text.size());
    raw(as_bytes(text));
  }

  const Bytes& bytes() const { return bytes_; }
  // Keeps the memory.
  void clear() { bytes_.clear(); }

 private:
  Bytes bytes_;
};

// After a failure it returns zeros and empty views, and good() is false. Views point into the input.
class VarintReader {
 public:
  explicit VarintReader(ByteView in = {}) : rest_(in) {}

  std::uint64_t number(std::uint64_t most = UINT64_MAX) {
    if (rest_.empty() || rest_.front() >= 0x80 || rest_.front() > most) return number_of_any_size(most);
    return std::exchange(rest_, rest_.subspan(1)).front();
  }
  std::size_t size(std::size_t most) { return static_cast<std::size_t>(number(most)); }
  // Adds the next delta to `previous`, and returns the sum.
  std::uint64_t delta(std::uint64_t& previous) {
    const std::uint64_t folded = number();
    return previous += (folded >> 1) ^ (0 - (folded & 1));
  }
  ByteView raw(std::size_t count) {
    if (count > rest_.size()) fail();
    const ByteView taken = rest_.first(good_ ? count : 0);
    rest_ = rest_.subspan(taken.size());
    return taken;
  }
  std::string_view text(std::size_t most = SIZE_MAX) { return as_text(raw(size(most))); }

  void fail() {
    good_ = false;
    rest_ = {};
  }
  bool good() const { return good_; }
  bool done() const { return good_ && rest_.empty(); }

 private:
  std::uint64_t number_of_any_size(std::uint64_t most) {
    std::uint64_t value = 0;
    for (unsigned shift = 0; shift < 64 && !rest_.empty(); shift += 7) {
      const std::uint64_t byte = rest_.front();
      rest_ = rest_.subspan(1);
      value |= (byte & 0x7f) << shift;
      if (byte >= 0x80) continue;
      if (value <= most && (shift < 63 || byte <= 1)) return value;
      break;
    }
    fail();
    return 0;
  }

  ByteView rest_;
  bool good_ = true;
};

}  // namespace holdfast

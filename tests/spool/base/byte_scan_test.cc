#include "spool/base/byte_scan.h"

#include <gtest/gtest.h>

#include <string>

namespace holdfast {
namespace {

TEST(ByteScan, FindsAByteAtEveryPosition_AndNoneOutsideTheText) {
  const auto is_high = [](std::uint8_t byte) { return byte >= 0x80; };
  for (std::size_t size = 0; size <= 50; ++size) {
    for (std::size_t at = 0; at < size + 2; ++at) {
      std::string padded(size + 2, 'a');
      padded[at] = '\xff';
      EXPECT_EQ(any_byte(std::string_view(padded).substr(1, size), is_high), at >= 1 && at <= size)
          << size << ' ' << at;
    }
  }
}

}  // namespace
}  // namespace holdfast

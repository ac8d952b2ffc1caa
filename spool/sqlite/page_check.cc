#include "spool/sqlite/page_check.h"

#include "crypto/digest.h"

namespace holdfast {

namespace {

constexpr std::size_t kNumberAt = kPageBytes - 8;
constexpr std::size_t kSumAt = kPageBytes - 4;

}  // namespace

void seal_page(std::uint32_t number, std::span<std::uint8_t, kPageBytes> page) {
  store_le(&page[kNumberAt], number);
  store_le(&page[kSumAt], crc32c(page.first(kSumAt)));
}

bool page_is_sound(std::uint32_t number, std::span<const std::uint8_t, kPageBytes> page) {
  ByteReader end(page.subspan(kNumberAt));
  return end.u32() == number && end.u32() == crc32c(page.first(kSumAt));
}

}  // namespace holdfast

#include "spool/journal/segment_image.h"

#include <algorithm>
#include <cstdlib>

#include "spool/journal/batch.h"

namespace holdfast {
namespace {

constexpr std::size_t kFewUnreadable = 256;     // of one segment: a mebibyte
constexpr std::size_t kTogether = 16 * kBlock;  // read at once, or not at all, where more are

}  // namespace

void SegmentImage::Free::operator()(std::uint8_t* freed) const {
  std::free(freed);
}

SegmentImage::SegmentImage(std::size_t size)
    : memory(static_cast<std::uint8_t*>(std::aligned_alloc(kDirectAlignment, size))), bytes(memory.get(), size) {
  CHECK(memory != nullptr);
}

Result<std::size_t> read_around_bad_blocks(File& file, std::uint64_t offset, std::span<std::uint8_t> out,
                                           UnreadableBlocks& unreadable) {
  auto together = file.read_at(offset, out);
  if (together || together.error().kind != ErrorKind::corrupt) return together;
  for (std::size_t at = 0; at < out.size();) {
    const std::size_t unit = unreadable.size() < kFewUnreadable ? kBlock : kTogether;
    const std::size_t to_unit_end = unit - static_cast<std::size_t>((offset + at) % unit);
    const auto some = out.subspan(at, std::min(to_unit_end, out.size() - at));
    const auto got = file.read_at(offset + at, some);
    if (!got && got.error().kind != ErrorKind::corrupt) return got;
    if (got && *got < some.size()) return at + *got;
    if (!got) std::ranges::fill(some, std::uint8_t{0});
    for (std::size_t bad = 0; !got && bad < some.size(); bad += kBlock)
      unreadable.insert(static_cast<std::size_t>(offset) + at + bad);
    at += some.size();
  }
  return out.size();
}

bool is_much(const UnreadableBlocks& unreadable, std::uint64_t segment_bytes) {
  return unreadable.size() > std::min<std::uint64_t>(kFewUnreadable, segment_bytes / kBlock / 2);
}

}  // namespace holdfast

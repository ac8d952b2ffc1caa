#include "spool/fs/overlay_content.h"

#include <algorithm>

namespace holdfast {
namespace {

std::size_t offset_in_block(std::uint64_t offset) {
  return static_cast<std::size_t>(offset % BlockStore::kBlockSize);
}

// How many of `wanted` bytes from `offset` lie before `end`.
std::size_t bytes_before(std::uint64_t end, std::uint64_t offset, std::size_t wanted) {
  return static_cast<std::size_t>(std::min<std::uint64_t>(wanted, end - std::min(end, offset)));
}

}  // namespace

OverlayContent::~OverlayContent() {
  for (const auto& [offset, id] : blocks_) store_.release(id);
}

std::uint64_t OverlayContent::size() const {
  const std::lock_guard lock(mutex_);
  return size_;
}

Result<void> OverlayContent::read_unchanged(File* lower, std::uint64_t offset, std::span<std::uint8_t> out) const {
  const std::size_t wanted = bytes_before(origin_bytes_, offset, out.size());
  const auto count = wanted == 0 ? Result<std::size_t>(0) : lower->read_at(offset, out.first(wanted));
  if (!count) return count.error();
  std::ranges::fill(out.subspan(*count), std::uint8_t{0});
  return {};
}

Result<std::size_t> OverlayContent::read_at(File* lower, std::uint64_t offset, std::span<std::uint8_t> out) {
  const std::lock_guard lock(mutex_);
  const std::size_t total = bytes_before(size_, offset, out.size());
  for (out = out.first(total); !out.empty();) {
    const std::size_t skipped = offset_in_block(offset);
    const auto next = blocks_.lower_bound(offset - skipped);
    std::size_t count = bytes_before(next == blocks_.end() ? size_ : next->first, offset, out.size());
    if (count > 0) {
      HOLDFAST_TRY(read_unchanged(lower, offset, out.first(count)));
    } else {
      BlockStore::Block block{};
      HOLDFAST_TRY(store_.read(next->second, block));
      count = std::min(out.size(), block.size() - skipped);
      std::ranges::copy(std::span(block).subspan(skipped, count), out.begin());
    }
    offset += count;
    out = out.subspan(count);
  }
  return total;
}

Result<void> OverlayContent::write_at(File* lower, std::uint64_t offset, ByteView bytes) {
  const std::lock_guard lock(mutex_);
  while (!bytes.empty()) {
    BlockStore::Block block{};
    const std::size_t skipped = offset_in_block(offset);
    const std::size_t count = std::min(bytes.size(), block.size() - skipped);
    const std::uint64_t start = offset - skipped;
    const auto stored = blocks_.find(start);
    if (count < block.size())
      HOLDFAST_TRY(stored == blocks_.end() ? read_unchanged(lower, start, block) : store_.read(stored->second, block));
    std::ranges::copy(bytes.first(count), std::span(block).subspan(skipped).begin());
    if (stored == blocks_.end()) {
      const auto id = store_.add(block);
      if (!id) return id.error();
      blocks_.emplace(start, *id);
    } else {
      HOLDFAST_TRY(store_.write(stored->second, block));
    }
    offset += count;
    size_ = std::max(size_, offset);
    bytes = bytes.subspan(count);
  }
  return {};
}

Result<void> OverlayContent::truncate(std::uint64_t size) {
  const std::lock_guard lock(mutex_);
  const std::size_t kept = offset_in_block(size);
  if (const auto last = blocks_.find(size - kept); kept > 0 && last != blocks_.end()) {
    BlockStore::Block block{};
    HOLDFAST_TRY(store_.read(last->second, block));
    std::ranges::fill(std::span(block).subspan(kept), std::uint8_t{0});
    HOLDFAST_TRY(store_.write(last->second, block));
  }
  for (auto block = blocks_.lower_bound(size); block != blocks_.end(); block = blocks_.erase(block))
    store_.release(block->second);
  origin_bytes_ = std::min(origin_bytes_, size);
  size_ = size;
  return {};
}

}  // namespace holdfast

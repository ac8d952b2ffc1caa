#include "appliance/intake/sources/directory/follow/known_rows.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::uint64_t kMostLoadedDigests = 4'000'000;  // 48 MB

}  // namespace

Result<std::uint64_t> KnownRows::digest_at(const PositionStore& store, const FilePosition& position,
                                           std::uint64_t index) {
  const std::uint64_t block = index / kDigestsInBlock;
  if (block >= position.blocks)
    return position.recent[static_cast<std::size_t>(index - position.blocks * kDigestsInBlock)];
  if (block_number_ != block) {
    auto digests = store.read_block(position, block);
    if (!digests) return digests.error();
    block_ = *std::move(digests);
    block_number_ = block;
  }
  return block_[static_cast<std::size_t>(index % kDigestsInBlock)];
}

Result<bool> KnownRows::extend_beginning(PositionStore& store, FilePosition& position, std::uint64_t digest) {
  const std::uint64_t end = position.history_end();
  if (position.run_start + position.run_length == end) return false;
  const auto next = digest_at(store, position, position.run_start + position.run_length);
  if (!next) return next.error();
  if (*next == digest) {
    ++position.run_length;
    return true;
  }
  for (std::uint64_t n = 0; n < position.run_length; ++n) {  // F5
    HOLDFAST_TRY(store.limit_recent(position));
    const auto copied = digest_at(store, position, position.run_start + n);
    if (!copied) return copied.error();
    position.recent.push_back(*copied);
  }
  position.run_start = end;
  return false;
}

std::size_t KnownRows::slot_of(std::uint64_t digest) const {
  auto slot = static_cast<std::size_t>(digest % digests_.size());
  while (digests_[slot] != 0 && digests_[slot] != digest) slot = slot + 1 == digests_.size() ? 0 : slot + 1;
  return slot;
}

Result<void> KnownRows::load(const PositionStore& store, const FilePosition& position) {
  if (is_loaded()) return {};
  auto filled = fill(store, position);
  if (!filled) *this = {};
  return filled;
}

// Each rewrite repeats the rows that it keeps in the history. So only the former content tells the number of copies.
Result<void> KnownRows::fill(const PositionStore& store, const FilePosition& position) {
  const std::uint64_t end = std::max(position.former_end, position.first);
  const std::uint64_t count = std::min(end - position.first, kMostLoadedDigests);
  digests_.resize(static_cast<std::size_t>(count + count / 3 + 1));
  copies_.resize(digests_.size());
  is_former_.resize(digests_.size());
  for (std::uint64_t index = end - count; index < end; ++index) {
    const auto digest = digest_at(store, position, index);
    if (!digest) return digest.error();
    if (*digest == 0) continue;
    const std::size_t slot = slot_of(*digest);
    digests_[slot] = *digest;
    if (is_former_[slot]) has_equal_rows_ = true;
    copies_[slot] = static_cast<std::uint8_t>(is_former_[slot] ? std::min(copies_[slot] + 1, UINT8_MAX) : 1);
    if (index < position.former_start) continue;
    is_former_[slot] = true;
    ++unmatched_former_;
  }
  for (std::uint64_t n = 0; n < position.run_length; ++n) {
    const auto digest = digest_at(store, position, position.run_start + n);
    if (!digest) return digest.error();
    match(*digest);
  }
  return {};
}

void KnownRows::match(std::uint64_t digest) {
  const std::size_t slot = slot_of(digest);
  if (copies_[slot] == 0) return;
  --copies_[slot];
  if (is_former_[slot]) --unmatched_former_;
}

}  // namespace holdfast

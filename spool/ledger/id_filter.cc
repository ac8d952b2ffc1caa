#include "spool/ledger/id_filter.h"

#include <cstring>

namespace holdfast {

namespace {

constexpr std::size_t kBlockBits = 512;
constexpr int kProbes = 7;  // of 9 bits each, out of the first 64 bits of the id
constexpr int kProbeBits = 9;

}  // namespace

IdFilter::IdFilter(std::size_t keys)
    : blocks_(static_cast<std::size_t>(1 + std::uint64_t{keys} * kFilterBits / kBlockBits)) {}

std::optional<IdFilter> IdFilter::from_bytes(ByteView bytes) {
  if (bytes.empty() || bytes.size() % sizeof(Block) != 0) return std::nullopt;
  IdFilter filter;
  filter.blocks_.resize(bytes.size() / sizeof(Block));
  std::memcpy(filter.blocks_.data(), bytes.data(), bytes.size());
  return filter;
}

// The last 32 bits choose the block, the first 64 the bits in it.
std::size_t IdFilter::block_of(const IdPrefix& id) const {
  return static_cast<std::size_t>((std::uint64_t{load_le<std::uint32_t>(id.data() + 8)} * blocks_.size()) >> 32);
}

void IdFilter::add(const IdPrefix& id) {
  Block& block = blocks_[block_of(id)];
  std::uint64_t probes = load_le<std::uint64_t>(id.data());
  for (int i = 0; i < kProbes; ++i, probes >>= kProbeBits) {
    block.bits[(probes >> 3) & 63] |= static_cast<std::uint8_t>(1U << (probes & 7));
  }
}

bool IdFilter::maybe(const IdPrefix& id) const {
  if (blocks_.empty()) return false;
  const Block& block = blocks_[block_of(id)];
  std::uint64_t probes = load_le<std::uint64_t>(id.data());
  unsigned all = 1;  // no early end: that branch would be a toss-up
  for (int i = 0; i < kProbes; ++i, probes >>= kProbeBits)
    all &= unsigned{block.bits[(probes >> 3) & 63]} >> (probes & 7);
  return all != 0;
}

ByteView IdFilter::bytes() const {
  return {reinterpret_cast<const std::uint8_t*>(blocks_.data()), blocks_.size() * sizeof(Block)};
}

}  // namespace holdfast

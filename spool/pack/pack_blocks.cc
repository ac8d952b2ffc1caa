#include "spool/pack/pack_blocks.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>
#include <vector>

namespace holdfast {
namespace {

constexpr std::string_view kBlockMagicAndVersion = "HFP1\x01";
constexpr std::size_t kBlockNumberAt = 5, kDataBlocksAt = 6, kParityBlocksAt = 7, kPackIdAt = 8, kBlockMacAt = 16;

using PackBlock = std::array<std::uint8_t, kPackBlockSize>;
using BlockSpan = std::span<std::uint8_t, kPackBlockSize>;
using BlockSet = std::bitset<kMaxPackBlocks>;

// What every block says about its pack.
struct PackShape {
  std::uint64_t id = 0;
  std::size_t data = 0, parity = 0;

  std::size_t blocks() const { return data + parity; }
  bool is_valid() const {
    const bool has_parity = data == 1 ? parity <= kPackStripes : parity == kPackStripes;
    return id != 0 && data > 0 && has_parity && blocks() <= kMaxPackBlocks;
  }
  bool operator==(const PackShape&) const = default;
};

BlockSpan block_at(Bytes& pack, std::size_t number) {
  return std::span(pack).subspan(number * kPackBlockSize).first<kPackBlockSize>();
}

void xor_content(BlockSpan into, BlockSpan from) {
  using Word = std::uint64_t;
  for (std::size_t at = kPackBlockHeaderSize; at < kPackBlockSize; at += sizeof(Word))
    store_le(into.data() + at, load_le<Word>(into.data() + at) ^ load_le<Word>(from.data() + at));
}

// The XOR of the contents in that block's stripe. It is zero if they are intact.
PackBlock stripe_sum(Bytes& pack, std::size_t number) {
  PackBlock sum{};
  for (std::size_t n = number % kPackStripes; n < pack.size() / kPackBlockSize; n += kPackStripes)
    xor_content(sum, block_at(pack, n));
  return sum;
}

// Gives the block the content with which its stripe XORs to zero.
void complete_stripe(Bytes& pack, std::size_t number) {
  PackBlock sum = stripe_sum(pack, number);
  xor_content(block_at(pack, number), sum);
}

void write_block_header(BlockSpan block, std::size_t number, const PackShape& shape, const Namer& namer) {
  std::ranges::copy(as_bytes(kBlockMagicAndVersion), block.begin());
  block[kBlockNumberAt] = static_cast<std::uint8_t>(number);
  block[kDataBlocksAt] = static_cast<std::uint8_t>(shape.data);
  block[kParityBlocksAt] = static_cast<std::uint8_t>(shape.parity);
  store_le(&block[kPackIdAt], shape.id);
  std::fill_n(&block[kBlockMacAt], sizeof(Mac), std::uint8_t{0});
  std::ranges::copy(namer.block_mac(block).bytes, &block[kBlockMacAt]);
}

PackBlock copy_of_block(BlockSpan block) {
  PackBlock copy;
  std::ranges::copy(block, copy.begin());
  return copy;
}

PackShape claimed_shape(BlockSpan block) {
  return {load_le<std::uint64_t>(&block[kPackIdAt]), block[kDataBlocksAt], block[kParityBlocksAt]};
}

std::optional<PackShape> authentic_shape(BlockSpan block, std::size_t number, const Namer& namer) {
  const PackShape shape = claimed_shape(block);
  if (!as_text(block).starts_with(kBlockMagicAndVersion) || !shape.is_valid()) return std::nullopt;
  if (block[kBlockNumberAt] != number || number >= shape.blocks()) return std::nullopt;
  PackBlock without_mac = copy_of_block(block);
  Mac stored;
  std::swap_ranges(stored.bytes.begin(), stored.bytes.end(), &without_mac[kBlockMacAt]);
  return same_mac(stored, namer.block_mac(without_mac)) ? std::optional(shape) : std::nullopt;
}

// Blocks that cannot be read become zeros.
Result<void> read_pack_blocks(File& file, std::size_t first, std::span<std::uint8_t> out) {
  const auto read = file.read_at(std::uint64_t{first} * kPackBlockSize, out);
  if (read) return {};
  if (read.error().kind != ErrorKind::corrupt) return read.error();
  std::ranges::fill(out, std::uint8_t{0});
  if (out.size() == kPackBlockSize) return {};
  for (std::size_t n = 0; n < out.size() / kPackBlockSize; ++n)
    HOLDFAST_TRY(read_pack_blocks(file, first + n, out.subspan(n * kPackBlockSize, kPackBlockSize)));
  return {};
}

Result<std::size_t> count_pack_blocks(File& file) {
  const auto size = file.size();
  if (!size) return size.error();
  return static_cast<std::size_t>(std::min<std::uint64_t>(allocated(*size) / kPackBlockSize, kMaxPackBlocks));
}

// A misdirected write can leave authentic blocks of another pack in the file.
std::optional<PackShape> likeliest_shape(const std::vector<std::optional<PackShape>>& shapes,
                                         std::optional<std::uint64_t> pack_id) {
  std::optional<PackShape> best;
  std::pair<bool, std::ptrdiff_t> best_rank{false, 0};
  for (const auto& shape : shapes) {
    if (!shape || shape == best || (pack_id && shape->id != *pack_id)) continue;
    const std::pair rank{shape->blocks() == shapes.size(), std::count(shapes.begin(), shapes.end(), shape)};
    if (rank <= best_rank) continue;
    best = shape;
    best_rank = rank;
  }
  return best;
}

// Repairs the end of block `number` and the start of the next block in its stripe, if those parts do not overlap.
// A candidate is right if what it leaves unchanged of both blocks covers a whole block, and so 16 bytes of MAC.
bool repair_unaligned_run(Bytes& pack, std::size_t number, const PackShape& shape, const Namer& namer) {
  const BlockSpan first = block_at(pack, number), last = block_at(pack, number + kPackStripes);
  // Each byte of the header survives such damage in one of the two blocks.
  if (claimed_shape(first).data != shape.data && claimed_shape(last).data != shape.data) return false;
  PackBlock errors = stripe_sum(pack, number), new_first = copy_of_block(first), new_last = copy_of_block(last);
  const auto matches = [&] {
    write_block_header(new_first, number, shape, namer);
    write_block_header(new_last, number + kPackStripes, shape, namer);
    const auto kept = std::mismatch(first.begin(), first.end(), new_first.begin()).first - first.begin();
    return std::equal(last.begin() + kept, last.end(), new_last.begin() + kept);
  };
  // Attribute all errors to the first block, and then move them to the last, one by one.
  xor_content(new_first, errors);
  for (std::size_t at = kPackBlockHeaderSize; !matches(); ++at) {
    while (at < kPackBlockSize && errors[at] == 0) ++at;
    if (at == kPackBlockSize) return false;
    new_first[at] ^= errors[at];
    new_last[at] ^= errors[at];
  }
  std::ranges::copy(new_first, first.begin());
  std::ranges::copy(new_last, last.begin());
  return true;
}

// An unaligned run can touch every block of a pack that has five copies of one. Its id then begins in the first block
// and ends in the last.
std::optional<PackShape> repair_five_copies(Bytes& pack, std::optional<std::uint64_t> pack_id, const Namer& namer) {
  if (pack.size() != (kPackStripes + 1) * kPackBlockSize) return std::nullopt;
  PackBlock mixed = copy_of_block(block_at(pack, 0));
  PackShape shape{0, 1, kPackStripes};
  for (std::size_t at = kBlockMacAt; at >= kPackIdAt; --at) {
    mixed[at] = block_at(pack, kPackStripes)[at];
    const std::uint64_t id = pack_id.value_or(claimed_shape(mixed).id);
    if (std::exchange(shape.id, id) != id && shape.is_valid() && repair_unaligned_run(pack, 0, shape, namer))
      return shape;
  }
  return std::nullopt;
}

// Returns the data blocks that are beyond repair.
BlockSet repair_stripes(Bytes& pack, const PackShape& shape, const BlockSet& damaged, const Namer& namer) {
  BlockSet lost;
  for (std::size_t stripe = 0; stripe < kPackStripes; ++stripe) {
    std::vector<std::size_t> hit;
    for (std::size_t n = stripe; n < shape.blocks(); n += kPackStripes) {
      if (damaged[n]) hit.push_back(n);
    }
    const bool may_be_one_run = hit.size() == 2 && hit[1] == hit[0] + kPackStripes;
    if (hit.size() == 1) {
      complete_stripe(pack, hit[0]);
    } else if (!may_be_one_run || !repair_unaligned_run(pack, hit[0], shape, namer)) {
      for (const std::size_t n : hit) lost[n] = n < shape.data;
    }
  }
  return lost;
}

// Removes the block headers from the bytes that begin at `start`, which were read from `position` in the file.
void strip_block_headers(Bytes& bytes, std::size_t start, std::size_t position) {
  std::size_t to = start;
  for (std::size_t from = start; from < bytes.size();) {
    const std::size_t in_block = (position + from - start) % kPackBlockSize;
    if (in_block == 0) {
      from += kPackBlockHeaderSize;
      continue;
    }
    const std::size_t size = std::min(kPackBlockSize - in_block, bytes.size() - from);
    std::memmove(bytes.data() + to, bytes.data() + from, size);
    from += size;
    to += size;
  }
  bytes.resize(to);
}

std::size_t position_in_file(std::size_t offset) {
  return offset + (offset / kPackBlockContent + 1) * kPackBlockHeaderSize;
}

}  // namespace

Bytes encode_pack_blocks(std::uint64_t pack_id, ByteView content, std::size_t frame_bytes, const Namer& namer) {
  PackShape shape{pack_id, (content.size() + kPackBlockContent - 1) / kPackBlockContent, kPackStripes};
  if (shape.data == 1) shape.parity = std::min(kPackStripes, (frame_bytes - 1) / kPackBlockSize);
  CHECK(frame_bytes > 0 && shape.is_valid());
  Bytes pack(shape.blocks() * kPackBlockSize);
  for (std::size_t n = 0; n < shape.blocks(); ++n) {
    const BlockSpan block = block_at(pack, n);
    if (n < shape.data || shape.data == 1) {
      const ByteView rest = content.subspan(shape.data == 1 ? 0 : n * kPackBlockContent);
      std::copy_n(rest.data(), std::min(rest.size(), kPackBlockContent), &block[kPackBlockHeaderSize]);
    } else {
      complete_stripe(pack, n);
    }
    write_block_header(block, n, shape, namer);
  }
  return pack;
}

Result<std::optional<std::uint64_t>> read_pack_id(File& file, const Namer& namer) {
  const auto blocks = count_pack_blocks(file);
  if (!blocks) return blocks.error();
  PackBlock first{}, last{};
  HOLDFAST_TRY(read_pack_blocks(file, 0, first));
  if (const auto shape = authentic_shape(first, 0, namer); shape && shape->blocks() == *blocks) {
    HOLDFAST_TRY(read_pack_blocks(file, *blocks - 1, last));
    if (authentic_shape(last, *blocks - 1, namer) == shape) return std::optional(shape->id);
  }
  const auto content = read_pack_content(file, namer);
  if (!content) return content.error();
  return *content ? std::optional((*content)->id) : std::nullopt;
}

Result<void> append_unverified_content(File& file, std::size_t offset, std::size_t size, Bytes& out) {
  constexpr std::size_t kMost = kMaxPackBlocks * kPackBlockContent;
  if (size == 0) return {};
  if (offset > kMost || size > kMost - offset) return Error{ErrorKind::corrupt, "a chunk lies outside its pack"};
  const std::size_t start = out.size(), position = position_in_file(offset);
  const std::size_t stored = position_in_file(offset + size - 1) + 1 - position;
  out.resize(start + stored);
  const auto read = file.read_at(position, std::span(out).subspan(start));
  if (!read) return read.error();
  if (*read < stored) return Error{ErrorKind::corrupt, "a pack ends inside a chunk"};
  strip_block_headers(out, start, position);
  return {};
}

bool PackContent::has(std::size_t offset, std::size_t size) const {
  if (offset > bytes.size() || size > bytes.size() - offset) return false;
  for (std::size_t n = offset / kPackBlockContent; n * kPackBlockContent < offset + size; ++n) {
    if (lost[n]) return false;
  }
  return true;
}

Result<std::optional<PackContent>> read_pack_content(File& file, const Namer& namer,
                                                     std::optional<std::uint64_t> pack_id) {
  const auto blocks = count_pack_blocks(file);
  if (!blocks) return blocks.error();
  Bytes pack(*blocks * kPackBlockSize);
  HOLDFAST_TRY(read_pack_blocks(file, 0, pack));
  std::vector<std::optional<PackShape>> shapes(*blocks);
  for (std::size_t n = 0; n < shapes.size(); ++n) shapes[n] = authentic_shape(block_at(pack, n), n, namer);
  auto shape = likeliest_shape(shapes, pack_id);
  if (!shape) shape = repair_five_copies(pack, pack_id, namer);
  if (!shape) return std::optional<PackContent>();

  pack.resize(shape->blocks() * kPackBlockSize);
  shapes.resize(shape->blocks());
  BlockSet damaged, lost;
  for (std::size_t n = 0; n < shapes.size(); ++n) damaged[n] = shapes[n] != shape;
  if (shape->data > 1) {
    lost = repair_stripes(pack, *shape, damaged, namer);
  } else if (const auto intact = std::find(shapes.begin(), shapes.end(), shape); damaged[0] && intact != shapes.end()) {
    std::ranges::copy(block_at(pack, static_cast<std::size_t>(intact - shapes.begin())), pack.begin());
  }
  for (std::size_t n = 0; n < shape->data; ++n) {
    if (lost[n]) std::ranges::fill(block_at(pack, n), std::uint8_t{0});
  }
  pack.resize(shape->data * kPackBlockSize);
  strip_block_headers(pack, 0, 0);
  return std::optional(PackContent{shape->id, std::move(pack), lost, damaged.count()});
}

}  // namespace holdfast

// The blocks of a pack, and their repair from parity (spool/FORMAT.md, "Blocks"). Nothing here writes to a file.
// A block whose read fails with `corrupt` is damaged. Every other error of the file is returned. Threads: any.
#pragma once

#include <bitset>
#include <cstdint>
#include <optional>

#include "crypto/digest.h"
#include "spool/fs/file_system.h"

namespace holdfast {

inline constexpr std::size_t kPackBlockSize = 4096, kPackBlockHeaderSize = 32;
inline constexpr std::size_t kPackBlockContent = kPackBlockSize - kPackBlockHeaderSize;
inline constexpr std::size_t kPackStripes = 4, kMaxPackBlocks = 255;

// Cuts `content` into blocks and adds parity. `frame_bytes` is what the records would take as frames.
Bytes encode_pack_blocks(std::uint64_t pack_id, ByteView content, std::size_t frame_bytes, const Namer& namer);

// Reads the first and the last block, and the others only if one of them is damaged. Nothing if no block is authentic,
// as in a file of frames.
Result<std::optional<std::uint64_t>> read_pack_id(File& file, const Namer& namer);

// Appends `size` bytes of content from `offset` on, in one read and without verifying them. `corrupt` if the file ends
// before.
Result<void> append_unverified_content(File& file, std::size_t offset, std::size_t size, Bytes& out);

struct PackContent {
  std::uint64_t id = 0;
  Bytes bytes;                       // of all data blocks, with zeros for those that are lost
  std::bitset<kMaxPackBlocks> lost;  // data blocks beyond repair
  std::size_t damaged_blocks = 0;    // data and parity, whether repaired or not

  // Whether that range exists and touches no lost block.
  bool has(std::size_t offset, std::size_t size) const;
};

// Reads and verifies every block, and repairs in memory what parity allows. With `pack_id`, blocks of any other pack
// count as damaged. Nothing if no block is authentic.
Result<std::optional<PackContent>> read_pack_content(File& file, const Namer& namer,
                                                     std::optional<std::uint64_t> pack_id = {});

}  // namespace holdfast

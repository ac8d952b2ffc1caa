// A chunk: the encrypted unit of a pack (FORMAT.md, "Chunk"). Pure, except for nonces. Threads: any.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "crypto/bytes.h"
#include "crypto/secret.h"

namespace holdfast {

inline constexpr std::size_t kChunkHeaderSize = 56, kChunkTagSize = 16;
inline constexpr std::size_t kMaxChunkRecords = 256;
// Of the plaintext, both as stored and expanded.
inline constexpr std::size_t kMaxChunkBytes = std::size_t{384} << 10;

struct ChunkHeader {
  std::uint32_t offset = 0;  // in the pack's content, which excludes the headers of blocks
  std::uint32_t size = 0;    // with header and tag
  std::uint32_t data_key_id = 0;
  std::uint64_t first_sequence = 0;
  std::uint32_t route = 0;
  std::uint16_t count = 0;
  std::uint8_t priority = 0;
};

// Appends a chunk to a pack's content. Ignores the offset and size in `header`.
void seal_chunk(const ChunkHeader& header, std::uint64_t pack_id, ByteView plain, const SecretKey& data_key,
                Bytes& content);

// Nothing unless `bytes` begin with the header of a chunk at that offset. Only the layout is checked.
std::optional<ChunkHeader> read_chunk_header(ByteView bytes, std::size_t offset);

// Decrypts exactly one chunk in place. The plaintext then lies between header and tag.
[[nodiscard]] bool decrypt_chunk(std::span<std::uint8_t> chunk, std::uint64_t pack_id, const SecretKey& data_key);

}  // namespace holdfast

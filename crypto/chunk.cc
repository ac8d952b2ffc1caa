#include "crypto/chunk.h"

#include <sodium.h>

#include <algorithm>
#include <array>

#include "crypto/nonce.h"
#include "crypto/require.h"

namespace holdfast {
namespace {

constexpr std::string_view kChunkMagic = "HFC1";
constexpr std::size_t kChunkNonceOffset = kChunkHeaderSize - sizeof(Nonce);
constexpr std::size_t kChunkOverhead = kChunkHeaderSize + kChunkTagSize;
constexpr std::uint8_t kLastChunkPriority = 9;
static_assert(kChunkTagSize == crypto_aead_xchacha20poly1305_ietf_ABYTES);

auto chunk_associated_data(const std::uint8_t* header, std::uint64_t pack_id) {
  std::array<std::uint8_t, kChunkHeaderSize + sizeof pack_id> data{};
  std::copy_n(header, kChunkHeaderSize, data.begin());
  store_le(data.data() + kChunkHeaderSize, pack_id);
  return data;
}

}  // namespace

void seal_chunk(const ChunkHeader& header, std::uint64_t pack_id, ByteView plain, const SecretKey& data_key,
                Bytes& content) {
  const std::size_t offset = content.size();
  ByteWriter out(content);
  out.raw(as_bytes(kChunkMagic));
  out.u32(static_cast<std::uint32_t>(offset));
  out.u32(static_cast<std::uint32_t>(kChunkOverhead + plain.size()));
  out.u32(header.data_key_id);
  out.u64(header.first_sequence);
  out.u32(header.route);
  out.u16(header.count);
  out.u8(header.priority);
  out.u8(0);
  out.raw(fresh_nonce());
  require(read_chunk_header(ByteView(content).subspan(offset), offset).has_value(), "invalid chunk header");
  out.zeros(plain.size() + kChunkTagSize);

  std::uint8_t* chunk = content.data() + offset;
  const auto associated = chunk_associated_data(chunk, pack_id);
  crypto_aead_xchacha20poly1305_ietf_encrypt(chunk + kChunkHeaderSize, nullptr, plain.data(), plain.size(),
                                             associated.data(), associated.size(), nullptr, chunk + kChunkNonceOffset,
                                             data_key.bytes().data());
}

std::optional<ChunkHeader> read_chunk_header(ByteView bytes, std::size_t offset) {
  ByteReader in(bytes);
  if (bytes.size() < kChunkHeaderSize || as_text(in.raw(kChunkMagic.size())) != kChunkMagic) return std::nullopt;
  ChunkHeader header;
  header.offset = in.u32();
  header.size = in.u32();
  header.data_key_id = in.u32();
  header.first_sequence = in.u64();
  header.route = in.u32();
  header.count = in.u16();
  header.priority = in.u8();
  if (in.u8() != 0 || header.offset != offset || header.data_key_id == 0) return std::nullopt;
  if (header.size < kChunkOverhead || header.size > kChunkOverhead + kMaxChunkBytes) return std::nullopt;
  if (header.count == 0 || header.count > kMaxChunkRecords || header.priority > kLastChunkPriority) return std::nullopt;
  return header;
}

bool decrypt_chunk(std::span<std::uint8_t> chunk, std::uint64_t pack_id, const SecretKey& data_key) {
  if (chunk.size() < kChunkOverhead) return false;
  const auto associated = chunk_associated_data(chunk.data(), pack_id);
  const auto body = chunk.subspan(kChunkHeaderSize);
  return crypto_aead_xchacha20poly1305_ietf_decrypt(body.data(), nullptr, nullptr, body.data(), body.size(),
                                                    associated.data(), associated.size(),
                                                    chunk.data() + kChunkNonceOffset, data_key.bytes().data()) == 0;
}

}  // namespace holdfast

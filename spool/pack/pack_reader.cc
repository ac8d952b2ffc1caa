#include "spool/pack/pack_reader.h"

#include <utility>

namespace holdfast {
namespace {

ChunkRead decrypt_and_decode(const ChunkHeader& header, Bytes bytes, std::uint64_t pack_id, const Keyring& keyring) {
  const SecretKey* key = keyring.data_key(header.data_key_id);
  if (key == nullptr || !decrypt_chunk(bytes, pack_id, *key)) return {nullptr, Reason::unopenable};
  auto chunk = DecodedChunk::decode(header, std::move(bytes));
  if (!chunk) return {nullptr, Reason::undecodable};
  return {std::move(chunk)};
}

// Decryption authenticates the chunk, so a success needs no MAC of a block. A failure does not tell its cause.
Result<ChunkRead> read_chunk_directly(File& file, std::uint64_t pack_id, std::uint32_t offset, const Keyring& keyring) {
  Bytes bytes;
  HOLDFAST_TRY(append_unverified_content(file, offset, kChunkHeaderSize, bytes));
  const auto header = read_chunk_header(bytes, offset);
  if (!header) return ChunkRead{nullptr, Reason::damaged};
  HOLDFAST_TRY(append_unverified_content(file, offset + kChunkHeaderSize, header->size - kChunkHeaderSize, bytes));
  return decrypt_and_decode(*header, std::move(bytes), pack_id, keyring);
}

std::optional<ChunkHeader> chunk_header_at(const PackContent& content, std::size_t offset) {
  if (!content.has(offset, kChunkHeaderSize)) return std::nullopt;
  return read_chunk_header(ByteView(content.bytes).subspan(offset), offset);
}

}  // namespace

Result<ChunkRead> read_chunk(File& file, std::uint64_t pack_id, std::uint32_t offset, const Keyring& keyring) {
  auto direct = read_chunk_directly(file, pack_id, offset, keyring);
  if (direct ? direct->chunk != nullptr : direct.error().kind != ErrorKind::corrupt) return direct;
  const auto content = read_pack_content(file, keyring.namer(), pack_id);
  if (!content) return content.error();
  if (!*content) return ChunkRead{nullptr, Reason::damaged};
  ChunkRead read = open_chunk(**content, offset, keyring);
  read.repaired = read.chunk && (*content)->damaged_blocks > 0;
  return read;
}

std::vector<ChunkHeader> find_chunks(const PackContent& content) {
  std::vector<ChunkHeader> headers;
  for (std::size_t offset = 0; offset < content.bytes.size();) {
    const auto header = chunk_header_at(content, offset);
    if (header) headers.push_back(*header);
    offset += header ? header->size : 1;
  }
  return headers;
}

ChunkRead open_chunk(const PackContent& content, std::uint32_t offset, const Keyring& keyring) {
  const auto header = chunk_header_at(content, offset);
  if (!header || !content.has(offset, header->size)) return {nullptr, Reason::damaged};
  const ByteView bytes = ByteView(content.bytes).subspan(offset, header->size);
  return decrypt_and_decode(*header, Bytes(bytes.begin(), bytes.end()), content.id, keyring);
}

}  // namespace holdfast

// Any bytes at each layer of a pack, with the layers around them made authentic. The first byte selects the layer.
// Records that are read survive being packed again, and a repair never returns wrong bytes.
#include "tests/fuzz/fuzz_case.h"
#include "tests/spool/pack/pack_bytes.h"

namespace holdfast {
namespace {

void check_repacking(const ChunkMember& member) {
  if (kFrameHeaderSize + member.header.body_size > kLargestPackedFrame) return;
  const Keyring& keyring = example_keyring();
  PackBuilder builder(keyring, member.header.sequence % 2 == 0);
  builder.add(member.header, member.body);
  const BuiltPack pack = builder.finish();
  PackInMemory file(pack.bytes);
  const auto chunk = read_chunk(file, pack.id, 0, keyring)->chunk;
  CHECK(chunk != nullptr);
  const ChunkMember again = chunk->member(0, keyring.namer(), MemberDigests::id_and_content);
  CHECK(again.body == member.body && again.header.content == member.header.content);
  CHECK(again.header.accepted_mono_ns == member.header.accepted_mono_ns && again.header.boot == member.header.boot);
}

void read_everything(PackInMemory file) {
  const Keyring& keyring = example_keyring();
  CHECK(read_chunk(file, kExamplePackId, 0, keyring).ok());
  const auto content = *read_pack_content(file, keyring.namer());
  CHECK(read_pack_id(file, keyring.namer())->has_value() == content.has_value());
  if (!content) return;
  for (const ChunkHeader& header : find_chunks(*content)) {
    const ChunkRead read = open_chunk(*content, header.offset, keyring);
    CHECK((read.chunk != nullptr) == (read.failure == Reason::none));
    for (std::size_t i = 0; read.chunk && i < read.chunk->size(); ++i) {
      CHECK(read.chunk->find(read.chunk->sequence(i)) == i);
      check_repacking(read.chunk->member(i, keyring.namer(), MemberDigests::id_and_content));
    }
  }
}

// Four bytes for each block: its version, number and counts.
PackInMemory pack_with_block_headers(ByteView fields) {
  PackInMemory file = pack_with_content(Bytes(6 * kPackBlockContent));
  file.bytes.resize(std::min(file.blocks(), fields.size() / 4) * kPackBlockSize);
  for (std::size_t n = 0; n < file.blocks(); ++n) {
    std::copy_n(&fields[4 * n], 4, file.block(n) + 4);
    file.sign(n);
  }
  return file;
}

// Three bytes for each fault: a position, and the bits to flip there, or 0 for a read error.
void check_damage(ByteView faults) {
  Bytes original(7 * kPackBlockContent);
  std::iota(original.begin(), original.end(), std::uint8_t{0});
  PackInMemory file = pack_with_content(original);
  for (ByteReader in(faults); in.remaining() >= 3;) {
    const std::size_t at = in.u16() % file.bytes.size();
    const std::uint8_t bits = in.u8();
    file.bytes[at] ^= bits;
    if (bits == 0) file.unreadable.insert(at / kPackBlockSize);
  }
  const auto content = *read_pack_content(file, example_keyring().namer());
  for (std::size_t at = 0; content && at < original.size(); at += kPackBlockContent)
    CHECK(!content->has(at, 1) || std::memcmp(&original[at], &content->bytes[at], kPackBlockContent) == 0);
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  if (size < 2 || size > kLargestPackedFrame) return 0;
  const ByteView bytes(data + 1, size - 1);
  switch (data[0]) {
    case 0:
      read_everything(pack_with_plaintext(bytes));
      break;
    case 1:
      read_everything(pack_with_plaintext(chunk_plaintext(bytes, as_bytes("21.5"), size % 2 == 0)));
      break;
    case 2:
      read_everything(pack_with_content(bytes));
      break;
    case 3:
      read_everything(pack_with_block_headers(bytes));
      break;
    case 4:
      check_damage(bytes);
      break;
    default:
      read_everything(PackInMemory(Bytes(data, data + size)));
  }
  return 0;
}

// A file in memory, and the keys of the examples in crypto/FORMAT.md, for the tests and the fuzzer of packs.
#pragma once

#include <algorithm>
#include <array>
#include <numeric>
#include <set>
#include <utility>

#include "spool/pack/pack_builder.h"
#include "spool/pack/pack_reader.h"

namespace holdfast {

inline constexpr std::uint64_t kExamplePackId = 0x0123456789abcdef;

inline SecretKey counting_key(std::uint8_t first) {
  std::array<std::uint8_t, SecretKey::kSize> bytes{};
  std::iota(bytes.begin(), bytes.end(), first);
  return SecretKey::copy_of(bytes);
}

inline Keyring make_pack_keyring(std::uint32_t data_key_id, std::uint8_t first_key_byte) {
  CHECK(init_crypto());
  const SecretKey recipient = SecretKey::random();
  Manifest manifest;
  manifest.current_data_key = data_key_id;
  manifest.slots = {wrap_for_key(counting_key(0), WrappedKind::naming_key, 0, recipient),
                    wrap_for_key(counting_key(first_key_byte), WrappedKind::data_key, data_key_id, recipient)};
  return *Keyring::open(manifest, recipient);
}

inline const Keyring& example_keyring() {
  static const Keyring keyring = make_pack_keyring(1, 32);
  return keyring;
}

struct PackInMemory final : File {
  explicit PackInMemory(Bytes content) : bytes(std::move(content)) {}

  Result<std::size_t> read_at(std::uint64_t offset, std::span<std::uint8_t> out) override {
    const auto from = static_cast<std::size_t>(std::min<std::uint64_t>(offset, bytes.size()));
    const std::size_t count = std::min(out.size(), bytes.size() - from);
    const auto bad = unreadable.lower_bound(from / kPackBlockSize);
    if (bad != unreadable.end() && *bad * kPackBlockSize < from + count) return Error{failure, "unreadable block"};
    std::copy_n(bytes.data() + from, count, out.data());
    bytes_read += count;
    return count;
  }
  Result<std::uint64_t> size() override { return std::uint64_t{bytes.size()}; }
  Result<void> write_at(std::uint64_t, ByteView) override { return Error{ErrorKind::invalid, "read-only"}; }
  Result<void> truncate(std::uint64_t) override { return Error{ErrorKind::invalid, "read-only"}; }
  Result<void> sync() override { return {}; }

  std::size_t blocks() const { return bytes.size() / kPackBlockSize; }
  std::uint8_t* block(std::size_t number) { return bytes.data() + number * kPackBlockSize; }
  // Gives a block that was edited a valid MAC.
  void sign(std::size_t number) {
    std::uint8_t* mac = block(number) + kPackBlockHeaderSize - sizeof(Mac);
    std::fill_n(mac, sizeof(Mac), std::uint8_t{0});
    std::ranges::copy(example_keyring().namer().block_mac({block(number), kPackBlockSize}).bytes, mac);
  }

  Bytes bytes;
  std::set<std::size_t> unreadable;  // blocks
  ErrorKind failure = ErrorKind::corrupt;
  std::size_t bytes_read = 0;
};

inline PackInMemory pack_with_content(ByteView content) {
  return PackInMemory(encode_pack_blocks(kExamplePackId, content, 1, example_keyring().namer()));
}

// The chunk has the header of the example.
inline PackInMemory pack_with_plaintext(ByteView plain) {
  Bytes content;
  seal_chunk({.data_key_id = 1, .first_sequence = 7, .route = 2, .count = 2, .priority = 5}, kExamplePackId, plain,
             example_keyring().current(), content);
  return pack_with_content(content);
}

inline Bytes chunk_plaintext(ByteView metadata, ByteView payloads, bool compress) {
  VarintWriter out;
  SectionWriter sections(1);
  sections.write(metadata, compress, out);
  sections.write(payloads, compress, out);
  return out.bytes();
}

}  // namespace holdfast

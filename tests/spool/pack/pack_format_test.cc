// The bytes of packs: round trips, the documents' examples and reject lists, and repair.
#include <gtest/gtest.h>

#include <map>
#include <random>

#include "spool/format/sealer.h"
#include "spool/record/compared_payload.h"
#include "spool/record/identity.h"
#include "tests/crypto/vectors.h"
#include "tests/spool/pack/pack_bytes.h"
#include "tests/support/document.h"
#include "tests/support/seed.h"

namespace holdfast {
namespace {

Bytes example(const std::string& module, const std::string& name) {
  return vectors::unhex(document_block(module + "/FORMAT.md", name));
}

auto fields_of(const FrameHeader& h) {
  return std::tuple(h.kind, h.clock_trusted, h.sequence, h.accepted_wall_ns, h.accepted_mono_ns, h.boot, h.route,
                    h.priority);
}

ChunkMember reading(Sequence sequence, Bytes payload) {
  ChunkMember record;
  record.header = {.clock_trusted = true,
                   .sequence = sequence,
                   .accepted_wall_ns = 1'700'000'002'000'000'000,
                   .accepted_mono_ns = 5000,
                   .boot = 3,
                   .route = 2,
                   .priority = 5,
                   .id = {},
                   .content = {}};
  record.body.envelope = {
      "local", "telemetry.temp", {}, std::move(payload), {"TELEMETRY", sequence + 35, 1'700'000'000'123'456'789}};
  record.body.key = std::get<Identity>(identify({}, "truck-07", record.body.envelope)).key;
  return record;
}

// The example's plaintext, taken apart. Keys of `columns` are those of the bundle format.
struct ExampleColumns {
  ExampleColumns() {
    const Bytes plain = example("spool", "chunk-plaintext");
    VarintReader sections(plain);
    sections.number();
    VarintReader in(as_bytes(sections.text()));
    for (int n = 1; n <= 12; ++n) columns[n] = vectors::blob(in.text());
    while (in.good() && !in.done()) {
      const std::uint64_t number = in.number();
      further[number] = vectors::blob(in.text());
    }
  }
  Reason failure() const {
    VarintWriter out;
    for (const auto& [number, column] : columns) out.text(as_text(column));
    for (const auto& [number, column] : further) {
      out.number(number);
      out.text(as_text(column));
    }
    out.raw(tail);
    PackInMemory file = pack_with_plaintext(chunk_plaintext(out.bytes(), payloads, true));
    return read_chunk(file, kExamplePackId, 0, example_keyring())->failure;
  }

  std::map<std::uint64_t, Bytes> columns, further;
  Bytes tail, payloads = vectors::blob("21.5");
};

class PackFormat : public testing::Test {
 protected:
  Bytes noise(std::size_t size) {
    Bytes bytes(size);
    for (std::uint8_t& byte : bytes) byte = static_cast<std::uint8_t>(random());
    return bytes;
  }
  void add(const ChunkMember& record) { added.emplace_back(record, builder.add(record.header, record.body)); }
  PackInMemory finish() {
    const BuiltPack pack = builder.finish();
    id = pack.id;
    packed = std::exchange(added, {});
    return PackInMemory(pack.bytes);
  }
  PackInMemory full_pack(std::size_t payload_size) {
    while (!builder.full()) add(reading(added.size() + 1, noise(payload_size)));
    return finish();
  }
  PackContent content_in(File& file) const { return read_pack_content(file, namer)->value(); }

  void expect_all_records(File& file) const {
    std::shared_ptr<const DecodedChunk> chunk;
    for (const auto& [record, place] : packed) {
      if (place.member == 0) chunk = read_chunk(file, id, place.chunk_offset, keyring)->chunk;
      ASSERT_TRUE(chunk);
      ASSERT_EQ(chunk->find(record.header.sequence), place.member);
      const auto [header, body] = chunk->member(place.member, namer, MemberDigests::id_and_content);
      ASSERT_TRUE(body == record.body) << record.body.key;
      ASSERT_TRUE(fields_of(header) == fields_of(record.header));
      ASSERT_TRUE(header.id == namer.record_id(body.key) &&
                  header.content == content_of(namer, header.id, body.envelope));
      ASSERT_TRUE(chunk->id(place.member, namer) == header.id);
      ASSERT_EQ(kFrameHeaderSize + header.body_size, sealed_frame_size(encoded_size(body.key, body.envelope)));
    }
  }

  std::uint64_t any_number() { return std::array<std::uint64_t, 4>{0, UINT64_MAX, 1ULL << 63, random()}[random() % 4]; }
  std::int64_t any_time() { return static_cast<std::int64_t>(any_number()); }
  std::string any_text() { return std::string(as_text(noise(random() % 4))); }
  ChunkMember any_record(Sequence sequence) {
    ChunkMember record = reading(sequence, {});
    record.header.clock_trusted = random() % 2 == 0;
    record.header.accepted_wall_ns = any_time();
    record.header.accepted_mono_ns = any_number();
    record.header.boot = static_cast<std::uint32_t>(any_number());
    const bool omitted = random() % 4 == 0;
    Envelope& envelope = record.body.envelope;
    envelope = {
        any_text(), any_text(),  {}, noise(omitted ? 0 : random() % 600), {any_text(), any_number(), any_time()},
        omitted,    any_number()};
    for (const char* name : {"Nats-Msg-Id", "Idempotency-Key", "", "Unit", "Unit"}) {
      if (random() % 2 == 0) envelope.headers.push_back({name, any_text()});
    }
    const std::string site = std::array{"truck-07", "former", "a:b%c", "not printable\n"}[random() % 4];
    if (random() % 2 == 0)
      envelope.provenance = {
          site, {any_number(), any_time(), random() % 2 == 0}, {any_text(), any_number(), any_time()}};
    const Strategy strategy = std::array{Strategy::stream_sequence, Strategy::message_id, Strategy::payload_hash,
                                         Strategy::request}[random() % 4];
    const auto identity = identify({strategy, static_cast<MessageIdScope>(random() % 3)}, site, envelope);
    record.body.key = std::holds_alternative<Identity>(identity) ? std::get<Identity>(identity).key : any_text();
    if (random() % 8 == 0) record.body.key += ":conflict:00";
    return record;
  }

  std::mt19937_64 random{test_seed()};
  const Keyring& keyring = example_keyring();
  const Namer& namer = keyring.namer();
  PackBuilder builder{keyring};
  std::vector<std::pair<ChunkMember, PlaceInPack>> added, packed;
  std::uint64_t id = 0;
};

TEST_F(PackFormat, EveryField_RoundTrips) {
  for (const bool compress : {true, false, true}) {
    builder.set_compress(compress);
    for (Sequence sequence = 0; !builder.full(); sequence += 2 + (random() >> 12)) add(any_record(sequence));
    PackInMemory file = finish();
    expect_all_records(file);
    const auto chunk = read_chunk(file, id, 0, keyring)->chunk;
    EXPECT_FALSE(chunk->find(1) || chunk->find(UINT64_MAX));
  }
}

TEST_F(PackFormat, DocumentedExample_IsWrittenAndRead) {
  ChunkMember first = reading(7, vectors::blob("21.5")), second = reading(9, {});
  first.body.envelope.headers = {{"Unit", "C"}};
  second.header.clock_trusted = false;
  second.header.accepted_wall_ns += 1000;
  second.header.accepted_mono_ns += 1000;
  second.body.key = "other";
  second.body.envelope.origin.sequence = 43;
  second.body.envelope.payload_omitted = true;
  second.body.envelope.original_size = 300;
  second.body.envelope.provenance = {"truck-12", {70, 80, true}, {"FLEET", 90, 100}};
  ChunkEncoder encoder;
  encoder.add(first.header, first.body);
  encoder.add(second.header, second.body);
  EXPECT_EQ(to_hex(encoder.finish(false)), to_hex(example("spool", "chunk-plaintext")));

  PackInMemory file = pack_with_content(example("crypto", "chunk"));
  EXPECT_EQ(to_hex({file.block(0), kPackBlockHeaderSize}), to_hex(example("crypto", "chunk-block-header")));
  id = kExamplePackId;
  packed = {{first, {0, 0}}, {second, {0, 1}}};
  expect_all_records(file);
}

TEST_F(PackFormat, Parity_IsAsDocumented) {
  Bytes content(20'000);
  for (std::size_t i = 0; i < content.size(); ++i) content[i] = i % 251;
  PackInMemory file = pack_with_content(content);
  std::string headers;
  for (std::size_t n = 0; n < file.blocks(); ++n) headers += to_hex({file.block(n), kPackBlockHeaderSize});
  EXPECT_EQ(headers, to_hex(example("spool", "pack-block-headers")));
}

TEST_F(PackFormat, Member_IsResealedWithTheCurrentKey) {
  add(any_record(1));
  PackInMemory file = finish();
  const auto member = read_chunk(file, id, 0, keyring)->chunk->member(0, namer, MemberDigests::id_and_content);
  const Keyring later = make_pack_keyring(2, 99);
  const Bytes frame = Sealer(later, system_clock(), 77).reseal(member.header, member.body);
  const auto header = read_header(frame, namer);
  ASSERT_TRUE(header);
  EXPECT_EQ(header->data_key_id, 2U);
  EXPECT_TRUE(fields_of(*header) == fields_of(member.header) && header->id == member.header.id);
  EXPECT_TRUE(decode_body(*open_frame(*header, frame, later.current(), namer)) == member.body);
}

TEST_F(PackFormat, ChunksAndPacks_CloseAtTheirLimits) {
  for (const auto& [payload, per_chunk] : {std::pair{10U, 256U}, {16'384U, 4U}, {65'536U, 1U}}) {
    const std::uint64_t previous = id;
    PackInMemory file = full_pack(payload);
    EXPECT_NE(id, previous);
    const auto chunks = find_chunks(content_in(file));
    EXPECT_EQ(chunks.size(), 4U);
    for (const ChunkHeader& chunk : chunks) EXPECT_EQ(chunk.count, per_chunk);
  }
}

TEST_F(PackFormat, LargestRecord_FitsBehindAnAlmostFullChunk) {
  for (const int field : {0, 1, 2}) {
    for (const std::size_t size : {250'000, 65'000}) add(reading(added.size(), noise(size)));
    ChunkMember large = reading(5, {});
    Envelope& envelope = large.body.envelope;
    const std::size_t rest = kLargestPackedFrame - sealed_frame_size(encoded_size(large.body.key, envelope));
    if (field == 0) envelope.payload = noise(rest);
    if (field == 1) envelope.headers.resize(rest / 8);
    if (field == 2) envelope.subject += as_text(noise(rest));
    add(large);
    PackInMemory file = finish();
    EXPECT_EQ(packed.back().second.member, 1U);
    expect_all_records(file);
  }
}

TEST_F(PackFormat, Compression_CanBeTurnedOff) {
  for (const bool compress : {true, false}) {
    builder.set_compress(compress);
    add(reading(1, Bytes(60'000, 'x')));
    EXPECT_EQ(finish().blocks(), compress ? 5U : 19U);
  }
}

TEST_F(PackFormat, IntactPack_IsReadOnlyWhereNeeded) {
  PackInMemory file = full_pack(73);
  const ChunkRead read = *read_chunk(file, id, packed[300].second.chunk_offset, keyring);
  EXPECT_FALSE(read.repaired);
  EXPECT_GT(read.chunk->memory_bytes(), 256U * 73);
  EXPECT_LT(read.chunk->memory_bytes(), 100'000U);
  EXPECT_LE(std::exchange(file.bytes_read, 0), read.chunk->header().size + 6 * kPackBlockHeaderSize);
  EXPECT_EQ(*read_pack_id(file, namer), id);
  EXPECT_EQ(file.bytes_read, 2 * kPackBlockSize);
  EXPECT_EQ(content_in(file).damaged_blocks, 0U);
}

TEST_F(PackFormat, Content_IsReadAcrossBlockBoundaries) {
  const Bytes content = noise(4 * kPackBlockContent);
  PackInMemory file = pack_with_content(content);
  for (const std::size_t offset : {0, 4008, 4063, 4064, 4065}) {
    for (const std::size_t size : {0, 1, 56, 57, 4064, 8129}) {
      Bytes out{7};
      ASSERT_TRUE(append_unverified_content(file, offset, size, out));
      EXPECT_EQ(to_hex(out), "07" + to_hex(ByteView(content).subspan(offset, size)));
    }
  }
  for (const std::uint32_t offset : {1U, 500'000U, UINT32_MAX})
    EXPECT_EQ(read_chunk(file, kExamplePackId, offset, keyring)->failure, Reason::damaged);
}

TEST_F(PackFormat, EveryRunOfFourBlocks_IsRepaired) {
  for (const std::size_t data : {2, 3, 4, 5, 23, 66}) {
    const Bytes original = noise(data * kPackBlockContent);
    const PackInMemory intact = pack_with_content(original);
    for (std::size_t first = 0; first <= data; ++first) {
      PackInMemory garbled = intact, failing = intact;
      std::ranges::copy(noise(4 * kPackBlockSize), garbled.block(first));
      failing.unreadable = {first, first + 1, first + 2, first + 3};
      for (PackInMemory* file : {&garbled, &failing}) {
        const PackContent content = content_in(*file);
        ASSERT_TRUE(content.bytes == original && content.lost.none()) << data << " blocks, from " << first;
        ASSERT_EQ(content.damaged_blocks, 4U);
        ASSERT_EQ(*read_pack_id(*file, namer), kExamplePackId);
      }
    }
  }
}

TEST_F(PackFormat, UnalignedRunOf16KiB_IsRepaired) {
  for (const std::size_t data : {1, 2, 9}) {
    const Bytes original = noise(data * kPackBlockContent);
    for (const std::size_t shift : {1, 6, 7, 8, 11, 16, 17, 31, 32, 33, 512, 4095}) {
      PackInMemory file(encode_pack_blocks(kExamplePackId, original, 100'000, namer));
      std::ranges::copy(shift % 2 == 0 ? Bytes(16'384) : noise(16'384), file.block(random() % data) + shift);
      const PackContent content = content_in(file);
      ASSERT_TRUE(content.bytes == original && content.lost.none()) << data << " blocks, shift " << shift;
      ASSERT_EQ(content.id, kExamplePackId);
    }
  }
}

TEST_F(PackFormat, SingleDataBlock_IsReadFromAnyCopy) {
  const Bytes original = noise(kPackBlockContent);
  for (const auto& [frames, blocks] : {std::pair{4096U, 1U}, {4097U, 2U}, {16'384U, 4U}, {1'000'000U, 5U}}) {
    PackInMemory file(encode_pack_blocks(kExamplePackId, original, frames, namer));
    ASSERT_EQ(file.blocks(), blocks);
    file.unreadable = {0, 1, 2, 3, 4};
    EXPECT_FALSE(*read_pack_id(file, namer));
    for (std::size_t intact = 0; intact < blocks; ++intact) {
      file.unreadable.erase(intact);
      EXPECT_TRUE(content_in(file).bytes == original);
      file.unreadable.insert(intact);
    }
  }
}

TEST_F(PackFormat, Repair_IsReported) {
  PackInMemory file = full_pack(73);
  file.block(1)[100] ^= 1;
  file.unreadable = {8};
  for (const std::size_t record : {0, 256, 512})
    EXPECT_EQ(read_chunk(file, id, packed[record].second.chunk_offset, keyring)->repaired, record < 512);
  expect_all_records(file);
}

TEST_F(PackFormat, BeyondRepair_OnlyChunksThatWereHitAreLost) {
  PackInMemory file = full_pack(73);
  const auto chunks = find_chunks(content_in(file));
  for (std::size_t first = 0; first + 4 < file.blocks(); ++first) {
    file.unreadable = {first, first + 4};
    const PackContent content = content_in(file);
    std::vector<std::uint32_t> expected, found;
    for (const ChunkHeader& chunk : chunks) {
      const bool hit = std::ranges::any_of(file.unreadable, [&](std::size_t n) {
        return chunk.offset < (n + 1) * kPackBlockContent && n * kPackBlockContent < chunk.offset + chunk.size;
      });
      if (!hit) expected.push_back(chunk.offset);
      EXPECT_EQ(read_chunk(file, id, chunk.offset, keyring)->failure, hit ? Reason::damaged : Reason::none);
    }
    for (const ChunkHeader& chunk : find_chunks(content)) {
      if (open_chunk(content, chunk.offset, keyring).chunk) found.push_back(chunk.offset);
    }
    EXPECT_EQ(found, expected) << first;
  }
}

TEST_F(PackFormat, OverlappingDamageInOneStripe_IsNotMistakenForARun) {
  PackInMemory file = pack_with_content(noise(9 * kPackBlockContent));
  file.block(1)[100] ^= 1;
  file.block(5)[100] ^= 1;
  EXPECT_EQ(content_in(file).lost.count(), 2U);
}

TEST_F(PackFormat, MisplacedBlocks_AreRepaired) {
  PackInMemory other = full_pack(73), swapped = full_pack(73), overwritten = swapped;
  std::swap_ranges(swapped.block(0), swapped.block(2), swapped.block(2));
  std::copy(other.block(0), other.block(4), overwritten.block(0));
  for (PackInMemory* file : {&swapped, &overwritten}) {
    EXPECT_EQ(*read_pack_id(*file, namer), id);
    EXPECT_EQ(content_in(*file).damaged_blocks, 4U);
    expect_all_records(*file);
  }
  EXPECT_EQ(read_chunk(other, id, 0, keyring)->failure, Reason::damaged);
}

TEST_F(PackFormat, TruncatedPack_KeepsItsCompleteChunks) {
  PackInMemory file = full_pack(73);
  file.bytes.resize(file.bytes.size() - 4 * kPackBlockSize);
  EXPECT_EQ(content_in(file).damaged_blocks, 4U);
  expect_all_records(file);
  file.bytes.resize(30'000);
  EXPECT_EQ(*read_pack_id(file, namer), id);
  EXPECT_TRUE(open_chunk(content_in(file), 0, keyring).chunk);
  EXPECT_EQ(read_chunk(file, id, packed[256].second.chunk_offset, keyring)->failure, Reason::damaged);
  file.bytes.clear();
  EXPECT_FALSE(*read_pack_id(file, namer));
}

TEST_F(PackFormat, FailingDeviceOrWrongKey_IsNotDamage) {
  PackInMemory file = full_pack(10);
  for (const std::uint32_t number : {1, 2})
    EXPECT_EQ(read_chunk(file, id, 0, make_pack_keyring(number, 99))->failure, Reason::unopenable);
  file.unreadable = {0};
  for (const ErrorKind kind : {ErrorKind::io, ErrorKind::unavailable}) {
    file.failure = kind;
    EXPECT_EQ(read_chunk(file, id, 0, keyring).error().kind, kind);
    EXPECT_EQ(read_pack_id(file, namer).error().kind, kind);
    EXPECT_EQ(read_pack_content(file, namer).error().kind, kind);
  }
}

TEST_F(PackFormat, InvalidBlockHeader_IsRefusedDespiteItsMac) {
  const std::vector<std::pair<int, Bytes>> edits{{0, {'X'}},  {4, {2}}, {5, {1}},      {6, {0, 4}},
                                                 {6, {2, 3}}, {7, {5}}, {6, {252, 4}}, {8, Bytes(8)}};
  for (const auto& [at, bytes] : edits) {
    PackInMemory file = pack_with_content(noise(10));
    std::ranges::copy(bytes, file.block(0) + at);
    file.sign(0);
    EXPECT_FALSE(*read_pack_id(file, namer)) << at;
  }
}

TEST_F(PackFormat, ChunkHeader_IsCheckedAndAuthenticated) {
  const Bytes intact = example("crypto", "chunk");
  const std::vector<std::pair<int, Bytes>> edits{{0, {'X'}}, {4, {1}},     {8, {71, 0}}, {8, {73, 0, 6}}, {12, {0}},
                                                 {28, {0}},  {28, {1, 1}}, {30, {10}},   {31, {1}}};
  for (const auto& [at, bytes] : edits) {
    Bytes chunk = intact;
    std::ranges::copy(bytes, chunk.begin() + at);
    EXPECT_FALSE(read_chunk_header(chunk, 0)) << at;
  }
  for (std::size_t at = 0; at < intact.size(); ++at) {
    Bytes chunk = intact;
    chunk[at] ^= 1;
    EXPECT_FALSE(decrypt_chunk(chunk, kExamplePackId, keyring.current())) << at;
  }
}

TEST_F(PackFormat, UnknownOddColumns_AreSkipped) {
  ExampleColumns plain;
  plain.further[3] = plain.further[1001] = noise(20);
  EXPECT_EQ(plain.failure(), Reason::none);
}

TEST_F(PackFormat, PlaintextOnTheRejectList_IsUndecodable) {
  const std::vector<std::pair<const char*, void (*)(ExampleColumns&)>> edits{
      {"expands too far", [](auto& p) { p.further[11].resize(kMaxChunkBytes); }},
      {"unknown even column", [](auto& p) { p.further[12] = {}; }},
      {"column 0", [](auto& p) { p.further[0] = {}; }},
      {"repeated column", [](auto& p) { p.tail = {10, 1, 0}; }},
      {"missing column", [](auto& p) { p.further.erase(4); }},
      {"long column", [](auto& p) { p.columns[6].push_back(0); }},
      {"long further column", [](auto& p) { p.further[2].push_back(0); }},
      {"long payloads", [](auto& p) { p.payloads.push_back(0); }},
      {"short payloads", [](auto& p) { p.payloads.pop_back(); }},
      {"unknown name", [](auto& p) { p.columns[3][1] = 99; }},
      {"unknown key rule", [](auto& p) { p.columns[2] = {0xc5, 3, 37}; }},
      {"no message id", [](auto& p) { p.columns[2] = {0xc5, 1, 37}; }},
      {"other priority", [](auto& p) { ++p.columns[2][1]; }},
      {"other first sequence", [](auto& p) { p.columns[5][0] = 2; }},
      {"repeated sequence", [](auto& p) { p.columns[5][1] = 0; }},
      {"boot out of range", [](auto& p) { p.further[2][0] = 1; }},
      {"provenance marker", [](auto& p) { p.further[8][1] = 3; }},
      {"empty site",
       [](auto& p) {
         p.further[8][2] = 6;
         p.columns[1].resize(p.columns[1].size() - sizeof "FLEET");
       }},
      {"one name used 16,384 times", [](auto& p) {
         p.columns[9] = {1, 0, 0x80, 0x80, 1};
         p.columns[9].resize(5 + 16'384, 1);
         p.columns[10].resize(2 + 16'384);
       }}};
  for (const auto& [what, edit] : edits) {
    ExampleColumns plain;
    edit(plain);
    EXPECT_EQ(plain.failure(), Reason::undecodable) << what;
  }
}

}  // namespace
}  // namespace holdfast

// The packs of releases 0.2.0 and 0.3.0, which are still read: frames one after another, under their long names.
#include <gtest/gtest.h>

#include <algorithm>

#include "spool/files/record_files.h"
#include "spool/format/manifest.h"
#include "spool/fs/path.h"
#include "spool/fs/reserve.h"
#include "spool/index/index.h"
#include "tests/spool/engine/pack_world.h"
#include "tests/support/sim/faulty_file_system.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kBlockBytes = 4096;
constexpr std::uint64_t kFrameBytes = 700;  // roughly, of SpoolWorld's messages
constexpr std::size_t kFramesInAPack = 46;  // they fill 32 KiB

// holdfast no longer writes such packs, so this joins the files of lone records.
class OldPackWorld : public PackWorld {
 public:
  using PackWorld::PackWorld;

  // As fill(). Without `options.pack`, the records keep files of their own.
  void fill_old(std::uint64_t count) {
    write_lone_records(count);
    ASSERT_TRUE(close()) << last_error;
    if (options.pack) join_files();
    ASSERT_TRUE(start()) << last_error;
  }
  // Leaves the records in a pack and in the journal.
  void fill_and_kill(std::uint64_t count) {
    write_lone_records(count);
    forget();
    join_files();
  }

  // In the first pack.
  std::uint64_t offset(std::size_t record) const {
    std::uint64_t sum = 0;
    for (std::size_t i = 0; i < record; ++i) sum += records.at(i).size;
    return sum;
  }

 private:
  void write_lone_records(std::uint64_t count) {
    const bool pack = std::exchange(options.pack, false);
    ASSERT_TRUE(open() && put(1, count) && pass(2s)) << last_error;
    records = *spool->list(0, count);
    options.pack = pack;
  }
  void join_files() {
    const auto index = Index::open(fs, load_manifest(fs)->manifest.uuid, "unused");
    ASSERT_TRUE(index.ok());
    IndexChange change;
    change.filed = *(*index)->list(0, records.size());
    ASSERT_EQ(change.filed.size(), records.size());
    for (std::size_t first = 0; first < records.size(); first += kFramesInAPack)
      join(std::span(change.filed).subspan(first, std::min(kFramesInAPack, records.size() - first)));
    ASSERT_TRUE((*index)->apply(change, Durability::durable).ok() && (*index)->close().ok() && fs.sync_all().ok());
  }
  void join(std::span<IndexedRecord> rows) {
    Bytes pack;
    for (IndexedRecord& row : rows) {
      row.packed.pack = rows.front().sequence;
      row.packed.offset = static_cast<std::uint32_t>(pack.size());
      const Bytes frame = fs.bytes(record_path(row.id, row.sequence));
      pack.insert(pack.end(), frame.begin(), frame.end());
      fs.erase(record_path(row.id, row.sequence));
    }
    for (IndexedRecord& row : rows) row.packed.pack_bytes = static_cast<std::uint32_t>(pack.size());
    const std::string first = record_path(rows.front().id, rows.front().sequence);
    fs.plant(first, pack);
    const auto directory = fs.open_directory(parent_path(first));
    for (const IndexedRecord& row : rows.subspan(1))
      ASSERT_TRUE((*directory)->link(last_name(first), record_name(row.id)).ok());
  }
};

TEST(OldPack, BesideNewPacks_IsNotConverted_AndDrainsInOrder) {
  OldPackWorld world;
  world.fill_old(20);
  const Bytes before = world.fs.bytes(world.path(19));
  ASSERT_TRUE(world.put(11, 30) && world.pass(2s) && world.deliver(world.hub, 5) == 5 && world.idle_for_a_day());
  EXPECT_EQ(world.packs().size(), 1U);
  EXPECT_EQ(world.fs.bytes(world.path(19)), before);
  EXPECT_EQ(world.queued(), PackWorld::range(6, 40));
  world.lose_index();
  EXPECT_EQ(world.queued(), PackWorld::range(6, 40));
  world.expect_promises("old and new packs");
}

TEST(OldPack, FrameWithoutAName_IsGone_EvenWhenTheIndexIsRebuilt) {
  OldPackWorld world;
  world.fill_old(20);
  ASSERT_EQ(world.deliver(world.hub, 12), 12);
  world.wait(1s);
  world.lose_index();
  EXPECT_EQ(world.due_count(world.hub), 8U);
  EXPECT_EQ(world.spool->audit()->taken, 8U);
  world.drain();
  EXPECT_EQ(world.names().size(), 0U);
}

TEST(OldPack, DeletedName_IsALossAlarm_AndIsNotDeliveredThroughANeighbour) {
  for (const std::size_t deleted : {0U, 3U}) {
    OldPackWorld world;
    world.fill_old(6);
    ASSERT_TRUE(world.close());
    world.fs.erase(world.path(deleted));
    ASSERT_TRUE(world.open());
    EXPECT_EQ(world.deliver(world.hub), 5);
    world.wait(1s);
    EXPECT_EQ(world.spool->audit()->lost, 1U);
    EXPECT_TRUE(world.spool->audit()->balanced());
  }
}

TEST(OldPack, FlippedBit_CostsOneRecord_WhoseFrameAloneIsQuarantined) {
  for (std::uint64_t at = 0; at < 3 * kFrameBytes; at += 23) {
    SCOPED_TRACE(at);
    OldPackWorld world;
    world.fill_old(5);
    std::size_t hit = 0;
    while (world.offset(hit + 1) <= at) ++hit;
    world.fs.flip(world.path(0), at);
    const Bytes pack = world.fs.bytes(world.path(0));
    world.drain();
    EXPECT_EQ(world.delivered.size(), 4U);
    EXPECT_FALSE(world.delivered.contains(hit + 1));
    const Bytes kept = world.fs.bytes(quarantine_path(world.records[hit].id, world.records[hit].sequence));
    const ByteView frame = ByteView(pack).subspan(world.offset(hit), world.records[hit].size);
    EXPECT_TRUE(std::ranges::equal(ByteView(kept).first(frame.size()), frame));
    EXPECT_LT(kept.size(), frame.size() + 256) << "only a note follows";
    EXPECT_EQ(world.names().size(), 0U);
    EXPECT_TRUE(world.spool->audit()->balanced());
  }
}

TEST(OldPack, DamagedHeader_HidesNoNeighbourFromARebuild_AndItsNameIsKept) {
  for (const std::size_t damaged : {0U, 2U}) {
    OldPackWorld world;
    world.fill_old(5);
    world.fs.overwrite(world.path(0), world.offset(damaged), Bytes(kFrameHeaderSize, 0));
    world.lose_index();
    EXPECT_EQ(world.due_count(world.hub), 4U);
    ASSERT_TRUE(world.close() && world.open() && world.settle_down());
    EXPECT_EQ(world.spool->status().ignored_names, 1U);
    world.drain();
    EXPECT_EQ(world.fs.files("records/"), std::vector{world.path(damaged)});
  }
}

TEST(OldPack, Truncated_CostsOnlyTheFramesThatAreCut) {
  OldPackWorld world;
  world.fill_old(6);
  world.fs.cut_to(world.path(0), world.offset(3) + 200);
  world.drain();
  EXPECT_EQ(world.delivered.size(), 3U);
  EXPECT_EQ(world.spool->audit()->lost, 3U);
  EXPECT_EQ(world.names().size(), 0U);
}

void expect_only_losses(OldPackWorld& world, std::uint64_t lost) {
  const AuditReport audit = *world.spool->audit();
  EXPECT_TRUE(audit.balanced());
  EXPECT_EQ(audit.taken, world.records.size());
  EXPECT_EQ(audit.lost, lost);
  EXPECT_EQ(audit.quarantined, 0U);
  EXPECT_EQ(world.delivered.size(), world.records.size() - lost);
}

TEST(OldPack, TruncatedAnywhere_CountsTheCutRecordsAsLost_AndSavesTheirRemains) {
  for (const std::size_t whole : {0U, 1U, 3U}) {
    for (const std::size_t rest : {std::size_t{0}, std::size_t{1}, kFrameHeaderSize, std::size_t{600}}) {
      SCOPED_TRACE(testing::Message() << whole << " frames and " << rest << " bytes");
      OldPackWorld world;
      world.fill_old(4);
      world.fs.cut_to(world.path(0), world.offset(whole) + rest);
      const Bytes pack = world.fs.bytes(world.path(0));
      world.drain();
      expect_only_losses(world, 4 - whole);
      EXPECT_EQ(world.names().size(), 0U);
      EXPECT_TRUE(world.spool->status().notices.at(0).starts_with("LOST"));
      const std::vector<std::string> saved = world.fs.files("quarantine/");
      ASSERT_EQ(saved.size(), rest > 0 ? 1U : 0U);
      if (saved.empty()) continue;
      EXPECT_TRUE(std::ranges::equal(world.fs.bytes(saved[0]), ByteView(pack).last(rest)));
    }
  }
}

TEST(OldPack, Zeroed_CountsItsRecordsAsLost) {
  OldPackWorld world;
  world.fill_old(4);
  world.fs.overwrite(world.path(0), 0, Bytes(world.offset(4)));
  world.drain();
  expect_only_losses(world, 4);
  EXPECT_EQ(world.names().size(), 0U);
}

TEST(OldPack, TruncatedWhileTheJournalHasItsRecords_LosesNothing) {
  OldPackWorld world;
  world.fill_and_kill(4);
  ASSERT_TRUE(world.start());
  world.fs.cut_to(world.path(0), 0);
  world.drain();
  expect_only_losses(world, 0);
}

TEST(OldPack, Truncated_PowerLossAtEveryStep_CountsEachLossOnce) {
  for (const bool packed : {true, false}) {
    for (std::uint64_t step = 1;; ++step) {
      SCOPED_TRACE(testing::Message() << "packed " << packed << ", step " << step);
      OldPackWorld world(step);
      world.options.pack = packed;
      world.fill_old(3);
      world.fs.cut_to(world.path(1), (packed ? world.offset(1) : 0) + 300);
      world.fs.fail_at(world.fs.steps() + step, {FaultKind::power_cut, true, false});
      const bool finished = world.deliver(world.hub) >= 0 && world.remove_names();
      world.forget();
      world.fs.clear_faults();
      world.fs.lose_power(step);
      ASSERT_TRUE(world.open() && world.settle_down()) << world.last_error;
      world.drain();
      expect_only_losses(world, packed ? 2 : 1);
      // The audit omits a loss whose record was adopted again (R256).
      EXPECT_EQ(world.spool->status().totals.lost, packed ? 2U : 1U);
      EXPECT_FALSE(world.fs.files("quarantine/damaged-").empty());
      if (finished || HasFailure()) break;
    }
  }
}

// The messages, numbered from 1, whose frames touch that block of the first pack.
std::set<std::uint64_t> messages_in_block(const OldPackWorld& world, std::uint64_t block) {
  std::set<std::uint64_t> numbers;
  for (std::size_t i = 0; i < world.records.size(); ++i) {
    if (world.offset(i) < (block + 1) * kBlockBytes && world.offset(i + 1) > block * kBlockBytes) numbers.insert(i + 1);
  }
  return numbers;
}

TEST(OldPack, BadBlock_CostsOnlyItsFrames_WhichAreRequeuedWhenItRecovers) {
  for (const std::uint64_t block : {0U, 1U, 3U}) {
    for (const bool rebuilt : {false, true}) {
      SCOPED_TRACE(testing::Message() << "block " << block << ", index rebuilt " << rebuilt);
      OldPackWorld world;
      world.fill_old(20);
      const std::set<std::uint64_t> hit = messages_in_block(world, block);
      world.fs.set_bad_block(world.path(0), block * kBlockBytes);
      world.drain();
      EXPECT_EQ(world.delivered.size(), 20 - hit.size());
      EXPECT_EQ(world.spool->audit()->quarantined, hit.size());
      EXPECT_EQ(world.names().size(), 0U);
      const auto again = [&](const Envelope&) { return std::optional(world.route); };
      EXPECT_EQ(world.spool->requeue(PackWorld::everything(), again)->changed, 0U);
      world.fs.set_bad_block(world.fs.files("quarantine/").at(0), block * kBlockBytes, false);
      if (rebuilt) world.lose_index();
      EXPECT_EQ(world.spool->requeue(PackWorld::everything(), again)->changed, hit.size());
      world.delivered.clear();
      world.drain();
      for (const std::uint64_t number : hit) EXPECT_TRUE(world.delivered.contains(number)) << number;
      EXPECT_EQ(world.delivered.size(), hit.size());
    }
  }
}

TEST(OldPack, QuarantinedName_NeverYieldsANeighbour) {
  OldPackWorld world;
  world.fill_old(20);
  const std::size_t hit = messages_in_block(world, 3).size();
  world.fs.set_bad_block(world.path(0), 3 * kBlockBytes);
  world.drain();
  const std::string name = world.fs.files("quarantine/").at(0);
  world.fs.set_bad_block(name, 3 * kBlockBytes, false);
  world.fs.overwrite(name, 3 * kBlockBytes, Bytes(world.offset(20) - 3 * kBlockBytes, 0x55));
  const auto requeued =
      world.spool->requeue(PackWorld::everything(), [&](const Envelope&) { return std::optional(world.route); });
  EXPECT_EQ(requeued->changed, 0U);
  EXPECT_EQ(requeued->stayed, hit);
}

TEST(OldPack, BadBlock_PowerLossAtEveryStepOfQuarantining_LosesNothing) {
  for (std::uint64_t step = 1;; ++step) {
    SCOPED_TRACE(step);
    OldPackWorld world(step);
    world.fill_old(9);
    const std::size_t hit = messages_in_block(world, 1).size();
    world.fs.set_bad_block(world.path(0), kBlockBytes);
    world.fs.fail_at(world.fs.steps() + step, {FaultKind::power_cut, true, false});
    const bool finished = world.deliver(world.hub) >= 0 && world.remove_names();
    world.forget();
    world.fs.clear_faults();
    world.fs.lose_power(step);
    ASSERT_TRUE(world.open()) << world.last_error;
    world.drain();
    EXPECT_EQ(world.delivered.size(), 9 - hit);
    const AuditReport audit = *world.spool->audit();
    ASSERT_TRUE(audit.balanced());
    ASSERT_EQ(audit.quarantined, hit);
    ASSERT_EQ(audit.lost, 0U);
    if (finished) break;
  }
}

TEST(OldPack, NamesOfAnInterruptedFlush_AreRemovedByTheNextFlush) {
  for (const bool zeros : {false, true}) {
    OldPackWorld world;
    world.fill_and_kill(6);
    world.erase_index();
    if (zeros) world.fs.overwrite(world.path(0), 0, Bytes(world.offset(6)));
    // The stop flushes before names and rows have been compared.
    ASSERT_TRUE(world.open() && world.restart()) << world.last_error;
    EXPECT_EQ(world.names().size(), 6U);
    EXPECT_EQ(world.queued(), PackWorld::range(1, 6));
    world.expect_promises("names without rows");
  }
}

TEST(OldPack, AfterAKill_IsNotWrittenAgain) {
  OldPackWorld world;
  world.fill_and_kill(10);
  world.fs.restart_without_power_loss();
  world.fs.observe([](std::uint64_t, std::string_view verb, std::string_view path) {
    EXPECT_FALSE(path.ends_with(".rec")) << verb << " " << path;
  });
  ASSERT_TRUE(world.open() && world.settle_down() && world.close());
  world.fs.observe({});
  ASSERT_TRUE(world.open());
  world.expect_promises("killed with a pack and its journal");
}

TEST(OldPack, DamagedFrameThatTheJournalStillHas_IsRepaired_WithoutTouchingItsNeighbours) {
  for (std::uint64_t step = 1;; ++step) {
    SCOPED_TRACE(step);
    OldPackWorld world(step);
    world.fill_and_kill(6);
    world.fs.flip(world.path(0), world.offset(4) + 300);
    ASSERT_TRUE(world.open());
    world.fs.fail_at(world.fs.steps() + step, {FaultKind::power_cut, true, false});
    const bool finished = world.close();
    world.fs.clear_faults();
    world.fs.lose_power(step);
    ASSERT_TRUE(world.open() && world.close() && world.open()) << world.last_error;
    ASSERT_EQ(world.due_count(world.hub), 6U);
    world.expect_promises("a damaged frame was repaired");
    if (finished || HasFailure()) break;
  }
}

TEST(OldPack, CopiedWithoutLinks_Opens) {
  for (const bool rebuilt : {false, true}) {
    OldPackWorld world;
    world.fill_old(10);
    ASSERT_TRUE(world.close());
    world.break_links();
    ASSERT_TRUE(world.open());
    if (rebuilt) world.lose_index();
    world.expect_promises("copied without links");
  }
}

TEST(OldPack, KeptAliveByOneStraggler_CountsInFull) {
  OldPackWorld world;
  world.options.journal_bytes = 4 << 20;
  world.fill_old(400);
  const auto unexplained = [&] { return world.used_bytes() - world.spool->status().disk_bytes; };
  world.wait(2s);
  const std::uint64_t manifests = unexplained();
  EXPECT_LE(manifests, 2 * kBlockBytes);
  std::vector<Settlement> settlements;
  for (std::size_t i = 0; i < 400; ++i) {
    if (i % 70 != 0) settlements.push_back({world.records[i].sequence, Fate::delivered, Reason::none, {}});
  }
  ASSERT_TRUE(world.spool->settle(world.hub, settlements).ok() && world.remove_names());
  EXPECT_EQ(world.names().size(), 6U);
  EXPECT_EQ(unexplained(), manifests);
  ASSERT_EQ(*world.spool->retarget(world.hub, *world.spool->target_number("other")), 6U);
  EXPECT_EQ(unexplained(), manifests);
  world.lose_index();
  world.wait(2s);
  EXPECT_EQ(unexplained(), manifests);
  ASSERT_EQ(*world.spool->retarget(*world.spool->target_number("other"), world.hub), 6U);
  world.drain();
  EXPECT_EQ(world.names().size(), 0U);
  EXPECT_EQ(unexplained(), manifests);
}

TEST(OldPack, OnAFullDisk_ARejectedRecordWaitsForSpace_WhileTheOthersDrain) {
  OldPackWorld world;
  world.options.journal_bytes = 4 << 20;
  world.fill_old(200);
  world.wait(2s);
  ASSERT_TRUE(world.fs.there(kReservePath));
  world.fill_disk();
  // The first settlement needs the reserve, and what is left of that is for the next ones.
  while (world.fs.there(kReservePath)) {
    ASSERT_EQ(world.deliver(world.hub, 1), 1);
    world.wait(kSettlementsWritten);
  }
  ASSERT_EQ(world.deliver(world.hub, 30, Fate::rejected), 30);
  world.wait(2s);
  EXPECT_TRUE(world.fs.files("quarantine/").empty());
  world.drain();
  EXPECT_EQ(world.spool->status().totals.delivered, 170U);
  world.fs.set_capacity(std::uint64_t{1} << 30, 1'000'000);
  for (int round = 0; round < 3; ++round) world.wait(2s);
  EXPECT_EQ(world.spool->status().quarantined, 30U);
  world.expect_promises("rejected on a full disk");
}

TEST(OldPack, LateUnlink_SparesALaterRecordOfTheSameName) {
  OldPackWorld world;
  bool stuck = false;
  FaultyFileSystem faulty(world.fs, [&](std::string_view verb, std::string_view) -> std::optional<Error> {
    if (!stuck || verb != "remove") return std::nullopt;
    return Error{ErrorKind::unavailable, "Cannot allocate memory"};
  });
  world.seam = &faulty;
  world.fill_old(4);
  stuck = true;
  world.drain();
  // The name now leads to the same message under a later sequence.
  OldPackWorld later;
  later.key = SecretKey::copy_of(world.key.bytes());
  for (const char* manifest : {"manifest.0", "manifest.1"}) later.fs.plant(manifest, world.fs.bytes(manifest));
  later.fill_old(4);
  const std::string name = world.path(2);
  world.fs.erase(name);
  world.fs.plant(name, later.fs.bytes(later.path(2)));
  stuck = false;
  world.wait(1s);
  EXPECT_EQ(world.fs.files("records/"), std::vector{world.path(2)});
  world.forget();
}

TEST(OldPack, UnavailableRead_IsRepeatedLater) {
  for (int failing = 1; failing <= 4; ++failing) {
    OldPackWorld world;
    int left = -1;
    FaultyFileSystem faulty(world.fs, [&](std::string_view, std::string_view path) -> std::optional<Error> {
      if (!path.ends_with(".rec") || left < 0 || left-- == 0) return std::nullopt;
      return Error{ErrorKind::unavailable, "Too many open files"};
    });
    world.seam = &faulty;
    world.fill_old(5);
    left = failing;
    for (int attempt = 0; attempt < 5; ++attempt) (void)world.deliver(world.hub);
    world.wait(1s);
    EXPECT_EQ(world.delivered.size(), 5U);
    EXPECT_EQ(world.spool->status().quarantined, 0U);
    world.forget();
  }
}

}  // namespace
}  // namespace holdfast

// Small records that share a file (spool/FORMAT.md, "Packs"). spool_crash_test.cc interrupts them at every step.
#include "spool/files/pack.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "spool/files/record_files.h"
#include "spool/fs/reserve.h"
#include "tests/support/sim/faulty_file_system.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kBlockBytes = 4096;
constexpr std::uint64_t kFrameBytes = 700;  // roughly, of SpoolWorld's messages

class PackWorld : public SpoolWorld {
 public:
  using SpoolWorld::SpoolWorld;

  // Leaves the records in files only, and the spool open and reconciled.
  void fill(std::uint64_t count) {
    ASSERT_TRUE(open() && put(1, count) && close() && open() && settle_down()) << last_error;
    records = *spool->list(0, count);
    ASSERT_EQ(records.size(), count);
  }
  // And the journal, whose reused segments would otherwise be replayed.
  void lose_index() {
    ASSERT_TRUE(close()) << last_error;
    for (const std::string& path : fs.files("index.sqlite3")) fs.erase(path);
    fs.erase("journal");
    ASSERT_TRUE(open() && settle_down()) << last_error;
  }
  void pass(Nanoseconds time) {
    clock.advance(time);
    ASSERT_TRUE(settle_down()) << last_error;
  }
  void drain() {
    while (deliver(hub) > 0) ASSERT_TRUE(maintain()) << last_error;
    pass(1s);
  }

  std::string path(std::size_t record) const { return record_path(records.at(record).id, records.at(record).sequence); }
  // In the first pack.
  std::uint64_t offset(std::size_t record) const {
    std::uint64_t sum = 0;
    for (std::size_t i = 0; i < record; ++i) sum += records.at(i).size;
    return sum;
  }
  std::size_t names() const { return fs.files("records/").size(); }
  std::size_t distinct_files() const {
    std::set<Bytes> contents;
    for (const std::string& name : fs.files("records/")) contents.insert(fs.bytes(name));
    return contents.size();
  }
  std::uint64_t used_bytes() { return fs.space()->total_bytes - fs.space()->free_bytes; }
  int version(const char* manifest) const { return fs.bytes(manifest).at(4); }

  std::vector<RecordSummary> records;
};

RecordFilter everything() {
  RecordFilter all;
  all.everything = true;
  return all;
}

TEST(Pack, SmallRecords_ShareFiles_AndEachKeepsItsName) {
  PackWorld world;
  world.options.journal_bytes = 4 << 20;
  world.fill(400);
  for (std::size_t i = 0; i < world.records.size(); ++i) {
    ASSERT_TRUE(world.fs.there(world.path(i)));
    EXPECT_LE(world.fs.bytes(world.path(i)).size(), kPackBytes);
  }
  EXPECT_LE(world.distinct_files(), 400 * kFrameBytes / kPackBytes + 1);
  const std::uint64_t inodes = world.fs.space()->free_inodes;
  const std::size_t files = world.distinct_files();
  world.drain();
  EXPECT_EQ(world.names(), 0U);
  EXPECT_GE(world.fs.space()->free_inodes, inodes + files);
  EXPECT_LE(world.fs.space()->free_inodes, inodes + files + 1);  // and their directory
  world.expect_promises("packed");
}

TEST(Pack, HoldsOneRouteAndPriority_AndNoLargeRecord) {
  PackWorld world;
  world.options.journal_bytes = 4 << 20;
  ASSERT_TRUE(world.open());
  const RouteNumber other = *world.spool->route_number({{world.hub, true}}, 24h);
  ASSERT_NE(other, world.route);
  std::vector<Arrival> arrivals;
  for (std::uint64_t number = 0; number < 20; ++number) {
    Arrival& arrival = arrivals.emplace_back(world.message(number + 1));
    arrival.route = number % 2 == 0 ? world.route : other;
    arrival.priority = number % 4 < 2 ? 2 : 7;
    if (number >= 18) arrival.envelope.payload.resize(kLargestPackedFrame, 'y');
  }
  ASSERT_TRUE(world.spool->put_batch(arrivals).ok());
  world.pass(2s);
  world.records = *world.spool->list(0, 20);
  EXPECT_EQ(world.distinct_files(), 6U);
  for (std::size_t i = 4; i < 18; ++i) EXPECT_EQ(world.fs.bytes(world.path(i)), world.fs.bytes(world.path(i - 4)));
  EXPECT_EQ(world.fs.bytes(world.path(19)).size(), world.records[19].size);
}

TEST(Pack, TurnedOff_GivesOneFilePerRecord_KeepsVersionOne_AndStillReadsPacks) {
  PackWorld world;
  world.options.pack = false;
  world.fill(10);
  EXPECT_EQ(world.distinct_files(), 10U);
  EXPECT_EQ(world.version("manifest.0"), 1);
  world.options.pack = true;
  ASSERT_TRUE(world.close() && world.open() && world.put(11, 10) && world.close());
  world.options.pack = false;
  ASSERT_TRUE(world.open() && world.put(21, 10) && world.close() && world.open());
  EXPECT_EQ(world.distinct_files(), 21U);
  EXPECT_EQ(world.version("manifest.0"), 2);
  world.expect_promises("files and packs");
}

TEST(Pack, WithoutHardLinks_EachRecordGetsAFile) {
  PackWorld world;
  int links = 0;
  FaultyFileSystem no_links(world.fs, [&](std::string_view verb, std::string_view) -> std::optional<Error> {
    if (verb != "link") return std::nullopt;
    ++links;
    return Error{ErrorKind::invalid, "Operation not permitted"};
  });
  world.seam = &no_links;
  ASSERT_TRUE(world.open() && world.put(1, 10));
  world.pass(2s);
  ASSERT_TRUE(world.put(11, 10));
  world.pass(2s);
  EXPECT_EQ(links, 1);
  world.records = *world.spool->list(0, 20);
  for (std::size_t i = 0; i < 20; ++i) EXPECT_EQ(world.fs.bytes(world.path(i)).size(), world.records[i].size);
  world.expect_promises("no hard links");
  world.forget();
}

TEST(Pack, BothManifestsHaveVersionTwo_BeforeTheFirstPackExists) {
  for (std::uint64_t step = 1;; ++step) {
    PackWorld world(step);
    ASSERT_TRUE(world.open() && world.put(1, 3) && world.maintain());
    ASSERT_EQ(world.version("manifest.0"), 1) << "a spool without packs stays readable by older releases";
    world.fs.fail_at(world.fs.steps() + step, {FaultKind::power_cut, true, false});
    world.clock.advance(2s);
    const bool finished = world.maintain();
    world.forget();
    world.fs.lose_power(step);
    if (finished || world.names() > 0) {
      ASSERT_EQ(world.version("manifest.0"), 2) << "cut at step " << step;
      ASSERT_EQ(world.version("manifest.1"), 2) << "cut at step " << step;
    }
    if (finished) break;
  }
}

TEST(Pack, AtOneRecordASecond_IsWrittenFull_AndNoRecordWaitsBeyondPackWait) {
  PackWorld world;
  world.options.journal_bytes = 16 << 20;
  world.options.pack_wait = SpoolOptions().pack_wait;
  ASSERT_TRUE(world.open());
  for (std::uint64_t second = 1; second <= 620; ++second) {
    ASSERT_TRUE(world.put(second, 1));
    world.pass(1s);
    ASSERT_LE(world.spool->status().in_journal, 600U);
  }
  ASSERT_GT(world.names(), 500U);
  for (const std::string& name : world.fs.files("records/"))
    ASSERT_GT(world.fs.bytes(name).size(), kPackBytes - kFrameBytes);
  world.pass(10min);
  EXPECT_EQ(world.spool->status().in_journal, 0U);
  world.expect_promises("one record a second");
}

TEST(Pack, AfterABurst_FullPacksAndLargeRecordsAreWritten_AndTheRestAtTheStop) {
  PackWorld world;
  world.options.journal_bytes = 4 << 20;
  world.options.pack_wait = SpoolOptions().pack_wait;
  ASSERT_TRUE(world.open() && world.put(1, 120));
  Arrival large = world.message(121);
  large.envelope.payload.resize(kLargestPackedFrame, 'y');
  ASSERT_TRUE(world.spool->put_batch({&large, 1}).ok());
  world.pass(1s);
  EXPECT_EQ(world.names(), 1U);
  world.pass(3s);
  EXPECT_EQ(world.distinct_files(), 3U);
  EXPECT_GT(world.spool->status().in_journal, 0U);
  ASSERT_TRUE(world.close());
  EXPECT_EQ(world.names(), 121U);
}

TEST(Pack, FrameWithoutAName_IsGone_EvenWhenTheIndexIsRebuilt) {
  PackWorld world;
  world.fill(20);
  ASSERT_EQ(world.deliver(world.hub, 12), 12);
  world.pass(1s);
  world.lose_index();
  EXPECT_EQ(world.due_count(world.hub), 8U);
  EXPECT_EQ(world.spool->audit()->taken, 8U);
  world.drain();
  EXPECT_EQ(world.names(), 0U);
}

TEST(Pack, DeletedName_IsALossAlarm_AndIsNotDeliveredThroughANeighbour) {
  for (const std::size_t deleted : {0U, 3U}) {
    PackWorld world;
    world.fill(6);
    ASSERT_TRUE(world.close());
    world.fs.erase(world.path(deleted));
    ASSERT_TRUE(world.open());
    EXPECT_EQ(world.deliver(world.hub), 5);
    world.pass(1s);
    EXPECT_EQ(world.spool->audit()->lost, 1U);
    EXPECT_TRUE(world.spool->audit()->balanced());
  }
}

TEST(Pack, FlippedBit_CostsOneRecord_WhoseFrameAloneIsQuarantined) {
  for (std::uint64_t at = 0; at < 3 * kFrameBytes; at += 23) {
    SCOPED_TRACE(at);
    PackWorld world;
    world.fill(5);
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
    EXPECT_EQ(world.names(), 0U);
    EXPECT_TRUE(world.spool->audit()->balanced());
  }
}

TEST(Pack, DamagedHeader_HidesNoNeighbourFromARebuild_AndItsNameIsKept) {
  for (const std::size_t damaged : {0U, 2U}) {
    PackWorld world;
    world.fill(5);
    world.fs.overwrite(world.path(0), world.offset(damaged), Bytes(kFrameHeaderSize, 0));
    world.lose_index();
    EXPECT_EQ(world.due_count(world.hub), 4U);
    ASSERT_TRUE(world.close() && world.open() && world.settle_down());
    EXPECT_EQ(world.spool->status().ignored_names, 1U);
    world.drain();
    EXPECT_EQ(world.fs.files("records/"), std::vector{world.path(damaged)});
  }
}

TEST(Pack, Truncated_CostsOnlyTheFramesThatAreCut) {
  PackWorld world;
  world.fill(6);
  world.fs.cut_to(world.path(0), world.offset(3) + 200);
  world.drain();
  EXPECT_EQ(world.delivered.size(), 3U);
  EXPECT_EQ(world.spool->audit()->lost, 3U);
  EXPECT_EQ(world.names(), 0U);
}

void expect_only_losses(PackWorld& world, std::uint64_t lost) {
  const AuditReport audit = *world.spool->audit();
  EXPECT_TRUE(audit.balanced());
  EXPECT_EQ(audit.taken, world.records.size());
  EXPECT_EQ(audit.lost, lost);
  EXPECT_EQ(audit.quarantined, 0U);
  EXPECT_EQ(world.delivered.size(), world.records.size() - lost);
}

TEST(Pack, TruncatedAnywhere_CountsTheCutRecordsAsLost_AndSavesTheirRemains) {
  for (const std::size_t whole : {0U, 1U, 3U}) {
    for (const std::size_t rest : {std::size_t{0}, std::size_t{1}, kFrameHeaderSize, std::size_t{600}}) {
      SCOPED_TRACE(testing::Message() << whole << " frames and " << rest << " bytes");
      PackWorld world;
      world.fill(4);
      world.fs.cut_to(world.path(0), world.offset(whole) + rest);
      const Bytes pack = world.fs.bytes(world.path(0));
      world.drain();
      expect_only_losses(world, 4 - whole);
      EXPECT_EQ(world.names(), 0U);
      EXPECT_TRUE(world.spool->status().notices.at(0).starts_with("LOST"));
      const std::vector<std::string> saved = world.fs.files("quarantine/");
      ASSERT_EQ(saved.size(), rest > 0 ? 1U : 0U);
      if (saved.empty()) continue;
      EXPECT_TRUE(std::ranges::equal(world.fs.bytes(saved[0]), ByteView(pack).last(rest)));
    }
  }
}

TEST(Pack, Zeroed_CountsItsRecordsAsLost) {
  PackWorld world;
  world.fill(4);
  world.fs.overwrite(world.path(0), 0, Bytes(world.offset(4)));
  world.drain();
  expect_only_losses(world, 4);
  EXPECT_EQ(world.names(), 0U);
}

TEST(Pack, TruncatedWhileTheJournalHasItsRecords_LosesNothing) {
  PackWorld world;
  ASSERT_TRUE(world.open() && world.put(1, 4));
  world.pass(2s);
  world.records = *world.spool->list(0, 4);
  world.fs.cut_to(world.path(0), 0);
  world.drain();
  expect_only_losses(world, 0);
}

TEST(Pack, Truncated_PowerLossAtEveryStep_CountsEachLossOnce) {
  for (const bool packed : {true, false}) {
    for (std::uint64_t step = 1;; ++step) {
      SCOPED_TRACE(testing::Message() << "packed " << packed << ", step " << step);
      PackWorld world(step);
      world.options.pack = packed;
      world.fill(3);
      world.fs.cut_to(world.path(1), (packed ? world.offset(1) : 0) + 300);
      world.fs.fail_at(world.fs.steps() + step, {FaultKind::power_cut, true, false});
      const bool finished = world.deliver(world.hub) >= 0 && world.maintain(3);
      world.forget();
      world.fs.clear_faults();
      world.fs.lose_power(step);
      ASSERT_TRUE(world.open() && world.settle_down()) << world.last_error;
      world.drain();
      expect_only_losses(world, packed ? 2 : 1);
      EXPECT_FALSE(world.fs.files("quarantine/damaged-").empty());
      if (finished || HasFailure()) break;
    }
  }
}

// The messages, numbered from 1, whose frames touch that block of the first pack.
std::set<std::uint64_t> messages_in_block(const PackWorld& world, std::uint64_t block) {
  std::set<std::uint64_t> numbers;
  for (std::size_t i = 0; i < world.records.size(); ++i) {
    if (world.offset(i) < (block + 1) * kBlockBytes && world.offset(i + 1) > block * kBlockBytes) numbers.insert(i + 1);
  }
  return numbers;
}

TEST(Pack, BadBlock_CostsOnlyItsFrames_WhichAreRequeuedWhenItRecovers) {
  for (const std::uint64_t block : {0U, 1U, 3U}) {
    for (const bool rebuilt : {false, true}) {
      SCOPED_TRACE(testing::Message() << "block " << block << ", index rebuilt " << rebuilt);
      PackWorld world;
      world.fill(20);
      const std::set<std::uint64_t> hit = messages_in_block(world, block);
      world.fs.set_bad_block(world.path(0), block * kBlockBytes);
      world.drain();
      EXPECT_EQ(world.delivered.size(), 20 - hit.size());
      EXPECT_EQ(world.spool->audit()->quarantined, hit.size());
      EXPECT_EQ(world.names(), 0U);
      const auto again = [&](const Envelope&) { return std::optional(world.route); };
      EXPECT_EQ(world.spool->requeue(everything(), again)->changed, 0U);
      world.fs.set_bad_block(world.fs.files("quarantine/").at(0), block * kBlockBytes, false);
      if (rebuilt) world.lose_index();
      EXPECT_EQ(world.spool->requeue(everything(), again)->changed, hit.size());
      world.delivered.clear();
      world.drain();
      for (const std::uint64_t number : hit) EXPECT_TRUE(world.delivered.contains(number)) << number;
      EXPECT_EQ(world.delivered.size(), hit.size());
    }
  }
}

TEST(Pack, QuarantinedName_NeverYieldsANeighbour) {
  PackWorld world;
  world.fill(20);
  const std::size_t hit = messages_in_block(world, 3).size();
  world.fs.set_bad_block(world.path(0), 3 * kBlockBytes);
  world.drain();
  const std::string name = world.fs.files("quarantine/").at(0);
  world.fs.set_bad_block(name, 3 * kBlockBytes, false);
  world.fs.overwrite(name, 3 * kBlockBytes, Bytes(world.offset(20) - 3 * kBlockBytes, 0x55));
  const auto requeued = world.spool->requeue(everything(), [&](const Envelope&) { return std::optional(world.route); });
  EXPECT_EQ(requeued->changed, 0U);
  EXPECT_EQ(requeued->stayed, hit);
}

TEST(Pack, BadBlock_PowerLossAtEveryStepOfQuarantining_LosesNothing) {
  for (std::uint64_t step = 1;; ++step) {
    SCOPED_TRACE(step);
    PackWorld world(step);
    world.fill(9);
    const std::size_t hit = messages_in_block(world, 1).size();
    world.fs.set_bad_block(world.path(0), kBlockBytes);
    world.fs.fail_at(world.fs.steps() + step, {FaultKind::power_cut, true, false});
    const bool finished = world.deliver(world.hub) >= 0 && world.maintain(3);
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

TEST(Pack, NamesOfAnInterruptedFlush_AreReplacedByTheNextFlush) {
  for (std::uint64_t step = 1;; ++step) {
    SCOPED_TRACE(step);
    PackWorld world;
    ASSERT_TRUE(world.open() && world.put(1, 6) && world.maintain());
    world.fs.fail_at(world.fs.steps() + step, {FaultKind::power_cut, true, false});
    world.clock.advance(2s);
    const bool finished = world.maintain();
    world.forget();
    world.fs.clear_faults();
    world.fs.lose_power(Loss::keep_names_and_sizes);
    // The stop flushes before names and rows have been compared.
    ASSERT_TRUE(world.open() && world.close() && world.open()) << world.last_error;
    ASSERT_EQ(world.due_count(world.hub), 6U);
    world.expect_promises("names that lead to zeros");
    if (finished || HasFailure()) break;
  }
}

TEST(Pack, AfterAKill_IsNotWrittenAgain) {
  PackWorld world;
  ASSERT_TRUE(world.open() && world.put(1, 10));
  world.pass(2s);
  world.forget();
  world.fs.restart_without_power_loss();
  world.fs.observe([](std::uint64_t, std::string_view verb, std::string_view path) {
    EXPECT_FALSE(path.ends_with(".rec")) << verb << " " << path;
  });
  ASSERT_TRUE(world.open() && world.settle_down() && world.close());
  world.fs.observe({});
  ASSERT_TRUE(world.open());
  world.expect_promises("killed with a pack and its journal");
}

TEST(Pack, DamagedFrameThatTheJournalStillHas_IsRepaired_WithoutTouchingItsNeighbours) {
  for (std::uint64_t step = 1;; ++step) {
    SCOPED_TRACE(step);
    PackWorld world(step);
    ASSERT_TRUE(world.open() && world.put(1, 6));
    world.pass(2s);
    world.records = *world.spool->list(0, 6);
    world.forget();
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

TEST(Pack, CopiedWithoutLinks_Opens) {
  for (const bool rebuilt : {false, true}) {
    PackWorld world;
    world.fill(10);
    ASSERT_TRUE(world.close());
    for (const std::string& name : world.fs.files("records/")) {
      const Bytes content = world.fs.bytes(name);
      world.fs.erase(name);
      world.fs.plant(name, content);
    }
    ASSERT_TRUE(world.open());
    if (rebuilt) world.lose_index();
    world.expect_promises("copied without links");
  }
}

TEST(Pack, KeptAliveByOneStraggler_CountsInFull) {
  PackWorld world;
  world.options.journal_bytes = 4 << 20;
  world.fill(400);
  const auto unexplained = [&] { return world.used_bytes() - world.spool->status().disk_bytes; };
  world.pass(2s);
  const std::uint64_t manifests = unexplained();
  EXPECT_LE(manifests, 2 * kBlockBytes);
  std::vector<Settlement> settlements;
  for (std::size_t i = 0; i < 400; ++i) {
    if (i % 70 != 0) settlements.push_back({world.records[i].sequence, Fate::delivered, Reason::none, {}});
  }
  ASSERT_TRUE(world.spool->settle(world.hub, settlements).ok());
  world.pass(2s);
  EXPECT_EQ(world.names(), 6U);
  EXPECT_EQ(unexplained(), manifests);
  ASSERT_EQ(*world.spool->retarget(world.hub, *world.spool->target_number("other")), 6U);
  EXPECT_EQ(unexplained(), manifests);
  world.lose_index();
  world.pass(2s);
  EXPECT_EQ(unexplained(), manifests);
  ASSERT_EQ(*world.spool->retarget(*world.spool->target_number("other"), world.hub), 6U);
  world.drain();
  EXPECT_EQ(world.names(), 0U);
  EXPECT_EQ(unexplained(), manifests);
}

TEST(Pack, TakesMaxBytesAtItsRealSize) {
  PackWorld world;
  ASSERT_TRUE(world.open());
  world.pass(2s);
  constexpr std::uint64_t kRoom = 4 << 20;
  world.options.limits.max_bytes = world.spool->status().disk_bytes + kRoom;
  ASSERT_TRUE(world.close() && world.open());
  for (std::uint64_t first = 1; world.put(first, 50); first += 50) world.pass(2s);
  EXPECT_EQ(world.spool->pressure().kind, PressureKind::max_bytes);
  EXPECT_LE(world.used_bytes(), world.options.limits.max_bytes);
  EXPECT_GT(world.acknowledged.size(), kRoom / kBlockBytes);
}

TEST(Pack, OnAFullDisk_ARejectedRecordWaitsForSpace_WhileTheOthersDrain) {
  PackWorld world;
  world.options.journal_bytes = 4 << 20;
  world.fill(200);
  world.pass(2s);
  ASSERT_TRUE(world.fs.there(kReservePath));
  world.fs.set_capacity(world.used_bytes(), 1'000'000);
  // The first settlement needs the reserve, and what is left of that is for the next ones.
  while (world.fs.there(kReservePath)) {
    ASSERT_EQ(world.deliver(world.hub, 1), 1);
    world.pass(2s);
  }
  ASSERT_EQ(world.deliver(world.hub, 30, Fate::rejected), 30);
  world.pass(2s);
  EXPECT_TRUE(world.fs.files("quarantine/").empty());
  world.drain();
  EXPECT_EQ(world.spool->status().totals.delivered, 170U);
  world.fs.set_capacity(std::uint64_t{1} << 30, 1'000'000);
  for (int round = 0; round < 3; ++round) world.pass(2s);
  EXPECT_EQ(world.spool->status().quarantined, 30U);
  world.expect_promises("rejected on a full disk");
}

TEST(Pack, OnAFullDisk_TheLastRejectedRecord_DoesNotKeepTheIntakePaused) {
  PackWorld world;
  world.fill(20);
  world.pass(2s);
  world.fs.set_capacity(world.used_bytes(), 1'000'000);
  while (world.fs.there(kReservePath)) {
    ASSERT_EQ(world.deliver(world.hub, 1), 1);
    world.pass(2s);
  }
  ASSERT_EQ(world.deliver(world.hub, 1, Fate::rejected), 1);
  world.drain();
  world.pass(2s);
  EXPECT_EQ(world.spool->status().quarantined, 1U);
  EXPECT_FALSE(world.spool->pressure().paused());
}

TEST(Pack, RejectedBacklog_StopsAtTheQuarantineLimit_AndContinuesWhenThatIsEmptied) {
  PackWorld world;
  world.options.limits.quarantine_max_bytes = 20 * kBlockBytes;
  world.fill(40);
  ASSERT_EQ(world.deliver(world.hub, 30, Fate::rejected), 30);
  world.drain();
  const SpoolStatus status = world.spool->status();
  EXPECT_EQ(status.quarantined, 20U);
  EXPECT_EQ(status.in_custody, 10U);
  EXPECT_EQ(status.totals.delivered, 10U);
  EXPECT_TRUE(status.notices.at(0).starts_with("rejected records stay queued"));
  ASSERT_EQ(*world.spool->drop_quarantined(everything(), false), 20U);
  world.pass(1s);
  EXPECT_EQ(world.spool->status().quarantined, 10U);
  EXPECT_EQ(world.names(), 0U);
}

TEST(Pack, LateUnlink_SparesALaterRecordOfTheSameName) {
  PackWorld world;
  bool stuck = false;
  FaultyFileSystem faulty(world.fs, [&](std::string_view verb, std::string_view) -> std::optional<Error> {
    if (!stuck || verb != "remove") return std::nullopt;
    return Error{ErrorKind::unavailable, "Cannot allocate memory"};
  });
  world.seam = &faulty;
  world.fill(4);
  stuck = true;
  world.drain();
  // The name now leads to the same message under a later sequence.
  PackWorld later;
  later.key = SecretKey::copy_of(world.key.bytes());
  for (const char* manifest : {"manifest.0", "manifest.1"}) later.fs.plant(manifest, world.fs.bytes(manifest));
  later.fill(4);
  world.fs.erase(world.path(2));
  world.fs.plant(world.path(2), later.fs.bytes(later.path(2)));
  stuck = false;
  world.pass(1s);
  EXPECT_EQ(world.fs.files("records/"), std::vector{world.path(2)});
  world.forget();
}

TEST(Pack, UnavailableRead_IsRepeatedLater) {
  for (int failing = 1; failing <= 4; ++failing) {
    PackWorld world;
    int left = -1;
    FaultyFileSystem faulty(world.fs, [&](std::string_view, std::string_view path) -> std::optional<Error> {
      if (!path.ends_with(".rec") || left < 0 || left-- == 0) return std::nullopt;
      return Error{ErrorKind::unavailable, "Too many open files"};
    });
    world.seam = &faulty;
    world.fill(5);
    left = failing;
    for (int attempt = 0; attempt < 5; ++attempt) (void)world.deliver(world.hub);
    world.pass(1s);
    EXPECT_EQ(world.delivered.size(), 5U);
    EXPECT_EQ(world.spool->status().quarantined, 0U);
    world.forget();
  }
}

}  // namespace
}  // namespace holdfast

// Records that share a compressed file (spool/FORMAT.md, "Packs"): their names, their space and what happens to them.
// pack_damage_test.cc damages them, and pack_crash_test.cc interrupts every step.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "spool/fs/reserve.h"
#include "spool/key_rotation.h"
#include "tests/spool/engine/pack_world.h"
#include "tests/support/sim/faulty_file_system.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kBlockBytes = 4096;
constexpr std::size_t kTooLargeForAPack = (std::size_t{256} << 10) + 1;
constexpr std::uint64_t kHugeJournal = std::uint64_t{8} << 20;  // it takes even such a record

std::size_t count_short_names(const PackWorld& world) {
  return std::ranges::count_if(world.names(), is_short_record_name);
}

TEST(Pack, SmallRecords_ShareFiles_AndEachKeepsItsName) {
  PackWorld world;
  world.options.journal_bytes = PackWorld::kLargeJournal;
  world.fill(1100);
  for (std::size_t i = 0; i < world.records.size(); ++i) ASSERT_TRUE(world.fs.there(world.path(i)));
  EXPECT_EQ(count_short_names(world), 1100U);
  EXPECT_EQ(world.packs().size(), 2U);
  EXPECT_EQ(world.fs.bytes(world.path(0)), world.fs.bytes(world.path(1023)));
  EXPECT_NE(world.fs.bytes(world.path(0)), world.fs.bytes(world.path(1024)));
  EXPECT_LE(world.pack_bytes(), 1100U * 60);
  EXPECT_EQ(world.queued(), PackWorld::range(1, 1100));
  const std::uint64_t inodes = world.fs.space()->free_inodes;
  world.drain();
  EXPECT_TRUE(world.fs.files("records/").empty());
  EXPECT_GE(world.fs.space()->free_inodes, inodes + 2);
  EXPECT_LE(world.fs.space()->free_inodes, inodes + 3);  // and their directory
  world.expect_promises("packed");
}

TEST(Pack, HoldsOneRouteAndPriority_AndNoLargeRecord) {
  PackWorld world;
  world.options.journal_bytes = kHugeJournal;
  ASSERT_TRUE(world.open());
  const RouteNumber other = *world.spool->route_number({{world.hub, true}}, 24h);
  ASSERT_NE(other, world.route);
  std::vector<Arrival> arrivals;
  for (std::uint64_t number = 0; number < 20; ++number) {
    Arrival& arrival = arrivals.emplace_back(world.message(number + 1));
    arrival.route = number % 2 == 0 ? world.route : other;
    arrival.priority = number % 4 < 2 ? 2 : 7;
    if (number >= 18) arrival.envelope.payload.resize(kTooLargeForAPack, 'y');
  }
  ASSERT_TRUE(world.spool->put_batch(arrivals).ok());
  world.wait(2s);
  world.records = *world.spool->list(0, 20);
  EXPECT_EQ(world.packs().size(), 4U);
  for (std::size_t i = 4; i < 18; ++i) EXPECT_EQ(world.fs.bytes(world.path(i)), world.fs.bytes(world.path(i - 4)));
  EXPECT_EQ(world.fs.bytes(world.path(19)).size(), world.records[19].size);
}

TEST(Pack, TurnedOff_GivesOneFilePerRecord_AndStillReadsPacks) {
  PackWorld world;
  world.options.pack = false;
  world.fill(10);
  EXPECT_EQ(world.names().size(), 10U);
  EXPECT_TRUE(world.packs().empty());
  world.options.pack = true;
  ASSERT_TRUE(world.close() && world.open() && world.put(11, 10) && world.close());
  world.options.pack = false;
  ASSERT_TRUE(world.open() && world.put(21, 10) && world.close() && world.open());
  EXPECT_EQ(world.names().size(), 30U);
  EXPECT_EQ(count_short_names(world), 10U);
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
  world.wait(2s);
  ASSERT_TRUE(world.put(11, 10));
  world.wait(2s);
  EXPECT_EQ(links, 1);
  EXPECT_TRUE(world.packs().empty());
  world.records = *world.spool->list(0, 20);
  for (std::size_t i = 0; i < 20; ++i) EXPECT_EQ(world.fs.bytes(world.path(i)).size(), world.records[i].size);
  world.expect_promises("no hard links");
  world.forget();
}

TEST(Pack, AtOneRecordASecond_IsWrittenOnce_AndNoRecordWaitsBeyondPackWait) {
  PackWorld world;
  world.options.journal_bytes = 16 << 20;
  world.options.pack_wait = SpoolOptions().pack_wait;
  ASSERT_TRUE(world.open());
  for (std::uint64_t second = 1; second <= 620; ++second) {
    ASSERT_TRUE(world.put(second, 1) && world.pass(1s));
    ASSERT_LE(world.spool->status().in_journal, 600U);
  }
  EXPECT_GT(world.names().size(), 500U);
  EXPECT_EQ(world.packs().size(), 1U);
  world.wait(10min);
  EXPECT_EQ(world.spool->status().in_journal, 0U);
  world.expect_promises("one record a second");
}

TEST(Pack, WithASlowTarget_EachPendingRecordHasItsNameWithinTenMinutes) {
  PackWorld world;
  world.options.journal_bytes = kHugeJournal;
  world.options.pack_wait = SpoolOptions().pack_wait;
  ASSERT_TRUE(world.open() && world.put(1, 900));
  for (int turn = 0; turn < 800; ++turn) ASSERT_TRUE(world.deliver(world.hub, 1) == 1 && world.pass(750ms));
  world.records = *world.spool->list(0, 900);
  ASSERT_GE(world.records.size(), 100U);
  for (const RecordSummary& record : world.records) ASSERT_TRUE(world.fs.there(world.path_of(record)));
  EXPECT_EQ(world.queued(), PackWorld::range(801, 900));
}

TEST(Pack, AfterABurst_FullPacksAndLargeRecordsAreWritten_AndTheRestAtTheStop) {
  PackWorld world;
  world.options.journal_bytes = kHugeJournal;
  world.options.pack_wait = SpoolOptions().pack_wait;
  ASSERT_TRUE(world.open() && world.put(1, 1100));
  Arrival large = world.message(1101);
  large.envelope.payload.resize(kTooLargeForAPack, 'y');
  ASSERT_TRUE(world.spool->put_batch({&large, 1}).ok());
  world.wait(1s);
  EXPECT_EQ(world.names().size(), 1U);
  world.wait(3s);
  EXPECT_EQ(world.names().size(), 1025U);
  EXPECT_GT(world.spool->status().in_journal, 0U);
  ASSERT_TRUE(world.close());
  EXPECT_EQ(world.names().size(), 1101U);
}

TEST(Pack, GeneratedKey_IsSearchedForInFiles_OnlyIfAnotherDeviceMadeIt) {
  int lookups = 0;
  PackWorld world;
  world.streamless = true;
  world.fill(10);
  ASSERT_TRUE(world.close() && world.open());
  world.fs.count_reads(true);
  world.fs.observe([&](std::uint64_t, std::string_view, std::string_view path) {
    if (path.starts_with("records/")) ++lookups;
  });
  std::vector arrivals{world.message(11)};
  arrivals[0].identity.key = "gen:truck-07:01";
  ASSERT_TRUE(world.spool->put_batch(arrivals).ok());
  EXPECT_EQ(lookups, 0);

  arrivals[0].identity.key = "gen:truck-08:01";
  arrivals[0].envelope.provenance = Provenance{"truck-08", {}};
  ASSERT_TRUE(world.spool->put_batch(arrivals).ok());
  EXPECT_GT(lookups, 0);
  EXPECT_EQ(world.spool->status().in_custody, 12U);
}

TEST(Pack, PartlyDelivered_IsAdoptedWholeByARebuild_ButADeliveredOneIsNot) {
  PackWorld world;
  world.fill(10);
  ASSERT_TRUE(world.put(11, 20) && world.restart() && world.deliver(world.hub, 22) == 22);
  world.lose_index();
  EXPECT_EQ(world.queued(), PackWorld::range(11, 30));
  EXPECT_EQ(world.spool->audit()->taken, 20U);
  EXPECT_EQ(world.names().size(), 20U);
  EXPECT_EQ(world.spool->status().relinked_names, 0U) << "none was lost";
  world.expect_promises("the index was lost");
}

TEST(Pack, DeadNameWithoutATombstone_IsNoRecord) {
  PackWorld world;
  world.fill(20);
  ASSERT_TRUE(world.deliver(world.hub, 5) == 5 && world.pass(kSettlementsWritten));
  world.lose_power(Loss::keep_all);
  ASSERT_EQ(world.names().size(), 20U);
  ASSERT_TRUE(world.start());
  EXPECT_EQ(world.queued(), PackWorld::range(6, 20));
  EXPECT_EQ(world.names().size(), 15U);
}

TEST(Pack, Start_OpensNoPack_IfNamesAndRowsAgree) {
  PackWorld world;
  world.fill(200);
  ASSERT_TRUE(world.deliver(world.hub, 70) == 70 && world.close());
  world.fs.count_reads(true);
  world.fs.observe([](std::uint64_t, std::string_view verb, std::string_view path) {
    EXPECT_FALSE(verb == "read" && path.starts_with("records/")) << path;
  });
  ASSERT_TRUE(world.start());
}

TEST(Pack, ShowWithSixteenDigits_ReadsOnlyThePackOfThatName) {
  PackWorld world;
  world.fill(5);
  const std::string other_pack = world.packs().at(0);
  ASSERT_TRUE(world.put(6, 5) && world.restart() && world.put(11, 1) && world.restart() && world.put(12, 1));
  const auto later = *world.spool->list(world.records.back().sequence, 10);  // packed, lone, and in the journal
  ASSERT_EQ(later.size(), 7U);
  world.fs.count_reads(true);
  world.fs.observe(
      [other_pack](std::uint64_t, std::string_view, std::string_view path) { EXPECT_NE(path, other_pack); });
  for (const RecordSummary& record : later) {
    for (const std::string& id : {record.id.short_hex(), record.id.hex()})
      EXPECT_EQ(world.spool->show(id)->summary.sequence, record.sequence);
    EXPECT_EQ(world.spool->show(record.id.short_hex() + std::string(48, '0')).error().kind, ErrorKind::not_found);
  }
  EXPECT_EQ(world.spool->show("0123456789abcdef").error().kind, ErrorKind::not_found);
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
  world.wait(2s);
  world.forget();
  world.fs.restart_without_power_loss();
  world.fs.observe([](std::uint64_t, std::string_view verb, std::string_view path) {
    EXPECT_FALSE(is_record_name(path) || is_pack_name(path)) << verb << " " << path;
  });
  ASSERT_TRUE(world.open() && world.settle_down() && world.close());
  world.fs.observe({});
  ASSERT_TRUE(world.open());
  world.expect_promises("killed with a pack and its journal");
}

TEST(Pack, CopiedWithoutLinks_OpensAndDrains_AndLeavesNoCopy) {
  for (const bool rebuilt : {false, true}) {
    PackWorld world;
    world.fill(10);
    ASSERT_TRUE(world.deliver(world.hub, 2) == 2 && world.close());
    world.break_links();
    ASSERT_TRUE(world.start());
    if (rebuilt) world.lose_index();
    EXPECT_EQ(world.queued(), PackWorld::range(rebuilt ? 1 : 3, 10));
    ASSERT_TRUE(world.deliver(world.hub, rebuilt ? 5 : 3) > 0 && world.idle_for_a_day());
    EXPECT_EQ(world.names().size(), 5U);
    world.expect_promises("copied without links");
    EXPECT_TRUE(world.fs.files("records/").empty());
  }
}

TEST(Pack, KeptAliveByOneStraggler_CountsInFull) {
  PackWorld world;
  world.options.journal_bytes = 4 << 20;
  world.fill(400);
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
  ASSERT_GE(*world.spool->retarget(*world.spool->target_number("other"), world.hub), 6U);
  world.drain();
  EXPECT_EQ(world.names().size(), 0U);
  EXPECT_EQ(unexplained(), manifests);
}

TEST(Pack, TakesMaxBytesAtItsRealSize) {
  PackWorld world;
  world.noise_bytes = 700;
  ASSERT_TRUE(world.open());
  world.wait(2s);
  constexpr std::uint64_t kRoom = 4 << 20;
  world.options.limits.max_bytes = world.spool->status().disk_bytes + kRoom;
  ASSERT_TRUE(world.close() && world.open());
  for (std::uint64_t first = 1; world.put(first, 50); first += 50) world.wait(2s);
  EXPECT_EQ(world.spool->pressure().kind, PressureKind::max_bytes);
  EXPECT_LE(world.used_bytes(), world.options.limits.max_bytes);
  EXPECT_GT(world.acknowledged.size(), kRoom / kBlockBytes);
}

TEST(Pack, OnAFullDisk_ARejectedRecordWaitsForSpace_WhileTheOthersDrain) {
  PackWorld world;
  world.options.journal_bytes = 4 << 20;
  world.fill(200);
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

TEST(Pack, OnAFullDisk_TheLastRejectedRecord_DoesNotKeepTheIntakePaused) {
  PackWorld world;
  world.fill(20);
  world.wait(2s);
  world.fs.erase(kReservePath);
  world.fs.set_capacity(world.used_bytes() + kReserveBytes / 2, 1'000'000);
  world.wait(2s);
  ASSERT_TRUE(world.spool->pressure().paused());
  ASSERT_EQ(world.deliver(world.hub, 1, Fate::rejected), 1);
  world.drain();
  world.wait(2s);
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
  ASSERT_EQ(*world.spool->drop_quarantined(PackWorld::everything(), false), 20U);
  world.wait(1s);
  EXPECT_EQ(world.spool->status().quarantined, 10U);
  EXPECT_EQ(world.names().size(), 0U);
}

TEST(Pack, UnavailableRead_IsRepeatedLater) {
  for (int failing = 1; failing <= 4; ++failing) {
    PackWorld world;
    int left = -1;
    FaultyFileSystem faulty(world.fs, [&](std::string_view, std::string_view path) -> std::optional<Error> {
      if (!(is_record_name(path) || is_pack_name(path)) || left < 0 || left-- == 0) return std::nullopt;
      return Error{ErrorKind::unavailable, "Too many open files"};
    });
    world.seam = &faulty;
    world.fill(5);
    left = failing;
    for (int attempt = 0; attempt < 5; ++attempt) (void)world.deliver(world.hub);
    world.wait(1s);
    EXPECT_EQ(world.delivered.size(), 5U);
    EXPECT_EQ(world.spool->status().quarantined, 0U);
    world.forget();
  }
}

TEST(Pack, DiskThatStaysFull_DrainsWithoutARewrite) {
  PackWorld world;
  world.noise_bytes = 500;
  world.fill(200);
  ASSERT_TRUE(world.deliver_if([](std::uint64_t number) { return number % 10 != 0; }) && world.close());
  FaultyFileSystem full(world.fs, [](std::string_view verb, std::string_view path) -> std::optional<Error> {
    if (!path.starts_with("records/") || (verb != "write" && verb != "link")) return std::nullopt;
    return Error{ErrorKind::full, "No space left on device"};
  });
  world.seam = &full;
  world.fill_disk();
  EXPECT_TRUE(world.start() && world.idle_for_a_day()) << world.last_error;
  EXPECT_EQ(world.queued().size(), 20U);
  world.drain();
  EXPECT_TRUE(world.fs.files("records/").empty());
  world.expect_losses(0);
  world.forget();
}

TEST(Pack, PartlyDelivered_IsRewrittenAfterADayWithoutASettlement) {
  PackWorld world;
  world.noise_bytes = 700;
  world.fill(40);
  const std::vector<std::string> first = world.packs();
  const std::uint64_t bytes = world.pack_bytes();
  ASSERT_TRUE(world.idle_for_a_day());
  for (int day = 0; day < 2; ++day)
    ASSERT_TRUE(world.deliver(world.hub, 18) == 18 && world.remove_names() && world.pass(23h));
  EXPECT_EQ(world.packs(), first);
  ASSERT_TRUE(world.pass(2h) && world.remove_names());
  EXPECT_LT(world.pack_bytes(), bytes / 2);
  EXPECT_EQ(world.names().size(), 4U);
  for (const std::string& name : world.names()) EXPECT_EQ(world.fs.bytes(name), world.fs.bytes(world.packs().at(0)));
  EXPECT_EQ(world.deliver(world.hub), 4) << "a cursor survives the rewrite";
  world.expect_promises("rewritten");
}

TEST(Pack, WhenSpaceIsShort_IsRewrittenOnlyIfThatFreesHalf) {
  for (const int gone : {10, 90}) {
    PackWorld world;
    world.options.journal_bytes = PackWorld::kLargeJournal;
    world.noise_bytes = 2000;
    world.fill(100);
    const std::vector<std::string> before = world.packs();
    world.options.limits.max_bytes = 1;
    ASSERT_TRUE(world.restart() && world.deliver(world.hub, gone) == gone && world.remove_names());
    EXPECT_EQ(world.packs() == before, gone == 10);
    EXPECT_EQ(world.queued(), PackWorld::range(gone + 1, 100));
  }
}

TEST(Pack, SettledDuringARewrite_LeavesOnce) {
  PackWorld world;
  world.fill(20);
  ASSERT_EQ(world.deliver(world.hub, 10), 10);
  bool settled = false;
  world.fs.observe([&](std::uint64_t, std::string_view verb, std::string_view path) {
    if (settled || verb != "write" || !path.starts_with("records/")) return;
    settled = world.deliver_if([](std::uint64_t number) { return number == 11 || number == 20; });
  });
  ASSERT_TRUE(world.idle_for_a_day() && settled);
  world.fs.observe({});
  EXPECT_EQ(world.queued(), PackWorld::range(12, 19));
  EXPECT_EQ(world.names().size(), 8U);
  world.expect_promises("settled during a rewrite");
}

// The reader has the rows of the old pack, which is gone when it opens the file.
TEST(Pack, RewrittenDuringARead_LosesAndSkipsNothing) {
  PackWorld world;
  world.fill(20);
  ASSERT_TRUE(world.deliver(world.hub, 10) == 10 && world.restart());
  const std::vector<std::string> before = world.packs();
  bool begun = false;
  world.fs.count_reads(true);
  world.fs.observe([&](std::uint64_t, std::string_view, std::string_view path) {
    if (!path.starts_with("records/") || std::exchange(begun, true)) return;
    EXPECT_TRUE(world.idle_for_a_day());
  });
  EXPECT_EQ(world.deliver(world.hub), 10);
  world.fs.observe({});
  EXPECT_NE(world.packs(), before);
  ASSERT_TRUE(world.settle_down());
  world.drain();
  EXPECT_EQ(world.delivered.size(), 20U);
  world.expect_losses(0);
}

TEST(Pack, Rewrite_KeepsEachTargetsProgress_AndARetargetOfSomeMembers) {
  PackWorld world;
  world.two_targets = true;
  world.fill(80);
  const TargetNumber depot = *world.spool->target_number("depot");
  ASSERT_TRUE(world.deliver(world.hub, 10) == 10 && world.deliver(world.shore, 30) == 30);
  ASSERT_EQ(*world.spool->retarget(world.shore, depot), 50U);
  const std::vector<std::string> before = world.packs();
  ASSERT_TRUE(world.deliver(depot, 5) == 5 && world.idle_for_a_day() && world.restart());
  EXPECT_NE(world.packs(), before);
  EXPECT_EQ(world.queued(world.hub), PackWorld::range(11, 80));
  EXPECT_EQ(world.queued(world.shore), PackWorld::Numbers());
  EXPECT_EQ(world.queued(depot), PackWorld::range(36, 80));
  world.lose_index();
  EXPECT_EQ(world.queued(world.shore), PackWorld::range(11, 30));
  EXPECT_EQ(world.queued(depot), PackWorld::range(31, 80));
}

TEST(Pack, Rewrite_DoesNotChangeWhenARecordExpires) {
  PackWorld world;
  ASSERT_TRUE(world.open());
  world.route = *world.spool->route_number({{world.hub, true}}, 48h);
  world.spool->set_configured_routes({world.route});
  ASSERT_TRUE(world.put(1, 20) && world.pass(2s) && world.restart());
  world.spool->set_configured_routes({*world.spool->route_number({{world.hub, true}}, 48h)});
  ASSERT_TRUE(world.deliver(world.hub, 5) == 5 && world.idle_for_a_day() && world.pass(22h));
  EXPECT_EQ(world.queued(), PackWorld::range(6, 20));
  ASSERT_TRUE(world.pass(2h) && world.remove_names());
  EXPECT_EQ(world.spool->audit()->expired, 15U);
  EXPECT_TRUE(world.fs.files("records/").empty());
}

TEST(Pack, EvictionForSpace_FreesWholePacks) {
  PackWorld world;
  world.noise_bytes = 3000;
  world.options.journal_bytes = PackWorld::kLargeJournal;
  world.fill(1000);
  ASSERT_TRUE(world.pass(2s) && world.restart());
  std::vector<std::uint64_t> starts;  // the first message of each later pack
  const auto first_block = [&](std::size_t record) {
    Bytes block(kBlockBytes);
    EXPECT_TRUE((*world.fs.open(world.path(record), OpenMode::read))->read_at(0, block).ok());
    return block;
  };
  for (std::size_t i = 1; i < world.records.size(); ++i) {
    if (first_block(i) != first_block(i - 1)) starts.push_back(i + 1);
  }
  world.options.evict = {kNormalPriority};
  world.options.limits.max_bytes = world.spool->status().disk_bytes;
  ASSERT_TRUE(world.restart() && world.pass(2s));
  const std::uint64_t evicted = world.spool->audit()->evicted;
  EXPECT_EQ(std::ranges::count(starts, evicted + 1), 1) << evicted;
  EXPECT_EQ(world.queued(), PackWorld::range(evicted + 1, 1000));
  EXPECT_FALSE(world.spool->pressure().paused());
}

// Every field of an envelope varies, and so do the clocks.
void put_varied_messages(PackWorld& world, std::vector<Arrival>& sent) {
  for (int count = 0; count < 12; ++count) {
    const std::uint64_t number = sent.size() + 1;
    Arrival& arrival = sent.emplace_back(world.message(number));
    Envelope& envelope = arrival.envelope;
    if (number % 2 == 0) arrival.identity = {fmt::format("msg:{}-{}", kMarker, number), Strategy::message_id};
    if (number % 3 == 0) envelope.headers = {{"A", ""}, {"A", std::string("\0\xff", 2)}, {"B", std::string(kMarker)}};
    if (number % 4 == 0) envelope.provenance = Provenance{"boat-1", {99 - number, -5, true}, {"FLEET", number, 9}};
    if (number % 5 == 0) envelope.payload.clear();
    if (number % 6 == 0) envelope.origin = {};
    if (number % 7 == 0) resize_with_noise(envelope, 3000);
    envelope.payload_omitted = number % 10 == 0;
    envelope.original_size = envelope.payload_omitted ? number : 0;
    world.clock.advance(Nanoseconds(1'000'003));
    world.clock.set_wall(Nanoseconds(number % 3 * 800'000'000'000'000'001), number % 2 == 0);
    ASSERT_TRUE(world.spool->put_batch({&arrival, 1}).ok());
  }
}

// All that a target learns of each pending record.
auto facts_of_due(const PackWorld& world) {
  std::vector<std::pair<std::string, Envelope>> facts;
  for (const DueRecord& one : world.due_for(world.hub)) {
    facts.emplace_back(fmt::format("{} {} {} {} {} {} {} {}", one.id().hex(), one.key, one.priority,
                                   one.accepted_wall_ns, one.clock_trusted, one.accepted_in.run,
                                   one.accepted_in.boot_clock.count(), one.site(world.spool->site())),
                       one.envelope);
  }
  return facts;
}

TEST(Pack, EveryField_SurvivesARename_AKeyRotation_ARewriteAndARebuild_AndIsNeverPlaintext) {
  PackWorld world;
  std::vector<Arrival> sent;
  ASSERT_TRUE(world.open());
  put_varied_messages(world, sent);
  put_varied_messages(world, sent);
  auto expected = facts_of_due(world);
  ASSERT_EQ(expected.size(), 24U);
  const auto expect_unchanged = [&](const char* when) {
    SCOPED_TRACE(when);
    EXPECT_EQ(facts_of_due(world), expected);
    EXPECT_EQ(count_short_names(world), expected.size());
    const auto verdicts = world.spool->put_batch(std::span(sent).last(expected.size()));
    EXPECT_EQ(std::ranges::count(*verdicts, VerdictKind::duplicate, &Verdict::kind), std::ssize(expected));
    for (const std::string_view text : {kMarker, std::string_view("boat-1"), std::string_view("TELEMETRY")})
      EXPECT_TRUE(world.fs.find(text).empty()) << text;
    EXPECT_TRUE(world.spool->serves_other_devices());
  };
  ASSERT_TRUE(world.pass(2s) && world.restart());
  expect_unchanged("packed");

  SecretKey next = SecretKey::random();
  ASSERT_TRUE(world.close() && rotate_key(world.fs, world.key, next, [] { return Result<void>(); }).ok());
  world.key = std::move(next);
  world.options.site = "truck-12";
  ASSERT_TRUE(world.start());
  expect_unchanged("with another key and site");

  const std::vector<std::string> before = world.packs();
  ASSERT_TRUE(world.deliver(world.hub, 2) == 2 && world.idle_for_a_day());
  ASSERT_NE(world.packs(), before);
  expected.erase(expected.begin(), expected.begin() + 2);
  expect_unchanged("rewritten");
  world.lose_index();
  expect_unchanged("rebuilt");
}

TEST(Pack, WithoutItsDataKey_StaysQueued_AndBlocksNothing) {
  PackWorld world;
  const auto restart_with = [&](const Bytes& manifest) {
    ASSERT_TRUE(world.close());
    for (const char* name : {"manifest.0", "manifest.1"}) world.fs.plant(name, manifest);
    ASSERT_TRUE(world.start()) << world.last_error;
  };
  world.fill(3);
  const Bytes older = world.fs.bytes("manifest.0");
  world.options.data_key_bytes = 1;
  ASSERT_TRUE(world.restart() && world.put(4, 4) && world.pass(2s) && world.deliver(world.hub, 4) == 4);
  world.options.data_key_bytes = SpoolOptions().data_key_bytes;
  ASSERT_TRUE(world.restart());
  const Bytes latest = world.fs.bytes("manifest.0");

  ASSERT_NO_FATAL_FAILURE(restart_with(older));
  ASSERT_TRUE(world.put(8, 2));
  EXPECT_EQ(world.deliver(world.hub), 2);
  ASSERT_TRUE(world.idle_for_a_day());
  EXPECT_TRUE(world.has_notice("stay queued"));
  EXPECT_EQ(world.spool->status().targets.at(0).unreadable_records, 3U);
  world.expect_losses(0);

  ASSERT_NO_FATAL_FAILURE(restart_with(latest));
  EXPECT_EQ(world.queued(), PackWorld::range(5, 7));
  world.expect_promises("with the latest manifest");
}

TEST(Pack, OnlyAProvenance_MeansThatTheSpoolServesOtherDevices) {
  PackWorld world;
  world.fill(3);
  EXPECT_FALSE(world.spool->serves_other_devices());
  std::vector<Arrival> sent;
  put_varied_messages(world, sent);
  world.lose_power(Loss::drop_all);
  ASSERT_TRUE(world.start());
  EXPECT_TRUE(world.spool->serves_other_devices());
}

TEST(Pack, RejectedMembers_AreQuarantinedAlone_AndRequeuedUnchanged) {
  PackWorld world;
  std::vector<Arrival> sent;
  ASSERT_TRUE(world.open());
  put_varied_messages(world, sent);
  auto expected = facts_of_due(world);
  const std::vector<DueRecord> before = world.due_for(world.hub);
  for (std::size_t i = 0; i < 10; ++i) expected[i].second.reading.first_sequence = before[i].first_accepted().sequence;
  ASSERT_TRUE(world.restart() && world.deliver(world.hub, 10, Fate::rejected) == 10 && world.settle_down());
  EXPECT_EQ(world.fs.files("quarantine/").size(), 10U);
  EXPECT_TRUE(world.fs.find(kMarker).empty());
  ASSERT_EQ(world.requeue_all()->changed, 10U) << "while their old names still wait";
  std::rotate(expected.begin(), expected.begin() + 10, expected.end());
  EXPECT_EQ(facts_of_due(world), expected);
  world.lose_index();
  EXPECT_EQ(facts_of_due(world), expected);
}

// There are only 256 short names, so 300 records must collide.
class PackCollision : public testing::Test {
 protected:
  PackCollision() { world.options.short_name_bytes = 1; }
  PackWorld world;
};

TEST_F(PackCollision, Newcomer_BecomesALoneRecord_InTheSamePackOrAnother) {
  world.fill(300);
  std::set<std::uint8_t> taken;
  for (const RecordSummary& record : world.records)
    ASSERT_EQ(is_short_record_name(world.path_of(record)), taken.insert(record.id.bytes[0]).second);
  EXPECT_EQ(world.names().size(), 300U);
  for (std::size_t i = 0; i < 300; i += 30)
    EXPECT_EQ(message_number(world.spool->show(world.records[i].id.hex())->body.envelope), i + 1);
  EXPECT_EQ(world.queued(), PackWorld::range(1, 300));
  world.lose_index();
  EXPECT_EQ(world.queued(), PackWorld::range(1, 300));
  world.expect_promises("collisions");
  EXPECT_TRUE(world.fs.files("records/").empty());
}

TEST_F(PackCollision, ShortName_NeverProvesIdentity) {
  world.fill(300);
  ASSERT_TRUE(world.close());
  world.erase_index();
  world.fs.erase("journal");
  ASSERT_TRUE(world.open() && world.put(201, 200)) << "before the rebuild, so that the files are searched";
  EXPECT_EQ(world.spool->status().verdicts, (VerdictCounts{.accepted = 100, .duplicate_in_custody = 100}));
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.queued(), PackWorld::range(1, 400));
}

TEST_F(PackCollision, DeliveredRecord_TakesOnlyItsOwnName_AndNeverReturnsThroughAnothers) {
  world.fill(300);
  ASSERT_TRUE(world.deliver_if([](std::uint64_t number) { return number <= 20 || number > 60; }));
  ASSERT_TRUE(world.remove_names());
  EXPECT_EQ(world.names().size(), 40U);
  ASSERT_TRUE(world.idle_for_a_day());
  world.lose_index();
  EXPECT_EQ(world.names().size(), 40U);
  EXPECT_EQ(world.queued(), PackWorld::range(21, 60));
}

TEST_F(PackCollision, NameOfADeliveredRecord_IsReusedSafely_WhetherItWaitsOrIsGone) {
  ASSERT_TRUE(world.open() && world.put(1, 80) && world.pass(2s));
  ASSERT_TRUE(world.deliver(world.hub, 40) == 40 && world.remove_names());
  ASSERT_TRUE(world.deliver(world.hub, 38) == 38 && world.pass(kSettlementsWritten));
  ASSERT_TRUE(world.put(81, 220) && world.pass(2s));
  world.lose_power(Loss::keep_all);
  ASSERT_TRUE(world.start() && world.idle_for_a_day());
  world.lose_index();
  EXPECT_EQ(world.names().size(), 222U);
  EXPECT_EQ(world.queued(), PackWorld::range(79, 300));
}

}  // namespace
}  // namespace holdfast

// Keeping delivered records, reading them again, and their copies (I10).
#include <random>

#include "spool/every_target.h"
#include "spool/kept/delivery_marks.h"
#include "spool/key_rotation.h"
#include "spool/record/copy_key.h"
#include "tests/spool/engine/kept_world.h"
#include "tests/support/seed.h"
#include "tests/support/sim/faulty_file_system.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using KeptNumbers = KeptWorld::Numbers;

TEST(Kept, WithoutTheKey_NothingStays_AndRemovingItDeletesTheFiles) {
  KeptWorld world;
  ASSERT_TRUE(world.start() && world.keep(1, 5));
  EXPECT_EQ(world.spool->kept().records, 5U);
  world.options.keep_delivered = 0s;
  ASSERT_TRUE(world.restart() && world.keep(6, 5));
  EXPECT_FALSE(world.fs.there("kept") || world.fs.there("kept.state") || world.spool->kept().enabled);
  EXPECT_TRUE(world.refill().has_gap);

  world.options.keep_delivered = 24h;
  ASSERT_TRUE(world.restart() && world.pass(1s) && world.keep(11, 5));
  EXPECT_TRUE(world.refill().has_gap);
  EXPECT_EQ(world.complete({.since = world.spool->kept().since.value()}), world.range(11, 15));
}

TEST(Kept, RecordsOfEverySize_StayEncrypted_ThroughAKeyRotation) {
  for (const bool packs : {true, false}) {
    KeptWorld world;
    world.options.pack = packs;
    world.options.journal_bytes = 2 * KeptWorld::kLargeJournal;
    ASSERT_TRUE(world.start() && world.put(1, 5) && world.put_sized(6, 300'000) && world.restart());
    ASSERT_TRUE(world.put_sized(7, 300'000) && world.keep(8, 3) && world.close());
    SecretKey next = SecretKey::random();
    ASSERT_TRUE(rotate_key(world.fs, world.key, next, [] { return Result<void>(); }).ok());
    world.key = std::move(next);
    ASSERT_TRUE(world.start());
    EXPECT_EQ(world.complete(), world.range(1, 10));
    EXPECT_EQ(world.spool->count_kept({.target = world.hub})->records, 10U);
    EXPECT_EQ(world.spool->kept().records, 10U);
    EXPECT_EQ(world.spool->kept().bytes, world.kept_bytes());
    EXPECT_TRUE(world.fs.find(kMarker).empty() && world.fs.files("records/").empty());
  }
}

TEST(Kept, WhereverRecordsAre_ARefillHasThoseThatItsTargetGot) {
  std::mt19937_64 random(test_seed());
  KeptWorld world;
  world.two_targets = true;
  ASSERT_TRUE(world.start());
  std::uint64_t last = 0;
  for (int step = 0; step < 150; ++step) {
    const std::uint64_t action = random() % 12, count = 1 + random() % 12;
    for (std::uint64_t i = 0; action < 3 && i < count; ++i) {
      Arrival arrival = world.message(++last);
      arrival.priority = static_cast<Priority>(random() % 3);
      if (random() % 30 == 0) resize_with_noise(arrival.envelope, 20'000);
      ASSERT_TRUE(world.put_one(arrival));
    }
    ASSERT_TRUE(action / 2 != 2 || world.deliver(world.hub, 2 * count) >= 0);
    ASSERT_TRUE(action / 2 != 3 || world.deliver(world.shore, 2 * count) >= 0);
    ASSERT_TRUE(action != 8 || world.deliver(world.shore, 1, Fate::rejected) >= 0);
    ASSERT_TRUE(action / 2 != 5 || world.pass(count == 1 ? 25h : std::chrono::minutes(count)));
    ASSERT_TRUE(action != 9 || world.restart());
    KeptNumbers expected;
    for (const auto& [number, targets] : world.delivered) {
      if (targets.contains(world.hub)) expected.push_back(number);
    }
    ASSERT_EQ(world.complete({}, 8 * count), expected) << "step " << step;
  }
}

TEST(Kept, Cursor_OutlastsARestart_AndEndsAtTheRequest) {
  KeptWorld world;
  ASSERT_TRUE(world.start() && world.put(1, 6) && world.deliver(world.hub) == 6);
  const KeptQuery query{.target = world.hub,
                        .below = world.spool->next_sequence(),
                        .accepts = [](const DueRecord& record) { return message_number(record.envelope) != 3; }};
  KeptCursor cursor;
  EXPECT_EQ(world.spool->read_kept(query, cursor, 9, 0)->records.size(), 1U);
  ASSERT_TRUE(world.keep(7, 2));
  const auto rest = world.spool->read_kept(query, cursor, 9, 100'000);
  KeptNumbers numbers;
  for (const DueRecord& record : rest->records) numbers.push_back(message_number(record.envelope));
  EXPECT_EQ(numbers, (KeptNumbers{2, 4, 5, 6}));
  EXPECT_TRUE(rest->is_last && !cursor.has_gap);
}

TEST(Kept, PackWithMixedFates_YieldsOnlyDeliveredRecords) {
  for (const bool is_killed : {false, true}) {
    KeptWorld world;
    ASSERT_TRUE(world.start() && world.put(1, 6));
    Arrival from_hub = world.message(7);
    from_hub.identity = {"hub:7", Strategy::request};
    ASSERT_TRUE(world.put_one(from_hub) && world.restart());
    ASSERT_EQ(world.packs().size(), 1U);
    world.records = *world.spool->list(0, 7);
    ASSERT_TRUE(world.deliver(world.hub, 1, Fate::rejected) == 1 && world.maintain());
    ASSERT_TRUE(world.spool->expire(world.records[1].sequence).ok());
    ASSERT_TRUE(world.deliver_if([](std::uint64_t number) { return number > 4; }) && world.write_settlements());
    if (is_killed) {
      world.lose_power(Loss::drop_all);
      ASSERT_TRUE(world.start());
    }
    EXPECT_EQ(world.complete(), (KeptNumbers{5, 6}));
    RecordFilter third;
    third.sequence = world.records[2].sequence;
    ASSERT_EQ(*world.spool->discard(third, false), 1U);
    world.drain();
    ASSERT_TRUE(world.restart());
    EXPECT_EQ(world.complete(), (KeptNumbers{4, 5, 6}));
  }
}

TEST(Kept, RecordDiscardedForOneTarget_GoesOnlyToTheOther) {
  KeptWorld world;
  world.two_targets = true;
  world.fill(3);
  const Settlement second{world.records[1].sequence, Fate::delivered, Reason::none, {}};
  for (const TargetNumber target : {world.hub, world.shore})
    ASSERT_TRUE(world.spool->settle(target, {&second, 1}).ok());
  RecordFilter for_hub;
  for_hub.target = world.hub;
  ASSERT_EQ(*world.spool->discard(for_hub, false), 2U);
  EXPECT_EQ(world.complete(), KeptNumbers{2});
  ASSERT_TRUE(world.deliver(world.shore) == 2 && world.restart() && world.put(4, 1));
  ASSERT_EQ(*world.spool->discard(for_hub, false), 1U);
  EXPECT_EQ(world.complete(), KeptNumbers{2});
  EXPECT_EQ(world.complete({.target = world.shore}), world.range(1, 3));
  ASSERT_TRUE(world.deliver(world.shore) == 1);
  world.lose_index();
  EXPECT_TRUE(world.refill().numbers.empty() && world.refill().has_gap);
}

TEST(Kept, RunOfAnEarlierRelease_RaisesTheHorizon) {
  KeptWorld world;
  ASSERT_TRUE(world.start() && world.keep(1, 3) && world.close());
  const auto before = world.fs.copy();
  world.options.keep_delivered = 0s;
  ASSERT_TRUE(world.start() && world.put(4, 3) && world.deliver(world.hub) == 3 && world.close());
  for (const std::string& name : before->files("kept")) world.fs.plant(name, before->bytes(name));
  world.options.keep_delivered = 24h;
  ASSERT_TRUE(world.start());
  EXPECT_EQ(world.refill().numbers, world.range(1, 3));
  EXPECT_TRUE(world.refill().has_gap);
}

TEST(Kept, MissingOrDamagedFiles_AreAGap_ButNoLoss) {
  KeptWorld stopped;
  ASSERT_TRUE(stopped.start() && stopped.keep(1, 3) && stopped.keep(4, 3) && stopped.close());
  const std::string newest = stopped.fs.files("kept/").back();
  const auto expect_after = [&](std::size_t records, bool has_gap, const auto& damage) {
    KeptWorld world;
    world.copy_from(stopped);
    damage(world.fs);
    ASSERT_TRUE(world.start()) << world.last_error;
    EXPECT_EQ(world.refill().numbers, world.range(1, records));
    EXPECT_EQ(world.refill().has_gap, has_gap);
    ASSERT_TRUE(world.keep(7, 3)) << world.last_error;
    world.expect_losses(0);
  };
  expect_after(3, true, [&](auto& fs) { fs.erase(newest); });
  expect_after(3, true, [&](auto& fs) { fs.cut_to(newest, 0); });
  expect_after(0, true, [](auto& fs) { fs.erase("kept"); });
  expect_after(0, true, [](auto& fs) { fs.set_out_of_reach("kept"); });
  expect_after(6, true, [](auto& fs) { fs.erase("kept.state"); });
  expect_after(6, false, [](auto& fs) { fs.flip("kept.state", 30); });
  expect_after(6, false, [](auto& fs) { fs.flip("kept.state", 4096 + 30); });
  expect_after(6, false, [](auto& fs) { fs.erase("index.sqlite3"); });
}

TEST(Kept, ManyFiles_AStartOpensNone_AndAPeriodOnlyItsOwn) {
  KeptWorld world;
  world.options.linger = 0s;
  std::size_t opened = 0;
  FaultyFileSystem watched(world.fs, [&](std::string_view verb, std::string_view path) {
    if (verb == "open" && path.starts_with("kept/")) ++opened;
    return std::nullopt;
  });
  world.seam = &watched;
  ASSERT_TRUE(world.start());
  const Nanoseconds began = world.now();
  for (std::uint64_t number = 1; number <= 300; ++number) {
    world.clock.advance(1s);
    ASSERT_TRUE(world.put_sized(number, 5000));
  }
  ASSERT_TRUE(world.deliver(world.hub) == 300 && world.restart());
  EXPECT_EQ(opened, 0U);
  EXPECT_EQ(world.complete({.since = began + 250s, .until = began + 259s}), world.range(250, 259));
  EXPECT_EQ(opened, 10U);
  EXPECT_EQ(world.complete(), world.range(1, 300));
  ASSERT_TRUE(world.pass(31 * 24h) && world.close());
  EXPECT_FALSE(world.fs.there("kept/0") || world.fs.there("kept/1"));
}

TEST(Kept, Commit_GetsNoFurtherWrite) {
  const auto steps_with = [](Nanoseconds keep_delivered) {
    KeptWorld world;
    world.options.keep_delivered = keep_delivered;
    EXPECT_TRUE(world.start() && world.keep(1, 3) && world.pass(2s));
    const std::uint64_t before = world.fs.steps();
    for (std::uint64_t number = 4; number < 14; ++number)
      EXPECT_TRUE(world.put(number, 1) && world.deliver(world.hub) == 1 && world.pass(1s));
    return world.fs.steps() - before;
  };
  EXPECT_EQ(steps_with(24h), steps_with(0s));
}

// Delivers more than fits, and returns how many records the spool then accepts without delivering any.
std::uint64_t outage_after_keeping(Nanoseconds keep_delivered, bool is_small_disk) {
  constexpr std::uint64_t kLimit = std::uint64_t{12} << 20, kDelivered = 50;
  constexpr std::size_t kRecordBytes = 200'000;
  KeptWorld world;
  world.options.keep_delivered = keep_delivered;
  world.options.limits.min_free_bytes = is_small_disk ? kLimit : 0;
  world.options.limits.max_bytes = is_small_disk ? 100 * kLimit : kLimit;
  if (is_small_disk) world.fs.set_capacity(2 * kLimit, 100'000);
  EXPECT_TRUE(world.start());
  std::uint64_t number = 1;
  for (; world.put_sized(number, kRecordBytes); ++number) {
    EXPECT_TRUE((number > kDelivered || world.deliver(world.hub) == 1) && world.pass(5s));
    const std::uint64_t used = world.spool->status().disk_bytes, kept = world.kept_bytes();
    EXPECT_LE(kept, (kLimit - std::min(kLimit, used)) / 2);
    if (number != kDelivered || keep_delivered == 0s) continue;
    const KeptNumbers newest = world.complete({.since = world.spool->kept().since.value()});
    EXPECT_GE(newest.size(), 3U);
    EXPECT_EQ(newest, world.range(kDelivered + 1 - newest.size(), kDelivered));
    EXPECT_TRUE(world.refill().has_gap);
    EXPECT_EQ(world.spool->status().free_bytes, world.fs.space()->free_bytes + kept);
  }
  EXPECT_GT(number, kDelivered + 5);
  return number - kDelivered;
}

TEST(KeptSpace, FullSpool_HoldsTheSameOutage_WithAndWithoutTheKey) {
  for (const bool is_small_disk : {false, true})
    EXPECT_EQ(outage_after_keeping(24h, is_small_disk), outage_after_keeping(0s, is_small_disk));
}

TEST(KeptSpace, LargeRecord_GetsTheSpaceOfKeptFilesAtOnce) {
  KeptWorld world;
  ASSERT_TRUE(world.start() && world.pass(2s) && world.put_sized(1, 1'500'000) && world.keep(2, 1));
  world.fs.set_capacity(world.used_bytes() + 3'500'000, 100'000);
  ASSERT_TRUE(world.pass(2s));
  ASSERT_EQ(world.spool->kept().records, 2U);
  EXPECT_TRUE(world.put_sized(3, 4'000'000));
}

TEST(KeptClock, ClockThatIsTrustedLate_StillReachesTheFirstRecord) {
  KeptWorld world;
  const Nanoseconds began = world.now();
  world.clock.set_wall(1h, false);
  ASSERT_TRUE(world.start() && world.put(1, 2) && world.deliver(world.hub) == 2 && world.pass(10min));
  world.clock.set_wall(began + 10min);
  ASSERT_TRUE(world.pass(5s));
  EXPECT_LE(world.spool->kept().since.value_or(Nanoseconds::max()), began + 1s);
}

TEST(KeptClock, UntrustedDate_RemovesNothingEarly) {
  KeptWorld world;
  const Nanoseconds began = world.now();
  world.clock.set_wall(1h, false);
  ASSERT_TRUE(world.start() && world.keep(1, 2));
  world.clock.set_wall(began);
  ASSERT_TRUE(world.keep(3, 2));
  world.clock.set_wall(began + 1000 * 24h, false);
  ASSERT_TRUE(world.restart() && world.pass(1h));
  world.clock.set_wall(began + 29 * 24h);
  ASSERT_TRUE(world.keep(5, 2));
  EXPECT_EQ(world.complete(), world.range(1, 6));

  world.clock.set_wall(began + 30 * 24h);
  ASSERT_TRUE(world.restart());
  EXPECT_EQ(world.refill().numbers, world.range(5, 6));
  EXPECT_EQ(world.spool->kept().horizon, began);
  world.clock.set_wall(1h, false);
  ASSERT_TRUE(world.pass(30 * 24h));
  EXPECT_EQ(world.kept_bytes(), 0U);
}

TEST(KeptClock, UndatedRecord_IsSentUnlessItsNeighboursExcludeIt) {
  KeptWorld world;
  const Nanoseconds began = world.now();
  ASSERT_TRUE(world.start() && world.keep(1, 1));
  world.clock.set_wall(1h, false);
  ASSERT_TRUE(world.keep(2, 1));
  EXPECT_EQ(world.complete({.since = began + 11h}), KeptNumbers{2});
  world.clock.set_wall(began + 10h);
  ASSERT_TRUE(world.put(3, 1) && world.deliver(world.hub) == 1);
  for (int run = 0; run < 2; ++run) {
    EXPECT_EQ(world.complete({.since = began + 4h, .until = began + 5h}), KeptNumbers{2});
    EXPECT_EQ(world.complete({.since = began + 11h}), KeptNumbers{});
    EXPECT_EQ(world.complete({.until = began - 1h}), KeptNumbers{});
    ASSERT_TRUE(world.restart());
  }
}

TEST(KeptClock, AtAHub_OnlyTheSameSiteIsANeighbour) {
  KeptWorld world;
  ASSERT_TRUE(world.start());
  const std::int64_t yesterday = (world.now() - 24h).count();
  std::uint64_t number = 0;
  for (const Provenance& provenance :
       {Provenance{"van", {1, 5, false}}, Provenance{"bus", {1, 5, false}}, Provenance{"van", {2, yesterday, true}}}) {
    Arrival arrival = world.message(++number);
    arrival.envelope.provenance = provenance;
    ASSERT_TRUE(world.put_one(arrival));
  }
  ASSERT_TRUE(world.deliver(world.hub) == 3 && world.restart());
  EXPECT_EQ(world.complete({.since = world.now() - 1h}), KeptNumbers{2});
  EXPECT_EQ(world.complete({.until = world.now() - 1h}), world.range(1, 3));
  ASSERT_TRUE(world.spool->raise_horizon(world.now() - 2h).ok() && world.restart());
  EXPECT_TRUE(world.refill({.since = world.now() - 2h}).has_gap);
  EXPECT_FALSE(world.refill({.since = world.now() - 1h}).has_gap);
}

TEST(Copies, InAPack_HaveTheIdsOfTheirStoredKeys) {
  KeptWorld world;
  world.options.linger = 1s;
  ASSERT_TRUE(world.start());
  for (std::uint64_t number = 1; number <= 5; ++number) {
    Arrival copy = world.message(number);
    copy.identity.key = copy_key(7, 2, number, copy.identity.key);
    copy.route = *world.spool->copy_route({world.hub});
    ASSERT_TRUE(world.put_one(copy));
  }
  const RecordId in_journal = world.due_for(world.hub).at(0).id();
  ASSERT_TRUE(world.restart());
  ASSERT_EQ(world.packs().size(), 1U);
  EXPECT_EQ(world.due_for(world.hub).at(0).id(), in_journal);
}

TEST(Copies, KeepTheirRoute_AreCountedApart_AndAreNotKept) {
  for (const Nanoseconds linger : {Nanoseconds(0s), Nanoseconds(1s)}) {
    KeptWorld world;
    world.two_targets = true;
    world.options.linger = linger;
    world.options.limits.max_record_bytes = encoded_size(world.message(1).identity.key, world.message(1).envelope);
    ASSERT_TRUE(world.start());
    const RouteNumber copies = *world.spool->copy_route({world.hub});
    for (std::uint64_t number = 1; number <= 5; ++number) {
      Arrival copy = world.message(number);
      copy.identity.key = copy_key(number < 5 ? 7 : 8, 2, number, copy.identity.key);
      copy.envelope.provenance = Provenance{"truck-07", {number, 1, true}};
      copy.route = copies;
      ASSERT_TRUE(world.put_one(copy));
    }
    const DueRecord first = world.due_for(world.hub).at(0);
    EXPECT_TRUE(first.refill == 7 && first.first_priority() == 2 && first.key == world.message(1).identity.key);
    ASSERT_TRUE(world.deliver(world.hub, 1) == 1 && world.deliver(world.hub, 1, Fate::rejected) == 1);
    EXPECT_EQ(world.spool->status().totals.copies, (CopyTotals{5, 1}));
    ASSERT_TRUE(world.restart());
    const HeldCopies held = world.spool->held_copies()->at(7);
    EXPECT_TRUE(held.waiting == 2 && held.quarantined == 1);
    EXPECT_EQ(*world.spool->discard_copies(8), 1U);
    SiteCensus census;
    EXPECT_TRUE(world.spool->count_by_site(census).ok() && census.sites.empty() && census.unattributed == 0);
    ASSERT_TRUE(world.requeue_all().ok());
    EXPECT_EQ(world.due_count(world.shore), 0U);
    EXPECT_EQ(*world.spool->retarget(world.hub, world.shore), 0U);
    ASSERT_TRUE(world.deliver(world.hub, 2) == 2 && world.deliver(world.hub, 1, Fate::rejected) == 1 &&
                world.restart());
    EXPECT_EQ(*world.spool->discard_copies(7), 1U);
    EXPECT_TRUE(world.spool->held_copies()->empty());
    EXPECT_EQ(world.spool->audit()->copies, (CopyTotals{5, 3, 2}));
    EXPECT_TRUE(world.spool->dropped_copies(8) == 1 && world.spool->dropped_of("truck-07") == 0);
    EXPECT_FALSE(world.spool->serves_other_devices());
    EXPECT_TRUE(world.complete().empty() && world.kept_bytes() == 0);
  }
}

TEST(Copies, KeyAlone_MakesNone) {
  KeptWorld world;
  ASSERT_TRUE(world.start());
  Arrival arrival = world.message(1);
  arrival.identity.key = copy_key(7, 2, 1, "other");
  ASSERT_TRUE(world.put_one(arrival));
  const DueRecord record = world.due_for(world.hub).at(0);
  EXPECT_TRUE(record.refill == 0 && record.key == arrival.identity.key);
  EXPECT_EQ(world.spool->status().totals.copies, CopyTotals());
}

TEST(KeptMarks, AMonthOfMarks_FitsABlock_AndAnswersAreEarlyByATenthOfTheirAgeAtMost) {
  const SpoolWorld world;
  const Namer namer(SecretKey::random());
  constexpr Sequence kMinutes = 43'200;
  const auto time_of = [](Sequence minute) { return Nanoseconds(std::chrono::minutes(minute)); };
  DeliveryMarks written;
  for (Sequence minute = 1; minute <= kMinutes; minute += 10)
    written.add(TargetNumber{1}, {time_of(minute), minute, minute});
  Bytes bytes = written.encode(namer);
  EXPECT_LT(bytes.size(), 4096U);
  const DeliveryMarks marks = DeliveryMarks::decode(bytes, namer).value_or(DeliveryMarks());
  for (Sequence minute = 2; minute <= kMinutes; minute += 7) {
    const DeliveryStart start = marks.since(TargetNumber{1}, time_of(minute));
    ASSERT_LT(start.first, minute);
    ASSERT_LE(minute - start.first, (kMinutes - minute) / 10 + 20);
    ASSERT_LE(start.arrived, time_of(minute));
  }
  bytes.at(20) ^= 1;
  EXPECT_FALSE(DeliveryMarks::decode(bytes, namer));
}

TEST(KeptMarks, UntrustedClock_TimesADelivery_ButNoRefillReliesOnIt) {
  KeptWorld world;
  world.clock.set_trusted(false);
  ASSERT_TRUE(world.start() && world.put(1, 3) && world.pass(2s) && world.pass(1h));
  const std::vector<RecordSummary> queued = *world.spool->list(0, 3);
  const Nanoseconds before = world.now();
  ASSERT_TRUE(world.deliver(world.hub) == 3 && world.pass(2s) && world.pass(2s) && world.restart());
  const TargetNumber untrusted = by_untrusted_clock(world.hub);
  EXPECT_EQ(world.spool->delivered_since(untrusted, before).first, queued.at(0).sequence);
  EXPECT_GT(world.spool->delivered_since(untrusted, before + 5s).first, queued.at(2).sequence);
  EXPECT_EQ(world.spool->delivered_since(world.hub, before + 1h).first, 1U);
}

TEST(KeptMarks, Hub_KnowsWhenItsLateDeliveriesArrived_AlsoAfterARequeue) {
  for (const bool is_rejected : {false, true}) {
    KeptWorld world;
    world.options.keep_delivered = {};
    const auto relay = [&](std::uint64_t number) {
      Arrival arrival = world.message(number);
      arrival.envelope.provenance = Provenance{"truck", {number, world.now().count(), true}};
      return world.put_one(arrival) && world.pass(2s);
    };
    ASSERT_TRUE(world.start() && relay(1) && world.deliver(world.hub) == 1 && world.pass(2s) && world.pass(24h));
    const Nanoseconds arrival = world.now();
    ASSERT_TRUE(relay(2));
    ASSERT_TRUE(!is_rejected || world.deliver(world.hub, 1, Fate::rejected) == 1);
    ASSERT_TRUE(world.pass(1min) && world.pass(1min) && world.pass(24h));
    const Nanoseconds backup = world.now() + 1s;
    ASSERT_TRUE(world.pass(1h) && (!is_rejected || world.requeue_all().ok()));
    ASSERT_TRUE(world.deliver(world.hub) == 1 && world.pass(2s) && world.restart());
    EXPECT_EQ(world.spool->delivered_since(world.hub, backup).arrived, arrival);
    ASSERT_TRUE(world.pass(1h));
    EXPECT_EQ(world.spool->delivered_since(world.hub, world.now() - 1min).arrived, world.now() - 1min);
  }
}

}  // namespace
}  // namespace holdfast

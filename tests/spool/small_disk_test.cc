// Spools with little space: defaults that fit, and a ledger, an index and a quarantine that never displace a record.
// HOLDFAST_LONG_TESTS=1: the 64 MB disk carries five million records.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <random>

#include "spool/ledger/ledger.h"
#include "spool/sizing.h"
#include "tests/support/loop_disk.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kMebibyte = std::uint64_t{1} << 20;
constexpr const char* kIndexFile = "index.sqlite3";

SpoolOptions defaults_for(std::uint64_t total_bytes, std::uint64_t free_bytes, std::uint64_t journal_on_disk = 0,
                          std::uint64_t inodes = 0) {
  SpaceInfo space;
  space.total_bytes = total_bytes;
  space.free_bytes = free_bytes;
  space.total_inodes = inodes;
  SpoolOptions options;
  scale_defaults(options, {}, space, journal_on_disk);
  return options;
}

TEST(Sizing, LargeDisk_KeepsTheDefaults_EvenWhenABacklogFillsIt) {
  const SpoolOptions large;
  for (const std::uint64_t free : {14'000 * kMebibyte, kMebibyte}) {
    const SpoolOptions options = defaults_for(15'000 * kMebibyte, free, large.journal_bytes, 1'000'000);
    EXPECT_EQ(options.journal_bytes, large.journal_bytes);
    EXPECT_EQ(options.limits.min_free_bytes, large.limits.min_free_bytes);
    EXPECT_EQ(options.limits.quarantine_max_bytes, large.limits.quarantine_max_bytes);
    EXPECT_GT(ledger_budget(options, {}), large.ledger_max * (kBytesPerLedgerId + kBytesPerLedgerPosition));
    EXPECT_EQ(wal_budget(options.limits, {}), kLargestWalBytes);
  }
}

TEST(Sizing, SmallDisk_LeavesMostOfItsSpaceToRecords) {
  for (std::uint64_t size = 55 * kMebibyte; size < 4000 * kMebibyte; size += size / 2) {
    const SpoolOptions options = defaults_for(size, size, 64 * kMebibyte);
    const SpoolLimits& limits = options.limits;
    EXPECT_LT(options.journal_bytes + limits.min_free_bytes + limits.quarantine_max_bytes, size / 3) << size;
  }
  EXPECT_EQ(defaults_for(1000 * kMebibyte, 120 * kMebibyte).journal_bytes, kSmallestJournal);
  EXPECT_EQ(defaults_for(1000 * kMebibyte, 1000 * kMebibyte, 0, 1024).limits.quarantine_max_bytes, 2 * kMebibyte);
}

TEST(Sizing, DefaultLedgerMax_GrowsWithTheBacklog) {
  SpoolOptions options;
  EXPECT_EQ(ledger_entry_limit(options, 1'000'000), options.ledger_max);
  EXPECT_EQ(ledger_entry_limit(options, 32'000'000), 40'000'000U);
  options.ledger_max = 1000;
  EXPECT_EQ(ledger_entry_limit(options, 32'000'000), 1000U);
}

// A sensor that posts a 73-byte reading a second over HTTP, in batches, and one target.
class Sensor {
 public:
  static constexpr std::uint64_t kBatch = 250;

  explicit Sensor(SpoolWorld& world) : world_(world) {}

  Arrival reading(std::uint64_t number) const {
    Arrival arrival;
    arrival.envelope.source = "devices";
    arrival.envelope.subject = "readings.pump.17";
    const std::string text =
        fmt::format(R"({{"sensor":"pump-17","n":"{:010}","temperature":21.5,"pressure":1.013}})", number);
    arrival.envelope.payload.assign(text.begin(), text.end());
    arrival.envelope.payload.resize(73, ' ');
    arrival.identity = {fmt::format("req:truck-07:devices:::1790000000{:09}-{:016x}", number, number),
                        Strategy::request};
    arrival.route = world_.route;
    return arrival;
  }

  bool post() {
    std::vector<Arrival> batch;
    batch.reserve(kBatch);
    for (std::uint64_t i = 0; i < kBatch; ++i) batch.push_back(reading(posted + i));
    const auto verdicts = world_.spool->put_batch(batch);
    if (!verdicts) return false;
    EXPECT_EQ(std::ranges::count(*verdicts, VerdictKind::accepted, &Verdict::kind), kBatch);
    posted += kBatch;
    return true;
  }

  bool wait() {
    world_.clock.advance(std::chrono::seconds(kBatch));
    return world_.settle_down();
  }

  void deliver() {
    for (;;) {
      const auto due = world_.spool->due(world_.hub, Drain::fifo, world_.cursors[world_.hub], 1024, 16 * kMebibyte);
      ASSERT_TRUE(due.ok());
      if (due->empty()) return;
      std::vector<Settlement> settlements;
      settlements.reserve(due->size());
      for (const DueRecord& record : *due) settlements.push_back({record.sequence, Fate::delivered, Reason::none, ""});
      ASSERT_TRUE(world_.spool->settle(world_.hub, settlements).ok());
      delivered += due->size();
    }
  }

  VerdictKind repeat(std::uint64_t number) {
    const auto verdicts = world_.spool->put_batch(std::vector{reading(number)});
    return verdicts ? verdicts->front().kind : VerdictKind::not_taken;
  }

  std::uint64_t posted = 0, delivered = 0;

 private:
  SpoolWorld& world_;
};

TEST(SmallDisk, Ext4Of64MB_WithDefaults_CarriesMonthsOfReadings_AndThenAnOutage) {
  const TemporaryDirectory directory;
  const LoopDisk disk(directory / "image", 61, 0);  // MiB
  if (!disk.mounted()) GTEST_SKIP() << disk.trouble();
  const char* is_long = std::getenv("HOLDFAST_LONG_TESTS");
  const std::uint64_t records = is_long != nullptr && is_long == std::string("1") ? 5'000'000 : 220'000;
  const std::string path = disk.path() + "/spool";
  ASSERT_EQ(::mkdir(path.c_str(), 0700), 0);
  const auto files = open_posix_file_system(path);
  ASSERT_TRUE(files.ok());
  const SpaceInfo space = *(*files)->space();
  SpoolWorld world;
  world.seam = files->get();
  world.options = {};
  world.options.site = "truck-07";
  scale_defaults(world.options, {}, space);
  ASSERT_TRUE(world.open()) << world.last_error;

  Sensor sensor(world);
  std::uint64_t largest_index = 0;
  while (sensor.posted < records) {
    ASSERT_TRUE(sensor.post()) << sensor.posted << ": " << pressure_text(world.spool->pressure().kind);
    sensor.deliver();
    ASSERT_TRUE(sensor.wait()) << world.last_error;
    largest_index = std::max(largest_index, (*files)->inspect(kIndexFile)->size);
  }
  EXPECT_LT(largest_index, 7 * kMebibyte);
  const Nanoseconds known = world.spool->status().ledger_shortened_to.value_or(0s);
  ASSERT_GT(known, 36h);
  ASSERT_LT(known, 60h);
  const auto known_readings = static_cast<std::uint64_t>(known / 1s);
  for (std::uint64_t age = 1; age < known_readings; age += 1000)
    ASSERT_EQ(sensor.repeat(records - age), VerdictKind::duplicate) << age;

  while (sensor.post()) ASSERT_TRUE(sensor.wait()) << world.last_error;
  const std::uint64_t outage = sensor.posted - records;
  EXPECT_GE(outage, 14'000U);
  EXPECT_EQ(sensor.repeat(records), VerdictKind::not_taken);
  sensor.deliver();
  ASSERT_TRUE(sensor.wait() && sensor.wait());
  EXPECT_EQ(sensor.delivered, sensor.posted);
  EXPECT_EQ(sensor.repeat(sensor.posted - 1), VerdictKind::duplicate);
  EXPECT_TRUE(sensor.post());
  const auto audit = world.spool->audit();
  ASSERT_TRUE(audit.ok());
  EXPECT_TRUE(audit->balanced());
  EXPECT_EQ(audit->lost + audit->discarded, 0U);
  std::cout << fmt::format("{} records; index at most {} KiB; duplicates known for {} h; outage of {} readings\n",
                           records, largest_index / 1024, known / 1h, outage);
  world.forget();
}

// Gives a closed spool the index of an earlier release: it cannot return pages, and remembers `ids` delivered records.
void bloat_index(SpoolWorld& world, std::uint64_t ids) {
  const auto database = Database::open(world.fs, kIndexFile);
  ASSERT_TRUE(database.ok());
  ASSERT_TRUE((*database)->execute("PRAGMA auto_vacuum=NONE; VACUUM").ok());
  const auto ledger = Ledger::open(**database);
  ASSERT_TRUE(ledger.ok());
  std::mt19937_64 random(ids);
  std::vector<LedgerEntry> entries(5000);
  for (std::uint64_t made = 0; made < ids; made += entries.size()) {
    for (LedgerEntry& entry : entries) {
      for (std::size_t i = 0; i < 12; ++i) entry.id.bytes.at(i) = static_cast<std::uint8_t>(random());
    }
    // Far enough apart not to be merged, and older than the spool's own.
    const Nanoseconds age = -24h * static_cast<int>((ids - made) / entries.size());
    ASSERT_TRUE((*database)->begin(Durability::durable).ok());
    ASSERT_TRUE((*ledger)->remember(LedgerBatch(entries), age).ok());
    ASSERT_TRUE((*database)->commit().ok());
    (*ledger)->keep();
  }
  ASSERT_TRUE((*database)->close().ok());
}

class SmallSpool : public ::testing::Test {
 protected:
  SmallSpool() {
    world_.streamless = true;
    world_.options.pack = true;
    world_.options.ledger_window = 24h * 365;
  }

  bool pass(int seconds = 2) {
    for (; seconds > 0; --seconds) {
      world_.clock.advance(1s);
      if (!world_.settle_down()) return false;
    }
    return true;
  }
  std::uint64_t index_bytes() { return world_.fs.inspect(kIndexFile)->size; }
  std::uint64_t evicted() { return world_.spool->status().totals.evicted; }

  bool put_large(std::uint64_t number) {
    Arrival arrival = world_.message(number);
    arrival.envelope.payload.resize(64'000, 'x');
    return world_.spool->put_batch(std::vector{arrival}).ok() && pass(1);
  }

  // Sends refused messages, with no maintenance in between, until one is blocked. Returns how many were stored.
  std::uint64_t flood() {
    for (std::uint64_t count = 0;; ++count) {
      Arrival arrival = world_.message(1'000'000 + count);
      arrival.refused = Reason::no_route;
      arrival.identity.key = refused_key("truck-07", arrival.envelope);
      const auto verdicts = world_.spool->put_batch(std::vector{arrival});
      EXPECT_TRUE(verdicts.ok());
      if (!verdicts || verdicts->front().kind == VerdictKind::not_taken) return count;
    }
  }

  SpoolWorld world_;
};

TEST_F(SmallSpool, IndexThatAnEarlierReleaseBloated_Shrinks_AndTheIntakeResumes) {
  ASSERT_TRUE(world_.open() && world_.put(1, 5) && world_.deliver(world_.hub) == 5 && pass() && world_.close());
  bloat_index(world_, 120'000);
  world_.options.limits.max_bytes = 11 * kMebibyte;
  ASSERT_TRUE(world_.open());
  ASSERT_EQ(world_.spool->pressure().kind, PressureKind::max_bytes);
  ASSERT_TRUE(pass(3));
  EXPECT_LT(index_bytes(), kMebibyte);
  EXPECT_TRUE(world_.put(6, 500));
  EXPECT_EQ(world_.spool->status().totals.delivered, 5U);
  world_.expect_promises("after the index has shrunk");
}

TEST_F(SmallSpool, BloatedIndexOnAFullDisk_ShrinksWithTheReserve) {
  ASSERT_TRUE(world_.open() && world_.put(1, 5) && world_.deliver(world_.hub) == 5 && pass() && world_.close());
  bloat_index(world_, 120'000);
  const SpaceInfo space = *world_.fs.space();
  world_.fs.set_capacity(space.total_bytes - space.free_bytes, 10'000);
  world_.options.limits.min_free_bytes = 2 * kMebibyte;
  ASSERT_TRUE(world_.open() && pass(5)) << world_.last_error;
  EXPECT_LT(index_bytes(), kMebibyte);
  EXPECT_TRUE(world_.put(6, 5));
}

TEST_F(SmallSpool, LedgerWithinItsShare_StillGivesWayBeforeTheFirstEviction) {
  world_.options.evict = {kNormalPriority};
  world_.options.limits.max_bytes = 20 * kMebibyte;
  ASSERT_TRUE(world_.open() && pass() && world_.close());
  bloat_index(world_, 50'000);
  ASSERT_TRUE(world_.open() && pass());
  ASSERT_GT(index_bytes(), kMebibyte);
  for (std::uint64_t number = 1; evicted() == 0; ++number) ASSERT_TRUE(put_large(number));
  EXPECT_LT(index_bytes(), kMebibyte * 2 / 3);
}

TEST_F(SmallSpool, PendingIds_AreExemptFromTheLedgersShare) {
  world_.options.journal_bytes = kSmallestJournal;
  ASSERT_TRUE(world_.open());
  Sensor sensor(world_);
  while (sensor.posted < 14'000) ASSERT_TRUE(sensor.post() && pass(1));
  ASSERT_TRUE(world_.close());
  world_.options.limits.max_bytes = 13 * kMebibyte;
  ASSERT_LT(ledger_budget(world_.options, {}), sensor.posted * kBytesPerLedgerId / 2);
  ASSERT_TRUE(world_.open() && pass());
  ASSERT_FALSE(world_.spool->status().ledger_shortened_to);
  sensor.deliver();
  ASSERT_TRUE(pass(6));
  EXPECT_EQ(sensor.delivered, sensor.posted);
  EXPECT_TRUE(world_.spool->status().ledger_shortened_to);
}

TEST_F(SmallSpool, StreamPositions_AreBoundedByTheSpace) {
  world_.streamless = false;
  world_.options.limits.max_bytes = 10 * kMebibyte;
  ASSERT_TRUE(world_.open());
  std::vector<Arrival> arrivals(4000);
  std::vector<const Arrival*> places;
  places.reserve(arrivals.size());
  for (const Arrival& arrival : arrivals) places.push_back(&arrival);
  std::uint64_t last = 0;
  while (last < 40'000) {
    for (Arrival& arrival : arrivals) arrival.envelope.origin = {"TELEMETRY", ++last, 1};
    ASSERT_TRUE(world_.spool->remember_places(places).ok());
    StreamFloor floor;
    floor.stream = "TELEMETRY";
    floor.acknowledged = last;
    world_.spool->note_stream("local", floor);
    ASSERT_TRUE(pass(1));
  }
  const std::uint64_t known = last - world_.spool->first_committed("TELEMETRY")->value_or(0);
  EXPECT_LE(known * kBytesPerLedgerPosition, ledger_budget(world_.options, {}));
  EXPECT_GT(known, 7000U);
}

TEST_F(SmallSpool, BadIndex_IsKeptWhileThereIsSpace_AndGivenUpBeforeAnyRecord) {
  world_.options.evict = {kNormalPriority};
  world_.options.limits.max_bytes = 14 * kMebibyte;
  ASSERT_TRUE(world_.open() && pass() && world_.close());
  world_.fs.plant(kIndexFile, Bytes(2 * kMebibyte, 'x'));
  ASSERT_TRUE(world_.open() && pass());
  EXPECT_TRUE(world_.fs.there("index.bad"));
  for (std::uint64_t number = 1; number <= 55; ++number) ASSERT_TRUE(put_large(number));
  EXPECT_FALSE(world_.fs.there("index.bad"));
  EXPECT_EQ(evicted(), 0U);
}

TEST_F(SmallSpool, RefusedMessages_NeitherEvictNorPause_WhicheverLimitIsNearest) {
  for (const std::string_view limit : {"max_bytes", "disk", "inodes"}) {
    SCOPED_TRACE(limit);
    world_.forget();
    for (const char* path : {"journal", "records", "quarantine", kIndexFile, "index.sqlite3-wal"})
      world_.fs.erase(path);
    world_.options.evict = {kNormalPriority};
    world_.options.limits.max_bytes = (limit == "max_bytes" ? 15 : 1000) * kMebibyte;
    world_.options.limits.min_free_bytes = 8 * kMebibyte;
    world_.fs.set_capacity((limit == "disk" ? 25 : 1000) * kMebibyte, limit == "inodes" ? 120 : 10'000);
    ASSERT_TRUE(world_.open() && pass());
    for (std::uint64_t number = 1; number <= 65; ++number) ASSERT_TRUE(put_large(number));
    EXPECT_GT(flood(), 0U);
    ASSERT_TRUE(pass());
    EXPECT_TRUE(world_.spool->status().quarantine_lacks_space);
    EXPECT_TRUE(put_large(100));
    EXPECT_EQ(evicted(), 0U);
  }
}

TEST_F(SmallSpool, SpoolThatIsEvicting_StillQuarantinesSomeMessages_WithoutEvictingForThem) {
  world_.options.evict = {kNormalPriority};
  world_.options.limits.max_bytes = 24 * kMebibyte;
  ASSERT_TRUE(world_.open() && pass());
  std::uint64_t number = 1;
  while (evicted() < 10) ASSERT_TRUE(put_large(number++));
  const std::uint64_t before = evicted();
  EXPECT_GT(flood(), 20U);
  ASSERT_TRUE(pass());
  EXPECT_EQ(evicted(), before);
  EXPECT_TRUE(put_large(number));
}

TEST_F(SmallSpool, DiskThatOthersNearlyFilled_WithoutABacklog_KeepsTheLedger) {
  world_.fs.set_capacity(200 * kMebibyte, 10'000);
  ASSERT_TRUE(world_.open() && pass() && world_.close());
  bloat_index(world_, 50'000);
  world_.fs.plant("of-another-program", Bytes(32 * kMebibyte, 'x'));
  world_.options.limits.min_free_is_default = true;
  const std::uint64_t free = world_.fs.space()->free_bytes;
  for (const std::uint64_t min_free : {free - 3 * kMebibyte, free + 6 * kMebibyte}) {
    world_.options.limits.min_free_bytes = min_free;
    ASSERT_TRUE(world_.open() && pass(5)) << world_.last_error;
    EXPECT_FALSE(world_.spool->status().ledger_shortened_to.has_value()) << min_free;
    ASSERT_TRUE(world_.close());
  }
}

TEST_F(SmallSpool, QuarantineLimitAboveTheSpool_LeavesHalfToRecords) {
  world_.options.limits.max_bytes = 12 * kMebibyte;
  ASSERT_TRUE(world_.open() && pass());
  EXPECT_GT(flood(), 100U);
  EXPECT_LT(world_.spool->status().quarantine_bytes, 2 * kMebibyte);
  EXPECT_TRUE(pass() && world_.put(1, 1000));
}

TEST_F(SmallSpool, DiskThatOthersFilled_StillForwards_UnlessMinFreeBytesIsExplicit) {
  world_.fs.set_capacity(100 * kMebibyte, 10'000);
  world_.options.limits.min_free_bytes = 256 * kMebibyte;
  ASSERT_TRUE(world_.open() && pass());
  EXPECT_FALSE(world_.put(1, 1));
  world_.options.limits.min_free_is_default = true;
  ASSERT_TRUE(world_.close() && world_.open());
  std::uint64_t number = 1;
  while (number < 100 && put_large(number)) ++number;
  EXPECT_EQ(number, 17U);
  ASSERT_TRUE(world_.deliver(world_.hub) == 16 && pass());
  EXPECT_TRUE(put_large(number));
}

// The first shortage rewrites the index, and the second releases pages of the new one.
TEST_F(SmallSpool, PowerCutWhileTheIndexShrinks_KeepsItsRecordsAndCounts) {
  ASSERT_TRUE(world_.open() && world_.put(1, 30) && pass() && world_.deliver(world_.hub, 10) == 10 && pass());
  const std::string era = world_.spool->status().era;
  ASSERT_TRUE(world_.close());
  world_.fs.erase("index.reserve");
  world_.fs.set_capacity(12 * kMebibyte, 10'000);  // too little for a reserve, which every copy would carry
  std::uint64_t cuts = 0;
  const auto cut_power = [&](std::uint64_t step, std::string_view, std::string_view path) {
    if (!path.starts_with(kIndexFile)) return;
    ++cuts;
    const auto disk = world_.fs.copy();
    disk->lose_power(step);
    const auto spool = Spool::open(*disk, world_.clock, world_.options, world_.key);
    ASSERT_TRUE(spool.ok()) << step << ": " << spool.error().text;
    const auto audit = (*spool)->audit();
    ASSERT_TRUE(audit.ok()) << step << ": " << audit.error().text;
    ASSERT_EQ(audit->era, era) << step;
    EXPECT_TRUE(audit->balanced()) << step;
    EXPECT_EQ(audit->delivered, 10U) << step;
    EXPECT_EQ(audit->in_custody, 20U) << step;
  };
  for (const char* earlier_use : {"PRAGMA auto_vacuum=NONE; VACUUM;", ""}) {
    {
      const auto database = Database::open(world_.fs, kIndexFile);
      ASSERT_TRUE(database.ok());
      const std::string sql = "CREATE TABLE gone(b); INSERT INTO gone VALUES(zeroblob(600000)); DROP TABLE gone";
      ASSERT_TRUE((*database)->execute(earlier_use + sql).ok() && (*database)->close().ok());
    }
    ASSERT_TRUE(world_.open() && world_.fs.sync_all().ok());
    ASSERT_GT(index_bytes(), 600'000U);
    world_.fs.observe(cut_power);
    ASSERT_TRUE(pass() && world_.close());
    world_.fs.observe({});
    EXPECT_LT(index_bytes(), 200'000U);
  }
  EXPECT_GT(cuts, 20U);
  ASSERT_TRUE(world_.open());
  world_.expect_promises("after both");
}

}  // namespace
}  // namespace holdfast

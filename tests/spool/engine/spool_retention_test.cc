// Expiry and eviction on the simulated disk, with and without packs.

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <random>

#include "spool/engine/maintenance/eviction.h"
#include "spool/engine/maintenance/expiry.h"
#include "tests/support/seed.h"
#include "tests/support/sim/spool_world.h"
#include "tests/support/sim/sweep.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Numbers = std::vector<std::uint64_t>;

constexpr Priority kLow = 7, kDeferred = 9;
constexpr std::uint64_t kMebibyte = std::uint64_t{1} << 20;

Numbers numbers(std::uint64_t first, std::uint64_t last) {
  Numbers all;
  for (; first <= last; ++first) all.push_back(first);
  return all;
}

// `route` never expires. `expiring` has the same targets and the first of `expiries`.
class Device : public SpoolWorld {
 public:
  explicit Device(bool pack) { options.pack = pack; }

  bool start() {
    if (!open()) return false;
    std::vector<RouteNumber> configured;
    for (const Nanoseconds expiry : expiries) {
      const auto number = spool->route_number({{hub, true}}, expiry);
      if (!number) return false;
      configured.push_back(*number);
    }
    if (!configured.empty()) expiring = configured.front();
    spool->set_configured_routes(configured);
    return true;
  }

  bool add(std::uint64_t first, std::uint64_t last, RouteNumber way, Priority priority = kNormalPriority) {
    std::vector<Arrival> arrivals;
    for (const std::uint64_t number : numbers(first, last)) {
      Arrival& arrival = arrivals.emplace_back(message(number));
      arrival.route = way;
      arrival.priority = priority;
      resize_with_noise(arrival.envelope, payload_bytes);
    }
    if (!spool->put_batch(arrivals)) return false;
    for (const std::uint64_t number : numbers(first, last)) acknowledged.insert(number);
    return true;
  }

  // Runs maintenance before and after.
  bool pass(Nanoseconds time) {
    if (!settle_down()) return false;
    clock.advance(time);
    return settle_down();
  }

  void cut_power() {
    forget();
    fs.lose_power(Loss::drop_all);
    clock.reboot();
  }

  Numbers queued() {
    DueCursor cursor;
    Numbers found;
    const auto due = spool->due(hub, Drain::fifo, cursor, 100'000, 256 * kMebibyte);
    for (const DueRecord& record : *due) found.push_back(message_number(record.envelope));
    return found;
  }

  Totals audited() {
    const auto audit = spool->audit();
    EXPECT_TRUE(audit->balanced());
    EXPECT_EQ(audit->lost, 0U);
    EXPECT_EQ(audit->evicted, spool->status().totals.evicted);
    return spool->status().totals;
  }

  // As another program would.
  void leave_free(std::uint64_t bytes, std::uint64_t inodes = 100'000) {
    const SpaceInfo space = *fs.space();
    fs.set_capacity(space.total_bytes - space.free_bytes + bytes, space.total_inodes - space.free_inodes + inodes);
  }

  std::vector<Nanoseconds> expiries;
  RouteNumber expiring{};
  std::size_t payload_bytes = 400;
};

class Retention : public ::testing::TestWithParam<bool> {
 protected:
  Device device{GetParam()};
};
INSTANTIATE_TEST_SUITE_P(Packs, Retention, ::testing::Bool());

TEST_P(Retention, Expiry_DropsOnlyOldRecordsOfItsRoute_InFilesAndInTheJournal) {
  device.expiries = {10s, 0s, 1h};
  ASSERT_TRUE(device.start());
  const std::int64_t began = device.clock.wall().since_1970.count();
  ASSERT_TRUE(device.add(1, 5, device.expiring) && device.add(6, 8, device.route) && device.pass(1s));
  ASSERT_TRUE(device.add(9, 10, device.expiring) && device.close());
  device.options.linger = 1h;
  ASSERT_TRUE(device.start() && device.add(11, 14, device.expiring));
  ASSERT_TRUE(device.add(15, 15, *device.spool->route_number({{device.hub, true}}, 1h)));
  ASSERT_EQ(device.deliver(device.hub, 1, Fate::rejected), 1);
  ASSERT_TRUE(device.pass(8999ms));
  EXPECT_EQ(device.queued(), numbers(2, 15));
  ASSERT_TRUE(device.pass(1ms));
  EXPECT_EQ(device.queued(), numbers(6, 15));
  EXPECT_EQ(device.spool->status().in_journal, 5U);
  ASSERT_TRUE(device.pass(2500ms));
  EXPECT_EQ(device.queued(), (Numbers{6, 7, 8, 15}));
  ASSERT_TRUE(device.remove_names());
  EXPECT_EQ(device.names().size(), 3U);

  const std::vector<DroppedRecords> dropped = device.spool->take_dropped();
  ASSERT_EQ(dropped.size(), 1U);
  EXPECT_EQ(dropped[0].records, 10U);
  EXPECT_EQ(dropped[0].targets, std::vector<std::string>{"hub"});
  EXPECT_EQ(dropped[0].oldest_wall_ns, began);
  EXPECT_EQ(dropped[0].newest_wall_ns, began + Nanoseconds(1s).count());
  EXPECT_TRUE(device.spool->take_dropped().empty());

  ASSERT_TRUE(device.add(2, 14, device.expiring)) << "repeats are duplicates";
  device.cut_power();
  ASSERT_TRUE(device.start() && device.pass(2h));
  EXPECT_EQ(device.queued(), numbers(6, 8));
  EXPECT_EQ(device.audited().expired, 11U);
  EXPECT_EQ(device.spool->status().quarantined, 1U);
}

TEST_P(Retention, LongBacklog_ExpiresInBoundedSteps_AndIsExaminedOnce) {
  device.expiries = {10s, 0s};
  device.options.journal_bytes = 4 * kMebibyte;
  device.payload_bytes = 40;
  ASSERT_TRUE(device.start() && device.add(1, 1100, device.route) && device.add(1101, 2300, device.expiring));
  ASSERT_TRUE(device.pass(2s) && device.add(2301, 3400, device.expiring) && device.maintain());
  device.clock.advance(10s);
  std::uint64_t expired = 0;
  for (int round = 0; round < 4; ++round) {
    ASSERT_TRUE(device.maintain());
    const std::uint64_t before = std::exchange(expired, device.spool->status().totals.expired);
    EXPECT_LE(expired - before, 2048U);
  }
  EXPECT_EQ(device.audited().expired, 2300U);
  ASSERT_TRUE(device.add(3401, 3401, device.expiring) && device.maintain());
  device.clock.advance(10s);
  ASSERT_TRUE(device.maintain());
  EXPECT_EQ(device.audited().expired, 2301U) << "one round is too few to pass the other route's records again";
}

TEST_P(Retention, ClockJumpsAndRestarts_NeverExpireARecordEarly) {
  std::mt19937 random(test_seed());
  device.expiries = {60s};
  ASSERT_TRUE(device.start());
  Nanoseconds ran{0};
  std::vector<Nanoseconds> accepted{0s};
  for (int turn = 0; turn < 120; ++turn) {
    ASSERT_TRUE(device.add(accepted.size(), accepted.size(), device.expiring));
    accepted.push_back(ran);
    const Nanoseconds time = std::chrono::milliseconds(random() % 6000);
    ASSERT_TRUE(device.pass(time));
    ran += time;
    const Numbers queued = device.queued();
    ASSERT_EQ(queued, numbers(queued.front(), accepted.size() - 1));
    ASSERT_TRUE(queued.front() == 1 || ran - accepted[queued.front() - 1] >= 60s) << turn;
    device.clock.set_wall(std::chrono::hours(random() % 900'000));
    const auto event = random() % 16;
    if (event > 2) continue;
    if (event == 0) device.cut_power();
    if (event == 1) device.close();
    device.forget();
    device.clock.advance(24h);
    ASSERT_TRUE(device.start());
  }
  EXPECT_GT(device.audited().expired, 50U);
}

TEST_P(Retention, ShortRunsThatEndInPowerCuts_StillAgeRecords_WithFewWrites) {
  device.expiries = {10min};
  ASSERT_TRUE(device.start() && device.add(1, 3, device.expiring));
  for (int run = 0; run < 6; ++run) {
    EXPECT_TRUE(run > 4 || device.queued().size() == 3) << run;
    for (int second = 0; second < 124; second += 2) ASSERT_TRUE(device.pass(2s));
    device.cut_power();
    ASSERT_TRUE(device.start());
  }
  EXPECT_EQ(device.audited().expired, 3U);

  const auto syncs_in_a_day = [&] {
    EXPECT_TRUE(device.pass(1h));
    const std::uint64_t before = device.fs.counts().file_syncs;
    for (int minute = 0; minute < 24 * 60; minute += 5) EXPECT_TRUE(device.pass(5min));
    return device.fs.counts().file_syncs - before;
  };
  EXPECT_EQ(syncs_in_a_day(), 0U) << "with an empty spool";
  ASSERT_TRUE(device.add(4, 6, device.route));
  EXPECT_LE(syncs_in_a_day(), 150U);
  device.expiries = {};
  ASSERT_TRUE(device.close() && device.start());
  EXPECT_EQ(syncs_in_a_day(), 0U) << "without an expiry";
}

TEST_P(Retention, RecordsThatExpireOneAfterAnother_ShareATransaction) {
  device.expiries = {1min};
  ASSERT_TRUE(device.start());
  int drops = 0;
  for (std::uint64_t second = 1; second <= 120; ++second) {
    ASSERT_TRUE(device.add(second, second, device.expiring) && device.pass(1s));
    drops += device.spool->take_dropped().empty() ? 0 : 1;
  }
  EXPECT_EQ(drops, 5);
  EXPECT_EQ(device.queued(), numbers(62, 120));
}

TEST_P(Retention, ChangedConfiguration_OnlyExtendsAnExpiry) {
  const std::vector<std::pair<std::vector<Nanoseconds>, int>> cases{
      {{2h, 0h}, 2}, {{1h}, 2}, {{1h, 3h, 4h}, 4}, {{3h, 0h}, 0}, {{0h}, 0}};
  for (const auto& [configured, hours] : cases) {
    Device changed(GetParam());
    changed.expiries = {2h};
    ASSERT_TRUE(changed.start() && changed.add(1, 2, changed.expiring) && changed.add(3, 3, changed.route));
    changed.expiries = configured;
    ASSERT_TRUE(changed.close() && changed.start());
    for (int hour = 1; hour <= 6; ++hour) {
      ASSERT_TRUE(changed.pass(1h));
      EXPECT_EQ(changed.queued(), numbers(hours != 0 && hour >= hours ? 3 : 1, 3)) << hours << " at " << hour;
    }
  }
}

// Message n has a subject that ends in n % 7.
TEST_P(Retention, RouteThatASubjectTakesNow_ExtendsItsExpiry) {
  device.expiries = {10s};
  ASSERT_TRUE(device.start() && device.add(1, 7, device.expiring) && device.pass(2s));
  ASSERT_TRUE(device.add(8, 14, device.expiring));
  device.cut_power();
  ASSERT_TRUE(device.start());
  const TargetNumber archive = *device.spool->target_number("archive");
  const std::map<char, RouteNumber> routes{
      {'1', device.expiring},
      {'2', *device.spool->route_number({{device.hub, true}, {archive, true}}, 1h)},
      {'3', device.route},
      {'4', *device.spool->route_number({{archive, true}}, 1s)}};
  device.spool->set_configured_routes({routes.at('1'), routes.at('2'), routes.at('3'), routes.at('4')},
                                      [&](const Envelope& envelope) {
                                        const auto found = routes.find(envelope.subject.back());
                                        return found == routes.end() ? std::nullopt : std::optional(found->second);
                                      });
  ASSERT_TRUE(device.pass(5s));
  EXPECT_EQ(device.queued(), numbers(1, 14));
  ASSERT_TRUE(device.pass(59min));
  EXPECT_EQ(device.queued(), (Numbers{2, 3, 5, 6, 7, 9, 10, 12, 13, 14}));
  ASSERT_TRUE(device.pass(2min) && device.pass(100h));
  EXPECT_EQ(device.queued(), (Numbers{3, 5, 6, 7, 10, 12, 13, 14}));
  EXPECT_EQ(device.audited().expired, 6U);
  EXPECT_EQ(device.spool->status().targets.at(0).dropped, 6U);
}

TEST_P(Retention, LargeRecordsOfAnEarlierRun_AreReadInBoundedSteps) {
  device.expiries = {10s};
  device.payload_bytes = 6 * kMebibyte;
  ASSERT_TRUE(device.start() && device.add(1, 4, device.expiring) && device.close() && device.start());
  device.spool->set_configured_routes({device.expiring}, [&](const Envelope&) { return device.expiring; });
  ASSERT_TRUE(device.settle_down());
  device.clock.advance(11s);
  for (const std::uint64_t expired : {3U, 4U}) {
    ASSERT_TRUE(device.maintain());
    EXPECT_EQ(device.spool->status().totals.expired, expired);
  }
}

TEST_P(Retention, RetargetKeepsTheAge_RebuildRestartsIt_AndCommandsDropNothing) {
  device.expiries = {10s};
  ASSERT_TRUE(device.start());
  const TargetNumber depot = *device.spool->target_number("depot");
  ASSERT_TRUE(device.add(1, 2, *device.spool->route_number({{depot, true}}, 10s)) && device.pass(6s));
  ASSERT_EQ(*device.spool->retarget(depot, device.hub), 2U);
  ASSERT_TRUE(device.add(3, 4, device.expiring) && device.pass(4s));
  EXPECT_EQ(device.queued(), numbers(3, 4));

  ASSERT_TRUE(device.close());
  for (const std::string& path : device.fs.files("index.sqlite3")) device.fs.erase(path);
  ASSERT_TRUE(device.start() && device.pass(9s));
  EXPECT_EQ(device.queued(), numbers(1, 4)) << "1 and 2 return from the journal, and are still retargeted";

  device.clock.advance(1h);
  device.options.evict = {kNormalPriority};
  device.options.limits.max_records = 1;
  ASSERT_TRUE(device.close() && device.start());
  EXPECT_EQ(device.audited().expired, 0U);
  ASSERT_TRUE(device.close() && device.start());
  EXPECT_EQ(device.queued(), numbers(1, 4));
  ASSERT_TRUE(device.maintain(3));
  EXPECT_EQ(device.queued(), Numbers());
  EXPECT_EQ(device.audited().evicted, 0U);
}

TEST_P(Retention, RecordThatRequiredTargetsHave_CountsAsDelivered) {
  for (const bool evict : {false, true}) {
    for (const Nanoseconds linger : {Nanoseconds(1s), Nanoseconds(1h)}) {
      Device two(GetParam());
      two.options.linger = linger;
      two.options.optional_targets["shore"] = {100, kMebibyte};
      two.options.evict = {kLow};
      two.options.limits.max_records = 10;
      ASSERT_TRUE(two.start());
      const TargetNumber shore = *two.spool->target_number("shore");
      const RouteNumber both = *two.spool->route_number({{two.hub, true}, {shore, false}}, 10s);
      two.spool->set_configured_routes({both});
      ASSERT_TRUE(two.add(1, 5, both, kLow) && two.deliver(two.hub, 2) == 2 && two.pass(2s));
      ASSERT_EQ(two.deliver(two.hub, 1), 1);
      ASSERT_TRUE(evict ? two.add(6, 14, two.route) : two.pass(8s));
      const Totals totals = two.audited();
      EXPECT_EQ(totals.delivered, 3U);
      EXPECT_EQ(evict ? totals.evicted : totals.expired, 2U);
      EXPECT_EQ(two.spool->audit()->left_without["shore"], 3U);
      EXPECT_EQ(two.due_count(shore), 0U);
    }
  }
}

TEST_P(Retention, SettlementAfterTheRecordExpired_IsNotCountedAgain) {
  device.expiries = {10s};
  ASSERT_TRUE(device.start() && device.add(1, 2, device.expiring) && device.close());
  device.options.linger = 1h;
  ASSERT_TRUE(device.start() && device.add(3, 4, device.expiring));
  DueCursor cursor;
  std::vector<Settlement> late;
  const auto due = device.spool->due(device.hub, Drain::fifo, cursor, 10, kMebibyte);
  for (const DueRecord& record : *due)
    late.push_back({record.sequence, late.size() % 2 == 0 ? Fate::delivered : Fate::rejected, Reason::rejected, ""});
  ASSERT_TRUE(device.pass(10s) && device.spool->settle(device.hub, late).ok() && device.pass(1s));
  const Totals totals = device.audited();
  EXPECT_EQ(totals.expired, 4U);
  EXPECT_EQ(totals.taken, 4U);
}

TEST_P(Retention, SettlementWhileTheRecordIsDropped_IsCountedOnce) {
  device.options.optional_targets["shore"] = {100, kMebibyte};
  ASSERT_TRUE(device.start());
  const TargetNumber shore = *device.spool->target_number("shore");
  const RouteNumber both = *device.spool->route_number({{device.hub, true}, {shore, false}}, 10s);
  const RouteNumber alone = *device.spool->route_number({{device.hub, true}}, 10s);
  device.spool->set_configured_routes({both, alone});
  ASSERT_TRUE(device.add(1, 1, both) && device.add(2, 3, alone) && device.deliver(device.hub, 1) == 1);
  ASSERT_TRUE(device.pass(2s) && device.pass(7s));
  const std::vector<Settlement> late{{device.spool->list(0, 10)->back().sequence, Fate::delivered, Reason::none, ""}};
  bool settled = false;
  device.fs.observe([&](std::uint64_t, std::string_view, std::string_view path) {
    if (!settled && path.starts_with("index.sqlite3")) settled = device.spool->settle(device.hub, late).ok();
  });
  device.clock.advance(1s);
  ASSERT_TRUE(device.maintain(2));
  device.fs.observe({});
  EXPECT_TRUE(settled);
  const Totals totals = device.audited();
  EXPECT_EQ(totals.delivered + totals.expired, 3U);
}

TEST_P(Retention, MaxRecords_EvictsTheOldestOfTheListedPriorities_ThenPauses) {
  device.options.evict = {kDeferred, kLow};
  device.options.limits.max_records = 20;
  ASSERT_TRUE(device.start() && device.add(1, 2, device.route) && device.add(3, 6, device.route, kLow));
  ASSERT_TRUE(device.pass(2s) && device.add(7, 19, device.route, kDeferred) && device.maintain());
  EXPECT_EQ(device.audited().evicted, 0U);
  ASSERT_TRUE(device.add(20, 24, device.route, kLow));
  EXPECT_FALSE(device.spool->pressure().paused()) << "without waiting for maintenance";
  Numbers expected = numbers(9, 24);
  expected.insert(expected.begin(), {1, 2});
  EXPECT_EQ(device.queued(), expected);
  EXPECT_EQ(device.spool->take_dropped().at(0).cause, DropCause::evicted);

  for (const std::uint64_t number : numbers(25, 42)) ASSERT_TRUE(device.add(number, number, device.route)) << number;
  EXPECT_FALSE(device.add(43, 43, device.route, kLow));
  device.cut_power();
  ASSERT_TRUE(device.start() && device.pass(2s));
  EXPECT_EQ(device.spool->pressure().kind, PressureKind::max_records);
  EXPECT_EQ(device.queued().size(), 20U);
  EXPECT_EQ(device.audited().evicted, 22U);
  EXPECT_EQ(device.audited().discarded, 22U);
}

// Sends 8 MB at 400 KB a second. The intake must never pause, and the newest records must remain.
std::size_t records_kept_as_a_ring(Device& device) {
  device.payload_bytes = 7900;
  for (std::uint64_t first = 1; first <= 1000; first += 10) {
    if (!device.add(first, first + 9, device.route, kLow) || !device.pass(200ms)) {
      ADD_FAILURE() << first << ": " << pressure_text(device.spool->pressure().kind);
      return 0;
    }
  }
  const Numbers queued = device.queued();
  EXPECT_EQ(queued, numbers(1001 - queued.size(), 1000));
  EXPECT_EQ(device.audited().evicted, 1000 - queued.size());
  EXPECT_LT(queued.size(), 1000U);
  return queued.size();
}

TEST_P(Retention, MaxBytes_IsKeptWithoutAPause) {
  device.options.evict = {kLow};
  device.options.limits.max_bytes = 18 * kMebibyte;  // with the reserve and the index
  ASSERT_TRUE(device.start());
  EXPECT_GT(records_kept_as_a_ring(device), 300U);
  EXPECT_LE(device.spool->status().disk_bytes, 18 * kMebibyte);
  EXPECT_GE(device.spool->status().disk_bytes, 16 * kMebibyte);
}

TEST_P(Retention, FreeSpace_IsKeptWithoutAPause) {
  for (const std::uint64_t min_free : {std::uint64_t{0}, 20 * kMebibyte}) {
    Device small(GetParam());
    small.options.evict = {kLow};
    small.options.limits.min_free_bytes = min_free;
    ASSERT_TRUE(small.start() && small.pass(2s));
    small.leave_free(min_free + 8 * kMebibyte);
    EXPECT_GT(records_kept_as_a_ring(small), 150U);  // of 12 KiB, beside two margins and 4 MiB of index log
    EXPECT_LE(small.fs.space()->free_bytes, min_free + 3 * kMebibyte);
  }
}

TEST_P(Retention, FlushLargerThanTheMargin_FindsItsSpaceFreed) {
  device.options.evict = {kLow};
  device.options.journal_bytes = 16 * kMebibyte;
  device.options.limits.min_free_bytes = 20 * kMebibyte;
  device.payload_bytes = 15'900;
  ASSERT_TRUE(device.start() && device.add(1, 400, device.route, kLow) && device.pass(2s) && device.maintain(4));
  device.leave_free(22 * kMebibyte);
  ASSERT_TRUE(device.pass(1s) && device.add(401, 700, device.route) && device.settle_down());
  ASSERT_EQ(device.spool->status().in_journal, 300U);
  EXPECT_GE(device.fs.space()->free_bytes, 25 * kMebibyte);
  EXPECT_LT(device.audited().evicted, 400U);
}

TEST_P(Retention, Inodes_AreKeptWithoutAPause) {
  device.options.evict = {kLow};
  device.options.limits.min_free_inodes_percent = 80;
  ASSERT_TRUE(device.start() && device.pass(2s));
  device.leave_free(1024 * kMebibyte, GetParam() ? 600 : 1000);
  EXPECT_GT(records_kept_as_a_ring(device), GetParam() ? 400U : 150U);
}

TEST_P(Retention, DiskFilledByAnotherProgram_EvictsOnlyIfThatHelps) {
  device.options.evict = {kLow};
  device.options.limits.min_free_bytes = 20 * kMebibyte;
  device.payload_bytes = GetParam() ? 12'400 : 15'900;  // 16 KiB on the disk, with parity
  ASSERT_TRUE(device.start() && device.add(1, 640, device.route, kLow) && device.pass(2s));  // 10 MiB
  device.leave_free(9 * kMebibyte);
  ASSERT_TRUE(device.pass(1h) && device.pass(1h));
  EXPECT_EQ(device.spool->pressure().kind, PressureKind::disk_bytes);
  EXPECT_EQ(device.audited().evicted, 0U);

  device.leave_free(19 * kMebibyte);
  ASSERT_TRUE(device.pass(1s));
  EXPECT_FALSE(device.spool->pressure().paused());
  const std::uint64_t evicted = device.audited().evicted;
  EXPECT_NEAR(static_cast<double>(evicted), 192, 10);

  // It takes whatever is freed.
  for (int second = 0; second < 20; ++second) {
    device.leave_free(19 * kMebibyte);
    ASSERT_TRUE(device.pass(1s));
  }
  EXPECT_LE(device.audited().evicted, 2 * evicted + 10);
}

TEST_P(Retention, ProgramThatKeepsWriting_GetsOnlyAShareOfTheSpool) {
  device.options.evict = {kLow};
  device.options.limits.min_free_bytes = 20 * kMebibyte;
  device.payload_bytes = 100'000;
  ASSERT_TRUE(device.start() && device.add(1, 300, device.route, kLow) && device.pass(2s));
  device.leave_free(22 * kMebibyte);
  for (int turn = 0; turn < 100 && device.fs.space()->free_bytes > 10 * kMebibyte; ++turn) {
    device.leave_free(device.fs.space()->free_bytes - kMebibyte / 2);
    ASSERT_TRUE(device.pass(2h));
  }
  EXPECT_TRUE(device.spool->pressure().paused());
  const std::uint64_t evicted = device.audited().evicted;
  EXPECT_NEAR(static_cast<double>(evicted), 115, 25);

  device.leave_free(100 * kMebibyte);
  ASSERT_TRUE(device.pass(2h));
  device.leave_free(19 * kMebibyte);
  ASSERT_TRUE(device.pass(1s));
  EXPECT_FALSE(device.spool->pressure().paused()) << "after it has given the space back, the count starts again";
}

TEST_P(Retention, FullDiskThatShowsFreeSpace_EvictsOnlyIfTheFailuresContinue) {
  device.options.evict = {kLow};
  device.payload_bytes = 60'000;
  ASSERT_TRUE(device.start() && device.add(1, 60, device.route, kLow) && device.pass(2s));
  const auto run = [&](int rounds) {
    for (int round = 0; round < rounds; ++round) EXPECT_TRUE(device.pass(100ms));
  };
  // The reserve is spent, and then an operator frees the disk.
  device.fs.erase("index.reserve");
  device.leave_free(kMebibyte);
  run(35);
  ASSERT_EQ(device.spool->pressure().kind, PressureKind::disk_full);
  device.leave_free(5000 * kMebibyte);
  run(60);
  EXPECT_EQ(device.audited().evicted, 0U);

  // As under a quota.
  for (int failure = 1; failure <= 4; ++failure) {
    device.fs.fail_next({FaultKind::full});
    EXPECT_FALSE(device.add(61, 61, device.route));
    run(11);
    EXPECT_TRUE(failure > 1 || device.audited().evicted == 0);
  }
  EXPECT_GT(device.audited().evicted, 0U);
}

TEST_P(Retention, LimitThatEvictionCannotReach_CostsNoRecord) {
  device.options.evict = {kLow};
  device.payload_bytes = 100'000;
  ASSERT_TRUE(device.start() && device.add(1, 20, device.route, kLow) && device.add(21, 60, device.route));
  ASSERT_TRUE(device.pass(2s) && device.close() && device.start() && device.pass(2s));
  const std::uint64_t used = device.spool->status().disk_bytes;
  for (const std::uint64_t excess : {3 * kMebibyte, std::uint64_t{0}}) {
    device.options.limits.max_bytes = used - excess;
    ASSERT_TRUE(device.close() && device.start() && device.pass(2s));
    EXPECT_EQ(device.spool->pressure().paused(), excess > 0);
    EXPECT_EQ(device.audited().evicted == 0, excess > 0);
  }
}

TEST_P(Retention, OldestRecordsInTheJournal_DoNotStallEvictionForTheDisk) {
  device.options.evict = {kLow};
  device.options.linger = 1h;
  device.options.journal_bytes = 4 * kMebibyte;
  device.options.limits.min_free_bytes = 20 * kMebibyte;
  device.payload_bytes = 40;
  ASSERT_TRUE(device.start() && device.add(1, 1100, device.route, kLow));
  device.payload_bytes = 300'000;
  ASSERT_TRUE(device.add(1101, 1130, device.route, kLow) && device.pass(2s) && device.maintain(4));
  device.leave_free(19 * kMebibyte);
  ASSERT_TRUE(device.pass(1s));
  EXPECT_FALSE(device.spool->pressure().paused());
  EXPECT_NEAR(static_cast<double>(device.queued().size()), 19, 3);
}

TEST_P(Retention, CompletelyFullDisk_IsRelievedByEvictionAndByExpiry) {
  for (const bool evict : {true, false}) {
    Device full(GetParam());
    if (evict) full.options.evict = {kLow};
    full.expiries = {evict ? 0s : 60s};
    full.payload_bytes = 60'000;
    ASSERT_TRUE(full.start() && full.add(1, 250, full.expiring, kLow) && full.pass(1s) && full.close());
    full.leave_free(0);
    ASSERT_TRUE(full.start()) << full.last_error;
    for (int second = 0; second < 70; second += 2) ASSERT_TRUE(full.pass(2s));
    EXPECT_TRUE(full.add(251, 252, full.route)) << pressure_text(full.spool->pressure().kind);
    const Totals totals = full.audited();
    EXPECT_EQ(totals.expired, evict ? 0U : 250U);
    EXPECT_EQ(totals.evicted > 0 && totals.evicted < 100, evict) << totals.evicted;
  }
}

// Records 1 to 4 and 7 to 9 expire, from files and from the journal; then 10 to 13 and 14 are evicted likewise.
// `counted` receives the drops that the spool has reported, and `prepared` the number of steps before them.
void expire_and_evict(Device& device, std::uint64_t& counted, std::uint64_t& prepared) {
  device.fs.set_capacity(15 * kMebibyte, 10'000);  // too small for the reserve, whose writes would only add steps
  const auto note = [&](bool going) {
    counted = device.spool->status().totals.expired + device.spool->status().totals.evicted;
    return going;
  };
  device.expiries = {3s, 0s};
  device.options.linger = 4s;
  device.options.evict = {kLow};
  device.options.limits.max_records = 14;
  if (!device.start() || !device.add(1, 4, device.expiring) || !device.add(5, 6, device.route)) return;
  if (!device.add(10, 13, device.route, kLow) || !device.maintain() || !device.close() || !device.start()) return;
  if (!device.add(7, 9, device.expiring) || device.deliver(device.hub, 1) < 0) return;
  prepared = device.fs.steps();
  if (!note(device.pass(3s))) return;
  if (!device.add(14, 16, device.route, kLow) || !note(device.add(17, 24, device.route))) return;
  if (device.deliver(device.hub, 3) >= 0 && device.pass(1s)) device.close();
}

TEST_P(Retention, PowerCutOrFailureAtEveryStep_EachRecordIsDeliveredOrCounted) {
  std::uint64_t counted = 0, prepared = 0;
  expire_and_evict(device, counted, prepared);
  ASSERT_EQ(counted, 11U);
  constexpr std::array kLosses{Loss::drop_all, Loss::keep_names, Loss::keep_all, Loss::keep_bytes};
  constexpr std::array kFaults{FaultKind::power_cut, FaultKind::io, FaultKind::full};
  for (std::uint64_t step = prepared + 1; step <= device.fs.steps() && !HasFailure(); step += sweep_stride()) {
    for (std::uint64_t way = 0; way < kFaults.size(); ++way) {
      const std::string when = fmt::format("step {}, way {}", step, way);
      Device cut(GetParam());
      cut.fs.fail_at(step, {kFaults.at(way), way == 0});
      counted = 0;
      expire_and_evict(cut, counted, prepared);
      cut.forget();
      cut.fs.clear_faults();
      if (way == 1) {
        cut.fs.lose_power(step);
      } else {
        cut.fs.lose_power(kLosses.at(step % kLosses.size()));
      }
      cut.options.evict = {};
      cut.options.limits.max_records = 100;
      ASSERT_TRUE(cut.open() && cut.settle_down()) << when << ": " << cut.last_error;
      const Totals totals = cut.audited();
      EXPECT_GE(totals.expired + totals.evicted, counted) << when;
      EXPECT_EQ(totals.discarded, totals.evicted) << when;
      cut.may_be_missing = {1, 2, 3, 4, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16};
      cut.expect_promises(when);
      const auto arrived = [&](std::uint64_t number) { return !cut.delivered[number].empty(); };
      const auto missing = cut.acknowledged.size() - std::ranges::count_if(cut.acknowledged, arrived);
      EXPECT_LE(missing, totals.expired + totals.evicted) << when;
    }
  }
}

TEST(AgeMarks, WeeksOfRecords_NeedFewMarks_AndAgesAreWithinOnePercent) {
  constexpr Nanoseconds kLongest = 30 * 24h;
  AgeMarks marks({}, 1h, kLongest);
  constexpr std::int64_t kMinutes = std::int64_t{40} * 24 * 60;  // record n is accepted in minute n
  for (std::int64_t minute = 1; minute <= kMinutes; ++minute) {
    marks.note(static_cast<Sequence>(minute) + 1, minute * 1min);
    if (minute % 240 != 0) continue;
    ASSERT_LT(marks.thinned(minute * 1min).size(), 1200U);
  }
  for (const Nanoseconds age : {Nanoseconds(1h), Nanoseconds(24h), kLongest}) {
    const Nanoseconds youngest_dropped =
        (kMinutes + 1 - static_cast<std::int64_t>(marks.older_than(age, kMinutes * 1min))) * 1min;
    EXPECT_GE(youngest_dropped, age);
    EXPECT_LE(youngest_dropped, age + age / 100);
  }
}

TEST(EvictionBudget, SpaceThatNeverReturns_IsTriedAgainAfterAnHour) {
  EvictionBudget budget(1);
  budget.observe({10, 30}, 1000, 0);
  EXPECT_EQ(budget.available(), 0U);
  ASSERT_TRUE(budget.may_grant(0s));
  budget.grant(0s);
  EXPECT_EQ(budget.available(), 30U);
  budget.spend(30, 970);
  budget.observe({10, 30}, 970, 0);
  EXPECT_EQ(budget.available(), 0U);
  EXPECT_FALSE(budget.may_grant(59min));
  EXPECT_TRUE(budget.may_grant(60min));
}

}  // namespace
}  // namespace holdfast

// Refills through a real spool, forwarder and uplink, on a simulated disk and clock.
#include "appliance/service/refill/local_refills.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "appliance/service/config/config_file.h"
#include "appliance/service/status/refill_answer.h"
#include "forwarder/delivery/forwarder.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/uplink/uplinks.h"
#include "spool/offered_copies.h"
#include "tests/forwarder/clients/pieces/pieced_records.h"
#include "tests/forwarder/uplink/fake_network.h"
#include "tests/support/sim/scripted_target.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr const char* kRefilledHttp = "type = 'http'\nurl = 'http://127.0.0.1:1/'\nignores_repeats = true\n";
constexpr const char* kRefilledGateway =
    "type = 'gateway'\nurl = 'http://127.0.0.1:1'\ngateway_key = '/g.pub'\nkey_file = '/d.key'\n";

Config config_with_target(const std::string& target) {
  const LoadedConfig loaded = parse_config(
      "[appliance]\nsite = 'truck-07'\n[spool]\nkey_file = '/k'\n"
      "[[source]]\nname = 'local'\ntype = 'http'\nlisten = '127.0.0.1:2'\n[[target]]\nname = 'hub'\n" +
      target);
  EXPECT_TRUE(loaded.ok()) << target;
  return loaded.config;
}

struct RefillRig {
  explicit RefillRig(const std::string& target_keys = kRefilledHttp) : config(config_with_target(target_keys)) {
    world.options.keep_delivered = std::chrono::days(30);
    network.interfaces = {{"wwan0", {}}};
    network.route = "wwan0";
    target.script([this](const Delivery& delivery) {
      const std::uint64_t number = message_number(delivery.record->envelope);
      std::optional<Outcome> outcome = respond(number);
      if (!outcome && delivery.record->refill != 0) copies.push_back(number);
      return outcome;
    });
    EXPECT_TRUE(open()) << world.last_error;
  }

  void kill() {
    forwarder.reset();
    uplinks.reset();
    refills.reset();
    world.forget();
  }
  bool open() {
    if (!world.open()) return false;
    config.spool = world.options;
    auto opened = LocalRefills::open({config, *world.spool, world.fs, world.clock, Router({}), {world.hub}, {}});
    if (!opened) return false;
    refills = *std::move(opened);
    uplinks.emplace(config.uplinks, config.targets, UplinkEnvironment{uplink_files, world.clock, network, 0});
    ForwarderOptions options{world.hub, "hub", {}};
    options.window.records = kWindow;
    options.window.gather = config.targets.at(0).gather;
    options.link = uplinks->link_of("hub");
    options.refills = refills->of_target("hub");
    forwarder = std::make_unique<Forwarder>(*world.spool, target, world.clock, options, 1);
    return true;
  }
  void restart() {
    kill();
    world.fs.restart_without_power_loss();
    ASSERT_TRUE(open()) << world.last_error;
  }
  // Delivered to a target that has since lost them.
  void keep(std::uint64_t count) {
    ASSERT_TRUE(world.put(1, count));
    while (world.deliver(world.hub) > 0) ASSERT_TRUE(world.write_settlements());
    ASSERT_TRUE(world.spool->sync_settlements().ok());
  }
  Result<Json> start() const { return refills->start(Json::Fields{{"target", "hub"}, {"since", format_time(0)}}); }
  // False if the spool has failed.
  bool run_for(Nanoseconds time) {
    const Nanoseconds end = world.clock.monotonic() + time;
    for (int without_sleep = 0; world.clock.monotonic() < end;) {
      const auto sleep = forwarder->step();
      if (!sleep || !world.maintain()) return false;
      world.clock.advance(std::min<Nanoseconds>(*sleep, 1s));
      without_sleep = *sleep == 0s ? without_sleep + 1 : 0;
      CHECK(without_sleep < 500);
    }
    return true;
  }
  std::vector<RefillStatus> list() const {
    ApplianceStatus status;
    refills->add_to_status(status);
    return status.refills;
  }
  std::string progress(std::size_t index = 0) const {
    const RefillStatus refill = list().at(index);
    return fmt::format("{} {}/{}", refill_state_name(refill.state), refill.sent, refill.total.value_or(0));
  }

  static constexpr std::size_t kWindow = 10;
  SpoolWorld world;
  Config config;
  SimulatedFileSystem uplink_files;
  FakeNetwork network;
  ScriptedTarget target;
  std::function<std::optional<Outcome>(std::uint64_t)> respond = [](std::uint64_t) { return std::nullopt; };
  std::vector<std::uint64_t> copies;  // that the target has accepted
  std::unique_ptr<RefillService> refills;
  std::optional<Uplinks> uplinks;
  std::unique_ptr<Forwarder> forwarder;
};

TEST(LocalRefill, PowerCutAtEveryStep_ResumesAndSendsEveryRecord) {
  for (std::uint64_t step = 1; !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    RefillRig rig;
    rig.keep(25);
    rig.world.fs.fail_at(rig.world.fs.steps() + step, {FaultKind::power_cut});
    const bool was_stored = rig.start().ok();
    if (was_stored && rig.run_for(1s) && !rig.world.fs.power_is_off()) {
      EXPECT_EQ(rig.progress(), "done 25/25");
      return;
    }
    const bool was_done = was_stored && rig.list().at(0).state == RefillState::done;
    const std::size_t sent = rig.copies.size();
    rig.kill();
    rig.world.fs.lose_power(step);
    ASSERT_TRUE(rig.open()) << rig.world.last_error;
    ASSERT_TRUE(!rig.list().empty() || (!was_stored && rig.start().ok()));
    ASSERT_TRUE(rig.run_for(3s));
    EXPECT_EQ(rig.progress(), "done 25/25");
    EXPECT_EQ(rig.target.taken().size(), 25U);
    EXPECT_LE(rig.copies.size(), was_done ? sent : 25 + RefillRig::kWindow);
    EXPECT_EQ(rig.world.spool->status().totals.copies.taken, 25U);
  }
}

// The data pieces have the numbers 11 to 34, and the closing piece has 0. Only those from `first` on are kept.
void keep_large_file(RefillRig& rig, std::size_t first, char id_digit) {
  std::string content;
  for (int number = 11; number <= 34; ++number) content += fmt::format("{} ", number);
  std::vector<Arrival> arrivals;
  for (const DueRecord& piece : pieced_records("a.mp4", content, 3, id_digit)) {
    Arrival& arrival =
        arrivals.emplace_back(rig.world.message((100 * static_cast<std::uint64_t>(id_digit)) + arrivals.size()));
    arrival.envelope.headers = piece.envelope.headers;
    arrival.envelope.payload = piece.envelope.payload;
  }
  ASSERT_TRUE(rig.world.spool->put_batch(std::span(arrivals).subspan(first)).ok());
  ASSERT_TRUE(rig.run_for(10s));
}

TEST(LocalRefill, LargeFile_IsSentWhole_AlsoAfterARestart) {
  RefillRig rig;
  keep_large_file(rig, 0, 'a');
  rig.respond = [](std::uint64_t number) { return number > 15 ? std::optional(hold_target("refused")) : std::nullopt; };
  ASSERT_TRUE(rig.start().ok() && rig.run_for(5s));
  rig.restart();
  rig.respond = [](std::uint64_t) { return std::nullopt; };
  ASSERT_TRUE(rig.run_for(1min));
  EXPECT_EQ(rig.progress(), "done 25/25");
  EXPECT_EQ(rig.copies.back(), 0U);
}

TEST(LocalRefill, LargeFileThatThePeriodCuts_IsLeftOut_AndMakesItIncomplete) {
  for (const bool restarts : {false, true}) {
    RefillRig rig;
    keep_large_file(rig, 1, 'a');
    keep_large_file(rig, 0, 'b');
    ASSERT_TRUE(rig.start().ok());
    if (restarts) rig.restart();
    ASSERT_TRUE(rig.run_for(1min));
    EXPECT_EQ(rig.list().at(0).state, RefillState::incomplete);
    EXPECT_EQ(std::ranges::count(rig.copies, 0), 1);
    EXPECT_EQ(rig.copies.size(), restarts ? 25U + 23U : 25U);
  }
}

TEST(LocalRefill, DiskFullAtEveryStep_OnlyDelaysIt) {
  for (std::uint64_t step = 1; !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    RefillRig rig;
    rig.keep(25);
    rig.world.fs.fail_at(rig.world.fs.steps() + step, {FaultKind::full});
    ASSERT_TRUE(rig.start().ok() || (rig.list().empty() && rig.start().ok()));
    ASSERT_TRUE(rig.run_for(1s));
    if (rig.world.fs.counts().struck == 0) return;
    ASSERT_TRUE(rig.run_for(1min));
    EXPECT_EQ(rig.progress(), "done 25/25");
    EXPECT_EQ(rig.copies.size(), 25U);
  }
}

TEST(LocalRefill, NewRecord_WaitsForAtMostOneWindow_AndCopiesDoNotGather) {
  RefillRig rig(std::string(kRefilledHttp) + "gather = '1h'\n");
  rig.keep(95);
  std::size_t copies_before_it = SIZE_MAX;
  rig.respond = [&](std::uint64_t number) {
    EXPECT_TRUE(number != 31 || rig.world.put(1000, 1));
    if (number == 1000) copies_before_it = rig.copies.size();
    return std::nullopt;
  };
  ASSERT_TRUE(rig.start().ok() && rig.run_for(1s));
  EXPECT_EQ(rig.progress(), "done 95/95");
  EXPECT_LE(copies_before_it, 30 + RefillRig::kWindow);
  EXPECT_TRUE(std::ranges::is_sorted(rig.copies));
}

TEST(LocalRefill, SteadyNewRecords_DoNotStarveIt) {
  RefillRig rig;
  rig.keep(30);
  ASSERT_TRUE(rig.start().ok());
  for (std::uint64_t number = 100; number < 110; ++number)
    ASSERT_TRUE(rig.world.put(number, 1) && rig.forwarder->step().ok());
  EXPECT_EQ(rig.progress(), "done 30/30");
}

TEST(LocalRefill, Budget_LeavesHalfToNewRecords_AndGoesOnInTheNextPeriod) {
  RefillRig rig(std::string(kRefilledHttp) + "uplinks = ['sat']\n[[uplink]]\nname = 'sat'\nbudget = '300kB/day'\n");
  rig.respond = [&](std::uint64_t) {
    rig.uplinks->find("sat")->settle(800, 0);
    return std::nullopt;
  };
  rig.keep(300);
  ASSERT_TRUE(rig.start().ok() && rig.run_for(10s));
  const auto spent = [&] { return rig.uplinks->find("sat")->status().budget.value().spent; };
  EXPECT_GT(spent(), 140'000U);
  EXPECT_LE(spent(), 150'000U);
  EXPECT_EQ(rig.list().at(0).wait, RefillWait::budget);

  const std::size_t first_day = rig.copies.size();
  ASSERT_TRUE(rig.world.put(1000, 100) && rig.run_for(10s));
  EXPECT_EQ(rig.target.taken().size(), first_day + 100);
  rig.restart();
  ASSERT_TRUE(rig.run_for(10s));
  EXPECT_EQ(rig.progress(), fmt::format("sending {}/300", first_day));

  rig.world.clock.advance(24h);
  ASSERT_TRUE(rig.run_for(10s));
  EXPECT_EQ(rig.progress(), "done 300/300");
  EXPECT_EQ(rig.copies.size(), 300U);
}

TEST(LocalRefill, BudgetWithRefillUntil_CarriesNewRecordsThatNeedTwoThirdsOfIt) {
  for (const int percent : {0, 25, 50}) {
    RefillRig rig(
        fmt::format("{}uplinks = ['sat']\n[[uplink]]\nname = 'sat'\nbudget = '300kB/day'\n"
                    "keep_for_urgent = 0\ngather = 0\nrefill_until = '{}%'\n",
                    kRefilledHttp, percent));
    rig.respond = [&](std::uint64_t) {
      rig.uplinks->find("sat")->settle(800, 0);
      return std::nullopt;
    };
    rig.keep(300);
    ASSERT_TRUE(rig.start().ok() && rig.run_for(10s));
    EXPECT_LE(rig.copies.size() * 800, 3000U * static_cast<std::size_t>(percent));
    EXPECT_GE(rig.copies.size() * 800 + 10'000, 3000U * static_cast<std::size_t>(percent));
    ASSERT_TRUE(rig.world.put(1000, 250) && rig.run_for(10s));
    EXPECT_EQ(rig.target.taken().size() == rig.copies.size() + 250, percent < 50);
  }
}

TEST(LocalRefill, ClosedUplink_GetsNoCopy_AndBytesFromTheOperatorExceedTheHalf) {
  RefillRig rig(std::string(kRefilledHttp) + "uplinks = ['sat']\n[[uplink]]\nname = 'sat'\nbudget = '300kB/day'\n");
  rig.keep(20);
  Uplink& uplink = *rig.uplinks->find("sat");
  ASSERT_TRUE(uplink.set_spent(160'000).ok() && uplink.close().ok() && rig.start().ok() && rig.run_for(5s));
  EXPECT_EQ(rig.progress(), "waiting 0/20");
  ASSERT_TRUE(uplink.open(1h, std::nullopt).ok() && rig.run_for(5s));
  EXPECT_EQ(rig.world.spool->status().totals.copies.taken, 0U);
  ASSERT_TRUE(uplink.open(1h, 100'000).ok() && rig.run_for(5s));
  EXPECT_EQ(rig.progress(), "done 20/20");
}

TEST(LocalRefill, SmallSpool_IsNeverFilledByCopies) {
  RefillRig rig;
  rig.keep(40);
  rig.world.options.limits.max_records = 8;
  rig.restart();
  rig.respond = [&](std::uint64_t) {
    EXPECT_LE(rig.world.spool->status().in_custody, 4U);
    return std::nullopt;
  };
  ASSERT_TRUE(rig.start().ok() && rig.run_for(10s));
  EXPECT_EQ(rig.progress(), "done 40/40");
}

TEST(LocalRefill, KeptFilesAtTheirLimit_AreNotDisplacedByTheirCopies) {
  for (const bool fails_at_first : {false, true}) {
    RefillRig rig;
    rig.world.options.limits.max_bytes = std::uint64_t{24} << 20;
    rig.restart();
    for (std::uint64_t number = 1; number <= 80; ++number) {
      Arrival arrival = rig.world.message(number);
      resize_with_noise(arrival.envelope, 200'000);
      ASSERT_TRUE(rig.world.spool->put_batch({&arrival, 1}).ok() && rig.run_for(5s));
    }
    ASSERT_TRUE(rig.world.spool->close(rig.world.clock.monotonic() + 1min).ok());
    rig.restart();
    ASSERT_TRUE(rig.run_for(5s));
    const KeptStatus before = rig.world.spool->kept();
    ASSERT_TRUE(before.horizon && before.since && before.records > 10) << before.records;

    rig.target.cut_off(fails_at_first);
    const Json period = Json::Fields{{"target", "hub"}, {"since", format_time(before.since->count())}};
    ASSERT_TRUE(rig.refills->start(period).ok() && rig.run_for(20min));
    rig.target.cut_off(false);
    ASSERT_TRUE(rig.run_for(5min));
    EXPECT_EQ(rig.progress(), fmt::format("done {0}/{0}", before.records));
    // The index has grown a little.
    EXPECT_GE(rig.world.spool->kept().records, before.records - 1);
  }
}

TEST(LocalRefill, RejectedCopyAtTheEndOfAWindow_MakesItIncomplete) {
  RefillRig rig;
  rig.keep(25);
  rig.respond = [](std::uint64_t number) {
    return number == RefillRig::kWindow ? std::optional(rejected(Reason::rejected)) : std::nullopt;
  };
  ASSERT_TRUE(rig.start().ok() && rig.run_for(30s));
  EXPECT_EQ(rig.progress(), "incomplete 24/25");
}

TEST(LocalRefill, RejectedCopy_StaysUntilALaterRefillHasDeliveredItsRecord) {
  RefillRig rig(kRefilledGateway);
  const auto later = [&] {
    rig.world.clock.advance(1h);
    return rig.world.clock.wall().since_1970;
  };
  const Nanoseconds first = later();
  rig.keep(5);
  const Nanoseconds second = later();
  ASSERT_TRUE(rig.world.put(6, 5) && rig.run_for(10s));
  const Nanoseconds end = later();
  std::size_t orders = 0;
  const auto refill_since = [&](Nanoseconds since) {
    EXPECT_TRUE(rig.refills->of_target("hub")->follow(RefillOrder{++orders, since, end}).ok() && rig.run_for(1min));
    return fmt::format("{}, {} rejected", rig.progress(orders - 1), rig.world.spool->status().quarantined);
  };
  rig.respond = [](std::uint64_t number) {
    return number == 2 || number == 7 ? std::optional(rejected(Reason::rejected)) : std::nullopt;
  };
  EXPECT_EQ(refill_since(first), "incomplete 8/10, 2 rejected");
  EXPECT_EQ(refill_since(second), "incomplete 4/5, 3 rejected");
  rig.respond = [](std::uint64_t) { return std::nullopt; };
  EXPECT_EQ(refill_since(second), "done 5/5, 1 rejected");
  EXPECT_EQ(refill_since(first), "done 10/10, 0 rejected");
}

TEST(LocalRefill, RejectedCopies_DoNotFillTheQuarantine) {
  RefillRig rig;
  rig.keep(200);
  rig.world.options.limits.quarantine_max_bytes = std::uint64_t{200} << 10;
  rig.restart();
  rig.respond = [](std::uint64_t number) {
    return number % 2 == 1 ? std::optional(rejected(Reason::rejected)) : std::nullopt;
  };
  ASSERT_TRUE(rig.start().ok() && rig.run_for(2min));
  EXPECT_EQ(rig.list().at(0).wait, RefillWait::space);
  EXPECT_LT(rig.world.spool->status().quarantine_bytes, rig.world.options.limits.quarantine_max_bytes);
  rig.respond = [](std::uint64_t) { return std::nullopt; };
  RecordFilter all;
  all.everything = true;
  ASSERT_TRUE(rig.world.spool->requeue(all, [&](const Envelope&) { return NewWay(rig.world.route); }).ok());
  ASSERT_TRUE(rig.run_for(2min));
  EXPECT_EQ(rig.progress(), "done 200/200");
}

TEST(LocalRefill, ClockThatIsBehind_DoesNotShortenAPeriodWithoutAnEnd) {
  RefillRig rig;
  rig.keep(5);
  rig.world.clock.set_wall(10s, false);
  ASSERT_TRUE(rig.start().ok() && rig.run_for(1s));
  EXPECT_EQ(rig.progress(), "done 5/5");
}

TEST(LocalRefill, DiscardedCopies_MakeItIncompleteAlsoAfterARestart) {
  for (const bool restarts : {false, true}) {
    RefillRig rig;
    rig.keep(25);
    rig.target.cut_off(true);
    ASSERT_TRUE(rig.start().ok() && rig.run_for(30s));
    RecordFilter all;
    all.everything = true;
    EXPECT_EQ(*rig.world.spool->discard(all, false), RefillRig::kWindow);
    if (restarts) rig.restart();
    rig.target.cut_off(false);
    ASSERT_TRUE(rig.run_for(2min));
    EXPECT_EQ(rig.progress(), "incomplete 15/25");
  }
}

TEST(LocalRefill, Queue_HoldsSixteen_RunsOneAtATime_AndForgetsOutcomesAfterThirtyDays) {
  RefillRig rig;
  rig.keep(3);
  rig.target.cut_off(true);
  for (std::size_t count = 0; count < kMostOpenRefills; ++count) ASSERT_TRUE(rig.start().ok());
  EXPECT_FALSE(rig.start().ok());
  ASSERT_TRUE(rig.run_for(5s));
  EXPECT_EQ(rig.progress(1), "waiting 0/3");
  const std::string advice = "holdfast refill cancel " + refill_id_text(rig.list().at(0).id);
  EXPECT_NE(rig.list().at(2).detail.find(advice), std::string::npos);
  EXPECT_EQ(rig.list().at(0).detail, "");
  ASSERT_TRUE(rig.refills->cancel(Json::Fields{{"id", refill_id_text(rig.list().at(0).id)}}).ok());
  rig.target.cut_off(false);
  ASSERT_TRUE(rig.run_for(1min));
  EXPECT_EQ(rig.progress(0), "cancelled 0/3");
  EXPECT_EQ(rig.copies.size(), 15U * 3);
  EXPECT_EQ(rig.list().back().already_there, 3U);
  EXPECT_EQ(rig.forwarder->status().window.fates.duplicates_unexpected, 0U);
  rig.world.clock.advance(kRefillsListedFor - 1h);
  EXPECT_EQ(rig.list().size(), kMostOpenRefills);
  rig.world.clock.advance(2h);
  EXPECT_TRUE(rig.list().empty());
}

TEST(LocalRefill, RemovedKey_EndsItAsIncomplete) {
  RefillRig rig;
  rig.keep(25);
  rig.target.cut_off(true);
  ASSERT_TRUE(rig.start().ok() && rig.run_for(1s));
  rig.world.options.keep_delivered = 0s;
  rig.restart();
  EXPECT_EQ(rig.progress(), "incomplete 0/25");
  EXPECT_EQ(rig.world.due_count(rig.world.hub), 0U);
  EXPECT_FALSE(rig.start().ok());
}

TEST(LocalRefill, HubsOrder_RunsOnce_AndAnotherOrderCancelsIt) {
  RefillRig rig(kRefilledGateway);
  rig.keep(25);
  EXPECT_FALSE(rig.start().ok());
  const auto follow = [&](RefillId id) {
    return rig.refills->of_target("hub")->follow(RefillOrder{id, 0s, rig.world.clock.wall().since_1970}).ok();
  };
  rig.target.cut_off(true);
  ASSERT_TRUE(follow(1) && rig.run_for(1s) && follow(2));
  rig.target.cut_off(false);
  ASSERT_TRUE(rig.run_for(1min));
  rig.restart();
  ASSERT_TRUE(follow(2) && rig.run_for(1s));
  EXPECT_EQ(rig.progress(0), "cancelled 0/25");
  EXPECT_EQ(rig.copies.size(), 25U);
  const RefillReport report = rig.refills->of_target("hub")->report();
  EXPECT_EQ(report, (RefillReport{report.kept_since, 2, RefillState::done, 25, 25}));
}

TEST(LocalRefill, File_HoldsTheLongestList_AndDetectsDamage) {
  SimulatedFileSystem files;
  const std::vector refills(kMostListedRefills, StoredRefill{.id = 7, .target = std::string(64, 't'), .total = 0});
  RefillFile file(files);
  ASSERT_TRUE(file.load().ok() && file.save(refills, FileSync::content).ok());
  files.flip(kRefillFile, 100);
  EXPECT_EQ(*RefillFile(files).load(), refills);
  files.flip(kRefillFile, files.bytes(kRefillFile).size() / 2 + 100);
  EXPECT_FALSE(RefillFile(files).load().ok());
}

TEST(LocalRefill, IgnoresRepeats_HasADefaultForEachKindOfTarget) {
  const std::string file = "type = 'file'\ndirectory = '/out'\n", nats = "type = 'nats'\nurl = 'nats://127.0.0.1:1'\n";
  const std::string sql =
      "type = 'postgres'\nhost = '127.0.0.1'\ndatabase = 'd'\nuser = 'u'\n"
      "[[target.table]]\ntable = 't'\ncolumns = { v = 'timestamp_ns', p = 'payload' }\n";
  for (const std::string& keys : {file, file + "format = 'ndjson'", nats + "bucket = 'b'", sql, sql + "mode = 'insert'",
                                  sql + "mode = 'upsert'\nversion_column = 'v'", std::string(kRefilledHttp)})
    EXPECT_TRUE(config_with_target(keys).targets.at(0).ignores_repeats) << keys;
  for (const std::string& keys :
       {file + "on_existing = 'replace'", file + "format = 'batches'", file + "ignores_repeats = false", nats,
        nats + "bucket = 'b'\non_existing = 'replace'", sql + "mode = 'append'\nallow_duplicates = true",
        sql + "mode = 'upsert'", std::string("type = 'mqtt'\nurl = 'mqtt://127.0.0.1:1'")})
    EXPECT_FALSE(config_with_target(keys).targets.at(0).ignores_repeats) << keys;
}

TEST(LocalRefill, CountedRecords_DoNotAgeOut_UntilItHasEnded) {
  RefillRig rig;
  rig.keep(25);
  ASSERT_TRUE(rig.world.close());
  rig.restart();
  rig.target.cut_off(true);
  ASSERT_TRUE(rig.start().ok() && rig.run_for(5s));
  for (const bool restarts : {false, true}) {
    rig.world.clock.advance(std::chrono::days(31));
    if (restarts) rig.restart();
    ASSERT_TRUE(rig.run_for(5s));
    EXPECT_EQ(rig.world.spool->kept().records, 25U);
  }
  rig.target.cut_off(false);
  ASSERT_TRUE(rig.run_for(20min));
  EXPECT_EQ(rig.progress(), "done 25/25");
  EXPECT_EQ(rig.world.spool->kept().records, 0U);
}

TEST(LocalRefill, HubsOrder_PassesARefusedRecord_ButNotOneWithoutAResponse) {
  for (const bool is_refused : {true, false}) {
    RefillRig rig(kRefilledGateway);
    rig.keep(5);
    Arrival stray = rig.world.message(6);
    stray.envelope.subject = "test";
    ASSERT_TRUE(rig.world.spool->put_batch({&stray, 1}).ok());
    const Outcome failure = is_refused ? hold_lane("subject_forbidden") : hold_target("gateway_busy");
    rig.respond = [&](std::uint64_t number) { return number == 6 ? std::optional(failure) : std::nullopt; };
    const RefillOrder order{1, 0s, rig.world.clock.wall().since_1970};
    ASSERT_TRUE(rig.run_for(1min) && rig.refills->of_target("hub")->follow(order).ok() && rig.run_for(10min));
    EXPECT_EQ(rig.progress(), is_refused ? "done 5/5" : "waiting 0/0");
    rig.respond = [](std::uint64_t) { return std::nullopt; };
    ASSERT_TRUE(rig.run_for(20min));
    EXPECT_EQ(rig.progress(), is_refused ? "done 5/5" : "done 6/6");
  }
}

TEST(LocalRefill, HubsOrder_PassesAHeldSubject_WhateverItsCause) {
  for (const char* cause : {"no_table_for_subject", "parent_missing", "no_time_zone"}) {
    RefillRig rig(kRefilledGateway);
    rig.keep(5);
    std::vector strays{rig.world.message(6), rig.world.message(7), rig.world.message(8)};
    for (Arrival& stray : strays) stray.envelope.subject = "test";
    ASSERT_TRUE(rig.world.spool->put_batch(strays).ok());
    rig.respond = [&](std::uint64_t number) { return number > 5 ? std::optional(hold_lane(cause)) : std::nullopt; };
    const RefillOrder order{1, 0s, rig.world.clock.wall().since_1970};
    ASSERT_TRUE(rig.run_for(1min) && rig.refills->of_target("hub")->follow(order).ok() && rig.run_for(10min));
    EXPECT_EQ(rig.progress(), "done 5/5") << cause;
  }
}

TEST(LocalRefill, UncheckedCopy_MakesItIncomplete_ThroughAPowerCutAtEveryStep) {
  Outcome unchecked = accepted(OutcomeKind::duplicate);
  unchecked.is_unchecked = true;
  bool was_cut = true;
  for (std::uint64_t step = 1; was_cut && !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    RefillRig rig;
    rig.keep(25);
    rig.respond = [&](std::uint64_t number) { return number == 2 ? std::optional(unchecked) : std::nullopt; };
    ASSERT_TRUE(rig.start().ok());
    rig.world.fs.fail_at(rig.world.fs.steps() + step, {FaultKind::power_cut});
    was_cut = !rig.run_for(1s) || rig.world.fs.power_is_off();
    if (was_cut) {
      rig.kill();
      rig.world.fs.lose_power(step);
      ASSERT_TRUE(rig.open() && rig.run_for(3s)) << rig.world.last_error;
    }
    EXPECT_EQ(rig.progress(), "incomplete 25/25");
    EXPECT_FALSE(rig.list().at(0).is_only_too_early);
  }
}

TEST(LocalRefill, PeriodByDelivery_HasTheLateBacklog_AndNeitherEarlierNorLaterRecords) {
  RefillRig rig;
  const auto now = [&] { return format_time(rig.world.clock.wall().since_1970.count()); };
  ASSERT_TRUE(rig.world.put(1, 30) && rig.run_for(10s));
  rig.target.cut_off(true);
  ASSERT_TRUE(rig.world.put(31, 40) && rig.run_for(10s));
  rig.world.clock.advance(96h);
  const std::string backup = now();
  rig.target.cut_off(false);
  ASSERT_TRUE(rig.run_for(10min));
  const std::string until = now();
  ASSERT_TRUE(rig.run_for(10s) && rig.world.put(71, 5) && rig.run_for(10s) && rig.world.close());
  rig.restart();
  ASSERT_TRUE(rig.refills->start(Json::Fields{{"target", "hub"}, {"since", backup}}).ok());
  ASSERT_TRUE(rig.refills->start(Json::Fields{{"target", "hub"}, {"delivered_since", backup}, {"until", until}}).ok());
  rig.restart();
  ASSERT_TRUE(rig.run_for(1min));
  EXPECT_EQ(rig.progress(0), "done 5/5");
  EXPECT_EQ(rig.progress(1), "done 40/40");
  EXPECT_EQ(rig.copies.at(5), 31U);
}

TEST(LocalRefill, PeriodBeforeTheKeptRecords_IsNoLoss_UnlessACopyIsMissing) {
  for (const bool rejects : {false, true}) {
    RefillRig rig;
    ASSERT_TRUE(rig.world.spool->raise_horizon(rig.world.clock.wall().since_1970 - 1h).ok());
    rig.keep(5);
    rig.respond = [&](std::uint64_t number) {
      return rejects && number == 2 ? std::optional(rejected(Reason::rejected)) : std::nullopt;
    };
    ASSERT_TRUE(rig.start().ok() && rig.run_for(1min));
    rig.restart();
    EXPECT_EQ(rig.progress(), rejects ? "incomplete 4/5" : "incomplete 5/5");
    EXPECT_EQ(rig.list().at(0).is_only_too_early, !rejects);
  }
}

// The backlog is sent too, although it was not counted, so the numbers cannot show a removal.
TEST(LocalRefill, HorizonThatACopyRaisesMeanwhile_IsNoLoss_UnlessKeptRecordsAreRemoved) {
  for (const bool is_dated : {false, true}) {
    for (const bool removes : {false, true}) {
      SCOPED_TRACE(fmt::format("dated {}, removes {}", is_dated, removes));
      RefillRig rig;
      rig.keep(25);
      ASSERT_TRUE(rig.world.close());
      rig.restart();
      ASSERT_TRUE(rig.world.put(26, 40) && rig.start().ok());
      while (rig.world.deliver(rig.world.hub) > 0) ASSERT_TRUE(rig.world.write_settlements());
      const Acceptance accepted{1, rig.world.clock.wall().since_1970.count(), is_dated};
      OfferedCopies offered{{{"never arrived", accepted, {rig.world.hub}}}};
      ASSERT_TRUE(rig.world.spool->screen_copies(offered).ok());
      CopyAllowance allowance;
      allowance.records = 1;
      allowance.bytes = 1000;
      const auto sender = rig.refills->of_target("hub");
      for (int step = 0; step < 2; ++step) ASSERT_TRUE(sender->step(allowance).ok());
      if (removes) {
        rig.world.spool->hold_kept(false);
        rig.world.clock.advance(std::chrono::days(31));
        for (int pass = 0; pass < 3; ++pass) ASSERT_TRUE(rig.world.maintain());
        ASSERT_NE(rig.world.spool->kept().records, 25U);
      }
      ASSERT_TRUE(rig.run_for(1min));
      EXPECT_EQ(rig.list().at(0).state, RefillState::incomplete);
      EXPECT_EQ(rig.list().at(0).is_only_too_early, !removes);
      EXPECT_EQ(rig.copies.size() < 65, removes);
      EXPECT_GE(rig.copies.size(), 25U);
    }
  }
}

}  // namespace
}  // namespace holdfast

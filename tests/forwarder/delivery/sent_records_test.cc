// Which records a target may already have: across restarts, power cuts and disk faults, and at what cost in writes.
#include "forwarder/delivery/state/sent_records.h"

#include <gtest/gtest.h>

#include <random>

#include "forwarder/delivery/forwarder.h"
#include "tests/support/sim/scripted_target.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Reserve = SentRecords::Reserve;

constexpr Sequence kRun = Sequence{1} << 32;  // what a start adds to the sequences

TEST(RangeSet, KeepsEveryNumber_AndOnlyThoseWhileItHasFewRanges) {
  for (const std::uint64_t limit : {200U, 5000U}) {
    std::mt19937_64 random(limit);
    RangeSet set;
    std::vector<bool> model(limit + 4);
    for (int step = 0; step < 1500; ++step) {
      const std::uint64_t first = random() % limit, end = first + 1 + random() % 3;
      const bool adds = random() % 3 != 0;
      adds ? set.insert({first, end}) : set.erase({first, end});
      for (std::uint64_t number = first; number < end; ++number) model[number] = adds;
      ASSERT_LE(set.ranges().size(), RangeSet::kMostRanges);
    }
    for (std::uint64_t number = 0; number < model.size(); ++number) {
      if (model[number] || limit == 200) {
        ASSERT_EQ(set.contains(number), model[number]) << number;
      }
    }
  }
}

class SentFile : public testing::Test {
 protected:
  SentFile() { start(); }

  void start() {
    next += kRun;
    sent = std::make_unique<SentRecords>(*disk, "hub", clock, [this] { return next; });
    (void)sent->open();
  }
  void lose_power_and_start(std::uint64_t seed = 1) {
    disk->lose_power(seed);
    start();
  }
  Mark accept(Priority priority = kNormalPriority) { return {next++, priority}; }
  // Whether a duplicate at this attempt would be reported.
  bool send(Mark record, Reserve reserve = Reserve::ahead) {
    sent->add({&record, 1}, reserve);
    return sent->is_first(record);
  }

  std::unique_ptr<SimulatedFileSystem> disk = std::make_unique<SimulatedFileSystem>();
  SimulatedClock clock;
  Sequence next = 0;
  std::unique_ptr<SentRecords> sent;
};

TEST_F(SentFile, FaultAtAnyStep_NeverMakesASentRecordLookUnsent) {
  for (const FaultKind kind : {FaultKind::power_cut, FaultKind::io, FaultKind::full, FaultKind::short_write}) {
    for (std::uint64_t seed = 1; seed <= 8; ++seed) {
      for (std::uint64_t step = 1;; ++step) {
        disk = std::make_unique<SimulatedFileSystem>(seed);
        disk->fail_at(step, {kind});
        start();
        std::vector<Mark> left;
        const auto leave = [&](Mark record, Reserve reserve) {
          send(record, reserve);
          if (kind != FaultKind::power_cut || disk->counts().struck == 0) left.push_back(record);
        };
        leave(accept(), Reserve::ahead);
        leave(accept(), Reserve::ahead);
        sent->narrow();
        leave(accept(), Reserve::retries);
        leave(accept(), Reserve::none);
        sent->begin_requeue();
        if (kind != FaultKind::power_cut || disk->counts().struck == 0) left.push_back(accept());
        sent->end_requeue();
        sent->close();
        leave(accept(0), Reserve::ahead);
        const bool struck = disk->counts().struck > 0;
        disk->clear_faults();
        lose_power_and_start(seed * 100 + step);
        for (const Mark& record : left) ASSERT_FALSE(send(record)) << "seed " << seed << ", step " << step;
        if (!struck) break;
      }
    }
  }
}

TEST_F(SentFile, RecordThatWaitedThroughAPowerCut_IsKnownToBeUnsent) {
  const Mark before_any = accept();
  lose_power_and_start();
  EXPECT_TRUE(send(before_any));
  const Mark passed_over = accept(), urgent = accept(0), later = accept();
  EXPECT_TRUE(send(urgent) && send(later));
  sent->narrow();
  const Mark in_outage = accept();
  lose_power_and_start();
  EXPECT_TRUE(send(passed_over) && send(in_outage));
  EXPECT_FALSE(send(later));
}

TEST_F(SentFile, WithdrawnAttempt_DoesNotCount_UnlessAnotherMayHaveArrived) {
  const Mark refused = accept(), repeated = accept();
  send(repeated);
  for (const Mark& record : {refused, repeated}) {
    send(record);
    sent->withdraw(record);
  }
  EXPECT_TRUE(send(refused));
  EXPECT_FALSE(send(repeated));
}

TEST_F(SentFile, RecordOnOneStick_IsStillAtItsFirstAttemptAfterARestart) {
  const Mark once = accept(), twice = accept();
  for (const Mark& record : {once, twice, twice}) send(record, Reserve::none);
  lose_power_and_start();
  EXPECT_TRUE(sent->is_first(once));
  EXPECT_FALSE(sent->is_first(twice));
}

TEST_F(SentFile, MissingOrDamagedFile_CountsExistingRecordsAsSent) {
  for (const bool missing : {true, false}) {
    const Mark old = accept();
    if (missing) {
      ASSERT_TRUE(disk->remove("sent-hub.state").ok());
    } else {
      disk->flip("sent-hub.state", 20);
    }
    start();
    EXPECT_FALSE(send(old));
    EXPECT_TRUE(send(accept()));
  }
}

TEST_F(SentFile, MissingFile_OfASpoolThatMayBeACopy_CountsExistingRecordsAsUnsent) {
  const Mark old = accept();
  ASSERT_TRUE(disk->remove("sent-hub.state").ok());
  next += kRun;
  sent = std::make_unique<SentRecords>(*disk, "hub", clock, [this] { return next; }, true);
  EXPECT_TRUE(send(old));
  EXPECT_FALSE(send(old));
}

TEST_F(SentFile, ReplacedSpool_UsesItsSequencesAgainAsNewOnes) {
  const Mark old = accept();
  send(old);
  next = 0;
  start();
  ASSERT_EQ(accept().sequence, old.sequence);
  lose_power_and_start();
  EXPECT_TRUE(send(old));
}

TEST_F(SentFile, RequeuedRecords_CountAsSent_AndLaterOnesDoNot) {
  sent->begin_requeue();
  const Mark requeued = accept();
  sent->end_requeue();
  EXPECT_FALSE(send(requeued));
  EXPECT_TRUE(send(accept()));
}

TEST_F(SentFile, SteadyDeliveryWritesOnce_AndAFlappingLinkRarely) {
  const std::uint64_t before = disk->counts().file_syncs;
  for (int record = 0; record < 50'000; ++record) send(accept());
  EXPECT_EQ(disk->counts().file_syncs - before, 1U);
  for (int minute = 0; minute < 24 * 60; ++minute, clock.advance(1min)) {
    sent->narrow();
    send(accept());
  }
  EXPECT_LE(disk->counts().file_syncs - before, 1U + 2 * (24 * 6 + SentRecords::kNarrowingBurst));
}

// Like a target whose connection fails.
class ConnectingTarget : public ScriptedTarget {
 public:
  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    if (online) return ScriptedTarget::deliver(window, report);
    note_unsent(0, window.size());
    return Error{ErrorKind::unavailable, "connection refused"};
  }

  bool online = true;
};

class SentDelivery : public testing::Test {
 protected:
  void SetUp() override { start(); }

  void start() {
    ASSERT_TRUE(world.open()) << world.last_error;
    ForwarderOptions options{world.hub, "hub", {}};
    options.sent =
        std::make_shared<SentRecords>(state, "hub", world.clock, [this] { return world.spool->next_sequence(); });
    forwarder = std::make_unique<Forwarder>(*world.spool, hub, world.clock, options, 1);
    run(1);
  }
  void lose_power_and_start() {
    state.fail_next({FaultKind::power_cut});  // so that the destructor writes nothing
    forwarder.reset();
    world.forget();
    state.clear_faults();
    state.lose_power(Loss::drop_all);
    world.fs.lose_power(Loss::drop_all);
    start();
  }
  void run(int steps) {
    for (; steps > 0; --steps) {
      const auto sleep = forwarder->step();
      ASSERT_TRUE(sleep.ok());
      world.clock.advance(*sleep);
    }
  }
  FateCounts fates() const { return forwarder->status().window.fates; }

  SpoolWorld world;
  SimulatedFileSystem state;
  ConnectingTarget hub;
  std::unique_ptr<Forwarder> forwarder;
};

TEST_F(SentDelivery, RecordsAcceptedInAnOutage_AreUnexpectedDuplicatesAfterAPowerCut) {
  ASSERT_TRUE(world.put(1, 3));
  run(2);
  hub.online = false;
  ASSERT_TRUE(world.put(4, 20));
  run(1);
  hub.online = true;
  hub.script([](const Delivery&) { return accepted(OutcomeKind::duplicate); });
  lose_power_and_start();
  run(3);
  EXPECT_EQ(fates().duplicates_unexpected, 20U);
}

TEST_F(SentDelivery, RecordsSentJustBeforeAPowerCut_AreExpectedDuplicates) {
  ASSERT_TRUE(world.put(1, 10));
  run(1);
  ASSERT_EQ(fates().delivered, 10U);
  lose_power_and_start();
  run(3);
  EXPECT_EQ(fates().duplicates, 10U);
  EXPECT_EQ(fates().duplicates_unexpected, 0U);
}

TEST_F(SentDelivery, RecordsWhoseReplyWasLost_AreExpectedDuplicatesAfterAPowerCut) {
  ASSERT_TRUE(world.put(1, 10));
  hub.break_after_taking(7);
  run(1);
  lose_power_and_start();
  run(3);
  EXPECT_EQ(fates().duplicates, 7U);
  EXPECT_EQ(fates().duplicates_unexpected, 0U);
}

TEST_F(SentDelivery, FullDiskDelaysNothing_AndAFailedSyncEndsTheRun) {
  state.fail_next({FaultKind::full, true});
  ASSERT_TRUE(state.remove("sent-hub.state").ok());
  ASSERT_TRUE(world.put(1, 5));
  run(1);
  EXPECT_EQ(fates().delivered, 5U);
  lose_power_and_start();
  state.observe([this](std::uint64_t step, std::string_view verb, std::string_view) {
    if (verb.starts_with("write")) state.fail_at(step + 1, {FaultKind::io});
  });
  ASSERT_TRUE(world.put(6, 5));
  const auto stepped = forwarder->step();
  ASSERT_FALSE(stepped.ok());
  EXPECT_EQ(stepped.error().kind, ErrorKind::io);
}

TEST_F(SentDelivery, SeparateBatches_ShareOneWrite) {
  const std::uint64_t before = state.counts().writes;
  for (std::uint64_t number = 1; number <= 50; ++number) {
    ASSERT_TRUE(world.put(number, 1));
    run(2);
  }
  EXPECT_EQ(fates().delivered, 50U);
  EXPECT_EQ(state.counts().writes - before, 1U);
}

}  // namespace
}  // namespace holdfast

// Interrupts every step of writing, naming, settling, unlinking, rewriting, repairing, relinking and rebuilding packs.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <array>
#include <functional>

#include "tests/spool/engine/pack_world.h"
#include "tests/support/sim/sweep.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kBlockBytes = 4096;
constexpr std::array kLosses{Loss::drop_all, Loss::keep_names, Loss::keep_bytes, Loss::keep_names_and_sizes,
                             Loss::keep_all};

struct Scenario {
  const char* name;
  void (*prepare)(PackWorld&);  // leaves the spool stopped, with every delivery so far settled durably
  bool (*run)(PackWorld&);      // after the start; false as soon as a call fails
  bool needs_rows = false;      // the files alone do not tell what is pending
};

void empty(PackWorld& world) {
  ASSERT_TRUE(world.open() && world.pass(2s) && world.close());
}

// One pack with several data blocks. The journal has no copy that could hide a loss.
void backlog(PackWorld& world) {
  world.fill(8);
  ASSERT_TRUE(world.pass(2s) && world.close());
  world.fs.erase("journal");
  empty(world);
}

void keep_every(PackWorld& world, std::uint64_t nth) {
  backlog(world);
  ASSERT_TRUE(world.start() && world.deliver_if([&](std::uint64_t number) { return number % nth != 0; }));
  ASSERT_TRUE(world.close());
}

void half_delivered(PackWorld& world) {
  keep_every(world, 2);
}

void one_survivor(PackWorld& world) {
  keep_every(world, 5);
}

void copied(PackWorld& world) {
  half_delivered(world);
  world.break_links();
}

void bad_block(PackWorld& world) {
  half_delivered(world);
  world.fs.set_bad_block(world.packs().at(0), 0);
}

void beyond_repair(PackWorld& world) {
  world.options.journal_bytes = std::uint64_t{1} << 20;
  world.noise_bytes = 17'000;  // four records fill a chunk
  backlog(world);
  world.fs.overwrite(world.packs().at(0), kBlockBytes, Bytes(5 * kBlockBytes));
  world.may_be_missing = {1, 2, 3, 4};
}

void destroyed_while_in_journal(PackWorld& world) {
  ASSERT_TRUE(world.open() && world.put(1, 6) && world.pass(2s));
  world.lose_power(Loss::keep_all);
  world.fs.overwrite(world.packs().at(0), 0, Bytes(world.pack_bytes()));
}

void names_lost(PackWorld& world) {
  half_delivered(world);
  for (const std::string& path : {world.packs().at(0), world.path(1), world.path(5)}) world.fs.erase(path);
}

void index_lost(PackWorld& world) {
  half_delivered(world);
  world.erase_index();
}

void few_names(PackWorld& world) {
  world.options.short_name_bytes = 1;
  world.noise_bytes = 0;
  empty(world);
}

bool write(PackWorld& world) {
  return world.put(1, 6) && world.pass(2s) && world.deliver(world.hub, 2) >= 0 && world.put(7, 3);
}

bool collide(PackWorld& world) {
  return world.put(1, 25) && world.pass(2s) && world.deliver(world.hub, 12) >= 0 && world.remove_names() &&
         world.put(26, 25);
}

bool unlink(PackWorld& world) {
  return world.deliver(world.hub, 3) >= 0 && world.remove_names() && world.deliver(world.hub) >= 0 &&
         world.remove_names();
}

bool requeue(PackWorld& world) {
  return world.deliver(world.hub, 1, Fate::rejected) >= 0 && world.settle_down() && world.requeue_all().ok();
}

bool rewrite(PackWorld& world) {
  return world.idle_for_a_day();
}

bool rewrite_while_in_journal(PackWorld& world) {
  return world.put(1, 6) && world.pass(2s) && world.deliver(world.hub, 3) >= 0 && world.idle_for_a_day();
}

bool read(PackWorld& world) {
  world.queued();
  return world.remove_names();
}

constexpr std::array kScenarios{
    Scenario{"write", empty, write},
    Scenario{"collide", few_names, collide},
    Scenario{"unlink", backlog, unlink},
    Scenario{"requeue", half_delivered, requeue},
    Scenario{"rewrite", half_delivered, rewrite},
    Scenario{"rewrite_one_survivor", one_survivor, rewrite},
    Scenario{"rewrite_copies", copied, rewrite},
    Scenario{"rewrite_while_in_journal", empty, rewrite_while_in_journal},
    Scenario{"repair", bad_block, read},
    Scenario{"repair_from_journal", destroyed_while_in_journal, read},
    Scenario{"beyond_repair", beyond_repair, read, true},
    Scenario{"relink", names_lost, read, true},
    Scenario{"rebuild", index_lost, read},
};

class PackCrash : public testing::TestWithParam<Scenario> {
 protected:
  void SetUp() override {
    prepared.noise_bytes = 1200;
    GetParam().prepare(prepared);
  }

  // Runs the scenario once for each step, with the fault there. `recover` then leaves the spool open or stopped.
  void at_every_step(Fault fault, const std::function<void(PackWorld&, std::uint64_t)>& recover) const {
    bool struck = true;
    for (std::uint64_t step = 1; struck && !HasFailure(); step += sweep_stride()) {
      PackWorld world;
      world.copy_from(prepared);
      world.may_repeat = prepared.may_repeat;
      world.fs.count_reads(fault.kind == FaultKind::unavailable || (fault.kind == FaultKind::io && fault.persistent));
      world.fs.fail_at(world.fs.steps() + step, fault);
      const bool finished = world.start() && GetParam().run(world) && world.close();
      struck = world.fs.counts().struck > 0;
      SCOPED_TRACE(fmt::format("step {} (number {} below)\n{}", step, prepared.fs.steps() + step, world.fs.trace()));
      ASSERT_TRUE(struck || finished) << world.last_error;
      world.fs.clear_faults();
      world.fs.count_reads(false);
      recover(world, step);
      ASSERT_TRUE(world.spool != nullptr || world.open()) << world.last_error;
      // Sometimes the drain follows at once, so that a clean stop cannot tidy up before it.
      if (step % 3 != 0) expect_files_suffice(world);
      expect_clean_drain(world);
    }
  }

  PackWorld prepared;

 private:
  // After a clean stop, each pending record has one name, and the files alone restore the queue.
  static void expect_files_suffice(PackWorld& world) {
    ASSERT_TRUE(world.pass(kNamesRemoved)) << world.last_error;
    const PackWorld::Numbers pending = world.queued();
    // The names of lost records cannot be computed. They go when the rest of their pack is rewritten.
    ASSERT_TRUE(world.may_be_missing.empty() || world.idle_for_a_day()) << world.last_error;
    ASSERT_TRUE(world.pass(2s) && world.close()) << world.last_error;
    EXPECT_TRUE(world.names().size() == pending.size() || world.may_repeat) << testing::PrintToString(world.names());
    PackWorld files_only;
    files_only.copy_from(world);
    files_only.erase_index();
    files_only.fs.erase("journal");
    ASSERT_TRUE(files_only.start() && world.open());
    // Only delivered records of a pack that has pending ones may come with them.
    PackWorld::Numbers found = files_only.queued();
    std::erase_if(found, [&](std::uint64_t number) {
      return world.delivered.contains(number) && std::ranges::count(pending, number) == 0 && !pending.empty();
    });
    EXPECT_EQ(found, pending);
  }

  void expect_clean_drain(PackWorld& world) const {
    ASSERT_TRUE(world.spool != nullptr && world.pass(kNamesRemoved)) << world.last_error;
    const bool is_requeue = GetParam().run == requeue;
    std::set<std::uint64_t> seen;
    for (const std::uint64_t number : world.queued()) {
      // Without the index, the copy that a requeued record left in its pack is a record again (I8).
      EXPECT_TRUE(seen.insert(number).second || (is_requeue && world.may_repeat)) << number << " is pending twice";
      EXPECT_TRUE(!prepared.delivered.contains(number) || world.may_repeat) << "message " << number << " is back";
    }
    const std::size_t lost = world.may_be_missing.size();
    ASSERT_NO_FATAL_FAILURE(world.expect_promises(GetParam().name));
    EXPECT_EQ(world.spool->status().totals.lost, lost);
    EXPECT_LE(world.spool->status().quarantined, is_requeue ? 1U : 0U);
    EXPECT_TRUE(lost == 0 || !world.fs.files("quarantine/damaged-").empty());
  }
};

TEST_P(PackCrash, PowerLossAtEveryStep_LosesNothing) {
  at_every_step({}, [](PackWorld& world, std::uint64_t step) { world.lose_power(step); });
  at_every_step({}, [](PackWorld& world, std::uint64_t step) { world.lose_power(kLosses.at(step % kLosses.size())); });
}

TEST_P(PackCrash, PowerLossAtEveryStep_WithFileByFileSyncs_LosesNothing) {
  prepared.fs.set_type("older", true, false);
  at_every_step({}, [](PackWorld& world, std::uint64_t step) { world.lose_power(step + 1000); });
}

// The loss keeps what was written to the index, and undoes each removal that was not synced.
TEST(PackRemoval, PowerLossAtEveryStep_BringsBackNoDeliveredRecord) {
  PackWorld prepared;
  backlog(prepared);
  prepared.fs.set_type("older", true, false);
  bool struck = true;
  for (std::uint64_t step = 1; struck && !HasFailure(); step += sweep_stride()) {
    PackWorld world;
    world.copy_from(prepared);
    ASSERT_TRUE(world.start() && world.deliver(world.hub) == 8 && world.spool->sync_settlements().ok());
    world.fs.fail_at(world.fs.steps() + step, {});
    (void)(world.remove_names() && world.close());
    struck = world.fs.counts().struck > 0;
    world.lose_power(Loss::keep_bytes);
    ASSERT_TRUE(world.start()) << world.last_error;
    EXPECT_EQ(world.queued(), PackWorld::Numbers()) << "step " << step;
  }
}

TEST_P(PackCrash, PowerLossAtEveryStep_AndAgainDuringRecovery_LosesNothing) {
  at_every_step({}, [](PackWorld& world, std::uint64_t step) {
    Dice dice(step);
    world.lose_power(dice.roll());
    for (const bool while_opening : {false, true}) {
      ASSERT_TRUE(while_opening || world.open()) << world.last_error;
      world.fs.fail_at(world.fs.steps() + 1 + dice.below(40), {});
      if ((world.spool != nullptr || world.open()) && read(world) && world.idle_for_a_day()) world.close();
      world.lose_power(dice.roll());
    }
  });
}

// If the scenario needs its rows, the process is killed instead.
TEST_P(PackCrash, PowerLossAtEveryStep_WithTheIndex_CostsDuplicatesAtMost) {
  at_every_step({}, [](PackWorld& world, std::uint64_t step) {
    if (GetParam().needs_rows) return world.lose_power(Loss::keep_all);
    world.lose_power(step + 2000);
    world.erase_index();
  });
}

// The next run finds bytes in the page cache that never reached the disk.
TEST_P(PackCrash, EveryCallFails_ThenRestartAndPowerLoss_LosesNothing) {
  for (const Fault fault : {Fault{FaultKind::io}, Fault{FaultKind::io, true, true}, Fault{FaultKind::short_write}}) {
    at_every_step(fault, [](PackWorld& world, std::uint64_t step) {
      world.forget();
      world.fs.restart_without_power_loss();
      ASSERT_TRUE(world.start() && read(world) && (step % 2 == 0 || world.close())) << world.last_error;
      world.lose_power(Loss::drop_all);
    });
  }
}

TEST_P(PackCrash, DiskFullAtEveryStep_ContinuesWithoutARestart) {
  for (const bool persistent : {false, true})
    at_every_step({FaultKind::full, persistent}, [](PackWorld&, std::uint64_t) {});
}

TEST_P(PackCrash, EveryCallIsUnavailable_LosesNothing) {
  at_every_step({FaultKind::unavailable}, [](PackWorld& world, std::uint64_t) {
    if (world.spool != nullptr && !world.maintain()) world.forget();
  });
}

INSTANTIATE_TEST_SUITE_P(Scenarios, PackCrash, testing::ValuesIn(kScenarios),
                         [](const auto& scenario) { return std::string(scenario.param.name); });

}  // namespace
}  // namespace holdfast

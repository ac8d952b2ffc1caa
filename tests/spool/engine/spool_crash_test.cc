// The spool is cut at every single step of everything it does, and must keep its promises afterwards.
//
// A scenario is run once to count its steps, then once for each step with the power going there, and once for each step
// with the call failing; after each the disk loses what it likes of the unsynced, a new life recovers, and what was
// acknowledged must be there or have been delivered (I1, I2), the accounting must balance (I3), no sync may follow a
// failed one (I4), and no plaintext may be found (I7).

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <functional>

#include "tests/support/sim/spool_world.h"
#include "tests/support/sim/sweep.h"

namespace holdfast {
namespace {

const std::uint64_t kStride = sweep_stride();

struct Scenario {
  const char* name;
  std::function<void(SpoolWorld&)> run;  // stops early once the world is dead
  bool two_targets = false;
  // What an operator does once more, in the life that is looked at.
  std::function<void(SpoolWorld&)> repeat = [](SpoolWorld&) {};
};

// A scenario goes on as long as things go well; every helper says whether they do.
void commits(SpoolWorld& world) {
  // The records stay in the journal while their `done` frame waits.
  const Nanoseconds linger = std::exchange(world.options.linger, std::chrono::minutes(1));
  const bool opened = world.open();
  world.options.linger = linger;
  if (!opened) return;
  for (std::uint64_t i = 0; i < 3; ++i) {
    if (!world.put(i * 3 + 1, 3)) return;
  }
  if (world.deliver(world.hub, 4) < 0) return;
  world.clock.advance(kSettlementsWritten);
  if (!world.maintain()) return;
  world.put(10, 3);
}

void flushes(SpoolWorld& world) {
  if (!world.open() || !world.put(1, 6)) return;
  world.clock.advance(std::chrono::seconds(2));
  if (!world.maintain(3) || !world.put(7, 2)) return;
  if (world.deliver(world.hub, 3) < 0 || !world.remove_names()) return;
  if (world.deliver(world.hub, 4) < 0) return;
  world.clock.advance(kSettlementsWritten);
  world.maintain(3);
}

// The smallest journal turns over: segments are reused, identities go to the ledger.
void turns_over(SpoolWorld& world) {
  if (!world.open()) return;
  for (std::uint64_t i = 0; i < 66; ++i) {
    if (!world.put(i * 2 + 1, 2)) return;
    if (i % 4 == 0 && world.deliver(world.hub, 5) < 0) return;
    if (i % 8 == 0 && !world.maintain()) return;
  }
}

void stops_cleanly(SpoolWorld& world) {
  if (!world.open() || !world.put(1, 5)) return;
  if (world.deliver(world.hub, 2) < 0 || !world.close()) return;
  if (!world.open() || !world.put(4, 4)) return;
  if (world.deliver(world.hub, 2) < 0) return;
  world.close();
}

void sets_aside(SpoolWorld& world) {
  if (!world.open() || !world.put(1, 4)) return;
  if (world.deliver(world.hub, 1, Fate::rejected) < 0 || !world.maintain()) return;
  if (!world.spool->put_batch(std::vector<Arrival>{world.message(1, "other")}).ok()) return;
  world.clock.advance(std::chrono::seconds(2));
  if (!world.maintain(2)) return;
  if (world.deliver(world.hub, 1, Fate::rejected) < 0 || !world.maintain(2)) return;
  RecordFilter all;
  all.everything = true;
  if (!world.spool->requeue(all, [&](const Envelope&) { return std::optional(world.route); }).ok()) return;
  world.maintain();
}

void two_targets(SpoolWorld& world) {
  if (!world.open() || !world.put(1, 5)) return;
  if (world.deliver(world.hub, 3) < 0) return;
  world.clock.advance(std::chrono::seconds(2));
  if (!world.maintain(2) || world.deliver(world.shore, 4) < 0 || !world.remove_names()) return;
  if (!world.put(6, 3) || world.deliver(world.hub, 5) < 0) return;
  world.clock.advance(kSettlementsWritten);
  world.maintain(2);
}

void large_records(SpoolWorld& world) {
  if (!world.open() || !world.put(1, 2)) return;
  std::vector<Arrival> arrivals{world.message(3), world.message(4), world.message(5)};
  arrivals[1].envelope.payload.resize(30'000, 'y');
  if (!world.spool->put_batch(arrivals).ok()) return;
  for (std::uint64_t i = 3; i <= 5; ++i) world.acknowledged.insert(i);
  if (world.deliver(world.hub, 4) < 0) return;
  world.maintain(2);
}

// The second life finds a journal with records in it, and files of some.
void recovers(SpoolWorld& world) {
  if (!world.open() || !world.put(1, 4)) return;
  world.clock.advance(std::chrono::seconds(2));
  if (!world.maintain(2) || !world.put(5, 4) || world.deliver(world.hub, 2) < 0) return;
  world.forget();
  if (!world.open() || !world.maintain() || !world.put(8, 3)) return;
  if (world.deliver(world.hub, 5) < 0) return;
  world.maintain(2);
}

// Records wait in files and in the journal for a target that is no more, until an operator gives them to the hub.
Result<std::uint64_t> give_to_hub(SpoolWorld& world) {
  const auto gone = world.spool->target_number("depot");
  return gone ? world.spool->retarget(*gone, world.hub) : gone.error();
}

void retargets(SpoolWorld& world) {
  if (!world.open()) return;
  const auto depot = world.spool->target_number("depot");
  if (!depot) return;
  const auto there = world.spool->route_number({{*depot, true}});
  if (!there) return;
  const RouteNumber to_hub = std::exchange(world.route, *there);
  if (!world.put(1, 3)) return;
  world.clock.advance(std::chrono::seconds(2));
  if (!world.maintain(2) || !world.put(4, 2)) return;
  world.route = to_hub;
  if (!world.put(6, 2) || !give_to_hub(world) || world.deliver(world.hub, 4) < 0) return;
  world.remove_names();
}

// An operator lets go of records: in a file, in the journal, in quarantine.
void discards(SpoolWorld& world) {
  if (!world.open() || !world.put(1, 5)) return;
  world.clock.advance(std::chrono::seconds(2));
  if (!world.maintain(2) || !world.put(6, 5)) return;
  RecordFilter some, all;
  some.subject = "telemetry.*.3";
  all.everything = true;
  world.may_be_missing = {1, 3, 10};
  if (!world.spool->discard(some, false)) return;
  if (world.deliver(world.hub, 1, Fate::rejected) < 0 || !world.maintain()) return;
  if (!world.spool->drop_quarantined(all, false) || world.deliver(world.hub, 4) < 0) return;
  world.remove_names();
}

// Messages without a stream position: new ones and repeats arrive after earlier ones have reached the ledger.
void streamless(SpoolWorld& world) {
  world.streamless = true;
  if (!world.open() || !world.put(1, 2) || !world.close()) return;
  if (world.open() && world.maintain()) world.put(2, 3);
}

// Two packs of several blocks. Their records leave out of order, and the process is killed while the journal still has
// them.
void packs(SpoolWorld& world) {
  if (!world.open()) return;
  std::vector<Arrival> arrivals;
  for (std::uint64_t number = 1; number <= 12; ++number) {
    Arrival& arrival = arrivals.emplace_back(world.message(number));
    arrival.priority = number % 3 == 0 ? 2 : kNormalPriority;
    resize_with_noise(arrival.envelope, 1200);
  }
  if (!world.spool->put_batch(arrivals).ok()) return;
  for (std::uint64_t number = 1; number <= 12; ++number) world.acknowledged.insert(number);
  world.clock.advance(std::chrono::seconds(2));
  if (!world.maintain() || world.deliver(world.hub, 2) < 0 || world.deliver(world.hub, 1, Fate::rejected) < 0) return;
  if (!world.remove_names()) return;
  world.forget();
  if (world.open() && world.put(13, 2)) world.close();
}

const std::vector<Scenario> kScenarios{
    {"commits", commits},
    {"flushes", flushes},
    {"turns_over", turns_over},
    {"stops_cleanly", stops_cleanly},
    {"sets_aside", sets_aside},
    {"two_targets", two_targets, true},
    {"large_records", large_records},
    {"recovers", recovers},
    {"retargets", retargets, false, [](SpoolWorld& world) { EXPECT_TRUE(give_to_hub(world).ok()); }},
    {"discards", discards},
    {"streamless", streamless},
    {"packs", packs},
};

class SpoolCrash : public ::testing::TestWithParam<Scenario> {
 protected:
  static std::uint64_t steps_of(const Scenario& scenario, bool with_reads = false) {
    SpoolWorld world;
    world.fs.count_reads(with_reads);
    world.two_targets = scenario.two_targets;
    scenario.run(world);
    return world.fs.steps();
  }
};

constexpr Loss kLosses[] = {Loss::drop_all, Loss::keep_all, Loss::keep_names, Loss::keep_names_and_sizes,
                            Loss::keep_bytes};

void lose(SpoolWorld& world, std::uint64_t way) {
  if (way < std::size(kLosses)) {
    world.fs.lose_power(kLosses[way]);
  } else {
    world.fs.lose_power(way * 7919);
  }
}

std::string when_failed(const Scenario& scenario, std::uint64_t step, bool persistent, std::string_view how) {
  return fmt::format("{}: {} at step {}{}", scenario.name, how, step, persistent ? " and from then on" : "");
}

// A life that meets a fault at that step.
void live(SpoolWorld& world, const Scenario& scenario, std::uint64_t step, const Fault& fault) {
  world.two_targets = scenario.two_targets;
  world.fs.fail_at(step, fault);
  scenario.run(world);
  world.forget();
  world.fs.clear_faults();
}

void look(SpoolWorld& world, const Scenario& scenario, const std::string& when) {
  scenario.repeat(world);
  world.expect_promises(when);
  const auto audit = world.spool->audit();
  ASSERT_TRUE(audit.ok()) << when << ": " << audit.error().text;
  EXPECT_EQ(audit->lost, 0u) << when;
}

// The next life, whatever the last one did.
void recover_and_look(SpoolWorld& world, const Scenario& scenario, const std::string& when) {
  world.forget();
  world.fs.clear_faults();
  ASSERT_TRUE(world.open()) << when << ": " << world.last_error << "\n" << world.fs.trace();
  look(world, scenario, when);
}

TEST_P(SpoolCrash, PowerGoesAtEveryStep_NothingAcknowledgedIsLost) {
  const Scenario& scenario = GetParam();
  const std::uint64_t steps = steps_of(scenario);
  ASSERT_GT(steps, 20u);
  for (std::uint64_t step = 1; step <= steps; step += kStride) {
    for (std::uint64_t way = 0; way < 3; ++way) {
      SpoolWorld world;
      live(world, scenario, step, {FaultKind::power_cut, true, false});
      // The fixed ways of losing in turn, and two at random.
      lose(world, way == 0 ? step % std::size(kLosses) : std::size(kLosses) + step * 3 + way);
      recover_and_look(world, scenario, fmt::format("{}: cut at step {}, way {}", scenario.name, step, way));
      if (HasFatalFailure() || HasNonfatalFailure()) return;
    }
  }
}

TEST_P(SpoolCrash, PowerGoesAgainWhileItRecovers_NothingAcknowledgedIsLost) {
  const Scenario& scenario = GetParam();
  const std::uint64_t steps = steps_of(scenario);
  for (std::uint64_t step = 2; step <= steps; step += 5 * kStride) {
    SpoolWorld world;
    live(world, scenario, step, {FaultKind::power_cut, true, false});
    world.fs.lose_power(step);
    // Three more lives, each cut somewhere in its recovery.
    for (std::uint64_t life = 1; life <= 3; ++life) {
      world.fs.fail_at(world.fs.steps() + 1 + (step * 31 + life * 17) % 40, {FaultKind::power_cut, true, false});
      if (world.open()) world.settle_down(50);
      world.forget();
      world.fs.clear_faults();
      world.fs.lose_power(step * 100 + life);
    }
    recover_and_look(world, scenario, fmt::format("{}: cut at step {}, and in three recoveries", scenario.name, step));
    if (HasFatalFailure() || HasNonfatalFailure()) return;
  }
}

// The call fails, the process leaves or goes on as it sees fit; a restart with the page cache still there; then, after
// the new life has worked with what it saw, the power goes.
TEST_P(SpoolCrash, EveryCallFails_RestartThenPowerLoss_NothingAcknowledgedIsLost) {
  const Scenario& scenario = GetParam();
  const std::uint64_t steps = steps_of(scenario);
  for (std::uint64_t step = 1; step <= steps; step += kStride) {
    std::vector<Fault> faults{{FaultKind::io, false, step % 2 == 0}, {FaultKind::io, true, step % 2 != 0}};
    if (step % 3 == 0) faults.insert(faults.end(), {{FaultKind::short_write}, {FaultKind::short_write, true}});
    for (const Fault fault : faults) {
      SpoolWorld world;
      live(world, scenario, step, fault);
      world.fs.restart_without_power_loss();
      const std::string when =
          when_failed(scenario, step, fault.persistent, fault.kind == FaultKind::io ? "an error" : "half a write");
      ASSERT_TRUE(world.open()) << when << ": " << world.last_error;
      if (!world.put(1000, 2) || world.deliver(world.hub, 1) < 0) FAIL() << when << ": " << world.last_error;
      world.clock.advance(std::chrono::seconds(2));
      ASSERT_TRUE(world.maintain(4)) << when << ": " << world.last_error;
      world.forget();
      world.fs.lose_power(step % 4 == 0 ? step : 0);
      recover_and_look(world, scenario, when);
      if (HasFatalFailure() || HasNonfatalFailure()) return;
    }
  }
}

// The index goes with the power: duplicates at most, never a record, never a wrong target (I8).
TEST_P(SpoolCrash, IndexLostAtEveryStep_CostsDuplicatesAtMost) {
  const Scenario& scenario = GetParam();
  const std::uint64_t steps = steps_of(scenario);
  for (std::uint64_t step = 4; step <= steps; step += 5 * kStride) {
    SpoolWorld world;
    live(world, scenario, step, {FaultKind::power_cut, true, false});
    lose(world, step % 8);
    for (const std::string& path : world.fs.files("index.sqlite3")) world.fs.erase(path);
    world.may_repeat = true;
    const std::string when = fmt::format("{}: cut at step {}, and the index lost", scenario.name, step);
    ASSERT_TRUE(world.open()) << when << ": " << world.last_error;
    const auto stranger = world.spool->target_number("stranger");
    ASSERT_TRUE(stranger.ok() && world.settle_down()) << when;
    EXPECT_EQ(world.due_count(*stranger), 0u) << when;
    look(world, scenario, when);
    if (HasFatalFailure() || HasNonfatalFailure()) return;
  }
}

// Reads are calls, too: of a bad block, once, or of a device that is gone from then on.
TEST_P(SpoolCrash, ReadsFailAtEveryStep_NothingAcknowledgedIsLost) {
  const Scenario& scenario = GetParam();
  const std::uint64_t steps = steps_of(scenario, true);
  for (std::uint64_t step = 1; step <= steps; step += 3 * kStride) {
    for (const bool persistent : {false, true}) {
      SpoolWorld world;
      world.fs.count_reads(true);
      live(world, scenario, step, {FaultKind::io, persistent});
      world.fs.count_reads(false);
      world.fs.lose_power(step);
      world.may_repeat = true;  // it may have been the index
      recover_and_look(world, scenario, when_failed(scenario, step, persistent, "a read or another call"));
      if (HasFatalFailure() || HasNonfatalFailure()) return;
    }
  }
}

TEST_P(SpoolCrash, NoRoomAtEveryStep_ThenRoomAgain_GoesOnWithoutARestart) {
  const Scenario& scenario = GetParam();
  const std::uint64_t steps = steps_of(scenario);
  for (std::uint64_t step = 1; step <= steps; step += kStride) {
    for (const bool persistent : {false, true}) {
      SpoolWorld world;
      world.two_targets = scenario.two_targets;
      world.fs.fail_at(step, {FaultKind::full, persistent});
      scenario.run(world);
      world.fs.clear_faults();
      const std::string when = when_failed(scenario, step, persistent, "no room");
      if (!world.spool) {
        ASSERT_TRUE(world.open()) << when << ": " << world.last_error;
      }
      world.clock.advance(std::chrono::seconds(2));
      ASSERT_TRUE(world.maintain(2)) << when << ": " << world.last_error;
      ASSERT_TRUE(world.put(1000, 2)) << when << ": " << world.last_error;
      look(world, scenario, when);
      if (HasFatalFailure() || HasNonfatalFailure()) return;
    }
  }
}

// Too many open files, an interrupted call, of reads too: for a moment or from then on. Whoever is told so tries again
// later; a life that ends of it is followed by one that finds everything.
TEST_P(SpoolCrash, CallsUnavailableAtEveryStep_LoseNothing) {
  const Scenario& scenario = GetParam();
  const std::uint64_t steps = steps_of(scenario, true);
  for (std::uint64_t step = 1; step <= steps; step += kStride) {
    for (const bool persistent : {false, true}) {
      SpoolWorld world;
      world.two_targets = scenario.two_targets;
      world.fs.count_reads(true);
      world.fs.fail_at(step, {FaultKind::unavailable, persistent});
      scenario.run(world);
      world.fs.clear_faults();
      world.fs.count_reads(false);
      const std::string when = when_failed(scenario, step, persistent, "unavailable");
      if (step % 3 == 0) {
        world.forget();
        world.fs.lose_power(step);
      }
      if (!world.spool || !world.spool->maintain().ok()) {
        world.forget();
        ASSERT_TRUE(world.open()) << when << ": " << world.last_error;
      }
      look(world, scenario, when);
      if (HasFatalFailure() || HasNonfatalFailure()) return;
    }
  }
}

// From some step on the disk can only be read, as a kernel makes it that finds it damaged. Mended, it has everything.
TEST_P(SpoolCrash, ReadOnlyFromEveryStepOn_ThenMended_LosesNothing) {
  const Scenario& scenario = GetParam();
  const std::uint64_t steps = steps_of(scenario);
  for (std::uint64_t step = 1; step <= steps; step += 5 * kStride) {
    SpoolWorld world;
    world.two_targets = scenario.two_targets;
    world.fs.observe([&](std::uint64_t number, std::string_view, std::string_view) {
      if (number == step) world.fs.set_read_only(true);
    });
    scenario.run(world);
    world.fs.observe({});
    const std::string when = fmt::format("{}: read-only from step {} on", scenario.name, step);
    if (world.spool) {
      EXPECT_FALSE(world.put(1000, 1)) << when;
    }
    world.forget();  // whoever has files open keeps the disk from being mended
    world.fs.set_read_only(false);
    world.fs.lose_power(step);
    recover_and_look(world, scenario, when);
    if (HasFatalFailure() || HasNonfatalFailure()) return;
  }
}

TEST_P(SpoolCrash, WithoutDirectReads_WhatIsReadIsWrittenAgain) {
  const Scenario& scenario = GetParam();
  const std::uint64_t steps = steps_of(scenario);
  for (std::uint64_t step = 3; step <= steps; step += 3 * kStride) {
    SpoolWorld world;
    world.fs.set_direct_reads(false);
    live(world, scenario, step, {FaultKind::io, false, false});
    world.fs.restart_without_power_loss();
    const std::string when = fmt::format("{}: step {} failed, no direct reads", scenario.name, step);
    ASSERT_TRUE(world.open()) << when << ": " << world.last_error;
    world.forget();
    world.fs.lose_power(Loss::drop_all);
    recover_and_look(world, scenario, when);
    if (HasFatalFailure() || HasNonfatalFailure()) return;
  }
}

// One sync for all says success there, and is none (R21).
TEST_P(SpoolCrash, FileByFileSync_PowerGoesAtEveryStep) {
  const Scenario& scenario = GetParam();
  SpoolWorld counted;
  counted.two_targets = scenario.two_targets;
  counted.fs.set_type("older", true, false);
  scenario.run(counted);
  for (std::uint64_t step = 1; step <= counted.fs.steps(); step += 2 * kStride) {
    SpoolWorld world;
    world.fs.set_type("older", true, false);
    live(world, scenario, step, {FaultKind::power_cut, true, false});
    lose(world, step % 8);
    recover_and_look(world, scenario, fmt::format("{}: cut at step {}, file by file", scenario.name, step));
    if (HasFatalFailure() || HasNonfatalFailure()) return;
  }
}

INSTANTIATE_TEST_SUITE_P(Scenarios, SpoolCrash, ::testing::ValuesIn(kScenarios),
                         [](const auto& scenario) { return std::string(scenario.param.name); });

}  // namespace
}  // namespace holdfast

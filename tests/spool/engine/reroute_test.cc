// `spool retarget` and `spool discard target=` on the simulated disk: what they change, and that it lasts.

#include "spool/format/reroute.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <array>

#include "tests/support/sim/spool_world.h"
#include "tests/support/sim/sweep.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Numbers = std::vector<std::uint64_t>;

// `route` leads to hub and shore. The target depot is in no route.
class ReroutedDevice : public SpoolWorld {
 public:
  ReroutedDevice() { two_targets = true; }

  bool start() {
    if (!open()) return false;
    const auto number = spool->target_number("depot");
    if (number) depot = *number;
    return number.ok();
  }

  bool put_for(const Route& targets, std::uint64_t first, std::uint64_t count) {
    const auto number = spool->route_number(targets);
    if (!number) return false;
    route = *number;
    return put(first, count);
  }

  bool move_to_files() {
    clock.advance(2s);
    return settle_down();
  }

  Result<std::uint64_t> discard_for(TargetNumber target, const std::string& subject = "", bool dry_run = false) {
    RecordFilter filter;
    filter.target = target;
    if (!subject.empty()) filter.subject = subject;
    return spool->discard(filter, dry_run, {}, &kept);
  }

  // Afterwards, a rebuild finds the earlier records only in their files.
  bool overwrite_journal() {
    const auto other = spool->target_number("other");
    return other && put_for({{*other, true}}, 1000, 600) && close();
  }

  void lose_index() {
    forget();
    for (const std::string& path : fs.files("index.sqlite3")) fs.erase(path);
    may_repeat = true;
  }

  bool rebuild() {
    lose_index();
    return start() && settle_down();
  }

  Numbers queued_for(TargetNumber target) {
    DueCursor cursor;
    const auto due = spool->due(target, Drain::fifo, cursor, 10'000, std::size_t{64} << 20);
    Numbers found(due->size());
    std::ranges::transform(*due, found.begin(), [](const DueRecord& one) { return message_number(one.envelope); });
    return found;
  }

  TargetNumber depot{};
  std::uint64_t kept = 0;
};

class Rerouting : public testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(device.start()) << device.last_error; }

  ReroutedDevice device;
};

TEST_F(Rerouting, DiscardForOneTarget_KeepsWhatOthersNeed) {
  ASSERT_TRUE(device.put(1, 4) && device.move_to_files() && device.put(5, 2));
  ASSERT_TRUE(device.put_for({{device.shore, true}}, 7, 1));
  ASSERT_EQ(device.deliver(device.hub, 2), 2);
  for (const bool dry_run : {true, false}) {
    EXPECT_EQ(device.queued_for(device.shore).size(), 7U);
    EXPECT_EQ(*device.discard_for(device.shore, "", dry_run), 7U);
    EXPECT_EQ(device.kept, 4U);
  }
  EXPECT_EQ(device.queued_for(device.shore), Numbers{});
  EXPECT_EQ(device.queued_for(device.hub), (Numbers{3, 4, 5, 6}));
  EXPECT_EQ(device.spool->status().targets.at(1).dropped, 7U);
  ASSERT_TRUE(device.deliver(device.hub) == 4 && device.settle_down());
  const auto audit = device.spool->audit();
  EXPECT_TRUE(audit->balanced());
  EXPECT_EQ(audit->delivered, 4U);
  EXPECT_EQ(audit->discarded, 3U);
}

TEST_F(Rerouting, DiscardForTheOnlyRequiredTarget_KeepsTheRecordsUntilAnOptionalOneHasThem) {
  device.options.optional_targets["depot"] = {1, 4096};
  ASSERT_TRUE(device.close() && device.start());
  ASSERT_TRUE(device.put_for({{device.shore, true}, {device.depot, false}}, 1, 3));
  ASSERT_EQ(*device.discard_for(device.shore), 3U);
  ASSERT_TRUE(device.close() && device.start() && device.settle_down());
  ASSERT_TRUE(device.deliver(device.depot) == 3 && device.settle_down());
  EXPECT_EQ(device.spool->audit()->delivered, 3U);
}

TEST_F(Rerouting, DiscardForOneTarget_QuarantinesWhatTheOtherHasRejected) {
  ASSERT_TRUE(device.put(1, 2) && device.deliver(device.hub, 1, Fate::rejected) == 1 && device.settle_down());
  ASSERT_EQ(device.spool->status().quarantined, 0U);
  ASSERT_TRUE(device.discard_for(device.shore).ok() && device.settle_down());
  EXPECT_EQ(device.spool->status().quarantined, 1U);
  EXPECT_EQ(device.queued_for(device.hub), Numbers{2});
}

TEST_F(Rerouting, RecordThatTheOtherConfirmsDuringTheDiscard_DoesNotStay) {
  ASSERT_TRUE(device.put(1, 3));
  bool once = false;
  device.fs.observe([&](std::uint64_t, std::string_view, std::string_view path) {
    if (path.starts_with("records/") && !std::exchange(once, true)) device.deliver(device.hub, 1);
  });
  const auto changed = device.discard_for(device.shore);
  device.fs.observe({});
  EXPECT_EQ(*changed, 3U);
  EXPECT_EQ(device.kept, 2U);
  EXPECT_EQ(device.queued_for(device.shore), Numbers{});
}

TEST_F(Rerouting, IndexRebuild_RepeatsEachChange_ForTheSameRecordsOnly) {
  ASSERT_TRUE(device.put(1, 5) && device.move_to_files() && device.deliver(device.shore, 1) == 1);
  ASSERT_EQ(*device.discard_for(device.hub, "telemetry.*.2"), 1U);
  ASSERT_EQ(*device.discard_for(device.hub, "telemetry.*.4"), 1U);
  ASSERT_EQ(*device.spool->retarget(device.shore, device.depot), 4U);
  ASSERT_TRUE(device.put(6, 1));
  for (const bool in_journal : {true, false}) {
    ASSERT_TRUE(in_journal || device.overwrite_journal());
    ASSERT_TRUE(device.rebuild());
    EXPECT_EQ(device.queued_for(device.hub), (Numbers{1, 3, 5, 6})) << in_journal;
    EXPECT_EQ(device.queued_for(device.depot), (Numbers{2, 3, 4, 5})) << in_journal;
    EXPECT_EQ(device.queued_for(device.shore), (Numbers{1, 6})) << "its settlement of record 1 was in the index";
  }
}

TEST_F(Rerouting, TargetsThatSwapTheirRecords_StaySwapped_AndARestartRepeatsNoDelivery) {
  ASSERT_TRUE(device.put_for({{device.hub, true}}, 1, 2) && device.put_for({{device.shore, true}}, 3, 2));
  ASSERT_TRUE(device.spool->retarget(device.hub, device.depot).ok());
  ASSERT_TRUE(device.spool->retarget(device.shore, device.hub).ok());
  ASSERT_TRUE(device.spool->retarget(device.depot, device.shore).ok());
  ASSERT_TRUE(device.rebuild());
  EXPECT_EQ(device.queued_for(device.shore), (Numbers{1, 2}));
  ASSERT_TRUE(device.deliver(device.hub, 1) == 1 && device.pass(kSettlementsWritten));
  device.forget();
  ASSERT_TRUE(device.start());
  EXPECT_EQ(device.queued_for(device.hub), Numbers{4});
}

TEST_F(Rerouting, CommandDuringARebuild_ReachesEveryRecord) {
  ASSERT_TRUE(device.put(1, 3) && device.overwrite_journal());
  device.lose_index();
  ASSERT_TRUE(device.start());
  EXPECT_EQ(*device.spool->retarget(device.shore, device.depot), 3U);
}

TEST_F(Rerouting, LongBacklog_TakesOneEntry_WhichGoesAfterItsRecords) {
  constexpr std::size_t kOneEntry = 4 + 24 + 16;
  ASSERT_TRUE(device.put_for({{device.shore, true}}, 1, 1100));
  ASSERT_EQ(*device.spool->retarget(device.shore, device.hub), 1100U);
  EXPECT_EQ(device.fs.bytes("reroutes").size(), kOneEntry);
  ASSERT_TRUE(device.deliver(device.hub, 2000) == 1100 && device.close() && device.start());
  ASSERT_TRUE(device.put(2000, 1) && device.spool->retarget(device.shore, device.depot).ok());
  EXPECT_EQ(device.fs.bytes("reroutes").size(), kOneEntry);
}

TEST_F(Rerouting, CorruptFile_IsReportedAtARebuild_AndLosesNothing) {
  ASSERT_TRUE(device.put(1, 2) && device.spool->retarget(device.shore, device.depot).ok() && device.close());
  ASSERT_TRUE((*device.fs.open("reroutes", OpenMode::write))->write_at(8, as_bytes("x")).ok());
  ASSERT_TRUE(device.rebuild());
  const auto names_file = [](const std::string& notice) { return notice.find("`reroutes`") != std::string::npos; };
  EXPECT_TRUE(std::ranges::any_of(device.spool->status().notices, names_file));
  device.expect_promises("corrupt file");
}

// Records 1 to 4 are for hub and shore, 5 and 6 for depot; some are in files. Returns how many commands succeeded.
int retire_two_targets(ReroutedDevice& device, std::uint64_t& prepared) {
  device.fs.set_capacity(std::uint64_t{15} << 20, 10'000);  // too small for the reserve, which would only add steps
  if (!device.start() || !device.put(1, 2) || !device.move_to_files() || !device.put(3, 2)) return 0;
  if (!device.put_for({{device.depot, true}}, 5, 2)) return 0;
  prepared = device.fs.steps();
  if (!device.discard_for(device.shore)) return 0;
  if (!device.spool->retarget(device.depot, device.hub)) return 1;
  device.put_for({{device.hub, true}}, 7, 1);
  return 2;
}

TEST_F(Rerouting, PowerCutAtEveryStep_LosesNoRecord_AndAFinishedCommandOutlastsTheIndex) {
  std::uint64_t prepared = 0;
  ReroutedDevice whole;
  ASSERT_EQ(retire_two_targets(whole, prepared), 2);
  constexpr std::array kLosses{Loss::drop_all, Loss::keep_names, Loss::keep_all, Loss::keep_bytes};
  constexpr std::array kFaults{FaultKind::power_cut, FaultKind::power_cut, FaultKind::full};
  for (std::uint64_t step = prepared + 1; step <= whole.fs.steps() + 1 && !HasFailure(); step += sweep_stride()) {
    for (std::uint64_t way = 0; way < kFaults.size(); ++way) {
      const std::string when = fmt::format("step {}, way {}", step, way);
      ReroutedDevice cut;
      cut.fs.fail_at(step, {kFaults.at(way), kFaults.at(way) == FaultKind::power_cut});
      const int finished = retire_two_targets(cut, prepared);
      cut.forget();
      cut.fs.clear_faults();
      cut.fs.lose_power(kLosses.at((step + way) % kLosses.size()));
      if (way > 0) cut.lose_index();
      ASSERT_TRUE(cut.start() && cut.settle_down()) << when << ": " << cut.last_error;
      EXPECT_TRUE(finished < 1 || cut.queued_for(cut.shore).empty()) << when;
      EXPECT_TRUE(finished < 2 || cut.queued_for(cut.depot).empty()) << when;
      ASSERT_TRUE(cut.discard_for(cut.shore).ok() && cut.spool->retarget(cut.depot, cut.hub).ok()) << when;
      cut.two_targets = false;
      cut.expect_promises(when);
    }
  }
}

TEST_F(Rerouting, PowerCutAtEveryStepOfARebuild_DoesNotUndoARetarget) {
  bool rebuilt = false;
  for (std::uint64_t step = 1; !rebuilt && !HasFailure(); step += 2) {
    ReroutedDevice cut;
    std::uint64_t prepared = 0;
    ASSERT_EQ(retire_two_targets(cut, prepared), 2);
    cut.lose_index();
    cut.fs.fail_at(cut.fs.steps() + step, {FaultKind::power_cut, true});
    rebuilt = cut.start() && cut.settle_down();
    cut.forget();
    cut.fs.clear_faults();
    cut.fs.lose_power(step);
    ASSERT_TRUE(cut.start() && cut.settle_down()) << step << ": " << cut.last_error;
    EXPECT_EQ(cut.queued_for(cut.hub), (Numbers{1, 2, 3, 4, 5, 6, 7})) << step;
    EXPECT_EQ(cut.queued_for(cut.shore).size() + cut.queued_for(cut.depot).size(), 0U) << step;
  }
}

}  // namespace
}  // namespace holdfast

// Each record is in exactly one batched object, whatever happens to the power, the disks and the requests.
#include <gtest/gtest.h>

#include "forwarder/target_state.h"
#include "tests/forwarder/clients/batches/batch_worlds.h"
#include "tests/support/seed.h"

namespace holdfast {
namespace {

struct ModelBucket {
  std::map<std::string, Bytes> objects;
  std::vector<std::pair<std::string, Bytes>> late;  // requests that are still on their way
  unsigned failure_percent = 0;

  void land(std::size_t index) {
    objects.insert(late[index]);
    late.erase(late.begin() + static_cast<std::ptrdiff_t>(index));
  }
};

// Loses requests and responses, and delays requests beyond restarts. A firewall refuses some, also afterwards.
class LossyStore final : public Target {
 public:
  LossyStore(ModelBucket& bucket, Dice& dice) : bucket_(bucket), dice_(dice) {}

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    const std::string& name = window.front().wire_key;
    const Bytes& content = window.front().record->envelope.payload;
    if (!bucket_.late.empty() && dice_.percent(20)) bucket_.land(dice_.below(bucket_.late.size()));
    if (dice_.percent(bucket_.failure_percent)) {
      const std::uint64_t fate = dice_.below(4);
      if (fate == 0) note_unsent(0);
      if (fate == 1) bucket_.objects.emplace(name, content);
      if (fate == 2) bucket_.late.emplace_back(name, content);
      if (fate == 0 || dice_.percent(80)) return Error{ErrorKind::unavailable, "no response"};
      report(0, hold_lane("forbidden"));
      return {};
    }
    const auto [found, is_new] = bucket_.objects.emplace(name, content);
    report(0, is_new ? accepted() : outcome_of_taken_name(found->second.size(), content.size()));
    return {};
  }

 private:
  ModelBucket& bucket_;
  Dice& dice_;
};

// The spool, the plans and the directory have a disk each, so that no sync covers another's writes.
struct BatchDevice {
  // A second target keeps the records in the spool, which makes their settlements lazy.
  BatchDevice(std::uint64_t seed, bool writes_files)
      : dice(seed), device(seed), state(seed), directory(seed), to_directory(writes_files) {
    device.two_targets = seed % 2 == 0;
    CHECK(device.open());
  }

  void start_target() {
    std::unique_ptr<Target> store = std::make_unique<LossyStore>(bucket, dice);
    if (to_directory) store = std::make_unique<BatchDirectory>(directory.opener(), "w");
    target = std::make_unique<BatchTarget>(std::move(store), BatchOptions{"truck-07", "hub", Compression::gzip, batch});
    target->set_device({.health = {}, .storage = {device.spool.get(), device.hub, &state}});
  }

  std::array<SimulatedFileSystem*, 3> disks() { return {&state, &directory.fs, &device.fs}; }

  // Without a loss, the process is killed.
  void restart(std::optional<Loss> loss) {
    for (SimulatedFileSystem* disk : disks()) {
      disk->clear_faults();
      if (loss) disk->lose_power(*loss);
      if (!loss) disk->restart_without_power_loss();
    }
    target.reset();
    device.forget();
    CHECK(device.open());
    start_target();
  }

  void put(std::uint64_t count) {
    ASSERT_TRUE(device.put(records + 1, count)) << device.last_error;
    records += count;
  }

  // Offers the oldest records, leaving out a share of them. Returns whether all were settled.
  bool send(std::size_t most, unsigned left_out_percent = 0) {
    DueCursor cursor;
    auto due = device.spool->due(device.hub, Drain::fifo, cursor, most, 1U << 20);
    if (!due.ok()) return false;
    std::erase_if(*due, [&](const DueRecord&) { return dice.percent(left_out_percent); });
    last = deliver(*target, *due);
    std::vector<Settlement> settlements;
    for (std::size_t place = 0; place < due->size(); ++place) {
      if (is_accepted(last.outcomes[place]))
        settlements.push_back({(*due)[place].sequence, Fate::delivered, Reason::none, {}});
    }
    return device.spool->settle(device.hub, settlements).ok() && settlements.size() == due->size();
  }

  void drain_and_expect_each_once(std::size_t at_once) {
    bucket.failure_percent = 0;
    ASSERT_TRUE(device.settle_down());
    while (device.due_count(device.hub) > 0) ASSERT_TRUE(send(at_once));
    while (!bucket.late.empty()) bucket.land(0);
    directory.fs.lose_power(Loss::drop_all);
    for (const std::string& path : directory.fs.files("date=")) bucket.objects[path] = directory.fs.bytes(path);
    std::multiset<std::string> found, expected;
    for (const auto& [name, content] : bucket.objects) {
      for (const std::string& line : batch_lines(content)) found.insert(batch_field(line, "key"));
    }
    for (std::uint64_t n = 1; n <= records; ++n) expected.insert(device.message(n).identity.key);
    EXPECT_EQ(found, expected);
    EXPECT_TRUE(state.find(kMarker).empty());
  }

  Dice dice;
  SpoolWorld device;
  SimulatedFileSystem state;
  SimulatedDirectory directory;
  const bool to_directory;
  ModelBucket bucket;
  std::size_t batch = 8;
  std::uint64_t records = 0;
  std::unique_ptr<Target> target;
  Delivered last;
};

// Returns false if the run has fewer steps on that disk.
bool fail_at_step(std::size_t disk, std::uint64_t step, FaultKind fault, std::optional<Loss> loss) {
  SCOPED_TRACE(testing::Message() << "disk " << disk << ", step " << step << ", fault " << static_cast<int>(fault));
  BatchDevice box(step, true);
  box.put(12);
  SimulatedFileSystem& failing = *box.disks().at(disk);
  failing.fail_at(failing.steps() + step, {.kind = fault});
  box.start_target();
  if (box.send(4) && box.send(4)) {
    box.batch = 200;  // a reload that enlarges the file
    box.start_target();
    box.send(4);
  }
  const bool was_struck = failing.counts().struck > 0;
  EXPECT_EQ(box.state.counts().syncs_after_failure, 0U);
  box.restart(loss);
  box.drain_and_expect_each_once(loss == Loss::random ? 12 : 3);
  return was_struck;
}

TEST(BatchCrash, PowerLossAtEveryStepOfEachDisk_LeavesEachRecordInOneFile) {
  for (const Loss loss : {Loss::drop_all, Loss::random, Loss::keep_names}) {
    for (std::size_t disk = 0; disk < 3; ++disk) {
      std::uint64_t step = 1;
      while (fail_at_step(disk, step, FaultKind::power_cut, loss) && !HasFailure()) ++step;
      ASSERT_GT(step, 2U);
    }
  }
}

TEST(BatchCrash, FailureAtEveryStepOfThePlans_LeavesEachRecordInOneFile) {
  for (const FaultKind fault : {FaultKind::io, FaultKind::unavailable, FaultKind::full}) {
    std::uint64_t step = 1;
    while (fail_at_step(0, step, fault, std::nullopt) && !HasFailure()) ++step;
    ASSERT_GT(step, 1U);
  }
}

TEST(BatchCrash, LostAndLateRequestsWithKillsAndPowerLosses_LeaveEachRecordInOneObject) {
  const std::uint64_t first = test_seed();
  for (std::uint64_t seed = first; seed < first + 30 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    BatchDevice box(seed, false);
    box.bucket.failure_percent = 40;
    box.start_target();
    for (int round = 0; round < 30; ++round) {
      box.put(1 + box.dice.below(4));
      if (box.dice.percent(15)) {
        box.device.clock.advance(std::chrono::minutes(1));  // records move from the journal to files
        ASSERT_TRUE(box.device.settle_down());
      }
      const bool loses_power = box.dice.percent(10);
      if (loses_power) box.state.fail_at(box.state.steps() + 1 + box.dice.below(8), {});
      box.send(1 + box.dice.below(12), round % 3 == 0 ? 30 : 0);
      if (loses_power) box.restart(Loss::random);
      if (box.dice.percent(10)) box.restart(std::nullopt);
    }
    box.drain_and_expect_each_once(5);
  }
}

// Each commit takes a block of the journal, so some of these counts leave none for the settlements.
TEST(BatchCrash, SyncedSettlements_SurvivePowerLoss_AlsoWithAFullJournal) {
  for (const std::uint64_t count : {1U, 13U, 14U, 15U, 16U, 28U, 30U, 42U, 45U, 56U, 60U}) {
    BatchDevice box(2, false);
    while (box.records < count && !HasFailure()) box.put(1);
    while (box.device.deliver(box.device.hub) > 0) ASSERT_TRUE(box.device.spool->sync_settlements().ok());
    box.restart(Loss::drop_all);
    EXPECT_EQ(box.device.due_count(box.device.hub), 0U) << count;
  }
}

TEST(BatchPlans, FullDisk_StillDrains_AndSettledPlansAreDropped) {
  BatchDevice box(1, false);
  box.batch = 50;
  box.start_target();
  box.state.set_capacity(0, 0);
  for (int round = 0; round < 8; ++round) box.put(50);
  box.batch = 10'000;  // there is no space for its reservation
  box.restart(std::nullopt);
  box.drain_and_expect_each_once(400);
  const Bytes file = box.state.bytes(plan_file_name("hub"));
  EXPECT_EQ(file.size(), 8192U);
  box.put(1);
  ASSERT_TRUE(box.send(1));
  EXPECT_EQ(decode_plan_slot(box.state.bytes(plan_file_name("hub"))).value().plans.size(), 1U);
}

TEST(BatchPlans, UnsavedPlan_HoldsTheTarget_AndNothingIsUploaded) {
  BatchDevice box(1, false);
  box.put(3);
  box.state.set_read_only(true);
  box.start_target();
  EXPECT_FALSE(box.send(3));
  EXPECT_STREQ(box.last.outcomes.at(0).value().state, "plan_not_saved");
  EXPECT_TRUE(box.bucket.objects.empty());
  box.state.set_read_only(false);
  box.drain_and_expect_each_once(3);
}

TEST(BatchPlans, DamagedFile_DoesNotStopDelivery) {
  for (const std::size_t size : {0U, 100U, 8192U}) {
    BatchDevice box(1, false);
    box.state.plant(plan_file_name("hub"), Bytes(size, 'x'));
    box.put(3);
    box.start_target();
    box.drain_and_expect_each_once(3);
  }
}

}  // namespace
}  // namespace holdfast

// Key rotation, with the spool and the key file on two simulated disks that fail at every step.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "spool/format/keyring.h"
#include "spool/key_rotation.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

constexpr const char* kKeyName = "spool.key";
constexpr Loss kLosses[] = {Loss::drop_all, Loss::keep_all, Loss::keep_names, Loss::keep_names_and_sizes,
                            Loss::keep_bytes};

SecretKey installed_key(const SimulatedFileSystem& keys) {
  auto key = keys.there(kKeyName) ? parse_key_file(as_text(keys.bytes(kKeyName))) : std::nullopt;
  if (key) return std::move(*key);
  ADD_FAILURE() << "the key file is missing or damaged";
  return SecretKey::random();
}

// As the command does.
Result<void> rotate(SimulatedFileSystem& spool, SimulatedFileSystem& keys) {
  const SecretKey next = SecretKey::random();
  return rotate_key(spool, installed_key(keys), next, [&] { return replace_key_file(keys, kKeyName, next); });
}

// In how many copies of the manifest the key opens a slot.
int copies_opened_by(const SimulatedFileSystem& spool, const SecretKey& key) {
  int copies = 0;
  for (const char* name : {"manifest.0", "manifest.1"}) {
    const auto copy = decode_manifest(spool.bytes(name));
    const auto opens = [&](const KeySlot& slot) { return unwrap_with_key(slot, key).has_value(); };
    if (copy.ok() && std::ranges::any_of(copy->manifest.slots, opens)) ++copies;
  }
  return copies;
}

// A step of a rotation, counted from its start on one of the two disks.
struct RotationStep {
  bool of_keys = false;
  std::uint64_t number = 0;

  void fail(SimulatedFileSystem& spool, SimulatedFileSystem& keys, FaultKind kind) const {
    SimulatedFileSystem& disk = of_keys ? keys : spool;
    disk.fail_at(disk.steps() + number, {kind});
  }
  std::string text() const { return fmt::format("step {} on the {} disk", number, of_keys ? "key" : "spool"); }
};

// A stopped device with records in files and in the journal, under two data keys.
struct Device {
  Device() {
    Bytes text;
    render_key_file(world.key, text);
    keys.plant(kKeyName, text);
    world.options.data_key_bytes = 1;  // every start would like a new data key
    EXPECT_TRUE(world.open() && world.put(1, 3) && world.close() && world.open() && world.put(4, 3));
    restart();
  }

  bool start() {
    world.key = installed_key(keys);
    return world.open();
  }
  void restart() {
    world.forget();
    for (SimulatedFileSystem* disk : {&world.fs, &keys}) {
      disk->clear_faults();
      disk->restart_without_power_loss();
    }
  }
  void lose_power(auto loss) {
    world.forget();
    for (SimulatedFileSystem* disk : {&world.fs, &keys}) {
      disk->clear_faults();
      disk->lose_power(loss);
    }
  }
  Manifest manifest() { return load_manifest(world.fs)->manifest; }

  SpoolWorld world;
  SimulatedFileSystem keys;
};

std::vector<RotationStep> rotation_steps() {
  Device device;
  const std::uint64_t spool_before = device.world.fs.steps(), keys_before = device.keys.steps();
  EXPECT_TRUE(rotate(device.world.fs, device.keys).ok());
  std::vector<RotationStep> steps;
  for (std::uint64_t n = 1; n <= device.world.fs.steps() - spool_before; ++n) steps.push_back({false, n});
  for (std::uint64_t n = 1; n <= device.keys.steps() - keys_before; ++n) steps.push_back({true, n});
  EXPECT_GE(steps.size(), 25u);
  return steps;
}

TEST(KeyRotation, Finished_OldKeyOpensNothing_AndRecordsKeepTheirIds) {
  Device device;
  SpoolWorld& world = device.world;
  const auto queued = [&] {
    DueCursor cursor;
    std::vector<std::string> names;
    for (const DueRecord& record : *world.spool->due(world.hub, Drain::fifo, cursor, 100, 1u << 20))
      names.push_back(record.id().hex() + record.key);
    return names;
  };
  world.options.data_key_bytes = SpoolOptions().data_key_bytes;
  ASSERT_TRUE(device.start());
  const auto before = queued();
  ASSERT_EQ(before.size(), 6u);
  device.restart();
  const SecretKey old_key = installed_key(device.keys);

  Manifest with_both;
  const SecretKey next = SecretKey::random();
  ASSERT_TRUE(rotate_key(world.fs, old_key, next, [&] {
                with_both = device.manifest();
                return replace_key_file(device.keys, kKeyName, next);
              }).ok());
  device.lose_power(Loss::drop_all);
  EXPECT_EQ(copies_opened_by(world.fs, old_key), 0);
  EXPECT_EQ(copies_opened_by(world.fs, next), 2);
  EXPECT_EQ(device.keys.files(), std::vector<std::string>{kKeyName});
  EXPECT_EQ(Keyring::open(with_both, old_key)->data_key(device.manifest().current_data_key), nullptr)
      << "no manifest gives the old key the data key of new records";
  EXPECT_FALSE(world.open()) << "the old key";

  ASSERT_TRUE(device.start()) << world.last_error;
  EXPECT_EQ(queued(), before);
  EXPECT_TRUE(world.spool->status().notices.empty());
  ASSERT_TRUE(world.put(7, 3));
  world.expect_promises("after the rotation");
}

TEST(KeyRotation, PowerLossAtEveryStep_StartsWithTheInstalledKey_AndASecondRunFinishes) {
  const auto cut = [](const RotationStep& step, auto loss) {
    SCOPED_TRACE(fmt::format("{}, loss or seed {}", step.text(), static_cast<int>(loss)));
    Device device;
    const SecretKey old_key = installed_key(device.keys);
    step.fail(device.world.fs, device.keys, FaultKind::power_cut);
    EXPECT_FALSE(rotate(device.world.fs, device.keys).ok());
    device.lose_power(loss);
    ASSERT_TRUE(device.start() && device.world.put(7, 3)) << device.world.last_error;
    device.restart();
    ASSERT_TRUE(rotate(device.world.fs, device.keys).ok());
    EXPECT_EQ(copies_opened_by(device.world.fs, old_key), 0);
    EXPECT_FALSE(has_several_keys(device.manifest()));
    ASSERT_TRUE(device.start()) << device.world.last_error;
    device.world.expect_promises("after the second run");
  };
  std::uint64_t seed = 100;
  for (const RotationStep& step : rotation_steps()) {
    for (const Loss loss : kLosses) cut(step, loss);
    cut(step, ++seed);
    if (HasFailure()) return;
  }
}

// The new key file can be visible without being durable. The service then runs with a key that the power loss takes.
TEST(KeyRotation, ErrorThenServiceThenPowerLoss_LosesNoRecord) {
  for (const RotationStep& step : rotation_steps()) {
    for (const FaultKind kind : {FaultKind::io, FaultKind::full}) {
      SCOPED_TRACE(step.text());
      Device device;
      SpoolWorld& world = device.world;
      step.fail(world.fs, device.keys, kind);
      const bool rotated = rotate(world.fs, device.keys).ok();
      EXPECT_TRUE(kind == FaultKind::full || !rotated);
      device.restart();
      ASSERT_TRUE(device.start() && world.put(7, 3)) << world.last_error;
      world.clock.advance(std::chrono::seconds(2));
      ASSERT_TRUE(world.maintain() && world.put(10, 3)) << world.last_error;
      device.lose_power(Loss::drop_all);
      ASSERT_TRUE(device.start()) << world.last_error;
      world.expect_promises("after the power loss");
    }
  }
}

TEST(KeyRotation, ErrorThenPowerLossInTheSecondRun_LeavesAKeyForEveryRecord) {
  const std::vector<RotationStep> steps = rotation_steps();
  for (const RotationStep& first : steps) {
    Device device;
    first.fail(device.world.fs, device.keys, FaultKind::io);
    ASSERT_FALSE(rotate(device.world.fs, device.keys).ok());
    device.restart();
    for (const RotationStep& second : steps) {
      SCOPED_TRACE(first.text() + ", then " + second.text());
      const auto spool = device.world.fs.copy(), keys = device.keys.copy();
      second.fail(*spool, *keys, FaultKind::power_cut);
      (void)rotate(*spool, *keys);
      spool->clear_faults();
      spool->lose_power(first.number * 100 + second.number);
      keys->lose_power(Loss::drop_all);
      const auto loaded = load_manifest(*spool);
      ASSERT_TRUE(loaded.ok()) << loaded.error().text;
      const auto ring = Keyring::open(loaded->manifest, installed_key(*keys));
      ASSERT_TRUE(ring.ok()) << ring.error().text;
      for (std::uint32_t key = 1; key <= loaded->manifest.current_data_key; ++key)
        ASSERT_NE(ring->data_key(key), nullptr);
    }
  }
}

TEST(KeyRotation, InTwoHalves_BothKeysWorkInBetween_AndTheOperatorIsTold) {
  Device device;
  SpoolWorld& world = device.world;
  const SecretKey old_key = installed_key(device.keys), next = SecretKey::random();
  ASSERT_TRUE(begin_key_rotation(world.fs, old_key, next).ok());
  std::uint64_t number = 7;
  for (const SecretKey* key : {&old_key, &next}) {
    world.key = SecretKey::copy_of(key->bytes());
    ASSERT_TRUE(world.open() && world.put(number++, 1)) << world.last_error;
    EXPECT_TRUE(world.spool->status().notices.at(0).starts_with("a key rotation is unfinished"));
    ASSERT_TRUE(world.close());
  }
  ASSERT_TRUE(finish_key_rotation(world.fs, next).ok());
  EXPECT_EQ(copies_opened_by(world.fs, old_key), 0);
  ASSERT_TRUE(world.open());
  world.expect_promises("after both halves");
}

TEST(KeyRotation, WrongKeyOpenSpoolOrNoSpool_IsRefusedAndChangesNothing) {
  Device device;
  SpoolWorld& world = device.world;
  const Bytes key_file = device.keys.bytes(kKeyName), manifest = world.fs.bytes("manifest.0");
  EXPECT_EQ(finish_key_rotation(world.fs, SecretKey::random()).error().kind, ErrorKind::invalid);
  EXPECT_EQ(world.fs.bytes("manifest.0"), manifest);
  ASSERT_TRUE(device.start());
  EXPECT_EQ(rotate(world.fs, device.keys).error().kind, ErrorKind::unavailable);
  SpoolWorld empty;
  EXPECT_EQ(rotate(empty.fs, device.keys).error().kind, ErrorKind::not_found);
  EXPECT_EQ(device.keys.bytes(kKeyName), key_file);
}

}  // namespace
}  // namespace holdfast
